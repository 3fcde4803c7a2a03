/**
 * Repairs a document that a new cluster has used before it restored the backup of a lost one. The merge takes both
 * copies for concurrent, and *mixes* old fields into the newer content. Its saved record then has a version of each.
 */
import { register } from '../crdt/register.js';
import { entriesOf, writtenValue } from '../crdt/register-writes.js';
import type { VersionVector } from '../crdt/version-vector.js';
import type { Engine } from '../store/engine.js';
import type { Replica } from '../store/replica.js';
import type { OldStates } from './old-states.js';
import type { SavedRecord } from './records.js';

/**
 * Removes the writes of a backup from a mixed document and its saved record. Returns false if the document must be
 * loaded again instead, because a backup with a common history has replaced writes that it needs.
 */
export function tryUnmix(store: Engine, states: OldStates, key: string, recordKey: string): boolean {
  // The state arrives with the document, but may not have been reported yet.
  states.refresh();
  for (const { mixes } of states.all) {
    if (mixes === undefined) continue;
    const backup = states.versionOf(mixes.writes);
    if (!isSuperseded(store.replica, recordKey, backup, states.versionOf(mixes.successors))) continue;
    if (mixes.sharesHistory) return false;
    store.removeWrites(key, backup);
    store.removeWrites(recordKey, backup);
  }
  return true;
}

/** False if the backup has a later save than the loaded object, because its upload was still waiting. */
function isSuperseded(
  { cells, slots }: Replica,
  recordKey: string,
  backup: VersionVector,
  successors: VersionVector,
): boolean {
  const restored: number[] = [];
  const present: number[] = [];
  for (const slot of entriesOf(slots, cells.head(cells.findKey(register.tag, recordKey)))) {
    const { timestamp } = writtenValue(slots, slot) as unknown as SavedRecord;
    if (slots.dot(slot) <= backup.get(slots.actor(slot))) restored.push(timestamp ?? 0);
    else if (successors.get(slots.actor(slot)) > 0) present.push(timestamp ?? Infinity);
    // Any other writer may have built on the backup's writes, such as another region of the lost cluster.
    else return false;
  }
  return restored.length > 0 && Math.max(...restored) <= Math.max(...present);
}
