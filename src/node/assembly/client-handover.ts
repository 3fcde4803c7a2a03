/**
 * Prepares the move of the clients of a copy that is dropped. A client repeats its unanswered writes at the next copy, so
 * that copy must know which of them were executed.
 *
 * Invariant: no timeout sends a client away. Either every copy that could get the client has confirmed all writes, or
 * the handover is abandoned, and the clients continue here.
 */
import type { VersionVector } from '../../crdt/version-vector.js';
import type { NodeParts } from './node-parts.js';
import type { Service } from '../service/service.js';

/** A handover is abandoned if one of its waits takes longer. */
const HANDOVER_MS = 3_000;
/** The wait for other regions, because only this copy can answer a durable write over HTTP, or WAIT. */
const OTHER_REGIONS_MS = 2_000;
/** How long the shares of a client stay visible while it sends them to the next copy. */
const SHARES_MS = 5_000;

/**
 * Stops executing requests, and resolves with true once the clients can be disconnected. Resolves with false if the copy
 * must serve them again. Errors: SHUTTING_DOWN.
 */
export async function prepareHandover(parts: NodeParts): Promise<boolean> {
  const { endpoints, engine, replicator, waits } = parts;
  const service = endpoints.service as Service;
  // Clients need not pause for a copy that is far behind.
  if (!(await confirmWrites(parts)) || service.sessions.keepsSnapshots) return false;
  service.isHandingOver = true;
  service.stopExecuting();
  service.sessions.beginMove();
  for (const frontend of service.frontends) frontend.keepShares?.();
  const written = engine.replica.vv.clone();
  if (await confirmWrites(parts)) {
    const { members } = replicator.membership;
    await waits.waitUntil(() => !members.membersLacking(written).some(({ linked }) => linked), OTHER_REGIONS_MS);
    return true;
  }
  service.sessions.abandonMove();
  return false;
}

/** Waits until the disconnected clients have restored their gauges and presences, which end with this copy. */
export function awaitMovedShares(parts: NodeParts): Promise<void> {
  return awaitShares(parts, () => !(parts.endpoints.service as Service).sessions.hasMovingShares);
}

/** Waits until another copy shows the shares of this one, and all linked copies have received that. */
export async function awaitShares({ engine, replicator, waits }: NodeParts, areMoved: () => boolean): Promise<void> {
  if (areMoved()) return;
  await waits.waitUntil(areMoved, SHARES_MS);
  // A third copy could otherwise learn of the end of this one first, and show no shares for a moment.
  const shown = engine.replica.vv.clone();
  const { members } = replicator.membership;
  await waits.waitUntil(() => !members.membersLacking(shown).some(({ linked }) => linked), SHARES_MS);
}

/** Sends the present writes to the other copies, and asks them to confirm. Returns what they must confirm. */
export function sendWrites({ driver, engine, internalErrors }: NodeParts): VersionVector {
  internalErrors.run(() => driver.step());
  // Members answer a barrier on arrival. An acknowledgement would wait for the next round of their copies.
  driver.endBarrier(driver.beginBarrier());
  return engine.replica.vv.clone();
}

/** Whether the copies that could get the clients confirm all present writes in time. */
async function confirmWrites(parts: NodeParts): Promise<boolean> {
  const { replicator, waits } = parts;
  const { members, own } = replicator.membership;
  const written = sendWrites(parts);
  // A copy that goes down during the wait still counts, because clients may reach it.
  const running = new Set<string>();
  const isConfirmed = (): boolean => {
    for (const { node, down } of members.others()) if (!down) running.add(node);
    const copies = [...members.others()].filter(({ node }) => running.has(node));
    const near = copies.filter(({ region }) => region === own.region);
    const staysNear = near.some(({ node }) => replicator.membership.table.get(node)?.announced !== 'leaving');
    return copies.length > 0 && members.membersLacking(written, staysNear ? near : copies).length === 0;
  };
  await waits.waitUntil(isConfirmed, HANDOVER_MS);
  return isConfirmed();
}
