/**
 * Model of one member of a presence, the data type that tracks which users (*members*) are online. A member is online
 * through *sessions*. Each session belongs to the *incarnation* (one run of a node) at which it joined; `event.actor`
 * identifies that incarnation. Readers do not see the sessions of an incarnation that is down.
 *
 * A *sweep* cleans up after ended incarnations. It removes their sessions, as far as its author had seen them.
 *
 * Example: the member "ann" has a session at `us` and one at `eu`. `eu` crashes and restarts, and `us` sweeps. Only the
 * session at `us` is left.
 *
 * A *model* is a test oracle: it computes the expected value from the history of operations (*events*). `sees(a, b)`
 * tells whether the author of event `a` had seen event `b`. The file has three parts: the model (`presenceModel`), the
 * adapter for the property tests (`presenceSubject`), and the adapter for the cluster simulator (`onStore`). The test
 * harness calls an incarnation a `process`, and a member an `element`.
 */
import * as crdt from '../../crdt/shares/presence.js';
import { CELL, NO_SLOT, type Slots } from '../../crdt/memory/slots.js';
import type { Engine } from '../../store/engine.js';
import { observedRemoveReference } from '../reference-type.js';
import { containerCell, type OnStore, type RecordedOp, type Scene, type Subject } from '../subject.js';
import { byName, INCONSISTENT_READS } from './containers.js';
import { type ActorOrder, type Event, sees } from './event.js';

export type PresenceOp =
  | { readonly kind: 'join'; readonly session: string; readonly meta: number }
  | { readonly kind: 'leave'; readonly session: string }
  /** Removes all sessions of the author's incarnation. */
  | { readonly kind: 'leave all' }
  /** Sweeps each incarnation that owns a session named in `gone`. Without `gone`, sweeps all but the author. */
  | { readonly kind: 'sweep'; readonly gone?: readonly string[] };

type Session = readonly [name: string, meta: unknown];

/** Whether an event is a sweep of an incarnation's sessions. @param own the operations of that incarnation */
function isSweepOf({ op, actor }: Event<PresenceOp>, own: readonly Event<PresenceOp>[]): boolean {
  // No incarnation sweeps itself.
  if (op.kind !== 'sweep' || own[0]?.actor === actor) return false;
  const joined = own.flatMap((event) => (event.op.kind === 'join' ? [event.op.session] : []));
  return sweepSelects(op.gone, joined);
}

/** Whether a sweep removes an incarnation that has these sessions. */
function sweepSelects(gone: readonly string[] | undefined, sessions: readonly string[]): boolean {
  return gone === undefined || sessions.some((session) => gone.includes(session));
}

/** The sessions of an incarnation after one of its own operations. */
function sessionsAfter(sessions: readonly Session[], op: PresenceOp): readonly Session[] {
  if (op.kind === 'leave all') return [];
  if (op.kind === 'sweep') return sessions;
  const others = sessions.filter(([name]) => name !== op.session);
  return op.kind === 'leave' ? others : [...others, [op.session, op.meta] as const].sort(byName);
}

/**
 * Replays the operations of one incarnation, and returns its remaining sessions.
 * @param own the operations of that incarnation, oldest first
 * @param events the operations of all incarnations, which include the sweeps
 */
function remainingSessions(
  own: readonly Event<PresenceOp>[],
  events: readonly Event<PresenceOp>[],
): readonly Session[] {
  const sweeps = events.filter((event) => isSweepOf(event, own));
  const last = own.at(-1) as Event<PresenceOp>;
  // Nothing remains if a sweep has seen the incarnation's last operation.
  if (sweeps.some((sweep) => sees(sweep, last))) return [];
  let sessions: readonly Session[] = [];
  for (const [i, event] of own.entries()) {
    // If a sweep happened causally between `previous` and `event`, then `event` started from an empty list of sessions.
    const previous = own[i - 1];
    if (previous !== undefined && sweeps.some((sweep) => sees(sweep, previous) && sees(event, sweep))) sessions = [];
    sessions = sessionsAfter(sessions, event.op);
  }
  return sessions;
}

function byIncarnation(events: readonly Event<PresenceOp>[]): Map<number, Event<PresenceOp>[]> {
  const eventsByIncarnation = new Map<number, Event<PresenceOp>[]>();
  for (const event of events)
    eventsByIncarnation.set(event.actor, [...(eventsByIncarnation.get(event.actor) ?? []), event]);
  for (const own of eventsByIncarnation.values()) own.sort((a, b) => a.dot - b.dot);
  return eventsByIncarnation;
}

/**
 * The expected value of a member: one list of sessions for each visible incarnation that has any, sorted by `order`.
 */
function presenceModel(
  events: readonly Event<PresenceOp>[],
  order: ActorOrder,
  hidden: (actor: number) => boolean = () => false,
): (readonly Session[])[] {
  return [...byIncarnation(events)]
    .filter(([actor]) => !hidden(actor))
    .sort(([a], [b]) => order(a, b))
    .map(([, own]) => remainingSessions(own, events))
    .filter((sessions) => sessions.length > 0);
}

/**
 * Whether the member has a session, even a hidden one. A restarted node can keep its identity as a writer (its actor,
 * see `actorOf`), and then overwrites its earlier sessions. So only the last incarnation of each actor counts.
 */
function elementExists(events: readonly Event<PresenceOp>[], actorOf: (process: number) => number): boolean {
  const last = new Map<number, Event<PresenceOp>>();
  for (const event of events) {
    const actor = actorOf(event.actor);
    if (event.dot > (last.get(actor)?.dot ?? 0)) last.set(actor, event);
  }
  const eventsByIncarnation = byIncarnation(events);
  return [...last.values()].some(
    ({ actor }) => remainingSessions(eventsByIncarnation.get(actor) ?? [], events).length > 0,
  );
}

/** Reads the real CRDT state, a linked list with one slot per actor, into the format of `presenceModel`. */
function visibleSessions(slots: Slots, head: number): (readonly Session[])[] {
  const found: number[] = [];
  // The special slot CELL belongs to no actor.
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot))
    if (slots.actor(slot) !== CELL && crdt.isVisible(slots, slot)) found.push(slot);
  found.sort((a, b) => slots.actors.compare(slots.actor(a), slots.actor(b)));
  return found.map((slot) => sessionsAt(slots, slot));
}

function sessionsAt(slots: Slots, slot: number): Session[] {
  const sessions: Session[] = [];
  let one: crdt.MemberSession | undefined = crdt.sessionsAt(slots, slot);
  for (; one !== undefined; one = one.next) sessions.push([one.session, one.meta]);
  return sessions;
}

/** How the cluster simulator writes and reads this type through the public API of a store. */
const onStore: OnStore<PresenceOp> = {
  // An operation does not name a member, so apply it to the fixed member "m".
  perform(store, key, op) {
    if (op.kind === 'join') store.presence(key).join('m', op.meta, op.session);
    else if (op.kind === 'leave') store.presence(key).leave('m', op.session);
    else if (op.kind === 'leave all') store.presence(key).clear();
  },
  value: (store, key, expected) => readMembers(store, key, (expected as readonly unknown[]).length),
  deletionOps: removalsOfClear,
  // Not used: the simulator calls `elementExists` instead.
  exists: () => false,
  elementExists,
  combineElements: shownMembers,
  kinds: ['join', 'leave', 'clear'],
  performRandom,
  describeBackgroundOp,
  checkFinalState(store, key) {
    const { slots } = store.replica;
    // In the end, the sessions of all ended incarnations must have been swept.
    const left = [...liveSlots(store, key)].find(({ slot }) => crdt.isEnded(slots, slot));
    return left === undefined ? undefined : `${left.member} of ${key} is a ghost`;
  },
};

/**
 * The adapter for the test harness. The property tests (laws.ts) `draw` random operations, `perform` them directly on a
 * CRDT state (`slots` and `head`), and compare its `value` with the result of `model`.
 */
export const presenceSubject: Subject<PresenceOp> = {
  crdt: crdt.presence,
  draw(random) {
    if (random.chance(15)) return { kind: 'sweep' };
    if (random.chance(5)) return { kind: 'leave all' };
    const session = random.pick(['', 's', 't']);
    return random.chance(60) ? { kind: 'join', session, meta: random.below(9) } : { kind: 'leave', session };
  },
  perform(slots, head, self, dot, op) {
    if (op.kind === 'join') return crdt.join(slots, head, self, dot, op.session, op.meta);
    // An empty state has nothing to remove. Undefined tells the harness that the operation has changed nothing.
    if (head === NO_SLOT) return undefined;
    if (op.kind === 'leave all') return crdt.leaveAll(slots, head, self, dot);
    if (op.kind === 'sweep') return crdt.removeEnded(slots, head, self, dot, (_, slot) => slots.actor(slot) !== self);
    return crdt.leave(slots, head, self, dot, op.session);
  },
  value: visibleSessions,
  model: presenceModel,
  onStore,
  // A second, naive CRDT for comparison. It keeps one entry per incarnation, with all sessions of that incarnation. The
  // first callback applies an operation to the entries, and the second computes the value that readers see.
  reference: observedRemoveReference<PresenceOp, readonly Session[]>(
    (entries, op, id) => {
      const own = entries.find(({ process }) => process === id.process);
      const others = entries.filter((entry) => entry !== own);
      const kept = op.kind === 'sweep' ? others.filter(({ value }) => !sweepSelects(op.gone, namesOf(value))) : others;
      const sessions = sessionsAfter(own?.value ?? [], op);
      return sessions.length === 0 ? kept : [...kept, { ...id, value: sessions }];
    },
    (entries, order, hidden) =>
      entries
        .filter(({ process }) => !hidden(process))
        .sort((a, b) => order(a.process, b.process))
        .map(({ value }) => value),
  ),
};

function namesOf(sessions: readonly Session[]): string[] {
  return sessions.map(([name]) => name);
}

/** The expected members, sorted by name. Each shows the metadata of the last session of its last incarnation. */
function shownMembers(members: ReadonlyMap<string, unknown>): [member: string, meta: unknown][] {
  const shown = [...members].flatMap(([member, incarnations]): [string, unknown][] => {
    const lastSession = (incarnations as Session[][]).at(-1)?.at(-1);
    const meta = lastSession?.[1];
    return meta === undefined ? [] : [[member, meta]];
  });
  return shown.sort(byName);
}

/** Reads the actual members in the format of `shownMembers`. Returns an error text if the read methods disagree. */
function readMembers(store: Engine, key: string, expectedCount: number): unknown {
  const presence = store.presence(key);
  // Call `count` first. Another read could refresh the cached list of visible members, and so mask a stale count.
  const count = presence.count();
  if (count !== expectedCount) return `${count} members`;
  const all = presence.members({ limit: Number.POSITIVE_INFINITY });
  const [first] = all;
  const inTwoPages = first === undefined ? [] : [first, ...presence.members({ after: first.member })];
  const areAllFound = all.every(({ member, meta }) => presence.has(member) && presence.get(member) === meta);
  const isConsistent = areAllFound && count === all.length && inTwoPages.length === all.length;
  return isConsistent ? all.map(({ member, meta }) => [member, meta]) : INCONSISTENT_READS;
}

/** Performs a clear (7%), leave (38%) or join (55%), if the scene allows it. Returns the operations for the model. */
function performRandom({ store, random, elements, allows }: Scene, key: string): readonly RecordedOp<PresenceOp>[] {
  const presence = store.presence(key);
  const element = `m${random.below(elements)}`;
  const dice = random.below(100);
  // Include the incarnation in the name, so that no two incarnations share a session name.
  const session = `${store.replica.node} ${store.replica.incarnation} ${random.below(2)}`;
  if (dice < 7 && allows('clear')) {
    const removed = removalsOfClear(store, key);
    presence.clear();
    return removed;
  }
  if (dice < 45 && allows('leave')) {
    presence.leave(element, session);
    return [{ op: { kind: 'leave', session }, element }];
  }
  if (!allows('join')) return [];
  const meta = random.below(9);
  presence.join(element, meta, session);
  return [{ op: { kind: 'join', session, meta }, element }];
}

/** Locates the sessions that one actor has for one member: `cell` stores the member, and `slot` is the actor's part. */
interface MemberSlot {
  readonly member: string;
  readonly cell: number;
  readonly slot: number;
}

/** The slots of all members that have sessions. */
function* liveSlots(store: Engine, key: string): Generator<MemberSlot> {
  const { cells, containers, slots } = store.replica;
  for (const cell of containers.children(containerCell(store, crdt.presence.tag, key))) {
    for (let slot = cells.head(cell); slot !== NO_SLOT; slot = slots.next(slot))
      if (hasSessions(slots, slot)) yield { member: cells.name(cell), cell, slot };
  }
}

/** The value of a slot refers to the actor's list of sessions, or is 0 if there are none. */
function hasSessions(slots: Slots, slot: number): boolean {
  return slots.value(slot) !== 0;
}

/**
 * The operations that a clear will perform. It removes only the sessions of this incarnation. A slot with a dot up to
 * `actors.since(self)` was written by an earlier incarnation of the same actor, and stays.
 */
function removalsOfClear(store: Engine, key: string): RecordedOp<PresenceOp>[] {
  const { slots, self, actors } = store.replica;
  const isOwn = ({ slot }: MemberSlot): boolean => slots.actor(slot) === self && slots.dot(slot) > actors.since(self);
  return [...liveSlots(store, key)].filter(isOwn).map(({ member }) => ({ op: { kind: 'leave all' }, element: member }));
}

/**
 * Called before the store's background work, to remember the current sessions. The returned function is called
 * afterwards with the sequence number (`dot`) of each write, and reconstructs the sweep from the missing sessions.
 */
function describeBackgroundOp(store: Engine, key: string): (dot: number) => RecordedOp<PresenceOp> | undefined {
  const { slots, self, cells } = store.replica;
  const slotOf = (cell: number, actor: number): number => slots.find(cells.head(cell), actor);
  const before = [...liveSlots(store, key)].map(({ member, cell, slot }) => ({
    member,
    cell,
    actor: slots.actor(slot),
    sessions: namesOf(sessionsAt(slots, slot)),
  }));
  return (dot) => {
    // One write changes only one cell, so all entries of `changed` belong to the same member.
    const changed = before.filter(({ cell }) => slots.dot(slotOf(cell, self)) === dot);
    const [first] = changed;
    if (first === undefined) return undefined;
    const gone = changed.filter(({ cell, actor }) => !hasSessions(slots, slotOf(cell, actor)));
    return { op: { kind: 'sweep', gone: gone.flatMap(({ sessions }) => sessions) }, element: first.member };
  };
}
