/**
 * What an ended process may have spent in writes that did not survive it. These rights count as lost.
 *
 *   doubt = min(the lost uses in its log, the rest of its published limit + its lost overdrafts)
 *
 * An amount that no log shows is infinite. So the log decides after a kill, and the limit without a disk. Only a node
 * without peers overdraws its limit, because it answers before its disk has a new one.
 *
 * Example: `us` has published that it may sell 250 more, sells 3 and is killed. With its log, 3 are in doubt.
 *
 * A `durableOnly` counter needs no log if other nodes can vouch for its uses (witnesses.ts).
 *
 * The logs of later processes count too, because the write with which they took the rights over may be lost as well.
 */
import { hashText } from '../../../base/hash.js';
import { issuerOf, lastDotOf } from '../../../base/issuers.js';
import { generationOf, rowOf } from '../../../crdt/bounded/bounded-state.js';
import type { Side } from '../../../crdt/bounded/escrow.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import { isOnlyNode } from '../../replica/cluster-view.js';
import type { Replica } from '../../replica/replica.js';
import { hasCompleteLog } from './complete-logs.js';
import type { Use } from './spending-record.js';
import { evidenceOf } from './evidence.js';

export interface LostUses {
  readonly total: number;
  readonly overdrawn: number;
}

const UNKNOWN = Number.POSITIVE_INFINITY;

export function hashOfKey(key: string): number {
  return hashText(key) | 0;
}

/** The lost uses of the rights of an ended actor. */
export function lostUsesOf(replica: Replica, cell: number, actor: number, side: Side): LostUses {
  const { actors, cells } = replica;
  const [{ node }, since] = [actors.get(actor), lastWriterOf(replica, cell, actor)];
  if (since !== undefined && hasCompleteLog(replica, node, since)) return { total: 0, overdrawn: 0 };
  if (node !== replica.node) return { total: UNKNOWN, overdrawn: 0 };
  const { isDurableOnly } = rowOf(replica.slots, cells.head(cell), actor);
  if (isDurableOnly && since !== undefined && since >= evidenceOf(replica).witnessedSince)
    return { total: 0, overdrawn: 0 };
  return lostUsesSince(replica, cells.name(cell), cells.head(cell), side, since);
}

/** The lost uses of a counter by the incarnation `since` and later ones. */
export function lostUsesSince(replica: Replica, key: string, head: number, side: Side, since = 0): LostUses {
  const earlier = evidenceOf(replica).spendingRecord?.earlier;
  let total = earlier?.has(since) === true ? 0 : UNKNOWN;
  let overdrawn = 0;
  for (const [incarnation, log] of earlier ?? []) {
    if (incarnation < since) continue;
    const surviving = lastSurvivingDot(replica, incarnation);
    const isComplete = log.isCompleteAfter(surviving);
    if (!isComplete) total = UNKNOWN;
    for (const use of log.byKey.get(hashOfKey(key)) ?? []) {
      if (use.dot <= surviving || (use.side ?? side) !== side || use.generation !== generationOf(replica.slots, head))
        continue;
      total += use.amount;
      if (use.limitDot > surviving) overdrawn += isComplete ? use.amount : UNKNOWN;
    }
  }
  return { total, overdrawn };
}

/** Whether no use of a reserve was lost since an earlier process of this node last wrote a cell as `actor`. */
export function areReservesIntact(replica: Replica, cell: number, actor: number): boolean {
  const since = lastWriterOf(replica, cell, actor);
  return since !== undefined && hasLostNoUse(replica, since, (use) => use.isFromReserve);
}

/** The earlier processes of this node since whose start no use was lost. */
export function intactProcesses(replica: Replica): number[] {
  return [...(evidenceOf(replica).spendingRecord?.earlier.keys() ?? [])].filter((one) =>
    hasLostNoUse(replica, one, () => true),
  );
}

function hasLostNoUse(replica: Replica, since: number, counts: (use: Use) => boolean): boolean {
  const earlier = evidenceOf(replica).spendingRecord?.earlier;
  if (earlier?.has(since) !== true) return false;
  return [...earlier].every(([incarnation, log]) => {
    const surviving = lastSurvivingDot(replica, incarnation);
    const isAnyLost = [...log.byKey.values()].flat().some((use) => counts(use) && use.dot > surviving);
    return incarnation < since || (log.isCompleteAfter(surviving) && !isAnyLost);
  });
}

/** The incarnation that last wrote a cell as `actor`; undefined if none has, or if it is forgotten. */
export function lastWriterOf(replica: Replica, cell: number, actor: number): number | undefined {
  return lastWriterIn(replica, replica.cells.head(cell), actor);
}

export function lastWriterIn({ actors, slots }: Replica, head: number, actor: number): number | undefined {
  const slot = slots.find(head, actor);
  return slot === NO_SLOT ? undefined : issuerOf(actors.issuers(actor), slots.dot(slot))?.incarnation;
}

/** The last write of an earlier process of this node that the replica has. */
export function lastSurvivingDot({ actors, node, vv }: Replica, incarnation: number): number {
  const actor = actors.actorOfIncarnation(node, incarnation);
  return actor === undefined ? 0 : Math.min(vv.get(actor), lastDotOf(actors.issuers(actor), incarnation) ?? 0);
}

/** Whether a write of this node would survive its crash. Asks for a sync of the disk if that is missing. */
export function ensureBackedUp(replica: Replica, dot: number): boolean {
  const { cluster } = replica;
  const { spendingRecord } = evidenceOf(replica);
  return spendingRecord !== undefined && isOnlyNode(cluster)
    ? spendingRecord.ensureSaved(dot)
    : cluster.ensureBackedUp(dot);
}
