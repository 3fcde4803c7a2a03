/**
 * Model of the expiry of a register: the deadlines that docs/build/expiry.md allows after a history of events.
 *
 * A `set` and a touch *name* a deadline, which may be "never". Increments and edits of bits name none.
 *
 *   - "A key ends only at a time that somebody gave to this life of the key."
 *   - A named deadline *binds* until a later write or deletion has seen it. "If regions change an expiry concurrently, the
 *     latest time wins", so the key lasts at least as long as each deadline that binds.
 *   - "Changing an expiry does not write the value", so a touch binds only while the value that it has found remains.
 *   - "A write that only edits a value changes no expiry, and defeats no expiry that another region sets meanwhile."
 *   - "A write that survives a concurrent deletion keeps the key's expiry."
 *
 * The manual leaves open whether a deadline applies whose value only a concurrent edit has kept, so both are allowed.
 */
import { NEVER } from '../../base/expiry-time.js';
import { type Event, seenBy, sees, unobserved } from './event.js';
import type { RegisterOp } from './register-value.js';

type RegisterEvent = Event<RegisterOp>;

/** Whether it is a plain `set`, and no edit that creates the key. */
export function isSet({ op }: RegisterEvent): boolean {
  return op.kind === 'set' && op.isInitial !== true;
}

function isRemoval({ op }: RegisterEvent): boolean {
  return op.kind === 'set' || op.kind === 'delete';
}

function isNaming(event: RegisterEvent): boolean {
  return isSet(event) || event.op.kind === 'touch';
}

function deadlineOf({ op }: RegisterEvent): number {
  return ('until' in op ? op.until : undefined) ?? NEVER;
}

/** The sets and edits that no set or deletion has seen. */
function contentOf(events: readonly RegisterEvent[]): RegisterEvent[] {
  return unobserved(events, events.filter(isRemoval)).filter(({ op }) => op.kind !== 'touch' && op.kind !== 'delete');
}

/** The origins of an event depend only on its past. */
const ORIGINS = new WeakMap<RegisterEvent, readonly RegisterEvent[]>();

/** The writes whose value an event concerns: sets, or edits that have created the key. */
export function originsOf(event: RegisterEvent, events: readonly RegisterEvent[]): readonly RegisterEvent[] {
  const known = ORIGINS.get(event);
  if (known !== undefined) return known;
  const found = isRemoval(event) ? [] : contentOf(seenBy(event, events));
  // "A concurrent `set` wins over" increments, so an edit that finds only those may have found nothing.
  const isBeaten = (one: RegisterEvent): boolean =>
    one.op.kind === 'increment' && events.some((set) => isSet(set) && sees(event, set) && !sees(one, set));
  const own = event.op.kind !== 'touch' && found.every(isBeaten) ? [event] : [];
  const origins = [...new Set([...own, ...found.flatMap((one) => originsOf(one, events))])];
  ORIGINS.set(event, origins);
  return origins;
}

/** Names the writes whose deadlines a known fault concerns. */
export interface Excuse {
  /** Whether the deadline of this set or touch may have no effect. */
  mayBeLost?(naming: RegisterEvent, events: readonly RegisterEvent[]): boolean;
  /** Whether the deadline of this touch may apply to a value that it has not found. */
  mayOutlive?(touch: RegisterEvent, events: readonly RegisterEvent[]): boolean;
}

/** For a register that exists. */
export function allowedDeadlines(events: readonly RegisterEvent[], excuses: readonly Excuse[] = []): number[] {
  const content = contentOf(events);
  const origins = new Set(content.flatMap((one) => originsOf(one, events)));
  // A value that edits have created loses to a concurrent `set`.
  const remains = (origin: RegisterEvent): boolean =>
    content.includes(origin) && (isSet(origin) || !content.some(isSet));
  const unremoved = unobserved(events, events.filter(isRemoval));
  const earlier = events.filter((one) => isRemoval(one) && content.every((write) => write === one || sees(write, one)));
  const isOfThisLife = (one: RegisterEvent): boolean =>
    originsOf(one, events).some((origin) => origins.has(origin)) ||
    (one.op.kind === 'touch' &&
      !earlier.some((removal) => sees(removal, one)) &&
      excuses.some((excuse) => excuse.mayOutlive?.(one, events) === true));
  const namings = events.filter((one) => isNaming(one) && isOfThisLife(one));
  const standing = namings.filter(
    (one) =>
      unremoved.includes(one) &&
      originsOf(one, events).some(remains) &&
      !excuses.some((excuse) => excuse.mayBeLost?.(one, events) === true),
  );
  const least = Math.max(0, ...unobserved(standing, events.filter(isNaming)).map(deadlineOf));
  const replaces = (later: RegisterEvent, one: RegisterEvent): boolean =>
    sees(later, one) &&
    (isSet(later) || originsOf(one, events).some((origin) => originsOf(later, events).includes(origin)));
  // An edit that has created the key has left it without a deadline.
  const named = [...namings, ...origins]
    .filter((one) => !standing.some((later) => replaces(later, one)))
    .map(deadlineOf);
  return [...new Set(named)].filter((time) => time >= least);
}
