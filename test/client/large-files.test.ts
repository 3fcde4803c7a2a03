/** A file below a limit costs what its size suggests, and one above it is refused at once. */
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished } from 'vitest';
import { RowSpool } from '../../src/cli/row-spool.js';
import { csvLine } from '../../src/client/records/csv.js';
import { readRecords } from '../../src/client/records/read-records.js';
import { itAtSize } from '../at-size.js';

async function batchesIn(content, options = {}) {
  const batches = [];
  for await (const batch of readRecords(Readable.from([Buffer.from(content)]), options)) batches.push(batch);
  return batches;
}
const recordsIn = async (content, options) => (await batchesIn(content, options)).flat();

it('a long cell is parsed a few times, and not for each chunk', async () => {
  const cell = '{"at":1},\n'.repeat(300_000);
  const short = Array.from({ length: 30_000 }, (_, i) => `short${i},x\n`).join('');
  // A parse searches once for each quote. A spy would keep millions of calls.
  const indexOf = Reflect.get(String.prototype, 'indexOf');
  let searches = 0;
  Reflect.set(String.prototype, 'indexOf', function (text, from) {
    searches++;
    return indexOf.call(this, text, from);
  });
  onTestFinished(() => void Reflect.set(String.prototype, 'indexOf', indexOf));
  const records = await recordsIn(`id,trace\n${csvLine(['a', cell])}${short}${csvLine(['b', cell])}`);
  expect(records.length).toBe(30_002);
  expect([records[0].doc.trace === cell, records.at(-1).doc.trace === cell]).toEqual([true, true]);
  expect([records[1].line, records.at(-1).line]).toEqual([300_003, 330_003]);
  const parses = searches / (2 * 600_000);
  expect([parses >= 1, parses < 10]).toEqual([true, true]);
});

it('a table with too many columns is refused at its header', async () => {
  const table = (columns) =>
    csvLine(Array.from({ length: columns }, (_, i) => (i ? `c${i}` : 'id'))) + csvLine(Array(columns).fill(1));
  expect(await recordsIn(table(2000))).toHaveLength(1);
  expect(await recordsIn(table(2001).replace(/(,1)+\r/, `,1${','.repeat(1999)}\r`))).toHaveLength(1);
  await expect(recordsIn(table(2001))).rejects.toThrow(/^line 1: the header has more than 2000 columns/);
});

const DEEP = `${'{"a":'.repeat(20_000)}null${'}'.repeat(20_000)}`;
const AS_JSON = { types: new Map([['reply', 'json']]) };
it.each([
  ['a record', `{"id":1,"$reply":${DEEP}}`, {}],
  ['a cell', `id,reply\n${csvLine([1, DEEP])}`, AS_JSON],
  ['a text', JSON.stringify({ id: 1, reply: DEEP }), AS_JSON],
])('deep JSON in %s is refused with its line', async (_, content, options) => {
  await expect(recordsIn(content, options)).rejects.toThrow(/^line \d: the JSON is nested too deeply/);
});

describe('an envelope of more than 16 MB', () => {
  const LIST = JSON.stringify(Array.from({ length: 1800 }, (_, id) => ({ id, parts: [{ text: 'x'.repeat(10_000) }] })));

  it.each([
    [`{"meta":{"page":1,"tags":["a"],"next":[{"id":"no"}]},\n"data":${LIST},"done":{"a":1}}`, {}, 1800],
    [`{"a.b":{"calls":${LIST}},"other":[{"id":"no"}]}`, { path: 'a.b.calls' }, 1800],
    [`{"days":{"mon":${LIST},"tue":[{"id":"last"}]}}`, { path: 'days.*' }, 1801],
  ])('is read in parts (%#)', async (content, options, count) => {
    const records = await recordsIn(content, options);
    expect(records.slice(0, 1800).map(({ id }) => id)).toEqual(Array.from({ length: 1800 }, (_, i) => `${i}`));
    expect([records.length, records[7].doc.parts[0].text.length]).toEqual([count, 10_000]);
  });

  it.each([
    [`{"data":${LIST},"more":[{"id":"b"}]}`, {}, /several lists of objects, "data", "more"/],
    [`{"days":{"mon":${LIST},"tue":{"a1":{"id":"b"}}}}`, { path: 'days.*' }, /a list must be an array/],
    [`{"id":1,"data":${LIST}}`, {}, /longer than 16 MB/],
    [`{"few":[{"id":1}],"text":"${'x'.repeat(18e6)}"}`, {}, /longer than 16 MB/],
    [`{"data":${LIST}}`, { path: 'calls' }, /no list of objects at "calls"; choose from "data"/],
    [`{"data":${LIST}}\n{"id":"b"}`, {}, /^line 2: a further value/],
    [`{"data":${LIST.slice(0, -1)}`, {}, /ends before the closing bracket/],
    [`{"data":${LIST},"id":1}`, {}, /longer than 16 MB/],
    [`{"data":${LIST.slice(0, -1)},7]}`, {}, /longer than 16 MB/],
    [
      `{"pages":[{"calls":${LIST.replaceAll('},{', '}]},{"calls":[{')}}]}`,
      { path: 'pages.*.calls' },
      /must be an array/,
    ],
    [`{"eu":{"a":{"calls":${LIST}}},"us":[{"calls":0},{"calls":[{}]}]}`, { path: '*.*.calls' }, /must be an array/],
    [`{"data":${LIST},"done":tru}`, {}, /invalid JSON/],
  ])('is refused before its first record (%#)', async (content, options, message) => {
    await expect(readRecords(Readable.from([Buffer.from(content)]), options).next()).rejects.toThrow(message);
  });

  it('may have many short lists of like records', async () => {
    const users = Array.from({ length: 1800 }, (_, id) => [`user ${id}`, [{ id, ['name'.repeat(2500)]: 1 }]]);
    const records = await recordsIn(JSON.stringify(Object.fromEntries(users)), { path: '*' });
    expect(records.map(({ id }) => Number(id))).toEqual(users.map((_, id) => id));
  });

  it('is refused if its second reading differs', async () => {
    await expect(recordsIn(`{"data":${LIST}}`, { reread: () => Readable.from([]) })).rejects.toThrow(/has changed/);
  });

  /** The notes, and the records or the error. */
  async function outcomeOf(content, given, canReread) {
    const notes = [];
    const reread = canReread ? () => Readable.from([Buffer.from(content)]) : undefined;
    const result = await recordsIn(content, { ...given, reread, onNote: (note) => notes.push(note) }).then(
      (records) => records.map(({ id, doc }) => JSON.stringify([id, { ...doc, long: 0 }])),
      (error) => error.message,
    );
    return { notes, result };
  }

  // `@` is a field that makes each of its three records 6 MB long.
  itAtSize.each([
    ['{"data":[{"id":0,@},{"id":1,@},{"id":2,@},null,{"id":4}]}', {}],
    ['{"data":[{"id":0,@},{"id":1,@},{"id":2,@},null,{"id":4},{"id":"other"}]}', {}],
    ['{"data":[{@},{@},{@},null,{},null,{"late":{"$numberLong":"5"}}]}', {}],
    ['{"days":{"mon":[{@},{@},{@}],"tue":[null,{"key":1}]},"rest":[[1],{}]}', { path: 'days.*' }],
    ['{"data":[{"id":1,@},{"id":2,@},{"id":3,@}],"meta":{"links":[{},{},{}]}}', {}],
    ['{"data":[{"id":1,@},{"id":2,@},{"id":3,@}],"meta":{"links":[{},{},{},{}]}}', {}],
    ['{"a":{"data":[{@},{@},{@}]},"users":{"17":{"n":1},"18":{"n":2}}}', {}],
    ['{"pages":[[{@},{@}],[{@}]],"links":[{}]}', {}],
    ['{"range":{"from":{"$date":1},"to":{"$date":2}},"a":{"data":[{"id":1,@},{"id":2,@},{"id":3,@}]}}', {}],
    ['{"eu":{"a":{"calls":[{"id":1,@},{"id":2,@},{"id":3,@}]}},"links":[{"to":{},"calls":7}]}', { path: '*.*.calls' }],
    ['{"meta":{"log":[{@},{@},{@}]},"data":[{"id":1},{"id":2},{"id":3}]}', {}],
  ])('is read like a short one: %s', async (text, options) => {
    const expected = await outcomeOf(text.replaceAll('@', '"long":""'), options);
    const long = text.replaceAll('@', `"long":"${'x'.repeat(6e6)}"`);
    expect(await outcomeOf(long, options, /* canReread */ text.length % 2 === 0)).toEqual(expected);
  });
});

it('the rows of an export get the later columns, also from a temporary file, which does not stay', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'rows-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const spool = new RowSpool(folder, /* memoryBytes */ 20);
  const rows = [['a'], ['b', 'two\r\nlines'], ['c', 'é'], ['d', 1, 2]];
  for (const row of rows) await spool.add(csvLine(row), row.length);
  expect(await text(spool.text(4))).toBe('a,,,\r\nb,"two\r\nlines",,\r\nc,é,,\r\nd,1,2,\r\n');
  await spool.close();
  expect(await readdir(folder)).toEqual([]);
});
