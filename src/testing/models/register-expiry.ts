/**
 * Model of the expiry of a register. Each actor's last event leaves a *lease*. A write sets one, a touch replaces those
 * that it has seen, and an increment or an edit of bits *carries* the one that it has found. The register ends with the
 * latest lease that still counts.
 */
import { NEVER } from '../../base/expiry-time.js';
import { FIRST_TIMESTAMP } from '../../base/hlc.js';
import { millisecondOf } from '../../crdt/register/register-codec.js';
import { type Event, seenBy, unobserved } from './event.js';
import { entryOf, isChange, type RegisterOp, remainderAfter } from './register-value.js';

type RegisterEvent = Event<RegisterOp>;

interface Lease {
  /** The lease ends with a write or deletion that has seen this event. */
  readonly anchor: RegisterEvent;
  /** The time of the actor's value, if it has one. */
  readonly time: number | undefined;
  readonly until: number;
  /** The actor's own write that has set the expiry, until another has seen it. */
  readonly write?: RegisterEvent | undefined;
  /** For a carried expiry: when it was set. */
  readonly since?: number | undefined;
  /** Whether a deletion has taken some of its increments. */
  readonly isTaken?: boolean;
  readonly touch?: { readonly event: RegisterEvent; readonly stamp: number; readonly replaces: readonly number[] };
}

/** Nobody has set the expiry of a key that an edit has created. */
const CREATED = 1;

const LEASES = new WeakMap<RegisterEvent, Lease>();

function survivingLeases(events: readonly RegisterEvent[]): Lease[] {
  const removals = events.filter((event) =>
    isChange(event.op) ? entryOf(event, events).source === undefined : event.op.kind !== 'touch',
  );
  const remains = (event: RegisterEvent): boolean => unobserved([event], removals).length > 0;
  return events.flatMap((event): Lease[] => {
    if (event.op.kind === 'delete' || events.some(({ actor, dot }) => actor === event.actor && dot > event.dot))
      return [];
    const lease = LEASES.get(event) ?? leaseAfter(event, events);
    LEASES.set(event, lease);
    const { anchor, touch, until, write } = lease;
    const entry = isChange(anchor.op) ? entryOf(anchor, events) : undefined;
    const [rest] = entry === undefined ? [] : remainderAfter(entry, events);
    if (entry !== undefined && rest === undefined) return [];
    const isTaken = rest?.run !== undefined && rest.run.amounts[0]?.[0] !== rest.run.firstDot;
    if (remains(anchor)) return [{ ...lease, isTaken, write: write && remains(write) ? write : undefined }];
    const isBare = touch?.event === event && event.op.mayCarry === true && entry?.run === undefined && remains(event);
    return isBare ? [{ anchor: event, time: undefined, until, touch }] : [];
  });
}

function leaseAfter(anchor: RegisterEvent, events: readonly RegisterEvent[]): Lease {
  const { actor, op } = anchor;
  if (op.kind === 'set' && op.bits !== undefined && op.mayCarry === true)
    return { anchor, time: op.time, until: NEVER, since: CREATED };
  if (op.kind === 'set') return { anchor, time: op.time, until: op.until ?? NEVER, write: anchor };
  const before = survivingLeases(seenBy(anchor, events));
  const own = before.find((lease) => lease.anchor.actor === actor);
  if (op.kind === 'touch') {
    const replaces = before.flatMap((lease) => [
      lease.time ?? 0,
      lease.since === CREATED ? 0 : (lease.since ?? 0),
      lease === own ? 0 : (lease.touch?.stamp ?? 0),
    ]);
    const stamp = Math.max(op.time, Math.max(...replaces) + 1);
    const touch = { event: anchor, stamp, replaces };
    return { ...(own?.time === undefined ? { anchor, time: undefined } : own), until: op.until, touch };
  }
  const { time, source } = entryOf(anchor, events);
  const mayCarry = op.mayCarry === true;
  if (source === undefined) return { anchor, time, until: NEVER, since: mayCarry ? CREATED : undefined };
  if (source === actor) return { ...(own as Lease), anchor, time, since: own?.since ?? (mayCarry ? time : undefined) };
  const shown = before.find((lease) => lease.anchor.actor === source);
  const found = mayCarry || shown?.since !== undefined ? carried(before, own) : { until: shown?.until ?? NEVER };
  const touched = own?.touch?.replaces.includes(time) === true && { touch: own.touch, until: own.until };
  return { anchor, time, ...found, ...touched };
}

/** What an edit of another actor's write finds. */
function carried(leases: readonly Lease[], own: Lease | undefined): Pick<Lease, 'until' | 'since' | 'write'> {
  const counting = countingLeases(leases);
  const until = Math.max(...counting.map((lease) => lease.until));
  if (own?.write !== undefined && counting.includes(own) && own.until === until)
    return { until, since: stampOf(own), write: own.write };
  return { until, since: Math.max(...counting.map(stampOf)) };
}

function stampOf({ touch, since, time }: Lease): number {
  return touch?.stamp ?? since ?? time ?? 0;
}

function isCarried({ since, write }: Lease): boolean {
  return since !== undefined && write === undefined;
}

function countingLeases(leases: readonly Lease[]): Lease[] {
  const attached = leases.filter(
    ({ time, touch }) =>
      time !== undefined || leases.some((other) => touch?.replaces.includes(other.time ?? -1) === true),
  );
  const valid = attached.filter((lease) => !isRenewedInVain(lease, attached));
  const replaced = new Set(valid.flatMap(({ touch }) => touch?.replaces ?? []));
  return valid.filter((lease) =>
    isCarried(lease) && lease.touch === undefined ? !givesWay(lease, valid) : !replaced.has(stampOf(lease)),
  );
}

/** An expiry that had passed before the value of a lease was written is that of an earlier life. */
function mayEnd({ time = FIRST_TIMESTAMP }: Lease, other: Lease): boolean {
  return stampOf(other) > time || other.until > millisecondOf(time);
}

/** A carried expiry ends with one that was set later. What has merely survived a deletion ends no new key. */
function givesWay(lease: Lease, all: readonly Lease[]): boolean {
  const isSurvivor = (other: Lease): boolean =>
    isCarried(other) && other.time !== lease.time && (other.since !== CREATED || other.isTaken === true);
  return all.some(
    (other) =>
      stampOf(other) > stampOf(lease) && mayEnd(lease, other) && !(lease.since === CREATED && isSurvivor(other)),
  );
}

/** An edit does not keep its actor's touch alive once a later write has replaced all that the touch has found. */
function isRenewedInVain(lease: Lease, all: readonly Lease[]): boolean {
  const { since, time = FIRST_TIMESTAMP, touch } = lease;
  if (!isCarried(lease) || touch === undefined || since === CREATED) return false;
  const writes = all.filter((other) => other.time !== undefined && (!isCarried(other) || other.time !== time));
  return (
    !writes.some((other) => touch.replaces.includes(other.time as number)) &&
    writes.some((other) => other.since !== CREATED && (other.time as number) > time && mayEnd(lease, other))
  );
}

export function expiryTimeOf(events: readonly RegisterEvent[]): number {
  return Math.max(0, ...countingLeases(survivingLeases(events)).map(({ until }) => until));
}
