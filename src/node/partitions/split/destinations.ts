/**
 * Decides which new stores get each cell of a store that is split.
 *
 * Invariant: all nodes decide alike, whenever they are split. Otherwise two copies with equal version vectors would
 * differ. So only the name counts, or the content of a record that never changes.
 */
import { assert } from '../../../base/assert.js';
import { partitionOfKey } from '../../../base/hash-slot.js';
import { isReservedName } from '../../../store/replica/cells/cells.js';
import type { Engine } from '../../../store/engine.js';
import { partitionsOfCollection } from '../../../protocol/partitions/scope.js';
import { reservedKey, rowOfReserved } from '../../../store/replica/reserved-names.js';

export const CLUSTER_STORE = -1;

/**
 * Returns the cells of each new store.
 * @param stores the new partitions within the store's range; for a node without partitions, also CLUSTER_STORE
 */
export function divideCells(engine: Engine, stores: readonly number[], count: number): Map<number, number[]> {
  const { replica } = engine;
  const divided = new Map(stores.map((store): [number, number[]] => [store, []]));
  const partitions = stores.filter((store) => store !== CLUSTER_STORE);
  const partitionsOf = (keys: readonly string[]): number[] =>
    [...new Set(keys.map((key) => partitionOfKey(key, count)))].filter((one) => divided.has(one));
  const destinationsOf = (key: string): readonly number[] => {
    if (!isReservedName(key)) return [partitionOfKey(key, count)];
    const row = rowOfReserved(key);
    if (row === undefined) return stores;
    const rest = key.slice(reservedKey(row).length);
    switch (row.split) {
      case 'key':
        return partitionsOf([rest]);
      case 'bucket/key':
        return partitionsOf([rest.slice(rest.indexOf('/') + 1)]);
      case 'collection':
        return partitionsOfCollection(rest, count).filter((one) => divided.has(one));
      case 'content': {
        const keys = engine.ids.keysOfRecord(key);
        return keys.length > 0 ? partitionsOf(keys) : partitions;
      }
      case 'partitions':
        return partitions;
      case 'cluster':
        return divided.has(CLUSTER_STORE) ? [CLUSTER_STORE] : stores;
      case 'all':
        return stores;
      case 'none':
        return [];
    }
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
