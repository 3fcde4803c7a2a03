/**
 * A reference implementation: very simple replicas that receive the same operations as the real ones. They store plain
 * objects (reference-type.ts) and exchange whole states. There are no frames, slots or garbage collection, and no code
 * is shared with the types under test.
 *
 * Each real replica has such a replica as its *shadow*. When the real version vector advances, the shadow merges
 * recorded states of other shadows until it covers the same writes. If no such states exist, the real replica's version
 * vector corresponds to no possible state, which is an error.
 *
 * Example: the version vector of `n1` rises to { n1: 4, n2: 7 }. The shadow of `n1` merges a state that the shadow of
 * `n2` had after its 7th write. If the real replica then shows something else, a type or the replication is wrong.
 */
import type { TypeName } from '../../crdt/crdt.js';
import type { ActorOrder } from '../models/event.js';
import { joinSeen, type Seen, type ReferenceType } from '../reference-type.js';
import { onStoreOf, subjectOfElement } from '../subjects.js';
import type { Operation } from './history.js';

/** The state of a key or of an element. */
interface Cell {
  /** The reference implementation of the cell's data type. Its `nothing` is the state before any operation. */
  readonly reference: ReferenceType<unknown>;
  readonly state: unknown;
  readonly element: string | undefined;
}

/** An immutable state of a whole shadow. */
interface State {
  /** The version vector: for each process, the sequence number of its last write that the state includes. */
  readonly seen: Seen;
  /** By type and name of the key (`keyIdOf`), then by element: "" for types without elements. */
  readonly keys: ReadonlyMap<string, ReadonlyMap<string, Cell>>;
}

/** Creates the shadows of one world, which share a list of all their states. */
export class Reference {
  readonly #order: ActorOrder;
  /** All recorded shadow states, newest last. */
  readonly #history: State[] = [];

  constructor(order: ActorOrder) {
    this.#order = order;
  }

  /** Creates the empty shadow for a new process. */
  begin(): Shadow {
    return new Shadow(this.#order, this.#history);
  }
}

/** The simple replica beside a real one. */
export class Shadow {
  readonly #order: ActorOrder;
  /** Every state that any shadow has had, newest last. All shadows share this list, and `follow` merges from it. */
  readonly #history: State[];
  #state: State = { seen: [], keys: new Map() };

  constructor(order: ActorOrder, states: State[]) {
    this.#order = order;
    this.#history = states;
  }

  /**
   * Replays a transaction of the real replica. Skips operations on types without a reference implementation.
   * @param id the index of the writing process in version vectors
   */
  perform(id: number, operations: readonly Operation[]): void {
    const keys = new Map(this.#state.keys);
    const seen = this.#state.seen.slice();
    for (const { type, key, element, op, dot } of operations) {
      seen[id] = dot;
      // Look the implementation up by element, because the fields of one map can have different types.
      const { reference } = subjectOfElement(type, element ?? '');
      if (reference === undefined) continue;
      const cells = new Map(keys.get(keyIdOf(type, key)));
      const state = cells.get(element ?? '')?.state ?? reference.nothing;
      const after = reference.perform(state, op, { process: id, n: dot }, this.#order);
      cells.set(element ?? '', { reference, state: after, element });
      keys.set(keyIdOf(type, key), cells);
    }
    this.#advanceTo({ seen, keys });
  }

  /**
   * Catches up with the real replica: merges recorded states, newest first, until the shadow has exactly the writes in
   * `seen`. Returns false, and changes nothing, if no combination of states has exactly these writes.
   */
  follow(seen: Seen): boolean {
    let state = this.#state;
    for (let i = this.#history.length - 1; i >= 0 && !covers(state.seen, seen); i--) {
      const other = this.#history[i] as State;
      const isWithinTarget = covers(seen, other.seen);
      const addsWrites = !covers(state.seen, other.seen);
      if (isWithinTarget && addsWrites) state = merge(state, other, this.#order);
    }
    if (!covers(state.seen, seen) || !covers(seen, state.seen)) return false;
    if (state !== this.#state) this.#advanceTo(state);
    return true;
  }

  /** Whether the reference supports this type. */
  knows(type: TypeName): boolean {
    return subjectOfElement(type, '').reference !== undefined;
  }

  /**
   * Returns the value that the real replica must show for a key.
   * @param hidden whether the real replica considers a process down or ended, and so hides its gauges and presences
   */
  shown(type: TypeName, key: string, hidden: (id: number) => boolean): unknown {
    const show = ({ reference, state }: Cell): unknown => reference.shown(state, this.#order, hidden);
    const cells = this.#state.keys.get(keyIdOf(type, key)) ?? new Map<string, Cell>();
    // A container, such as a set, combines the values of its elements. Any other type has one cell, under ''.
    const { combineElements } = onStoreOf(type);
    if (combineElements !== undefined)
      return combineElements(new Map([...cells].map(([element, cell]) => [element, show(cell)])));
    const cell = cells.get('');
    if (cell !== undefined) return show(cell);
    const reference = subjectOfElement(type, '').reference as ReferenceType<unknown>;
    return reference.shown(reference.nothing, this.#order, hidden);
  }

  #advanceTo(state: State): void {
    this.#state = state;
    this.#history.push(state);
  }
}

function keyIdOf(type: string, key: string): string {
  return `${type} ${key}`;
}

function merge(one: State, two: State, order: ActorOrder): State {
  const keys = new Map<string, ReadonlyMap<string, Cell>>();
  for (const id of new Set([...one.keys.keys(), ...two.keys.keys()])) {
    const [left, right] = [one.keys.get(id), two.keys.get(id)];
    const cells = new Map<string, Cell>();
    for (const element of new Set([...(left?.keys() ?? []), ...(right?.keys() ?? [])])) {
      const cell = (left?.get(element) ?? right?.get(element)) as Cell;
      const stateIn = (side: ReadonlyMap<string, Cell> | undefined): unknown =>
        side?.get(element)?.state ?? cell.reference.nothing;
      const state = cell.reference.merge(stateIn(left), stateIn(right), one.seen, two.seen, order);
      cells.set(element, { ...cell, state });
    }
    keys.set(id, cells);
  }
  return { seen: joinSeen(one.seen, two.seen), keys };
}

/** Whether the version vector `one` includes every write of `two`. */
function covers(one: Seen, two: Seen): boolean {
  return two.every((n, id) => n <= (one[id] ?? 0));
}
