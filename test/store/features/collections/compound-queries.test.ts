import { expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../../src/client/index.js';
import { aNode, urlOf } from '../../../node/nodes.js';

// More than a query reads without a pause.
const ROWS = Array.from({ length: 1500 }, (_, i) => ({ id: `r${i}`, a: i % 2, in: { b: i % 7, c: (i * 37) % 1501 } }));
const SORTED = ROWS.filter((row) => row.in.b !== 3)
  .sort((x, y) => y.a - x.a || x.in.b - y.in.b || y.in.c - x.in.c)
  .map(({ id }) => id);
const QUERY = { 'in.b': { ne: 3 }, order: ['-a', 'in.b', '-in.c'] };

const idsOf = (entries: readonly { id: string }[]): string[] => entries.map(({ id }) => id);

it.each([[[]], [['a']], [['in.b']]])('sorts by several fields in every API, with the indexes %j', async (indexes) => {
  const node = await aNode({ region: 'us' });
  const rows = node.store.collection('rows', { indexes });
  for (const row of ROWS) rows.set(row.id, row);
  expect(idsOf(rows.find({ ...QUERY, limit: 5 }))).toEqual(SORTED.slice(0, 5));

  const db = await connect(urlOf(node));
  onTestFinished(() => db.close());
  const pages = await db.collection('rows').find({ ...QUERY, limit: 400 });
  for (let i = 0; i < 3; i++)
    pages.push(...(await db.collection('rows').find({ ...QUERY, limit: 400, after: pages.at(-1) })));
  expect(idsOf(pages)).toEqual(SORTED);

  const ids: string[] = [];
  let next: string | undefined = '/v1/collections/rows?in.b:ne=3&order=-a,in.b,-in.c&limit=400&after';
  while (next !== undefined) {
    const answer: Response = await fetch(new URL(next, urlOf(node).replace(/^ws/, 'http')));
    ids.push(...idsOf((await answer.json()) as []));
    next = /<(.*)>/.exec(answer.headers.get('link') ?? '')?.[1];
  }
  expect(ids).toEqual(SORTED);

  const snapshot = await db.snapshot();
  expect(rows.take(QUERY, { atLeastOnce: true })?.id).toBe(SORTED[0]);
  expect(idsOf(await snapshot.collection('rows').find({ ...QUERY, limit: 5 }))).toEqual(SORTED.slice(0, 5));
});

it('ne finds what the equality does not, also in live queries', async () => {
  const rows = (await aNode({ region: 'us' })).store.collection('rows', { indexes: ['n', 'tags[]'] });
  const entered: string[] = [];
  rows.set('one', { n: 1, tags: ['x', 'y'] });
  rows.set('two', { n: 2, tags: ['y'] });
  rows.set('none', { other: true });
  const find = (query: object): string[] => idsOf(rows.find({ ...query, order: 'n' }));
  expect(find({ n: { ne: 1 } })).toEqual(['none', 'two']);
  expect(find({ n: { ne: null } })).toEqual(['one', 'two']);
  expect(find({ n: { ne: [1, 2] } })).toEqual(['none']);
  expect(find({ n: { gte: 1, ne: 2 } })).toEqual(['one']);
  expect(find({ 'tags[]': { ne: 'x' } })).toEqual(['none', 'two']);
  rows.watch({ n: { ne: 1 } }, (changes) => entered.push(...idsOf(changes)));
  await vi.waitFor(() => expect(entered).toHaveLength(2));
  rows.set('three', { n: 3 });
  await vi.waitFor(() => expect(entered).toContain('three'));
});
