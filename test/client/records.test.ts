import { Readable } from 'node:stream';
import { gzipSync } from 'node:zlib';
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
    'BOM and CRLF': `\uFEFF${CSV.replaceAll(/\n(?!b)/g, '\r\n')}`,
    'CR alone': CSV.replaceAll(/\n(?!b)/g, '\r'),
    'spaces before quotes': CSV.replaceAll(',', ', '),
    gzip: gzipSync(CSV),
    'two members of gzip': Buffer.concat([gzipSync(CSV.slice(0, 30)), gzipSync(CSV.slice(30))]),
    'an envelope': JSON.stringify({ count: 2, data: DOCS }),
    'UTF-16': Buffer.from(`\uFEFF${CSV}`, 'utf16le'),
    'UTF-16 BE': Buffer.from(`\uFEFF${CSV}`, 'utf16le').swap16(),
    'semicolons and decimal commas': `sep=;\n${CSV.replaceAll(',', ';').replace('1234.50', '1.234,50')}`,
    'a title and empty rows': `Customers by name, id\n,,,,,\n${CSV.replace('true\n', 'TRUE\n\n,,,,,\n')}\n`,
    'a JSON array': JSON.stringify(DOCS, null, 2),
    'JSON lines': DOCS.map((doc) => JSON.stringify(doc)).join('\r\n\r\n'),
  }),
)('%s gives the same records', async (_, content) => {
  expect(await docsIn(content)).toEqual(DOCS);
});

test.each(['utf-16le', 'utf-16be'])('%s without a byte order mark needs --encoding', async (encoding) => {
  const content = Buffer.from('id,n\na,1', 'utf16le');
  if (encoding === 'utf-16be') content.swap16();
  await expect(docsIn(content)).rejects.toThrow(/line 1: .*--encoding/);
  expect(await docsIn(content, { encoding })).toEqual([{ id: 'a', n: 1 }]);
});

test.each([
  ['5.1,3.5,setosa\n4.9,3.0,setosa', /line 1: the header has the number "5.1".*--columns/],
  [gzipSync(CSV).subarray(0, 40), /the gzip file is damaged or incomplete/],
  ['// exported today\n[{"a":1}]', /line 1: this line is no JSON/],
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
  ['[{"id":1},\n{\n"a":1}]', /line 2: the record has no field "id"/],
])('an ambiguous or broken file is refused with its line: %j', async (content, message) => {
  await expect(docsIn(content, {}, 100)).rejects.toThrow(message);
});

test('options settle what a file leaves open', async () => {
  const options = {
    id: 'no',
    decimal: 'comma',
    types: new Map([['b', 'text' as const]]),
    encoding: 'windows-1252',
  } as const;
  const docs = await docsIn(Buffer.from('No;a;b;c\n1;1.234;10;ë\u0080', 'latin1'), options);
  expect(docs).toEqual([{ No: '1', a: 1234, b: '10', c: 'ë€' }]);
});

test('a stray text among numbers, and a row of sums, get a note', async () => {
  const notes: string[] = [];
  const docs = await docsIn('id,a,b\n1,5,−1\n2,many,1\nTotal,6,0', { onNote: (note) => notes.push(note) });
  expect(docs[0]).toEqual({ id: '1', a: '5', b: -1 });
  expect(notes.join('\n')).toMatch(/^line 3: "many" is no number.*\nline 4: this looks like a sum/);
});

test('a column of amounts names the option that reads them', async () => {
  const notes: string[] = [];
  await docsIn('id,price\n1,$5\n2,$7.50', { onNote: (note) => notes.push(note) });
  expect(notes).toEqual([expect.stringContaining('--type COLUMN=number')]);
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

test('a formula after a semicolon or a line break is escaped, and read back', async () => {
  const doc = { id: 'x;=1+1;', a: 'x\r\n@y\n-z', b: 'x;"=1"', c: "x;'\u2060=1", d: "=x;'=1" };
  const line = csvLine(Object.values(doc));
  for (const text of [line, csvLine([['x;=1+1;']])]) expect(text).not.toMatch(/[;\r\n]"*[=@+-]/);
  expect(await docsIn(`id,a,b,c,d\n${line}`)).toEqual([doc]);
  expect(await docsIn(`id,a\n${csvLine(['k', ['x;=1']])}`, { types: new Map([['a', 'json']]) })).toEqual([
    { id: 'k', a: ['x;=1'] },
  ]);
  expect(csvLine(['a;b', '1;-2;+3.5'])).toBe('a;b,1;-2;+3.5\r\n');
  expect(await docsIn("id,a,b\nk,x;'=1,x;=1")).toEqual([{ id: 'k', a: "x;'=1", b: 'x;=1' }]);
});

async function recordsIn(content: string, options: RecordOptions = {}) {
  const records = [];
  for await (const batch of readRecords(Readable.from([Buffer.from(content)]), options)) records.push(...batch);
  return records;
}
const idsIn = async (content: string, options?: RecordOptions) =>
  (await recordsIn(content, options)).map(({ id }) => id);

test.each([
  [
    'name,country\nAnn,ID\nAnn,ID\n',
    [
      { name: 'Ann', country: 'ID' },
      { name: 'Ann', country: 'ID' },
    ],
  ],
  [
    'Rain, by month\n\nplace;mm;t\na;1,5;2\nb;2,5;3',
    [
      { place: 'a', mm: 1.5, t: 2 },
      { place: 'b', mm: 2.5, t: 3 },
    ],
  ],
  [
    '# a comment\nRain,,\nplace,mm,t\na,1,2\nb,2,3',
    [
      { place: 'a', mm: 1, t: 2 },
      { place: 'b', mm: 2, t: 3 },
    ],
  ],
  ['name\n"Hopper, Grace"\nAda', [{ name: 'Hopper, Grace' }, { name: 'Ada' }]],
  ['a,b\n1,2\nNA,NA', [{ a: 1, b: 2 }, { a: null }]],
  ['[{"a":1},{"a":1}]', [{ a: 1 }, { a: 1 }]],
])('records without ids are numbered, the same each time: %j', async (content, docs) => {
  const notes: string[] = [];
  expect(await docsIn(content, { onNote: (note) => notes.push(note) })).toEqual(docs);
  const ids = await idsIn(content);
  expect([ids, notes.join()]).toEqual([
    [expect.stringMatching(/-0000001-\w{7}$/), expect.stringMatching(/-0000002-\w{7}$/)],
    expect.stringContaining(`ids are generated, beginning with ${ids[0]}`),
  ]);
  expect(await idsIn('other\n1\n2')).not.toContain(ids[0]);
});

test('ids are combined, generated on request, and independent of the types', async () => {
  const table = 'id,month,mm\nnorth,1,40\nnorth,2,55';
  expect((await recordsIn(table, { id: 'id, Month' }))[1]).toEqual({
    line: 3,
    id: 'north-2',
    doc: { id: 'north', month: 2, mm: 55 },
  });
  expect(await idsIn('{"a":"x","b":1}\n{"a":"x","b":2}', { id: 'a,b' })).toEqual(['x-1', 'x-2']);
  await expect(idsIn(table)).rejects.toThrow('--id A,B, or pass --generate-ids');
  await expect(idsIn('name,country\nAnn,NO\nBob,HU', { id: 'no' })).rejects.toThrow(
    /line 1: .*no column "no".*"name", "country"/,
  );
  expect(await idsIn(table, { generateIds: true })).toEqual(
    await idsIn(table, { generateIds: true, types: new Map([['mm', 'text']]) }),
  );
  expect(await docsIn('5.1,a\n4.9,b', { columns: ['cm', 'id'] })).toEqual([
    { cm: 5.1, id: 'a' },
    { cm: 4.9, id: 'b' },
  ]);
});

test.each([
  [
    'pandas',
    ',state,n\n0,ID,5\n1,OH,6',
    [
      { id: '0', state: 'ID', n: 5 },
      { id: '1', state: 'OH', n: 6 },
    ],
  ],
  ['write.csv of R', '"","n"\n"Fiat",5\n"Volvo",NA', [{ id: 'Fiat', n: 5 }, { id: 'Volvo' }]],
  [
    'write.table of R',
    '"m"\t"n"\n"Fiat"\t4\t5\n"Volvo"\t6\t7',
    [
      { id: 'Fiat', m: 4, n: 5 },
      { id: 'Volvo', m: 6, n: 7 },
    ],
  ],
  [
    'pandas with ids',
    ',id\n0,a\n1,b',
    [
      { index: 0, id: 'a' },
      { index: 1, id: 'b' },
    ],
  ],
  [
    'pandas after concat',
    ',n\n0,5\n0,6',
    [
      { index: 0, n: 5 },
      { index: 0, n: 6 },
    ],
  ],
])('the unnamed first column of %s is read', async (_, content, docs) => {
  expect(await docsIn(content)).toEqual(docs);
});

test('the Extended JSON of MongoDB becomes plain', async () => {
  const line =
    '{"_id":{"$oid":"5f1"},"at":{"$date":{"$numberLong":"86400000"}},"log":[{"$date":"2020-01-02T03:04:05Z"}],"n":{"$numberInt":"3"},"big":{"$numberLong":"9007199254740993"}}';
  expect(await recordsIn(line)).toEqual([
    {
      line: 1,
      id: '5f1',
      doc: {
        _id: '5f1',
        at: '1970-01-02T00:00:00.000Z',
        log: ['2020-01-02T03:04:05.000Z'],
        n: 3,
        big: '9007199254740993',
      },
    },
  ]);
});

test.each([
  [
    'n',
    ['.097', '-.5', '5.', '1.5e3', '1E5', '2e-300', '0.69999999999999996'],
    [0.097, -0.5, 5, 1500, 1e5, 2e-300, 0.7],
  ],
  ['n', ['1', 'NA', '#N/A', 'NULL', 'NaN', '\\N', '?'], [1, ...Array(6)]],
  ['n', ['+1.5', '-2', '+3'], [1.5, -2, 3]],
  ['n', ['true', 'NA'], [true, undefined]],
  ['n', ['1', '-inf'], [1, '-inf']],
  ['country', ['NA', 'ZA'], ['NA', 'ZA']],
  ['continent', ['NA', 'NA'], ['NA', 'NA']],
  ['gene', ['2310009E13', '12'], ['2310009E13', '12']],
  ['n', ['+4930123456', '+1.5551234567'], ['+4930123456', '+1.5551234567']],
  ['HomePhone', ['5551234567', '5557654321'], ['5551234567', '5557654321']],
  ['Phone 1', ['5551234567', '5557654321'], ['5551234567', '5557654321']],
  ['phone', ['5551234567', '112', '5557654321', '0'], ['5551234567', '112', '5557654321', '0']],
  ['fax', ['5551234567.0', '5557654321.0'], ['5551234567.0', '5557654321.0']],
  ['mobile', ['12', '48000', '1200000'], [12, 48_000, 1_200_000]],
  ['hertz', ['15e3', '-100e6', '.5'], [15_000, -1e8, 0.5]],
  ['room', ['15E3', '12'], ['15E3', '12']],
  ['hotel', ['55512', '55576'], [55_512, 55_576]],
])('the column %s reads %j', async (name, cells, values) => {
  const records = await recordsIn(`id,${name}\n${cells.map((cell, i) => `${i},${cell}`).join('\n')}`);
  expect(records.map(({ doc }) => doc[name])).toEqual(values);
});

test('a chosen type replaces the inferred one, in tables and in JSON', async () => {
  const types = new Map([
    ['a', 'number'],
    ['b', 'boolean'],
    ['c', 'json'],
    ['d', 'text'],
  ] as const);
  const docs = [
    { id: 'x', a: '$007.50', b: 'yes', c: '[1]', d: 5 },
    { id: 'y', a: 'many', b: 0, c: '{', d: 'NA' },
  ];
  const table = [Object.keys(docs[0]!), ...docs.map((doc) => Object.values(doc))].map(csvLine).join('');
  for (const content of [table, JSON.stringify(docs)])
    expect(await docsIn(content, { types })).toEqual([
      { id: 'x', a: 7.5, b: true, c: [1], d: '5' },
      { id: 'y', a: 'many', b: false, c: '{', d: 'NA' },
    ]);
  await expect(docsIn('id,a\n1,2', { types })).rejects.toThrow('there is no column "b"');
});

test('a cell keeps its line breaks, and quotes after a space that do not enclose it', async () => {
  expect(await recordsIn('id, a\r\n1, "x\r\ny\nz\rw"\r\n2, "Bob" said\r\n')).toEqual([
    { line: 2, id: '1', doc: { id: '1', a: 'x\r\ny\nz\rw' } },
    { line: 6, id: '2', doc: { id: '2', a: '"Bob" said' } },
  ]);
});
