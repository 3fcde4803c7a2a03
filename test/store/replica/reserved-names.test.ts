/** Splits, backups and exports do what the table of reserved names says. */
import { text } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { partitionOfKey } from '../../../src/base/hash-slot.js';
import { CLUSTER_STORE, divideCells } from '../../../src/node/partitions/split/destinations.js';
import { exportKeys } from '../../../src/node/storage/export.js';
import { exportSupplement } from '../../../src/node/storage/export-supplement.js';
import { RESERVED, RESERVED_NAMES } from '../../../src/store/replica/reserved-names.js';
import { aNode } from '../../node/nodes.js';
import { store } from '../a-store.js';

const PARTITIONS = [0, 1, 2, 3, 4, 5, 6, 7];
const STORES = [CLUSTER_STORE, ...PARTITIONS];

function storesOf(name, stores = STORES) {
  const db = store();
  db.reservedRegister(name).set(true);
  return [...divideCells(db, stores, 8)].filter(([, cells]) => cells.length > 0).map(([one]) => one);
}

it.each([
  [
    ['scale/a/b', 'sums/a/b', 'ledger/a/b', 'moved/a/b', 'doc/a/b', 'obj/saved/box/a/b', 'collection/{a/b}'],
    [partitionOfKey('a/b', 8)],
  ],
  [
    ['token/a', 'lease a', 'obj/part/a', 'obj/object/a', 'columns/a', 'evicted nodes', 'evicted nodes that are off'],
    [CLUSTER_STORE],
  ],
  [RESERVED_NAMES.map(({ prefix }) => prefix).filter((name) => name.startsWith('redis/')), [CLUSTER_STORE]],
  [
    ['session/a', 'result/a/1', 'ids', 'flushed/a', 'rights of new bounded counters', 'rights of evicted owners/a'],
    PARTITIONS,
  ],
  [['collection/a', 'collection home/1', 'collection request/1'], PARTITIONS],
  [['protocol 3', 'past-writers', 'partitions/paused', 'sizes/a', 'figures/a', 'shares/owners'], STORES],
  [['kept/a'], []],
])('a split places %j as release 0.6 does', (names, stores) => {
  for (const name of names) expect([name, storesOf(name)]).toEqual([name, stores]);
});

it('the split of a partition leaves the keys of the cluster in all its parts', () => {
  expect(storesOf('redis/wait', [0, 1])).toEqual([0, 1]);
});

it('a name without a row cannot be written in a test', () => {
  expect(() => store().reservedRegister('invented').set(1)).toThrow('has a row');
});

it('a restore merges reserved keys, except the reports of partitions', async () => {
  const nodes = [await aNode({ node: 'a', partitions: 2 }), await aNode({ node: 'b', partitions: 2 })];
  const [from, to] = nodes.map(({ parts }) => parts.engine);
  const rows = [RESERVED.columns, RESERVED.sizes, RESERVED.reports, RESERVED.redisSettings];
  for (const { prefix } of rows) from.reservedRegister(`${prefix}x`).set('merged');
  await nodes[1].restore(nodes[0].backup());
  for (const { prefix, backup } of rows) expect(to.reservedRegister(`${prefix}x`).get() ?? 'ignored').toBe(backup);
});

it('an export has no reserved key, and a copy names what it loses', async () => {
  for (const { prefix, loss } of RESERVED_NAMES.filter((row) => row.export === 'omitted')) {
    const db = store();
    db.reservedRegister(prefix).set(true);
    expect(await text(exportKeys(db, ''))).toBe('');
    expect(await text(exportSupplement(db))).toBe(loss ? `${JSON.stringify(loss)}\n` : '');
  }
});
