/** A file that the previous release has imported keeps its generated ids, so a repeated import adds nothing. */
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { expect, it } from 'vitest';
import { buildOf, PREVIOUS } from '../../scripts/previous.js';
import { sampleTarget } from '../../src/client/records/import-target.js';
import { readRecords } from '../../src/client/records/read-records.js';
import { aWorkbook, DATE_TIME, ELAPSED, isoCell, rowOf } from '../client/a-workbook.js';

const previous = await import(/* @vite-ignore */ join(buildOf(PREVIOUS), 'dist/client/records/read-records.js'));

/** Returns the number of new documents. */
async function importWith(read, file, docs) {
  const { size } = docs;
  const target = await sampleTarget(
    async (limit) => Array.from(docs, ([id, doc]) => ({ id, doc })).slice(0, limit),
    async (prefix) => [...docs.keys()].find((id) => id.startsWith(prefix)),
  );
  for await (const batch of read(Readable.from([file]), { target })) for (const { id, doc } of batch) docs.set(id, doc);
  return docs.size - size;
}

const HEADER = ['queue', 'agent', 'calls'];
const [ANN, BOB, EVE] = [
  ['Sales', 'Ann', 1],
  ['Sales', 'Bob', 2],
  ['Help', 'Eve', 4],
];
const SUBTOTALS = [HEADER, ANN, BOB, ['Sales Total', null, [3, 'SUM(C2:C3)']], EVE];
const timed = (...days) => [['queue', 'at'], ...days.map((day) => ['Sales', [day, DATE_TIME]])];

it.each([
  ['subtotals', aWorkbook({ a: SUBTOTALS })],
  ['subtotals in CSV', Buffer.from('queue,calls\nSales,1\nSales,2\nSales Total,3\nHelp,4')],
  ['merged cells', aWorkbook({ a: { rows: [HEADER, ANN, BOB.with(0, null), EVE], merges: ['A2:A3'] } })],
  ['two tables', aWorkbook({ a: [[...HEADER, null, 'city', 'seats'], [...ANN, null, 'Oslo', 5], BOB, EVE] })],
  ['fractions of milliseconds', aWorkbook({ a: timed(46_000.123_456_79, 46_000.765_432_12, 46_001.5) })],
  ['such fractions below a round time', aWorkbook({ a: timed(46_000.5, 46_000.123_456_79, 46_001.5) }, 'date1904="1"')],
])('a file with %s is imported only once', async (_, file) => {
  for (const first of [previous.readRecords, readRecords]) {
    const docs = new Map();
    expect(await importWith(first, file, docs)).toBeGreaterThanOrEqual(3);
    expect(await importWith(readRecords, file, docs)).toBe(0);
  }
});

const TIMES = ['2014-01-16', '2014-01-16T15:59:59.99999979', '2014-01-16T17:00:00'];
const STRICT = TIMES.map((time, i) => `<row r="${i + 2}">${isoCell(`A${i + 2}`, time, DATE_TIME)}</row>`);

it.each([
  ['ids as keys', JSON.stringify({ calls: { k10: { n: 1 }, k11: { n: 2 } } })],
  ['a deep list', JSON.stringify({ data: { calls: [{ n: 1 }, { n: 2 }] } })],
  ['an envelope', JSON.stringify({ count: 2, calls: [{ n: 1 }, { n: 2 }] })],
  ['quoted lines', '"id,queue,calls"\n"a,Sales,1"\n"b,Help,2"'],
  ['units', 'queue,wait\n,s\nSales,1\nHelp,2'],
  ['broken formulas', 'queue,wait\nSales,#REF!\nHelp,2'],
  ['the Strict format', aWorkbook({ a: rowOf(['at'], 0) + STRICT.join('') })],
  ['long durations', aWorkbook({ a: [['talk'], [[2, ELAPSED]], [[1000.123_456_79, ELAPSED]], [[3, ELAPSED]]] })],
])('a file with %s is imported only once', async (_, content) => {
  for (const first of [previous.readRecords, readRecords]) {
    const docs = new Map();
    expect(await importWith(first, Buffer.from(content), docs)).toBeGreaterThan(0);
    expect(await importWith(readRecords, Buffer.from(content), docs)).toBe(0);
  }
});

it('a file that has grown adds only its new rows, although a summary beside them has changed', async () => {
  const docs = new Map();
  const file = (...more) => {
    const summary = [[...BOB, null, 'city', 'calls'], [...EVE, null, 'Oslo', 4 + more.length], ANN.with(2, 8)];
    return aWorkbook({ a: [HEADER, ANN, ...summary, ...more] });
  };
  expect(await importWith(readRecords, file(), docs)).toBe(4);
  expect(await importWith(readRecords, file(BOB.with(2, 9)), docs)).toBe(1);
});
