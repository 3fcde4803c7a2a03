/** Connects the register to the laws and the simulator. register-value.ts and register-expiry.ts have its models. */
import { NEVER } from '../../base/expiry-time.js';
import { FIRST_TIMESTAMP } from '../../base/hlc.js';
import { toStorable, type Value } from '../../base/value.js';
import * as type from '../../crdt/register/register.js';
import { type Dotted, has, observedRemoveReference } from '../reference-type.js';
import { lastOwnDot, type OnStore, type RecordedOp, type Scene, type Subject } from '../subject.js';
import { LONGEST_MS } from './expiry.js';
import { allowedDeadlines } from './register-expiry.js';
import { REGISTER_FAULTS } from './register-faults.js';
import {
  type Entry,
  entryAfter,
  entryOfWrite,
  registerModel,
  type RegisterOp,
  remainderOf,
  replacesRuns,
  shownValues,
} from './register-value.js';
import { addDecimal } from '../../crdt/register/register-sums.js';
import { FIXED_ONE } from '../../base/fixed-point.js';
import { spanOf } from '../../base/span.js';
import { createBits, editBits, logBefore } from '../../crdt/register/register-bits.js';
import { VersionVector } from '../../crdt/version-vector.js';
import { NO_SLOT, type Slots } from '../../crdt/memory/slots.js';
import * as bits from './bits.js';
import { entriesOf, headerOf } from '../../crdt/register/register-writes.js';
import type { Random } from '../random.js';
import { Engine } from '../../store/engine.js';

/** Edits bits, touches, initializes or adds a fraction, if the state allows it. */
function performExtended({ store, random, allows }: Scene, key: string): RegisterOp | undefined {
  const { cells, clock, expiryIndex, slots } = store.replica;
  const shown = store.register(key).get();
  // The model has no periods (`hasEndedBefore`), so increments that expire must not meet an initial write.
  if (shown === undefined && allows('expire') && allows('increment')) return undefined;
  // The store of another build does not recognise this build's `EncodedValue`, so it only receives edits.
  const mayEdit = allows('assign') && store instanceof Engine;
  if (mayEdit && random.chance(50) && (shown === undefined || bits.isString(shown as Value))) {
    const op = bits.drawBits(random);
    const { value, ranges } = bits.editOf((shown as string | undefined) ?? '', op);
    if (!store.byteKeys.editBits(spanOf(key), value, ranges)) return undefined;
    const time = clock.last;
    return shown === undefined
      ? { kind: 'set', time, value: '', isInitial: true, bits: op }
      : { kind: 'edit', time, bits: op };
  }
  if (shown === undefined) {
    if (!allows('assign') || random.chance(50)) return undefined;
    store.numbers.initialize(key, 0);
    return { kind: 'set', time: clock.last, value: 0, isInitial: true };
  }
  if (typeof shown === 'number' && allows('increment') && random.chance(40)) {
    store.numbers.add(key, undefined, (BigInt(shown * 2) * FIXED_ONE) / 2n, FIXED_ONE / 2n);
    return { kind: 'increment', n: 0.5, mayRun: true };
  }
  const entries = entriesOf(slots, cells.head(cells.findKey(type.register.tag, key)));
  if (!allows('expire') || entries.some((slot) => headerOf(slots, slot).extension?.initial !== undefined))
    return undefined;
  const until = random.chance(20) ? NEVER : expiryIndex.clock.now() + random.between(1, LONGEST_MS);
  store.expireAt(key, until);
  return { kind: 'touch', time: clock.last, until };
}

/** Deletes, increments or sets the register, at random. Returns the operations for the model. */
function performRandom(scene: Scene, key: string): RecordedOp<RegisterOp>[] {
  return performAny(scene, key).map(({ op }) => ({ op: { ...op, mayCarry: true } }));
}

function performAny(scene: Scene, key: string): RecordedOp<RegisterOp>[] {
  const { store, random, allows } = scene;
  const register = store.register<Value>(key);
  if (random.chance(20) && allows('remove')) {
    register.delete();
    return [{ op: { kind: 'delete' } }];
  }
  const op = random.chance(60) ? performExtended(scene, key) : undefined;
  if (op !== undefined) return [{ op }];
  const canIncrement = Number.isInteger(register.get() ?? 0);
  if (canIncrement && random.chance(60) && allows('increment')) return incrementAtRandom(scene, key);
  return allows('assign') ? [{ op: setAtRandom(scene, key) }] : [];
}

function incrementAtRandom({ store, random }: Scene, key: string): RecordedOp<RegisterOp>[] {
  const op = { kind: 'increment', n: random.between(-2, 5), mayRun: true } as const;
  const dotBefore = store.dot;
  store.register<Value>(key).increment(op.n);
  // `store.dot` counts the local operations. An extra operation means that the store first deleted an expired value.
  const hadExpired = store.dot - dotBefore !== 1;
  return hadExpired ? [{ op: { kind: 'delete' } }, { op }] : [{ op }];
}

/** Sets a value, sometimes with an expiry. After the write, `clock.last` is the timestamp that the store gave it. */
function setAtRandom({ store, random, allows, unique }: Scene, key: string): RegisterOp {
  const { clock, expiryIndex } = store.replica;
  const register = store.register<Value>(key);
  const value = random.chance(30) ? random.below(1000) : unique();
  if (!allows('expire') || random.chance(60)) {
    register.set(value);
    return { kind: 'set', time: clock.last, value };
  }
  const until = expiryIndex.clock.now() + random.between(1, LONGEST_MS);
  register.set(value, { expireAt: until });
  return { kind: 'set', time: clock.last, value, until };
}

/**
 * An entry of the reference implementation, a simple state-based CRDT with which the simulator also compares the real
 * register. It ignores expiry, and takes the actor from the `Dotted` wrapper of the entry.
 */
type ReferenceEntry = Entry | 'value' | 'run';

/** Each operation also leaves marks just below its dot: that its value remains, and the run that it may have begun. */
const MARK_OFFSETS = { value: 1 / 4, run: 1 / 2 } as const;

function asEntries(dots: readonly Dotted<ReferenceEntry>[]): Entry[] {
  return dots.flatMap(({ process, value }) => {
    const isMarked = (offset: number) => (dot: number) => has(dots, { process, n: dot - offset });
    return typeof value === 'string'
      ? []
      : remainderOf(value, isMarked(MARK_OFFSETS.value), isMarked(MARK_OFFSETS.run));
  });
}

const reference = observedRemoveReference<RegisterOp, ReferenceEntry>(
  // Returns the entries after an operation. `id` names the operation's author (`process`) and sequence number.
  (dots, op, id, order) => {
    const mark = (value: 'value' | 'run'): Dotted<ReferenceEntry> => ({ ...id, n: id.n - MARK_OFFSETS[value], value });
    const runs = replacesRuns(op) ? [] : dots.filter(({ value }) => value === 'run');
    if (op.kind === 'delete') return runs;
    if (op.kind === 'touch') return dots;
    if (op.kind === 'set') return [...runs, mark('value'), { ...id, value: entryOfWrite(op, id.process, id.n) }];
    const kept = dots.filter(({ process, value }) => process !== id.process || typeof value === 'string');
    return [
      ...kept,
      mark('value'),
      mark('run'),
      { ...id, value: entryAfter(asEntries(dots), op, id.process, id.n, order) },
    ];
  },
  // Returns the values that readers see.
  (dots, order) => shownValues(asEntries(dots), order),
);

/** How the cluster simulator writes and reads this type through the public API of a store. */
const onStore: OnStore<RegisterOp> = {
  perform(store, key, op) {
    if (op.kind === 'set') store.register(key).set(op.value);
    else if (op.kind === 'increment') store.register<number>(key).increment(Math.ceil(op.n));
    else if (op.kind === 'touch') store.expireAt(key, op.until);
    else if (op.kind === 'delete') store.register(key).delete();
  },
  value: (store, key) => store.register(key).values(),
  deletionOps: () => [{ op: { kind: 'delete' } }],
  exists: (values) => (values as unknown[]).length > 0,
  allowedDeadlines: (events) => allowedDeadlines(events, Object.values(REGISTER_FAULTS)),
  kinds: ['assign', 'remove', 'expire', 'increment'],
  performRandom,
  /** If the store's background work has written to this key at `dot`, it has deleted an expired value. */
  describeBackgroundOp: (store, key) => (dot) =>
    lastOwnDot(store, type.register.tag, key) === dot ? { op: { kind: 'delete' } } : undefined,
};

/** Returns undefined if the register shows no string that can be edited. */
function performEdit(
  slots: Slots,
  head: number,
  self: number,
  dot: number,
  op: RegisterOp & { time: number },
  edit: bits.BitsOp,
): number | undefined {
  const isFirst = op.kind === 'set';
  const shown = isFirst ? '' : type.value(slots, head);
  if (!bits.isString(shown)) return undefined;
  const change = bits.editOf(shown, edit);
  const log = logBefore(slots, isFirst ? NO_SLOT : head, change, new VersionVector());
  if (log === undefined) return undefined;
  return isFirst
    ? createBits(slots, head, self, dot, { time: op.time, until: NEVER, isCached: false }, { ...change, log })
    : editBits(slots, head, self, dot, op.time, { ...change, log });
}

function drawOp(random: Random): RegisterOp {
  if (random.chance(30)) {
    const edit = { time: FIRST_TIMESTAMP + random.below(5), bits: bits.drawBits(random) };
    return random.chance(25) ? { kind: 'set', value: '', isInitial: true, ...edit } : { kind: 'edit', ...edit };
  }
  if (random.chance(25)) return { kind: 'delete' };
  if (random.chance(40))
    return { kind: 'increment', n: random.chance(20) ? 0.5 : random.between(-2, 3), mayRun: random.chance(75) };
  const time = FIRST_TIMESTAMP + random.below(5);
  if (random.chance(35)) return { kind: 'touch', time, until: NEVER - 1000 * random.below(3) };
  if (random.chance(25)) return { kind: 'set', time, value: 0, isInitial: true };
  return {
    kind: 'set',
    time,
    value: random.pick(['a', 'b', 7, null, 'é', 9]),
    ...(random.chance(30) && { until: NEVER - random.between(1, 3) }),
    isCached: random.chance(30),
  };
}

/**
 * The adapter for the test harness. The property tests (laws.ts) `draw` random operations, `perform` them directly on a
 * CRDT state (`slots` and `head`), and compare its `value` with the result of `model`.
 */
export const registerSubject: Subject<RegisterOp> = {
  crdt: type.register,
  draw(random) {
    const op = drawOp(random);
    // The increments of fields carry no expiry.
    return { ...op, mayCarry: random.chance(70) || op.kind !== 'increment' };
  },
  perform(slots, head, self, dot, op) {
    if ((op.kind === 'edit' || op.kind === 'set') && op.bits !== undefined)
      return performEdit(slots, head, self, dot, op, op.bits);
    if (op.kind === 'touch')
      return type.isCleared(slots, head) ? undefined : type.touch(slots, head, self, dot, op.until, op.time);
    if (op.kind === 'increment' && op.n === 0.5)
      return typeof type.value(slots, head) === 'number'
        ? addDecimal(slots, head, self, dot, FIXED_ONE / 2n, op.mayRun, op.mayCarry)
        : undefined;
    if (op.kind === 'set' && op.isInitial === true)
      return type.initialize(slots, head, self, dot, { time: op.time, until: NEVER, isCached: false }, 0);
    if (op.kind === 'increment')
      return type.isIncrementable(slots, head)
        ? type.increment(slots, head, self, dot, op.n, NEVER, false, op.mayRun, op.mayCarry)
        : undefined;
    if (op.kind === 'set')
      return type.assign(slots, head, self, dot, op.time, toStorable(op.value), op.until, op.isCached);
    return head === NO_SLOT ? undefined : type.clear(slots, head, self, dot);
  },
  value: (slots, head) => type.values(slots, head),
  model: registerModel,
  onStore,
  reference,
};
