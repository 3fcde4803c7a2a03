import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { csvLine } from '../../src/client/records/csv.js';
import { readRecords } from '../../src/client/records/read-records.js';
import type { RecordOptions } from '../../src/client/records/record-format.js';

async function docsIn(content: string | Buffer, options: RecordOptions = {}, size = 3): Promise<unknown[]> {
  const bytes = Buffer.from(content);
  const chunks = Array.from({ length: Math.ceil(bytes.length / size) }, (_, i) =>
    bytes.subarray(i * size, (i + 1) * size),
  );
  const docs: unknown[] = [];
  for await (const batch of readRecords(Readable.from(chunks), options)) docs.push(...batch.map(({ doc }) => doc));
  return docs;
}

const CSV = 'id,name,phone,zip,price,vip\n007,Zoë,+3612,01234,1234.50,true\n8,"B\nb",3613,12345,2,\n';
const DOCS = [
  { id: '007', name: 'Zoë', phone: '+3612', zip: '01234', price: 1234.5, vip: true },
  { id: '8', name: 'B\nb', phone: '3613', zip: '12345', price: 2 },
];

test.each(
  Object.entries({
    CSV,
    TSV: CSV.replaceAll(',', '\t'),
    'BOM and CRLF': `\uFEFF${CSV.replaceAll('\n', '\r\n')}`,
    'UTF-16': Buffer.from(`\uFEFF${CSV}`, 'utf16le'),
    'UTF-16 BE without a BOM': Buffer.from(CSV, 'utf16le').swap16(),
    'semicolons and decimal commas': `sep=;\n${CSV.replaceAll(',', ';').replace('1234.50', '1.234,50')}`,
    'a title and empty rows': `Customers by name, id\n,,,,,\n${CSV.replace('true\n', 'TRUE\n\n,,,,,\n')}\n`,
    'a JSON array': JSON.stringify(DOCS, null, 2),
    'JSON lines': DOCS.map((doc) => JSON.stringify(doc)).join('\r\n\r\n'),
  }),
)('%s gives the same records', async (_, content) => {
  expect(await docsIn(content)).toEqual(DOCS);
});

test.each([
  ['name,country\nAnn,ID\nBob,HU', /line 1: the header has no column "id".*"name", "country"/],
  ['id,a,a\n1,2,3', /line 1: two columns/],
  ['id,a\n1,"x\ny"\n2,b,c', /line 4: "c" is in column 3/],
  ['id,a\n1,"x\n2,y', /line 2: a cell begins with a quote/],
  ['id,a\n1,x\n1,y', /line 3: the id "1" is also in line 2/],
  ['id,a\n,x', /line 2: the column "id" is empty/],
  ['id;a\n1;5\n2;1.234', /line 3: "1.234" can be read in two ways/],
  ['id,a\n1,"1,2"', /line 2: "1,2" can be read in two ways/],
  [Buffer.from('id,a\n1,Zoë\n', 'latin1'), /line 2: .*--encoding/],
  ['[{"id":1},\n{"id":2}', /line 2: the file ends/],
  ['{"id":1}\n{id:2}', /line 2: invalid JSON/],
  ['[\n{\n"a":1}]', /line 2: the record has no field "id"/],
])('an ambiguous or broken file is refused with its line: %j', async (content, message) => {
  await expect(docsIn(content, {}, 100)).rejects.toThrow(message);
});

test('options settle what a file leaves open', async () => {
  const options = { id: 'no', decimal: 'comma', text: ['b'], encoding: 'windows-1252' } as const;
  const docs = await docsIn(Buffer.from('No;a;b;c\n1;1.234;10;ë\u0080', 'latin1'), options);
  expect(docs).toEqual([{ No: '1', a: 1234, b: '10', c: 'ë€' }]);
});

test('a stray text among numbers, and a row of sums, get a note', async () => {
  const notes: string[] = [];
  const docs = await docsIn('id,a,b\n1,5,−1\n2,n/a,1\nTotal,5,0', { onNote: (note) => notes.push(note) });
  expect(docs[0]).toEqual({ id: '1', a: '5', b: -1 });
  expect(notes.join('\n')).toMatch(/^line 3: "n\/a" is no number.*\nline 4: this looks like a sum/);
});

test('an ambiguous number after the sample stays text', async () => {
  const rows = Array.from({ length: 600 }, (_, i) => `${i};1;${'x'.repeat(1000)}\n`);
  const docs = await docsIn(`id;n;text\n${rows.join('')}a;1,5;\nb;1,234;`, {}, 9999);
  const tabs = `id;n;text\n${rows.join('')}b;1,234;`.replaceAll(';', '\t');
  expect((await docsIn(tabs, {}, 9999)).at(-1)).toEqual({ id: 'b', n: '1,234' });
  expect(docs.slice(-2)).toEqual([
    { id: 'a', n: 1.5 },
    { id: 'b', n: '1,234' },
  ]);
});

test('long integers and unusual names are kept', async () => {
  const expected = '[{"id":"a","__proto__":"12345678901234567891"}]';
  for (const content of ['id,__proto__\na,12345678901234567891', '{"id":"a","__proto__":12345678901234567891}'])
    expect(JSON.stringify(await docsIn(content))).toBe(expected);
});

test('records continue across the pieces of a long file', async () => {
  const docs = Array.from({ length: 3000 }, (_, n) => ({ id: `${n}`, n, text: `"a",\n${'🦆'.repeat(n % 301)}` }));
  const csv = [['id', 'n', 'text'], ...docs.map((doc) => Object.values(doc))].map(csvLine).join('');
  for (const content of [csv, JSON.stringify(docs)]) expect(await docsIn(content, {}, 9999)).toEqual(docs);
  await expect(docsIn(`${csv},1,x`, {}, 9999)).rejects.toThrow('line 6002:');
});

test('a text that looks like a formula is escaped, and read back', async () => {
  const doc = { id: '=1+1', a: "'=x", b: '+36', c: -1, d: '-2+cmd' };
  const line = csvLine(Object.values(doc));
  expect(line).toBe("'=1+1,''=x,+36,-1,'-2+cmd\r\n");
  expect(await docsIn(`id,a,b,c,d\n${line}`)).toEqual([doc]);
});
