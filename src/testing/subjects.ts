/**
 * Lists the *subject* of each data type: the adapter through which the property tests and the simulator exercise it.
 * Short subjects are defined here, longer ones in models/. A subject has these parts:
 *
 *   draw        returns a random operation. `random.chance` takes a percentage
 *   perform     applies an operation to the raw CRDT state. Returns the new state, or undefined if nothing changes
 *   value       reads the raw state
 *   model       the oracle: computes the correct value from the *events*, the operations that a replica has seen
 *   onStore     writes and reads through the public API of a store. It also states which operations delete a key
 *               (`deletionOps`), when the key exists, and which `kinds` of operations a simulation can disable
 *   reference   a simple second implementation. With `observedRemoveReference`, its state is a list of values, each
 *               tagged with the `id` of its write. The first callback applies an operation, the second reads the list
 *
 * `hidden` tells whether a writer's node is down.
 */
import type { BuiltIn, TypeName } from '../crdt/crdt.js';
import * as gauges from '../crdt/shares/gauge.js';
import * as peaks from '../crdt/scalars/peak.js';
import { boundedSubject } from './models/bounded.js';
import { counterSubject } from './models/counter.js';
import { type Event, unobserved } from './models/event.js';
import { expirySubject } from './models/expiry.js';
import { flagSubject } from './models/flag.js';
import { docSubject } from './models/doc.js';
import { listSubject } from './models/list.js';
import { logSubject } from './models/log.js';
import { mapSubject } from './models/map.js';
import { registerSubject } from './models/register.js';
import { setSubject } from './models/set.js';
import { presenceSubject } from './models/presence.js';
import { quantilesSubject } from './models/quantiles.js';
import { sortedSubject } from './models/sorted.js';
import { streamSubject } from './models/stream.js';
import { topSubject } from './models/top.js';
import { uniqueSubject } from './models/unique.js';
import { windowSubject } from './models/window.js';
import { observedRemoveReference } from './reference-type.js';
import type { OnStore, Subject } from './subject.js';

interface GaugeOp {
  readonly share: number;
}

/** The last share that each actor has set, by actor number. */
function gaugeShares(events: readonly Event<GaugeOp>[]): Map<number, number> {
  const last = new Map<number, Event<GaugeOp>>();
  for (const event of events) if (event.dot > (last.get(event.actor)?.dot ?? 0)) last.set(event.actor, event);
  return new Map([...last].map(([actor, { op }]) => [actor, op.share]));
}

/** A gauge is the sum of one *share* per actor. The last visible operation of an actor determines its share. */
const gaugeSubject: Subject<GaugeOp> = {
  crdt: gauges.gauge,
  draw: (random) => ({ share: random.chance(40) ? 0 : random.between(-2, 9) }),
  perform: (slots, head, self, dot, op) => gauges.setShare(slots, head, self, dot, op.share),
  value: (slots, head) => gauges.value(slots, head),
  model(events, _order, hidden) {
    let sum = 0;
    for (const [actor, share] of gaugeShares(events)) if (hidden?.(actor) !== true) sum += share;
    return sum;
  },
  onStore: {
    perform: (store, key, op) => store.gauge(key).set(op.share),
    value: (store, key) => store.gauge(key).value(),
    deletionOps: () => [{ op: { share: 0 } }],
    // The key exists while any share is not zero, even if that share is hidden because its node is down.
    exists: (_value, events) => [...gaugeShares(events).values()].some((share) => share !== 0),
    kinds: ['share'],
    performRandom({ store, random, allows }, key) {
      if (!allows('share')) return [];
      const gauge = store.gauge(key);
      const n = random.between(-3, 9);
      const usesSet = random.chance(50);
      // Compute the new share before writing. If it becomes zero, a key of another type may take over the name, and the
      // gauge can no longer be read.
      const share = usesSet ? n : gauge.share() + n;
      if (usesSet) gauge.set(n);
      else gauge.add(n);
      return [{ op: { share } }];
    },
  },
  reference: observedRemoveReference<GaugeOp, number>(
    // A new share replaces the previous one of the same incarnation.
    (writes, { share }, id) => [...writes.filter(({ process }) => process !== id.process), { ...id, value: share }],
    (writes, _order, hidden) => writes.reduce((sum, { process, value }) => sum + (hidden(process) ? 0 : value), 0),
  ),
};

interface PeakOp {
  /** The number reported; 0 for a clear. */
  readonly n: number;
}

/** A peak is the highest reported number. Each operation replaces the reports that its author had seen. */
const peakSubject: Subject<PeakOp> = {
  crdt: peaks.peak,
  draw: (random) => ({ n: random.chance(20) ? 0 : random.between(1, 9) }),
  perform(slots, head, self, dot, { n }) {
    const highest = peaks.highest(slots, head);
    const changesPeak = n > highest || (n === 0 && highest > 0);
    return changesPeak ? peaks.report(slots, head, self, dot, n) : undefined;
  },
  value: peaks.highest,
  // `unobserved` keeps the events that no later operation has replaced.
  model: (events) => Math.max(0, ...unobserved(events, events).map(({ op }) => op.n)),
  onStore: {
    perform: (store, key, { n }) => (n === 0 ? store.peak(key).clear() : store.peak(key).report(n)),
    value: (store, key) => store.peak(key).value(),
    deletionOps: () => [{ op: { n: 0 } }],
    exists: (value) => (value as number) > 0,
    kinds: ['n'],
  },
  reference: observedRemoveReference<PeakOp, number>(
    (_writes, { n }, id) => (n === 0 ? [] : [{ ...id, value: n }]),
    (writes) => Math.max(0, ...writes.map(({ value }) => value)),
  ),
};

export const SUBJECTS: Readonly<Record<BuiltIn, Subject<unknown>>> = {
  counter: counterSubject,
  gauge: gaugeSubject,
  register: registerSubject,
  set: setSubject,
  log: logSubject,
  window: windowSubject,
  bounded: boundedSubject,
  flag: flagSubject,
  map: mapSubject,
  sorted: sortedSubject,
  presence: presenceSubject,
  doc: docSubject,
  unique: uniqueSubject,
  quantiles: quantilesSubject,
  top: topSubject,
  peak: peakSubject,
  list: listSubject,
  stream: streamSubject,
};

const BY_NAME = new Map<string, Subject<unknown>>([...Object.entries(SUBJECTS), ['expiry', expirySubject]]);

/** Adds the subject of an application's own data type. Simulations use it if `SimulationOptions.types` names it. */
export function addSubject(subject: Subject<unknown>): void {
  BY_NAME.set(subject.crdt.name, subject);
}

export function subjectOf(type: TypeName): Subject<unknown> {
  const subject = BY_NAME.get(type);
  if (subject === undefined) throw new Error(`${type} has no subject: call addSubject first`);
  return subject;
}

export function onStoreOf(type: TypeName): OnStore<unknown> {
  const { onStore } = subjectOf(type);
  if (onStore === undefined) throw new Error(`the subject of ${type} has no \`onStore\``);
  return onStore;
}

/** Returns the subject of an element of a container. */
export function subjectOfElement(type: TypeName, element: string): Subject<unknown> {
  return onStoreOf(type).subjectOfElement?.(element) ?? subjectOf(type);
}
