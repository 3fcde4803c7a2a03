/**
 * Computes the next page of a log for a reader, and detects entries that the reader has missed.
 *
 * Readers follow a log with a *cursor*. Each entry has a dot: its writer `actor` and a sequence number `n`. A cursor is
 * an encoded version vector that covers the dots of the entries that the reader has received.
 *
 * Example: a reader's cursor is { us: 5 }, and the log has the entries us:5, us:9 and eu:2. `since` returns us:9 and
 * eu:2, with the cursor { us: 9, eu: 2 }. If the cap had dropped an entry us:7, the page would also report `missed`.
 */
import type { ActorTable } from '../../../base/actor.js';
import { hashText, mix } from '../../../base/hash.js';
import { joinDotsInto } from '../../../crdt/merge/chain.js';
import * as crdt from '../../../crdt/log/log.js';
import { sizeOf } from '../../../crdt/log/log-entry.js';
import { VersionVector } from '../../../crdt/version-vector.js';
import type { Access } from '../../writes/access.js';
import type { TokenDot } from '../../replica/tokens/dot-codec.js';
import { hashOfVanished, readCursor, writeCursor } from '../../replica/tokens/log-cursor.js';
import { longWork } from '../../../base/long-work.js';
import { NO_CLUSTER } from '../../replica/cluster-view.js';
import { type ByActor, forEachActor, numberOf } from '../../../crdt/log/by-actor.js';

export interface LogEntry<T> {
  /** Milliseconds since 1970. */
  readonly at: number;
  readonly value: T;
}

export interface LogPage<T> {
  /** Entries in the order in which they became visible in this replica. */
  readonly entries: LogEntry<T>[];
  /**
   * Whether the reader has missed entries because the cap dropped them, either here or at another node before they were
   * replicated; or whether it may have, because the cluster has lost its data. Entries removed by `clear` do not count.
   */
  readonly missed: boolean;
  /** The cursor for the next call, at this node or another one. */
  readonly cursor: string;
  /** Present if further entries did not fit into this page. Only pages for remote clients are limited. */
  readonly more?: true;
}

export type Page<E> = Omit<LogPage<unknown>, 'entries'> & { readonly entries: E[] };

/** Returns one page of the entries that `cursor` does not cover, in order of arrival, and the next cursor. */
export function pageSince<E>(
  access: Access,
  key: string,
  head: number,
  cursor: string | undefined,
  convert: (entry: crdt.Entry) => E,
  maxBytes: number = Infinity,
): Page<E> {
  const { slots, actors } = access.replica;
  // `foreign` is the part of the cursor about writers that this node does not know. It is passed on unchanged.
  const given = readCursor(cursor, key, actors);
  const { covered: received, foreign, knownLoss } = given;
  // Only a member table tells which writers have ended.
  const knownVanished = access.replica.cluster === NO_CLUSTER ? undefined : hashOfVanished(given, actors);
  const hasVanished = knownVanished !== undefined && knownVanished !== given.knownVanished;
  const dropped = crdt.lastDropped(slots, head);
  const hasLoss = cursor !== undefined && cursor !== '' && crdt.hasMissedEntries(slots, head, received);
  // If everything fits into one page, the next cursor covers the old cursor and every write that the log has now.
  const endOfLog = endAfter(access, head, received);
  const nextCursor = writeCursor({ covered: endOfLog, foreign, knownVanished }, key, actors, witnessOf(access));
  const entries = crdt.since(slots, head, received).sort((a, b) => a.arrival - b.arrival);
  const bytes = entries.reduce((sum, entry) => sum + sizeOf(entry), 0);
  longWork.noteProgress();
  // Report a loss only once: `knownLoss` is the previous page's `hashOfLoss`, so an equal hash means no new loss.
  const missed = hasVanished || (hasLoss && knownLoss !== hashOfLoss(entries, received, dropped, actors));
  if (bytes <= maxBytes) return { entries: entries.map(convert), missed, cursor: nextCursor };
  // The entries exceed one page. Return the first ones, with a cursor that covers only these.
  const end = endOfPage(entries, endOfLog, maxBytes);
  const page = entries.filter(({ actor, n }) => n <= end.get(actor));
  const lossAtEnd = hashOfLoss(entries, end, dropped, actors);
  const result = {
    entries: page.map(convert),
    missed,
    cursor: writeCursor({ covered: end, foreign, knownLoss: lossAtEnd, knownVanished }, key, actors),
  };
  return page.length < entries.length ? { ...result, more: true } : result;
}

/** Covers `received` and the writes of the log, without the past writers whose entries no member has any more. */
function endAfter(
  { replica: { cluster, past, slots, vv } }: Access,
  head: number,
  received: VersionVector,
): VersionVector {
  const end = received.clone();
  joinDotsInto(slots, head, end);
  const present = past && crdt.writersOf(slots, head, vv);
  if (past === undefined || present === undefined) return end;
  const isStable = crdt.writersOf(slots, head, cluster.stable(vv)) !== undefined;
  return end.map((n, actor) => {
    if (present.has(actor) || n > past.dots.get(actor)) return n;
    return isStable ? 0 : received.get(actor);
  });
}

/** A dot that covers nothing, of a writer that every node with this node's data knows. */
function witnessOf({ replica: { actors, self, vv } }: Access): TokenDot {
  const writer = vv.dots.findIndex((dot) => dot > 0);
  const actor = writer < 0 ? self : writer;
  return { node: actors.get(actor).node, incarnation: actors.newestIssuer(actor).incarnation, n: 0 };
}

/**
 * A fingerprint of the *loss*: the entries beyond `covered` that the cap has dropped. Undefined if there are none. It
 * hashes node names instead of local actor numbers, so it is the same at all nodes.
 *
 * The fingerprint keeps successive pages from reporting the same loss. Example: the cap drops entries by time, not by
 * dot, so it can drop us:9 while us:1 to us:8 remain. The first page reports the loss and ends at us:4. That cursor
 * still lies before us:9, so the second page detects the loss again, but finds the fingerprint unchanged.
 *
 * The log knows only the highest dropped dot of each actor, so dropping us:6 as well would go unnoticed. The hash
 * therefore includes that dot (us:9) and also the unread entries below it (us:5 to us:8).
 * @param dropped by actor, the highest dot that the cap has dropped
 */
function hashOfLoss(
  entries: readonly crdt.Entry[],
  covered: VersionVector,
  dropped: ByActor,
  actors: ActorTable,
): number | undefined {
  let hash: number | undefined;
  // Sum the hashes of the dots, so that their order does not matter.
  const add = (actor: number, n: number): void => {
    if (n > covered.get(actor)) hash = ((hash ?? 0) + mix(hashText(actors.get(actor).node) ^ mix(n))) >>> 0;
  };
  forEachActor(dropped, add);
  if (hash === undefined) return undefined;
  for (const { actor, n } of entries) if (n < numberOf(dropped, actor)) add(actor, n);
  return hash;
}

/**
 * Chooses about `maxBytes` of entries for a page, and returns the version vector at which the page ends. A cursor has
 * only one dot per actor, so the page must take each actor's entries in dot order, even if they arrived out of order.
 * @param entries the unread entries, in order of arrival
 * @param endOfLog a vector that covers all of `entries`
 */
function endOfPage(entries: readonly crdt.Entry[], endOfLog: VersionVector, maxBytes: number): VersionVector {
  /** By actor: a stack of the entries that are not in the page yet, with the lowest dot on top. */
  const rest: (crdt.Entry[] | undefined)[] = [];
  for (const entry of entries) (rest[entry.actor] ??= []).push(entry);
  for (const own of rest) own?.sort((a, b) => b.n - a.n);
  // The order of arrival decides which actor is next, and that actor contributes its lowest remaining dot.
  let bytes = 0;
  for (const { actor } of entries) if (bytes < maxBytes) bytes += sizeOf(rest[actor]?.pop() as crdt.Entry);
  const end = new VersionVector();
  // For each actor, the page ends just before the first entry that did not fit.
  endOfLog.dots.forEach((dot, actor) => {
    const next = rest[actor]?.at(-1);
    end.raise(actor, next === undefined ? dot : next.n - 1);
  });
  return end;
}
