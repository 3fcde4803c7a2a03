/**
 * A *presence* is the set of users (*members*) that are online. This file is the CRDT for one member.
 *
 * Each member has a cell of its own, like an element of a set. An *actor* is a node in its role as writer. A member is
 * present through sessions: each actor keeps the sessions that announced the member at its node, with the metadata of
 * each, and only that actor changes them. Two people who log in under the same name are present until both have left.
 *
 * Example: Ann has two devices at `us` and one at `eu`. Her cell has two slots: one of `us` with two sessions, and one
 * of `eu` with one. If `us` goes down, she stays visible through `eu`.
 *
 * A member is visible while the incarnation that announced it is alive in this replica's view: hidden when that node
 * goes down, visible again if the node was only unreachable. Sessions that can move to another node stay visible while
 * that incarnation lingers (base/node-states.ts). The entries of ended incarnations are deleted by an
 * ordinary observed removal (`removeEnded`), which any replica may perform. A session with a lease depends on that
 * lease alone (leased-sessions.ts).
 *
 * A state is a linked list of slots, one per actor. It is passed as the storage `slots` and the first slot, `head`. The
 * value of a slot refers to the actor's list of sessions (its *entry*) in `slots.objects`, or is REMOVED. Writes also
 * take an `actor` and a `dot`, the sequence number of the write, and return the new head.
 *
 * Source: OR-set without tombstones (Bieniusa et al. 2012), with one dot per actor that only this actor replaces.
 * Cost: 20 bytes per actor and a small object per session.
 */
import type { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_NAME_BYTES } from '../../base/limits.js';
import { issuerOf } from '../../base/issuers.js';
import { readValue, type Value, writeValue } from '../../base/value.js';
import type { Crdt } from '../crdt.js';
import { stateWithObjects, objectAt } from '../merge/observed-remove-codec.js';
import { OBJECTS, REMOVED, replaceOwn } from '../merge/observed-remove.js';
import { NO_SLOT, type Slots } from '../memory/slots.js';
import { grantIn, isLeased, isLeaveMark, isMobile, revocationOf, timeOf } from './presence-names.js';

/** An encoded session has at least the length of its name, and its metadata. */
const MIN_SESSION_BYTES = 2;

/** A session that announced the member, with its metadata. An immutable linked list, sorted by session name. */
export interface MemberSession {
  readonly session: string;
  readonly meta: Value;
  readonly next: MemberSession | undefined;
}

/** Adds a session, or replaces its metadata. @param formerName of the session, if that changes */
export function join(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  session: string,
  meta: Value,
  formerName: string = session,
): number {
  const others = withoutSession(sessionsOf(slots, head, actor), formerName);
  return setSessions(slots, head, actor, dot, withSession(others, session, meta));
}

/** Removes a session. */
export function leave(slots: Slots, head: number, actor: number, dot: number, session: string): number {
  return setSessions(slots, head, actor, dot, withoutSession(sessionsOf(slots, head, actor), session));
}

/** Removes all sessions of the actor that have no lease. */
export function leaveAll(slots: Slots, head: number, actor: number, dot: number): number {
  return setSessions(slots, head, actor, dot, without(sessionsOf(slots, head, actor), hasNoLease));
}

/**
 * Removes the entries that `isRemoved` selects: by default, the entries of ended incarnations (past runs of a node).
 * The removal needs a dot to be replicated, so `actor` writes its own sessions again, unchanged.
 */
export function removeEnded(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  isRemoved: (slots: Slots, slot: number) => boolean = isEnded,
): number {
  const ownSessions = sessionsOf(slots, head, actor);
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    if (slots.value(slot) === REMOVED || !isRemoved(slots, slot)) continue;
    OBJECTS.release(slots, slots.value(slot));
    slots.setValue(slot, REMOVED);
  }
  return setSessions(slots, head, actor, dot, ownSessions);
}

/** Whether a live slot belongs to an ended incarnation and so will never be visible again. */
export function isEnded(slots: Slots, slot: number): boolean {
  const { actors } = slots;
  const actor = slots.actor(slot);
  if (slots.value(slot) === REMOVED) return false;
  // Successive incarnations of a node can share an actor, so look up which of them issued this dot. An incarnation that
  // is too old to be listed has certainly ended.
  const issuer = issuerOf(actors.issuers(actor), slots.dot(slot));
  return issuer === undefined || issuer.incarnation <= actors.nodes.endedUpTo(actors.get(actor).node);
}

/** The list of the sessions that this actor's newest incarnation has announced, and the leased ones
 * of earlier incarnations; undefined if there are none. */
export function sessionsOf(slots: Slots, head: number, actor: number): MemberSession | undefined {
  const slot = slots.find(head, actor);
  if (slot === NO_SLOT || slots.value(slot) === REMOVED) return undefined;
  return isOfNewestIncarnation(slots, slot) ? sessionsAt(slots, slot) : without(sessionsAt(slots, slot), hasNoLease);
}

function hasNoLease(name: string): boolean {
  return grantIn(name) === undefined;
}

/** Whether a live slot has a leased session or a revocation, which outlive their node. */
export function hasLeases(slots: Slots, slot: number): boolean {
  for (let item: MemberSession | undefined = sessionsAt(slots, slot); item !== undefined; item = item.next)
    if (!hasNoLease(item.session)) return true;
  return false;
}

export function isRevoked(slots: Slots, head: number, leased: string): boolean {
  // A revocation is in the entry of another actor.
  if (slots.next(head) === NO_SLOT) return false;
  const revocation = revocationOf(leased);
  const revokes = (name: string): boolean =>
    name === revocation || (isLeaveMark(name) && timeOf(name) >= timeOf(leased));
  return [...allSessions(slots, head)].some(({ session }) => revokes(session));
}

export function listOf(first: MemberSession | undefined): MemberSession[] {
  const sessions: MemberSession[] = [];
  for (let item = first; item !== undefined; item = item.next) sessions.push(item);
  return sessions;
}

export function without(
  first: MemberSession | undefined,
  isOmitted: (name: string) => boolean,
): MemberSession | undefined {
  return prepend(
    listOf(first).filter(({ session }) => !isOmitted(session)),
    undefined,
  );
}

/**
 * Whether the slot has sessions that the newest incarnation of its actor has announced. `actors.since` is the last dot
 * of the earlier incarnations.
 */
function isOfNewestIncarnation(slots: Slots, slot: number): boolean {
  return slots.value(slot) !== REMOVED && slots.dot(slot) > slots.actors.since(slots.actor(slot));
}

/** Whether the list contains the session. */
export function hasSession(first: MemberSession | undefined, session: string): boolean {
  for (let item = first; item !== undefined; item = item.next) if (item.session === session) return true;
  return false;
}

/** Whether the slot belongs to an incarnation that is alive in this replica's view. */
export function isVisible(slots: Slots, slot: number): boolean {
  return isOfNewestIncarnation(slots, slot) && !slots.actors.isHidden(slots.actor(slot));
}

/** Whether a slot that is not visible belongs to an incarnation that lingers. */
export function lingers(slots: Slots, slot: number): boolean {
  const { actors } = slots;
  if (!actors.nodes.hasLingering || slots.value(slot) === REMOVED) return false;
  const actor = slots.actor(slot);
  const issuer = issuerOf(actors.issuers(actor), slots.dot(slot));
  return issuer !== undefined && actors.nodes.lingers(actors.get(actor).node, issuer.incarnation);
}

/** Whether the member is visible in this replica's view. */
function isPresent(slots: Slots, head: number): boolean {
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot))
    if (isVisible(slots, slot) && !hasLeases(slots, slot)) return true;
  return metadataOf(slots, head) !== undefined;
}

/**
 * The member's metadata and the actor that provided it. Of several sessions, the one that has joined last is chosen,
 * then one at a running node, and then the last one by (actor, session).
 */
export function metadataOf(slots: Slots, head: number): { readonly actor: number; readonly meta: Value } | undefined {
  let best: { actor: number; meta: Value; time: number; isRunning: boolean } | undefined;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    const [actor, isRunning] = [slots.actor(slot), isVisible(slots, slot)];
    if (slots.value(slot) === REMOVED) continue;
    for (let item: MemberSession | undefined = sessionsAt(slots, slot); item !== undefined; item = item.next) {
      const grant = grantIn(item.session);
      const isShown =
        grant === undefined
          ? isRunning || (isMobile(item.session) && lingers(slots, slot))
          : slots.actors.validGrants.has(grant) && isLeased(item.session) && !isRevoked(slots, head, item.session);
      if (!isShown) continue;
      const time = timeOf(item.session);
      const lead =
        best && (time - best.time || +isRunning - +best.isRunning || slots.actors.compare(actor, best.actor));
      if (lead === undefined || lead >= 0) best = { actor, meta: item.meta, time, isRunning };
    }
  }
  return best;
}

/** The sessions in all slots, also hidden ones. */
export function* allSessions(slots: Slots, head: number): Generator<MemberSession, void> {
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    if (slots.value(slot) === REMOVED) continue;
    for (let item: MemberSession | undefined = sessionsAt(slots, slot); item !== undefined; item = item.next)
      yield item;
  }
}

/** The number of actors that have sessions, also hidden ones. */
export function countEntries(slots: Slots, head: number): number {
  let count = 0;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) if (slots.value(slot) !== REMOVED) count++;
  return count;
}

/** The first session of a live slot. */
export function sessionsAt(slots: Slots, slot: number): MemberSession {
  return objectAt(slots, slot);
}

export function withSession(first: MemberSession | undefined, session: string, meta: Value): MemberSession {
  const preceding: MemberSession[] = [];
  let rest = first;
  for (; rest !== undefined && rest.session < session; rest = rest.next) preceding.push(rest);
  if (rest?.session === session) rest = rest.next;
  return prepend(preceding, { session, meta, next: rest }) as MemberSession;
}

function withoutSession(first: MemberSession | undefined, session: string): MemberSession | undefined {
  const preceding: MemberSession[] = [];
  let rest = first;
  for (; rest !== undefined && rest.session !== session; rest = rest.next) preceding.push(rest);
  return rest === undefined ? first : prepend(preceding, rest.next);
}

/** Returns a list with copies of `sessions`, followed by `rest`. */
function prepend(sessions: readonly MemberSession[], rest: MemberSession | undefined): MemberSession | undefined {
  return sessions.reduceRight<MemberSession | undefined>((next, { session, meta }) => ({ session, meta, next }), rest);
}

/** Replaces the actor's entry. `OBJECTS` tells `replaceOwn` how to release the previous list. */
export function setSessions(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  sessions: MemberSession | undefined,
): number {
  const value = sessions === undefined ? REMOVED : slots.objects.add(sessions);
  return replaceOwn(slots, head, actor, dot, value, OBJECTS);
}

function writeSessions(w: Writer, first: MemberSession): void {
  let count = 0;
  for (let item: MemberSession | undefined = first; item !== undefined; item = item.next) count++;
  w.uint(count);
  for (let item: MemberSession | undefined = first; item !== undefined; item = item.next) {
    w.string(item.session);
    writeValue(w, item.meta);
  }
}

function readSessions(r: Reader): MemberSession {
  const sessions: MemberSession[] = [];
  for (let left = r.count(MIN_SESSION_BYTES); left > 0; left--) {
    const session = r.string(MAX_NAME_BYTES);
    const previous = sessions.at(-1)?.session;
    if (previous !== undefined && previous >= session)
      throw new MerganserError('MALFORMED_MESSAGE', 'the sessions of a member are out of order');
    sessions.push({ session, meta: readValue(r), next: undefined });
  }
  const first = prepend(sessions, undefined);
  if (first === undefined) throw new MerganserError('MALFORMED_MESSAGE', 'a member has no session');
  return first;
}

/** Leave marks alone do not make a key exist. */
function isLive(slots: Slots, head: number): boolean {
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    if (slots.value(slot) === REMOVED) continue;
    const { session, next } = sessionsAt(slots, slot);
    if (next !== undefined || !isLeaveMark(session)) return true;
  }
  return false;
}

export const presence: Crdt = {
  ...stateWithObjects<MemberSession>({ write: writeSessions, read: readSessions }),
  tag: 11,
  name: 'presence',
  hasChildren: true,
  isLive,
  // The value can change without a write, when a node goes down or comes back.
  dependsOnLiveness: true,
  // The store sorts children by (score, name), and omits children without a score. So a constant score lists the
  // visible members by name.
  score: (slots, head) => (isPresent(slots, head) ? 0 : undefined),
};
