/**
 * Model of the bounded counter, and its adapter for the test harness (a `Subject`). The value is the initial
 * value plus the changes of the last generation; each deletion (`clear`) starts a generation (generation.ts). The key
 * exists once it was changed.
 *
 * Example: the counter starts at 3, and `us` adds 2. Then `us` deletes it and adds 1, while `eu` adds 4. The 2 and the
 * 4 belong to generation 0, and the 1 to generation 1. The value is 4.
 *
 * A *right* is the permission to change the counter by one towards a bound; a `side` says which bound. Nodes move
 * rights between them (crdt/bounded/escrow.ts), which never changes the value. So the model ignores rights. Whether they keep
 * the counter within its bounds is checked in simulated clusters (`checkBounds`), where stores refuse changes.
 */
import * as boundedCrdt from '../../crdt/bounded/bounded.js';
import * as escrow from '../../crdt/bounded/escrow.js';
import { NO_SLOT, type Slots } from '../../crdt/memory/slots.js';
import type { Engine } from '../../store/engine.js';
import type { BoundedOptions } from '../../store/data-types/handles/bounded.js';
import { errorCode } from '../declared-setting.js';
import type { Random } from '../random.js';
import { containerCell, lastOwnDot, type OnStore, type RecordedOp, type Scene, type Subject } from '../subject.js';
import type { Event } from './event.js';
import { generationalReference, generationsOf, lastGeneration } from './generation.js';

export type BoundedOp =
  /** Each change also declares the bounds. Where replicas declare different maxima, the lowest one counts. */
  | { readonly kind: 'add'; readonly n: number; readonly max: number | undefined; readonly raisedMax?: number }
  | { readonly kind: 'clear' }
  // The remaining operations only manage rights, and leave the value unchanged.
  | { readonly kind: 'give'; readonly side: escrow.Side; readonly n: number }
  /** Takes rights of an actor that has ended. */
  | { readonly kind: 'take over'; readonly side: escrow.Side; readonly n: number }
  /** Publishes a limit for the rights that this actor may spend. */
  | { readonly kind: 'publish'; readonly side: escrow.Side; readonly limit: number }
  | { readonly kind: 'request'; readonly side: escrow.Side; readonly n: number }
  /** Claims parts of the counter's initial rights. `parts` is a bit mask with one bit per part. */
  | { readonly kind: 'take parts'; readonly parts: number }
  /** Any operation on rights that a store performs by itself. */
  | { readonly kind: 'background' };

interface BoundedValue {
  readonly value: number;
  readonly live: boolean;
}

const INITIAL = 3;

/** The expected result of a history of operations. The tests compare the real counter with it. */
function boundedModel(events: readonly Event<BoundedOp>[]): BoundedValue {
  const changes = lastGeneration(events).flatMap(({ op }) => (op.kind === 'add' ? [op.n] : []));
  return { value: changes.reduce((sum, n) => sum + n, INITIAL), live: changes.length > 0 };
}

// Operations on the CRDT state without a store, for the property tests in laws.ts. They do not check for rights.

/**
 * Most changes declare USUAL_MAX as the upper bound. The rest use OTHER_MAXIMA, to test the merge of differing bounds.
 */
const USUAL_MAX = 100;
const OTHER_MAXIMA = [undefined, 90];
/** The balance of rights that `withGift` assumes for the giver. It exceeds any amount that the tests give away. */
const RIGHTS_OF_GIVER = 100;

/** Draws a random operation. `add` is four times as likely as each other kind. */
function draw(random: Random): BoundedOp {
  const side = random.pick(escrow.SIDES);
  const others = ['give', 'take over', 'publish', 'request', 'take parts', 'clear'] as const;
  const kind = random.pick(['add', 'add', 'add', 'add', ...others] as const);
  switch (kind) {
    case 'add':
      return {
        kind,
        ...(random.chance(20) && { raisedMax: random.pick([95, 110, 120]) }),
        n: random.between(-4, 9),
        max: random.chance(80) ? USUAL_MAX : random.pick(OTHER_MAXIMA),
      };
    case 'clear':
      return { kind };
    case 'publish':
      return { kind, side, limit: random.between(-9, 9) };
    case 'take parts':
      return { kind, parts: random.between(1, 4) };
    default:
      return { kind, side, n: random.below(5) };
  }
}

/** Applies `op` as the write `dot` of the actor `self`. Returns the new head of the state; undefined if unchanged. */
function perform(slots: Slots, head: number, self: number, dot: number, op: BoundedOp): number | undefined {
  if (op.kind === 'clear') return head === NO_SLOT ? undefined : boundedCrdt.clear(slots, head, self, dot);
  // Any actor will do as the partner of a transfer. Derive it from `dot`, so that the test is deterministic.
  const actors = [...boundedCrdt.rowsOf(slots, head).keys()];
  const other = actors.length === 0 ? self : (actors[dot % actors.length] as number);
  let bounds: escrow.Bounds = { min: 0, max: op.kind === 'add' ? op.max : undefined, initial: INITIAL };
  if (op.kind === 'add' && op.raisedMax !== undefined) bounds = escrow.widened(bounds, 'up', op.raisedMax);
  return boundedCrdt.updateRow(slots, head, self, dot, bounds, (row) => rowAfter(row, op, other));
}

/** Applies an operation to the record (`row`) of its actor. @param other the other actor of a transfer */
function rowAfter(row: escrow.Row, op: Exclude<BoundedOp, { kind: 'clear' }>, other: number): escrow.Row {
  switch (op.kind) {
    case 'add':
      return escrow.withChange(row, op.n);
    case 'give':
      return escrow.withGift(row, op.side, other, op.n, RIGHTS_OF_GIVER);
    case 'take over':
      return escrow.withTakeover(row, op.side, other, op.n);
    case 'publish':
      return escrow.withPublishedLimit(row, op.side, op.limit);
    case 'request':
      return escrow.withRequest(row, op.side, op.n);
    case 'take parts':
      return escrow.withParts(row, op.parts);
    case 'background':
      return row;
  }
}

// Operations through the public API of a store, for simulated clusters.

const BACKGROUND: RecordedOp<BoundedOp> = { op: { kind: 'background' } };

const BOUNDS: readonly BoundedOptions[] = [
  { initial: INITIAL, min: 0 },
  { initial: INITIAL, max: 9 },
  { initial: INITIAL, min: INITIAL, max: 9 },
  { initial: INITIAL, min: 0, max: 9 },
];

/** Selects the bounds of a key by its last character, so that all nodes agree. */
function boundsOf(key: string): BoundedOptions {
  return BOUNDS[key.charCodeAt(key.length - 1) % BOUNDS.length] as BoundedOptions;
}

function performOnStore(store: Engine, key: string, op: BoundedOp): void {
  const counter = store.bounded(key, boundsOf(key));
  if (op.kind === 'clear') counter.delete();
  else if (op.kind === 'add' && op.n < 0) counter.decrement(-op.n);
  else if (op.kind === 'add') counter.increment(op.n);
}

/**
 * Attempts a random change, which the store may refuse for lack of rights. Returns one operation for each sequence
 * number (dot) that the store has used.
 */
function performRandom({ store, random, allows }: Scene, key: string): RecordedOp<BoundedOp>[] {
  // A simulation can disable some kinds of operations.
  if (!allows('add')) return [];
  const op: BoundedOp = { kind: 'add', n: drawChange(random, boundsOf(key)), max: undefined };
  const dotBefore = store.dot;
  const accepted: RecordedOp<BoundedOp>[] = [];
  try {
    performOnStore(store, key, op);
    accepted.push({ op });
  } catch (error) {
    if (errorCode(error) !== 'INSUFFICIENT_RIGHTS') throw error;
  }
  // The store may have managed rights before the change. Record each extra dot as a `background` operation.
  const operationsOnRights = store.dot - dotBefore - accepted.length;
  return [...Array.from({ length: operationsOnRights }, () => BACKGROUND), ...accepted];
}

/** Draws the amount of a change. If the counter has only one bound, 80 % of the changes move towards that bound. */
function drawChange(random: Random, { min, max }: BoundedOptions): number {
  let percentUp = 50;
  if (min === undefined) percentUp = 80;
  if (max === undefined) percentUp = 20;
  const sign = random.chance(percentUp) ? 1 : -1;
  return sign * random.pick([1, 1, 1, 2, 4]);
}

/**
 * Checks that the counter has never left its bounds, if all acknowledged changes are added up in the order in which
 * they were made. That includes changes that a crash has lost later, because their clients have relied on them.
 */
function checkBounds(key: string, events: readonly Event<BoundedOp>[]): string | undefined {
  const { min = -Infinity, max = Infinity } = boundsOf(key);
  const generations = generationsOf(events);
  const valueByGeneration = new Map<number, number>();
  for (const [{ op }, generation] of generations) {
    if (op.kind !== 'add') continue;
    const value = (valueByGeneration.get(generation) ?? INITIAL) + op.n;
    valueByGeneration.set(generation, value);
    if (value < min || value > max) return `${key} was to stay between ${min} and ${max}, and was brought to ${value}`;
  }
  return undefined;
}

const onStore: OnStore<BoundedOp> = {
  perform: performOnStore,
  value: (store, key) => ({ value: store.bounded(key, boundsOf(key)).value(), live: store.type(key) === 'bounded' }),
  deletionOps: () => [{ op: { kind: 'clear' } }],
  exists: (value) => (value as BoundedValue).live,
  kinds: ['add'],
  performRandom,
  /** If the store's background work has written to this key at `dot`, the write was an operation on rights. */
  describeBackgroundOp: (store, key) => (dot) => {
    // Called only for its side effect: it merges received changes that are still pending into the key.
    containerCell(store, boundedCrdt.bounded.tag, key);
    return lastOwnDot(store, boundedCrdt.bounded.tag, key) === dot ? BACKGROUND : undefined;
  },
  checkAcknowledged: checkBounds,
};

export const boundedSubject: Subject<BoundedOp> = {
  crdt: boundedCrdt.bounded,
  draw,
  perform,
  value: (slots, head) => ({
    value: boundedCrdt.value(slots, head, INITIAL),
    live: boundedCrdt.bounded.isLive(slots, head),
  }),
  model: boundedModel,
  onStore,
  reference: generationalReference(boundedModel),
};
