/**
 * Proves after a crash that reserved rights were not spent, so that they need not count as lost.
 *
 * Before each write that spends rights, a process records the write's dot outside its memory. If the last recorded dot
 * of a counter has survived the crash, on disk or at a peer, so has all spending, and the counter's row is exact.
 *
 * Only the last writer of a row can have spent under its limit, because a later process first publishes a new one.
 */
import { issuerOf, lastDotOf } from '../../base/issuers.js';
import { NO_SLOT } from '../../crdt/memory/slots.js';
import type { Replica } from '../replica.js';

/**
 * Whether all spending has survived of the process that last wrote a cell as `actor`, an actor of this node.
 * @param key limits the question to one counter
 */
export function isSpendingKnown(replica: Replica, cell: number, actor: number, key?: string): boolean {
  const { actors, spendingRecord, vv } = replica;
  const writer = spendingRecord && lastWriterOf(replica, cell, actor);
  if (spendingRecord === undefined || writer === undefined) return false;
  const lastSurviving = Math.min(vv.get(actor), lastDotOf(actors.issuers(actor), writer) ?? 0);
  return spendingRecord.spentNothingAfter(writer, lastSurviving, key);
}

/** The incarnation that last wrote a cell as `actor`; undefined if none has, or if it is forgotten. */
export function lastWriterOf({ actors, cells, slots }: Replica, cell: number, actor: number): number | undefined {
  const slot = slots.find(cells.head(cell), actor);
  return slot === NO_SLOT ? undefined : issuerOf(actors.issuers(actor), slots.dot(slot))?.incarnation;
}

/** Whether the row of `actor`, which an earlier process of this node wrote, has all its spending of the counter. */
export function isRowExact(replica: Replica, cell: number, actor: number): boolean {
  return isSpendingKnown(replica, cell, actor, replica.cells.name(cell));
}
