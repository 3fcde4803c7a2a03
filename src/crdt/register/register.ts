/**
 * Register: last writer wins by hybrid logical clock, then by actor.
 *
 * All concurrent writes are kept until a later write has observed them. Discarding the losers at once would make
 * replicas diverge when the winner is removed elsewhere. `values` returns all of them, so the multi-value view needs no
 * other state.
 *
 * Example: `us` writes `a`. A moment later `eu` writes `b`, before either write has arrived at the other. All replicas
 * then show `b`, and `values` returns both. The next write has observed both of them, and replaces them.
 *
 * A write can include an expiry time. With concurrent writes, the key expires at the latest of their expiry times. If
 * one of the writes has no expiry time, the key never expires.
 *
 * This file has the writes. The other parts of the type:
 *
 *   register-reads.ts    reading the value
 *   register-sums.ts     increments of a number, which add up if they are concurrent
 *   register-runs.ts     what a deletion takes of those increments
 *   register-bits.ts     edits of the bits of a string, which all stay if they are concurrent
 *   revision.ts          edits of a long value that leave the rest where it is
 *   register-expiry.ts   changes of the expiry
 *   register-carried.ts  the expiry of edits
 *   register-state.ts    merging, and eviction from caches
 *   register-writes.ts   where a write is kept, and which one wins
 *
 * The state of a register is a linked list in `slots` that starts at `head`, with one slot per actor (writing node). A
 * slot refers to the actor's encoded write: a header, followed by the value. Each write function takes the writing
 * `actor` and its next sequence number, `dot`, and returns the new head.
 *
 * The common step is `overwrite`: it removes all writes in the list, and puts the new write into the actor's slot. Its
 * argument `BYTES` states that the slots refer to encoded bytes.
 *
 * Source: LWW over a multi-value register with causal dots.
 * Cost: 20 bytes per actor, and 4 bytes plus the encoded write (byte-arena.ts).
 */
import { NEVER } from '../../base/expiry-time.js';
import type { Storable } from '../../base/value.js';
import type { Crdt } from '../crdt.js';
import { BYTES, overwrite, REMOVED } from '../merge/observed-remove.js';
import { value } from './register-reads.js';
import { REGISTER_CACHE, REGISTER_STATE } from './register-state.js';
import { isIncremented } from './register-sums.js';
import { headerOf, storeWrite, winnerOf } from './register-writes.js';
import { NO_SLOT, type Slots } from '../memory/slots.js';
import { expiryTime, lastToExpire, storableOf } from './register-expiry.js';
import { takeAll } from './register-runs.js';
import type { WriteHeader } from './register-codec.js';
import type { Revision } from './revision.js';

export * from './register-reads.js';
export { touch } from './register-expiry.js';
export { increment, initialize } from './register-sums.js';
export { writtenValue } from './register-writes.js';

/**
 * Writes a value, which replaces all writes that this replica has seen.
 * @param time hybrid timestamp of the write
 * @param until when the value expires, in milliseconds since 1970, or NEVER
 * @param isCached whether the value is a cache entry, which replicas may evict to free memory
 */
export function assign(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  time: number,
  value: Storable,
  until: number = NEVER,
  isCached = false,
): number {
  // `added` and `isCopy` describe later increments of the value (register-sums.ts). A new write has none.
  const header = { time, until, isCached, added: 0, isCopy: false };
  return overwrite(slots, head, actor, dot, storeWrite(slots, header, value), BYTES);
}

/** Like `assign`, for an edited string. */
export function assignRevision(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  header: WriteHeader,
  revision: Revision,
): number {
  return overwrite(slots, head, actor, dot, storeWrite(slots, header, revision), BYTES);
}

/**
 * Like `assign`, for a write that is already encoded. `bytes` holds it from `start` to `end`. If it expires, the caller
 * must set `slots.mayExpire`.
 */
export function assignEncoded(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  bytes: Uint8Array,
  start: number,
  end: number,
): number {
  // Fast path: overwrite the register's only write in place. `rewriteSole` refuses that of another actor.
  if (slots.rewriteSole(head, actor, dot, bytes, start, end - start)) return head;
  return overwrite(slots, head, actor, dot, slots.storeBytes(bytes, start, end - start), BYTES);
}

/**
 * Unlike `touch`, writes the current value again, which must exist. The new write keeps the
 * original time, so that a concurrent write of another value wins.
 *
 * An incremented value is the exception: its total becomes a new write at the hybrid timestamp `now`. Concurrent
 * increments belong to the old write, and are lost.
 */
export function expireAt(slots: Slots, head: number, actor: number, dot: number, until: number, now: number): number {
  const winner = winnerOf(slots, head);
  const header = headerOf(slots, winner);
  const { time, isCached } = header;
  if (isIncremented(slots, head, header))
    return assign(slots, head, actor, dot, now, value(slots, head) as Storable, until, isCached);
  return assign(slots, head, actor, dot, time, storableOf(slots, winner), until, isCached);
}

/** Removes all writes and increments that this replica has seen. */
export function clear(slots: Slots, head: number, actor: number, dot: number): number {
  return takeAll(slots, head, actor, dot, nothing);
}

const nothing = (): number => REMOVED;

/** Whether the register has no write. A cache entry still counts as a write after its value was evicted. */
export function isCleared(slots: Slots, head: number): boolean {
  return winnerOf(slots, head) === NO_SLOT;
}

export const register: Crdt = {
  ...REGISTER_STATE,
  tag: 3,
  name: 'register',
  hasChildren: false,
  expiry: { time: expiryTime, slot: lastToExpire },
  cache: REGISTER_CACHE,
};
