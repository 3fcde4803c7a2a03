/**
 * Decides which new stores get each cell of a store that is split.
 *
 * Invariant: all nodes decide alike, whenever they are split. Otherwise two copies with equal version vectors would
 * differ. So only the name counts, or the content of a record that never changes.
 */
import { assert } from '../../../base/assert.js';
import { partitionOfKey } from '../../../base/hash-slot.js';
import type { Engine } from '../../../store/engine.js';
import { POLICY_PREFIX } from '../../../store/collections/policy.js';
import { partitionsOfCollection } from '../../../protocol/partitions/scope.js';

export const CLUSTER_STORE = -1;

/** These reserved names end with the key that they describe. */
const OF_KEY = /^(?:scale|sums|ledger|moved|doc|obj\/saved\/[^/]*)\//;
const OF_CLUSTER = /^(?:token\/|lease |obj\/|columns\/|redis\/|evicted nodes)/;
const OF_PARTITIONS = /^(?:session\/|result\/|ids|collection|flushed\/|rights of)/;
/** The shares of Redis connections and embedding programs, which end with the restart of their node. */
const OF_ENDED_OWNERS = 'kept/';

/**
 * Returns the cells of each new store.
 * @param stores the new partitions within the store's range; for a node without partitions, also CLUSTER_STORE
 */
export function divideCells(engine: Engine, stores: readonly number[], count: number): Map<number, number[]> {
  const { replica } = engine;
  const divided = new Map(stores.map((store): [number, number[]] => [store, []]));
  const destinationsOf = (key: string): readonly number[] => {
    if (!key.startsWith('\u0000')) return [partitionOfKey(key, count)];
    if (key.startsWith(POLICY_PREFIX))
      return partitionsOfCollection(key.slice(POLICY_PREFIX.length), count).filter((one) => divided.has(one));
    const name = key.slice(1);
    const keys = OF_KEY.test(name) ? [name.replace(OF_KEY, '')] : engine.ids.keysOfRecord(key);
    const partitions = keys.map((one) => partitionOfKey(one, count));
    if (keys.length > 0) return [...new Set(partitions)].filter((partition) => divided.has(partition));
    if (name.startsWith(OF_ENDED_OWNERS)) return [];
    if (OF_CLUSTER.test(name) && divided.has(CLUSTER_STORE)) return [CLUSTER_STORE];
    return OF_PARTITIONS.test(name) ? stores.filter((store) => store !== CLUSTER_STORE) : stores;
  };
  let last = { keyCell: -1, destinations: stores };
  replica.cells.forEach((cell) => {
    const keyCell = replica.keyCellOf(cell);
    if (keyCell !== last.keyCell) last = { keyCell, destinations: destinationsOf(replica.cells.name(keyCell)) };
    for (const store of last.destinations) {
      const cells = divided.get(store);
      assert(cells !== undefined, 'a copy has only keys of its partition');
      cells.push(cell);
    }
  });
  return divided;
}
