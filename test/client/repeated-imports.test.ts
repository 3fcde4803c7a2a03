/** A file that would get other ids than at its earlier import is refused, and nothing is stored twice. */
import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { sampleTarget } from '../../src/client/records/import-target.js';
import { readRecords } from '../../src/client/records/read-records.js';
import { aWorkbook, DATE_TIME, ELAPSED } from './a-workbook.js';

async function importInto(docs, file, options = {}) {
  const target = await sampleTarget(
    async (limit) => Array.from(docs, ([id, doc]) => ({ id, doc })).slice(0, limit),
    async (prefix) => [...docs.keys()].find((id) => id.startsWith(prefix)),
  );
  for await (const batch of readRecords(Readable.from([Buffer.from(file)]), { ...options, target }))
    for (const { id, doc } of batch) docs.set(id, doc);
  return docs;
}

/** The message of the error. Undefined if the import succeeds, or stores anything. */
async function refusalOf(docs, file) {
  const { size } = docs;
  const { message } = await importInto(docs, file).catch((error) => error);
  return docs.size === size ? message : undefined;
}

const sheetOf = (...cells) => aWorkbook({ a: [['queue', 'at'], ...cells.map((cell) => ['Sales', cell])] });
const OTHER_IDS = /an earlier import read this row differently.*new collection/;

test.each([
  ['2014-01-16T15:59:59.99999979', [41_655 + 16 / 24, DATE_TIME]],
  ['2014-01-16 15:59:59.999', [41_655 + 16 / 24, DATE_TIME]],
  ['00:01:00.000', [60 / 86_400, ELAPSED]],
  ['PT26H30M', [26.5 / 24, ELAPSED]],
  ['1902-09-26 01:00:00', [24_001 / 24, ELAPSED]],
])('a workbook whose time the collection has as %s is refused', async (text, cell) => {
  const docs = await importInto(new Map(), `queue,at\nSales,${text}`);
  expect(await refusalOf(docs, sheetOf(cell))).toMatch(OTHER_IDS);
  expect((await importInto(docs, sheetOf(cell), { generateIds: true })).size).toBe(2);
});

test('a table that the collection has together with the one beside it is refused', async () => {
  const rows = [
    ['queue', 'calls', null, 'city', 'seats'],
    ['Sales', 1, null, 'Oslo', 5],
    ['Help', 2],
    ['Help', 3],
  ];
  const docs = await importInto(new Map(), rows.map((row) => row.join()).join('\n'));
  expect(await refusalOf(docs, aWorkbook({ a: rows }))).toMatch(OTHER_IDS);
});

test.each([1500, 25_000])('a workbook that differs only in row %i, beyond the sample, is refused', async (count) => {
  const cells = Array.from({ length: count }, (_, i) => [41_655.5 + i, DATE_TIME]);
  const docs = await importInto(new Map(), sheetOf(...cells, '2100-01-01T12:00:00'));
  expect(await refusalOf(docs, sheetOf(...cells, [73_051.5, DATE_TIME]))).toMatch(
    `line ${count + 2}: an earlier import`,
  );
});

test('workbooks of other days, repeated ones and grown ones add their new rows', async () => {
  const docs = new Map();
  for (const days of [[0], [1], [0], [0, 2], [1], [0, 2]])
    await importInto(docs, sheetOf(...days.map((day) => [41_655.5 + day, DATE_TIME])));
  expect(docs.size).toBe(3);
});

test('a list that the collection has as one record is refused', async () => {
  const file = JSON.stringify({ data: { calls: [{ n: 1 }, { n: 2 }] } });
  expect(await refusalOf(await importInto(new Map(), file, { path: 'none' }), file)).toMatch(
    /as one record.*--path none/,
  );
});

test('quoted lines that the collection has as one column are refused', async () => {
  const file = '"id,queue,calls"\n"a,Sales,1"\n"b,Help,2"';
  const docs = await importInto(new Map(), file.replace(/.*\n/, ''), { columns: ['id,queue,calls'] });
  expect(await refusalOf(docs, file)).toMatch(/as one column.*new collection/);
});
