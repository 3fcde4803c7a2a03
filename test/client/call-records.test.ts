/** Files as switches write them, and repeated imports into one collection. */
import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { sampleTarget } from '../../src/client/records/import-target.js';
import { readRecords } from '../../src/client/records/read-records.js';

async function imported(files, options = {}, docs = new Map()) {
  for (const file of files) {
    const target = await sampleTarget(
      async (limit) => Array.from(docs, ([id, doc]) => ({ id, doc })).slice(0, limit),
      async (prefix) => [...docs.keys()].sort((a, b) => (a < b ? -1 : 1)).find((id) => id.startsWith(prefix)),
    );
    for await (const batch of readRecords(Readable.from([Buffer.from(file)]), { ...options, target }))
      for (const { id, doc } of batch) docs.set(id, doc);
  }
  return [...docs.values()];
}

test.each([
  ['x', '"1700000000.1"', '"1700000000.2"', ['1700000000.1', '1700000000.2']],
  ['x', '1700000000.1', '1700000000.10', ['1700000000.1', '1700000000.10']],
  ['linkedid', '1700000000.11', '1700000000.12', ['1700000000.11', '1700000000.12']],
  ['time', '1700000000.120', '1700000000.125', [1_700_000_000.12, 1_700_000_000.125]],
  ['paid', '"0.10"', '"1.5"', [0.1, 1.5]],
])('ids with a point keep their digits, and fractions stay numbers: %s %s', async (name, a, b, values) => {
  expect((await imported([`n,${name}\n1,${a}\n2,${b}`])).map((doc) => doc[name])).toEqual(values);
});

test('a last row of sums is no record, but a customer called Total is', async () => {
  const table = 'Caller,Status,Talking,Cost\n1001,Answered,00:01:00,0.5\n';
  for (const footer of ['Totals,,00:01:00,0.5\n\n', ',Totals:,00:01:00,0.5', 'Total,,,0.5'])
    expect(await imported([table + footer])).toEqual([
      { Caller: 1001, Status: 'Answered', Talking: '00:01:00', Cost: 0.5 },
    ]);
  expect(await imported([`${table}Total,Missed,,`])).toHaveLength(2);
  expect(await imported([`${table}Totals,,,1\n1002,Missed,,`])).toHaveLength(3);
});

test.each(['Nov 14 22:13:20 pbx cdr[12]: ', '[2026-01-01 10:00:00,123] INFO ', '2026-01-01T10:00:00Z\t'])(
  'JSON behind the prefix %j is refused with that cause',
  async (prefix) => {
    const lines = `${prefix}{"a":1,"b":2}\n`.repeat(3);
    await expect(imported([lines])).rejects.toThrow(/line 1: .*prefix of a log/);
    await expect(imported([`started\n${lines}`])).rejects.toThrow(/line 2: .*prefix of a log/);
    expect(await imported(['n\tdata\n1\t{"a":1}\n2\t{"a":2}'])).toHaveLength(2);
  },
);

const calls = (from, to) =>
  Array.from({ length: to - from }, (_, i) => ({ start: new Date(17e11 + (from + i) * 6e4).toISOString(), n: 1 }));
const csv = (rows) => `start,n\n${rows.map(({ start, n }) => `${start},${n}\n`).join('')}`;
const jsonl = (rows) => rows.map((row) => JSON.stringify(row)).join('\n');

test.each([csv, jsonl])(
  'a file that has grown adds only its new records, and an overlapping one is refused',
  async (format) => {
    expect(await imported([1, 200, 269, 269].map((n) => format(calls(0, n))))).toEqual(calls(0, 269));
    const overlapping = [format(calls(0, 20)), format(calls(10, 30))];
    await expect(imported(overlapping)).rejects.toThrow('overlaps an earlier one');
    expect(await imported(overlapping, { generateIds: true })).toHaveLength(40);
  },
);

test('another file with the same first record loses nothing, and is imported only once', async () => {
  const [monday, tuesday] = ['a,b\nx,1\nx,2\nx,9', 'a,b\nx,1\nx,3\nx,9'];
  expect(await imported([monday, tuesday, tuesday, `${monday}\ny,1`])).toHaveLength(7);
  expect(await imported(['a,b\nx,1', monday], { generateIds: true })).toHaveLength(4);
});

test('a file whose ids the collection has as numbers is not imported twice', async () => {
  const ids = ['1700000000.10', '1700000001.11', '1700000002.12'];
  const stored = (name) => new Map(ids.map((one) => [one, { [name]: Number(one) }]));
  await expect(imported([`uniqueid\n${ids.join('\n')}`], {}, stored('uniqueid'))).rejects.toThrow('overlaps');
  expect((await imported(['at\n"1700000009.123"'], {}, stored('at'))).at(-1)).toEqual({ at: 1_700_000_009.123 });
});

test.each(['name,city,phone,balance\nShell,Oslo,1,5\nTotal,,,120', 'word,count\nsums,3\ntotals,5'])(
  'a last record is kept: %j',
  async (file) => {
    expect(await imported([file])).toHaveLength(2);
  },
);

test('a number that becomes text gets a note, and a boolean of JSON stays', async () => {
  const notes = [];
  const files = ['id;v\na;on', 'id;v\nb;1,50', '{"id":"c","v":5}\n{"id":"d","v":6}\n{"id":"e","v":false}'];
  expect((await imported(files, { onNote: (note) => notes.push(note) })).at(-1).v).toBe(false);
  expect(notes.filter((note) => /as in the collection.*--type/.test(note))).toHaveLength(2);
});

test('a file that was imported with --generate-ids keeps its ids', async () => {
  const docs = new Map();
  await imported(['a,b\nx,1\ny,2'], { generateIds: true }, docs);
  expect(await imported(['a,b\nx,1\ny,2'], {}, docs)).toHaveLength(2);
});

test('an import follows the types of the collection, and loses no digit by it', async () => {
  const monday = 'id,src,dst\na,anonymous,200\nb,1001,201';
  const later = ['id,src,dst\nc,1001,200\nd,1002,s\ne,1003,0049\nf,1004,+49', '{"id":"g","src":1001,"dst":"200"}'];
  expect((await imported([monday, ...later])).slice(2).map(({ src, dst }) => [src, dst])).toEqual([
    ['1001', 200],
    ['1002', 's'],
    ['1003', '0049'],
    ['1004', '+49'],
    ['1001', 200],
  ]);
});
