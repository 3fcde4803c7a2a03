/** Files that could be misread without an error: envelopes, Excel's Strict format, broken formulas and stray rows. */
import { Readable } from 'node:stream';
import { strFromU8, strToU8, unzipSync, zipSync } from 'fflate';
import { describe, expect, test } from 'vitest';
import { readRecords } from '../../src/client/records/read-records.js';
import { aWorkbook, DATE, DATE_TIME, ELAPSED, isoCell, rowOf, TIME } from './a-workbook.js';

async function read(file, options = {}) {
  const [records, notes] = [[], []];
  const bytes = file instanceof Uint8Array ? file : Buffer.from(typeof file === 'string' ? file : JSON.stringify(file));
  for await (const batch of readRecords(Readable.from([bytes]), { ...options, onNote: (note) => notes.push(note) }))
    records.push(...batch);
  return { ids: records.map(({ id }) => id), docs: records.map(({ doc }) => doc), notes: notes.join('\n') };
}

describe('the only object of a JSON file', () => {
  const [A, B] = [
    { queue: 'sales', seconds: 30 },
    { queue: 'help', seconds: 5 },
  ];
  const KEYED = { '-Nq7a': A, '-Nq7b': B };

  test.each([[KEYED], [{ calls: KEYED }], [{ version: 2, data: { calls: KEYED } }]])(
    'gives the records under its keys: %j',
    async (file) => {
      const { ids, docs } = await read(file);
      expect([ids, docs[0]]).toEqual([Object.keys(KEYED), { id: '-Nq7a', ...A }]);
    },
  );

  test('gives the records of a deep array, of keys that are names, and of an array with gaps', async () => {
    expect((await read({ response: { result: { rows: [A, B] } } })).docs).toEqual([A, B]);
    expect((await read({ ann: A, bob: B })).ids).toEqual(['ann', 'bob']);
    expect((await read({ calls: [null, A, B] })).ids).toEqual(['1', '2']);
  });

  test('keeps a key beside another id', async () => {
    expect((await read({ k10: { id: 'a' }, k11: { id: 'b' } })).docs[0]).toEqual({ key: 'k10', id: 'a' });
    expect((await read(KEYED, { id: 'queue' })).docs[0]).toEqual({ key: '-Nq7a', ...A });
  });

  test('with several lists is refused, unless a path chooses', async () => {
    const file = { 'v1.2': { monday: KEYED, friday: { '-Nq8a': A } }, errors: [{ code: 1 }] };
    await expect(read(file)).rejects.toThrow(/"v1.2.monday", "v1.2.friday", "errors".*--path/);
    expect((await read(file, { path: 'v1.2.friday' })).ids).toEqual(['-Nq8a']);
    expect((await read(file, { path: 'v1.2.*' })).ids).toEqual(['monday--Nq7a', 'monday--Nq7b', 'friday--Nq8a']);
    expect((await read(file, { path: 'none' })).docs).toEqual([file]);
    await expect(read(file, { path: 'calls' })).rejects.toThrow('choose from "v1.2.monday"');
    for (const other of ['id\n1', [A, B]]) await expect(read(other, { path: 'a' })).rejects.toThrow('omit --path');
  });

  test('is a record if it has an id, brackets or no list', async () => {
    const board = { title: 'Sales', tiles: [{ key: 'a' }, { key: 'b' }] };
    expect(await read(board, { id: 'title' })).toMatchObject({
      docs: [board],
      notes: expect.stringMatching(/--path.*"tiles"/),
    });
    expect((await read([board])).docs).toEqual([board]);
    const settings = { theme: { dark: true }, limits: { calls: 5 } };
    expect((await read(settings)).docs).toEqual([settings]);
  });
});

describe('a workbook', () => {
  const sheetOf = (cell) => `${rowOf(['n', 'at'], 0)}<row r="2"><c r="A2"><v>1</v></c>${cell}</row>`;

  // The expected texts also show if a new version of the library moves these dates.
  test.each([
    ['2014-01-16T15:59:59.99999979045242400', 41_655 + 16 / 24, DATE_TIME, '2014-01-16 16:00:00'],
    ['2014-01-16', 41_655, DATE, '2014-01-16'],
    ['1899-12-30', 0, TIME, '00:00:00'],
    ['00:01:00.000', 60 / 86_400, TIME, '00:01:00'],
    ['1899-12-31T02:00:00Z', 26 / 24, ELAPSED, '26:00:00'],
    ['PT26H30M', 26.5 / 24, ELAPSED, '26:30:00'],
    ['1902-09-26T01:00:00', 24_001 / 24, ELAPSED, '24001:00:00'],
  ])('in the Strict format reads %s like the usual format', async (iso, days, format, at) => {
    const strict = await read(aWorkbook({ a: sheetOf(isoCell('B2', iso, format)) }));
    expect(strict.docs).toEqual([{ n: 1, at }]);
    expect(strict).toEqual(
      await read(
        aWorkbook({
          a: [
            ['n', 'at'],
            [1, [days, format]],
          ],
        }),
      ),
    );
  });

  test('in the Strict format keeps its dates in the system of 1904', async () => {
    const file = aWorkbook({ a: sheetOf(isoCell('B2', '2014-01-16', DATE)) }, 'date1904="1"');
    expect((await read(file)).docs).toEqual([{ n: 1, at: '2014-01-16' }]);
  });

  test.each([
    ['<c r="B2" t="e"><f>1/0</f><v>#DIV/0!</v></c>', /B2 \(#DIV\/0!\) has the error of a formula/],
    ['<c r="B2"><f>A2*2</f><v/></c>', /B2 has a formula without a stored value/],
    ['<c r="B2" t="str"><f>A2&amp;"x"</f></c>', /B2 has a formula without a stored value/],
    ['<c r="B2" t="str"><f>""</f><v></v></c>', /^(?![^]*B2)/],
  ])('says whether %s has lost a value', async (cell, note) => {
    const { docs, notes } = await read(aWorkbook({ a: sheetOf(cell) }));
    expect([docs, notes]).toEqual([[{ n: 1 }], expect.stringMatching(note)]);
  });

  test('warns of formulas whose stored zeros are placeholders', async () => {
    const file = aWorkbook(
      {
        a: [
          ['n', 'twice'],
          [1, [0, 'A2*2']],
        ],
      },
      '/><calcPr fullCalcOnLoad="1"',
    );
    expect((await read(file)).notes).toMatch(/B2 has a formula whose stored 0/);
  });

  test.each([
    ['backslashes', (name) => name.replaceAll('/', '\\')],
    ['capitals', (name) => name.toUpperCase()],
    ['the workbook at the top', (name) => name.replace('xl/', '')],
    ['another name for the workbook', (name) => name.replace('workbook', 'Book2')],
  ])('is read from an archive with %s', async (_, rename) => {
    const parts = unzipSync(
      aWorkbook({
        a: [
          ['n', 'at'],
          [1, [41_655, DATE]],
        ],
      }),
    );
    const root = `<Relationships><Relationship Type="x/officeDocument" Target="/${rename('xl/workbook.xml')}"/></Relationships>`;
    const entries = Object.entries(parts).map(([name, part]) => [rename(name), part]);
    const archive = { ...Object.fromEntries(entries), [rename('_rels/.rels')]: strToU8(root) };
    expect((await read(zipSync(archive))).docs).toEqual([{ n: 1, at: '2014-01-16' }]);
    const workbook = rename('xl/workbook.xml');
    archive[workbook] = strToU8(strFromU8(archive[workbook]).replaceAll('workbook', 'document'));
    await expect(read(zipSync(archive))).rejects.toThrow('not .xlsx');
  });
});

describe('a table', () => {
  test.each(['#REF!', '#VALUE!', '#DIV/0!'])('names the line of %s', async (error) => {
    const { docs, notes } = await read(`id,price\na,1.5\nb,${error}\nc,#N/A`);
    expect(docs).toEqual([{ id: 'a', price: 1.5 }, { id: 'b' }, { id: 'c' }]);
    expect(notes).toBe(`line 3: the column "price" has the error of a formula, ${error}; such cells are left out`);
    expect((await read([{ price: error }], { types: new Map([['price', 'number']]) })).notes).toContain(error);
  });

  test.each([',s,EUR', 'Einheit,s,EUR', 'Unit,[sec],(€/min)', '-,Erl,kWh', ',hh:mm:ss,'])(
    'skips the units %s',
    async (units) => {
      const file = `queue,wait,price\n${units}\nsales,5,1.5\nhelp,7,2`;
      const { docs, notes } = await read(file);
      expect([docs.map(({ wait }) => wait), notes]).toEqual([[5, 7], expect.stringMatching(/line 2: .* units/)]);
      expect((await read(file, { keepSums: true })).docs).toHaveLength(3);
    },
  );

  test.each(['sales,s,7', ',unknown,unknown', ',anonymous,', ',(5),(4.50)', ',NA,-'])(
    'keeps the record %s',
    async (row) => {
      expect((await read(`queue,wait,price\n${row}\nsales,5,1.5\nhelp,7,2`)).docs).toHaveLength(3);
    },
  );

  test.each([
    '"id,name,n"\r\n"a,""Doe, J"",1"\r\n"b,Bob,2"\r\n',
    '"id,name,n";;\n"a,""Doe, J"",1";;\n"b,Bob,2";;',
    '# Exported today\n"# By: Ann"\n"id;name;n"\n"a;Doe, J;1"\n"b;Bob;2"',
  ])('whose lines are quoted has all its columns: %j', async (file) => {
    const docs = [
      { id: 'a', name: 'Doe, J', n: 1 },
      { id: 'b', name: 'Bob', n: 2 },
    ];
    expect(await read(file)).toMatchObject({ docs, notes: expect.stringContaining('in quotes') });
  });

  test('whose lines are quoted is read across its pieces', async () => {
    const { docs } = await read(`"id,n"\n${Array.from({ length: 60_000 }, (_, i) => `"c${i},${i}"`).join('\r\n')}`);
    expect(docs.filter(({ n }, i) => n === i)).toHaveLength(60_000);
  });

  test.each(['name', 'Last, First'])('with the one column %s stays so', async (name) => {
    const { docs, notes } = await read(`"${name}"\n"Doe, Jane"\n"Roe, Rick"\n"Poe, Al"`);
    expect(docs[0]).toEqual({ [name]: 'Doe, Jane' });
    expect(notes.includes('has one column')).toBe(name.includes(','));
  });
});
