/** The shapes in which telephone systems export calls, as CSV and as workbooks. */
import { Readable } from 'node:stream';
import { zipSync } from 'fflate';
import { expect, test } from 'vitest';
import { readRecords } from '../../src/client/records/read-records.js';
import { aWorkbook, DATE, DATE_TIME, ELAPSED, TIME } from './a-workbook.js';

async function read(file, options = {}) {
  const [docs, notes] = [[], []];
  for await (const batch of readRecords(Readable.from([Buffer.from(file)]), {
    ...options,
    onNote: (note) => notes.push(note),
  }))
    docs.push(...batch.map(({ doc }) => doc));
  return { docs, notes };
}

test.each(['"Ann" <113>', '"Doe, Ann"<sip:113@pbx>;tag=1'])('reads the caller %s, also within quotes', async (clid) => {
  const { docs } = await read(`n,clid,cost\n1,${clid},2\n1,"${clid}",2\n1,"" <7>,2`);
  expect(docs).toEqual([clid, clid, '"" <7>'].map((clid) => ({ n: 1, clid, cost: 2 })));
});

test('skips and names each row of types, each repeated header, the sums and the remarks below them', async () => {
  const parts = ['a', 'b', 'c'].map((id) => `id,caller,cost\nINTEGER,VARCHAR(50),FLOAT\n${id},Ann,0.5\n`);
  const { docs, notes } = await read(`${parts.join('')}Total:,Calls - 3,1.5\n\n,Example Ltd.,\nPage 1`);
  expect(docs.map(({ cost }) => cost)).toEqual([0.5, 0.5, 0.5]);
  expect(notes.map((note) => Number(/^line (\d+).*skipped/.exec(note)[1]))).toEqual([2, 4, 5, 7, 8, 10, 12, 13]);
  expect((await read('a,b,c,d\nINT,INT,CHAR(5),MONEY\n1,2,x,3\n,2,Total:,3')).docs).toHaveLength(1);
  expect((await read('from,to\nINT,BIGINT\nCHAR,TEXT')).docs).toHaveLength(2);
});

test.each([
  ['', 46_110],
  ['date1904="1"', 44_648],
  ['date1904="true"', 44_648],
])('a workbook reads like its CSV: %s', async (settings, day) => {
  const calls = [
    ['Report'],
    [],
    ['day', 'start', 'talk', 'cost', 'caller'],
    [[day, DATE], [day + 52_201 / 86_400, DATE_TIME], [143 / 86_400, TIME], 0.1 + 0.2, '007'],
    [[day, DATE], [day, DATE_TIME], [114_346 / 86_400, ELAPSED], -1.25, 'a;"b", c'],
  ];
  const csv =
    'day,start,talk,cost,caller\n2026-03-29,2026-03-29 14:30:01,00:02:23,0.3,007\n2026-03-29,2026-03-29 00:00:00,31:45:46,-1.25,"a;""b"", c"';
  for (const decimal of [undefined, 'comma'])
    expect((await read(aWorkbook({ calls }, settings), { decimal })).docs).toEqual((await read(csv)).docs);
});

test('a workbook reads its times in ISO 8601 like those that are numbers', async () => {
  const file = aWorkbook({
    a: '<row r="1"><c r="A1" t="d"><v>2026-03-29T14:30:00</v></c><c r="B1" t="d"><v>00:02:23</v></c></row>',
  });
  expect((await read(file, { columns: ['at', 'talk'] })).docs).toEqual([
    { at: '2026-03-29 14:30:00', talk: '00:02:23' },
  ]);
});

test('takes the sheet with the most rows and says so, or the chosen one', async () => {
  const file = aWorkbook({ Summary: [['all'], [3]], Calls: [['n'], [1], [2]], Empty: [] });
  const { docs, notes } = await read(file);
  expect([docs.length, notes[0]]).toEqual([2, expect.stringMatching(/"Calls".*--sheet.*Summary/)]);
  for (const sheet of ['summary', '1']) expect((await read(file, { sheet })).docs).toEqual([{ all: 3 }]);
  await expect(read(file, { sheet: 'x' })).rejects.toThrow(/no sheet "x".*Calls/);
  await expect(read('a\n1', { sheet: 'x' })).rejects.toThrow('omit --sheet');
});

test('refuses workbooks that are damaged or too large, and other archives', async () => {
  const file = aWorkbook({ a: [['n'], [1]] });
  await expect(read(file.subarray(0, 200))).rejects.toThrow('damaged');
  await expect(read(zipSync({ 'calls.csv': new Uint8Array(1) }))).rejects.toThrow('an archive');
  await expect(read(aWorkbook({ a: '<row r="99999"><c r="XFD99999"><v>1</v></c></row>' }))).rejects.toThrow(
    'million cells',
  );
  // The method and the unpacked size in the directory.
  const large = Buffer.from(zipSync({ 'xl/workbook.xml': new Uint8Array(3e5) }, { level: 0 }));
  const entry = large.lastIndexOf('PK\u0001\u0002');
  large.writeUInt16LE(8, entry + 10);
  large.writeUInt32LE(3e8, entry + 24);
  await expect(read(large)).rejects.toThrow('200 MB');
});

test.each([
  'id,order,title,value\n6,1001,Shipping,5\n7,1001,Total:,59.90',
  'order,title,value\n1001,Shipping,5\n1001,Total:,59.90',
  'title,value,id\nShipping,5,6\nTotal:,59.90,7',
  'title,value\nShipping:,5\nTotal:,59.90',
  'id,name,cost\na,Ann,1\nTotals,,1\nbob,,',
  'name,city,cost\nAnn,Oslo,1\nSubtotal:,,2\nBob,,',
  'name,city,cost\nAnn,Oslo,1\nTotals,,1\n,,5',
  'name,at,cost\nAnn,9:00 AM,1\nTotals,,1\n,9:30 AM,',
  'word\none\nTotal:\ntwo',
  'word\none\nTotal:',
])('keeps all records of %j', async (file) => {
  expect((await read(file)).docs).toHaveLength(file.split('\n').length - 1);
});

test.each([
  '<row r="1e3"/>',
  '<row a=">" x:r = "0x10"/>',
  '<row r="1"><c r="zz1"><v>1</v></c></row>',
  '<row><c r="A1e3"/></row>',
])('refuses the address in %s', async (a) => {
  await expect(read(aWorkbook({ a }))).rejects.toThrow('no address');
});

test('a workbook keeps all digits of numeric ids', async () => {
  const ids = ['1700000000.123456', '1700000000.123457', '1700000000.000001'];
  const { docs } = await read(aWorkbook({ a: [['id', 'n'], ...ids.map((id) => [Number(id), 1])] }));
  expect(docs.map(({ id }) => id)).toEqual(ids);
});
