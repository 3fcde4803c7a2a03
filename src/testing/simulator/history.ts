/**
 * The complete record of all operations, outside of the system under test: the transactions of each process, and the
 * operations on each cell with the version vectors of their authors. All checks compare the replicas with it.
 *
 * Example: a node increments a counter when it has seen seven writes of another node. The history records the increment
 * with a version vector that covers these seven writes. From such records, the *models* (reference implementations of
 * the data types) compute the value that a replica must show.
 *
 * A *dot* is the sequence number of an operation, and an *actor* is the identity under which a node issues dots. A
 * restarted node either creates a new actor, or *reuses* its earlier actor and continues that sequence of dots.
 */
import type { Issuers } from '../../base/issuers.js';
import type { TypeName } from '../../crdt/crdt.js';
import type { Event } from '../models/event.js';

interface Commit {
  /** Virtual time in milliseconds. */
  readonly at: number;
  /** The author's version vector: the last dot that it had seen of each incarnation, indexed by `id`. */
  readonly context: readonly number[];
}

/**
 * A placeholder in `transactionEnds`, at the dot just before an incarnation's first write. The checks require every
 * version vector to end at a transaction boundary, and "no write yet" must count as a boundary too.
 */
const BEFORE_FIRST_WRITE: Commit = { at: 0, context: [] };

/**
 * One process, also called an incarnation: a run of a node from its start to its end. Its index in `History.processes`
 * is its number (`id`).
 */
export interface ProcessRecord {
  readonly node: string;
  readonly incarnation: number;
  /** Last dot of each transaction → commit time and the author's version vector. */
  readonly transactionEnds: Map<number, Commit>;
  /** The dot of its last operation. */
  last: number;
  /** The `id` of the incarnation that created the actor. Equals this incarnation's `id`, unless the actor is reused. */
  actor: number;
  /** If the actor is reused, the actor's last dot before this incarnation took over; otherwise 0. */
  since: number;
}

/** The operations on one cell: a key or a set element. */
export interface CellHistory {
  readonly type: TypeName;
  readonly key: string;
  readonly element: string | undefined;
  readonly events: Event<unknown>[];
}

/** An operation of a transaction that is not recorded yet. */
export interface Operation {
  readonly type: TypeName;
  readonly key: string;
  readonly element?: string;
  readonly dot: number;
  /** The author's version vector, as in `Commit`. */
  readonly context: readonly number[];
  /** The operation in the form that the model of `type` expects. */
  readonly op: unknown;
}

export class History {
  readonly processes: ProcessRecord[] = [];
  readonly cells: Map<string, CellHistory> = new Map();
  /** The number of committed transactions, for the statistics. */
  transactions = 0;
  /** By node name: the maximum of all version vectors that the node ever had, even before a crash. */
  readonly everCovered: Map<string, number[]> = new Map();
  /** `incarnation@node` → the `id` of the incarnation. */
  readonly #index = new Map<string, number>();

  /** Records the start of an incarnation. Returns its `id`. */
  begin(node: string, incarnation: number): number {
    // The same incarnation starts twice only if the simulator has injected a known bug on purpose.
    const known = this.find(node, incarnation);
    if (known !== undefined) return known;
    const id = this.processes.length;
    this.#index.set(`${incarnation}@${node}`, id);
    const transactionEnds = new Map([[0, BEFORE_FIRST_WRITE]]);
    this.processes.push({ node, incarnation, transactionEnds, last: 0, actor: id, since: 0 });
    return id;
  }

  /** Records that a running process has switched to a higher incarnation number. It keeps its `id` and its writes. */
  renumber(id: number, incarnation: number): void {
    const own = this.processes[id] as ProcessRecord;
    this.#index.set(`${incarnation}@${own.node}`, id);
    this.processes[id] = { ...own, incarnation };
  }

  /** Records that incarnation `id` reuses `actor`, starting at dot `since + 1`. Must precede its first commit. */
  noteReuse(id: number, actor: number, since: number): void {
    const own = this.processes[id] as ProcessRecord;
    own.transactionEnds.set(since, BEFORE_FIRST_WRITE);
    Object.assign(own, { actor, since, last: since });
  }

  /**
   * Attributes the dots 1 to `n` of an actor to the incarnations that issued them, its *issuers*. Returns a map from
   * each issuer's `id` to its last dot, or undefined if `known` names an incarnation that never existed.
   *
   * Example: incarnation 0 wrote the dots 1 to 5, and incarnation 3 reused its actor. For `n` = 8, the result is
   * { 0 → 5, 3 → 8 }.
   * @param known the issuers that a replica remembers, oldest first; the history supplies any older issuers
   */
  issuersUpTo(actor: number, known: Issuers, n: number): Map<number, number> | undefined {
    const { node } = this.processes[actor] as ProcessRecord;
    const { incarnation: oldestKnown = 0, since: knownSince = 0 } = known[0] ?? {};
    // The issuers that precede the oldest issuer that the replica remembers.
    const forgotten = this.processes.filter(
      (process) => process.actor === actor && process.incarnation < oldestKnown && process.since < knownSince,
    );
    const issuers = new Map<number, number>();
    // Walk from the newest issuer to the oldest. Each owns the dots in (`since`, `until`], if that range is not empty.
    let until = n;
    for (const { incarnation, since } of [...forgotten, ...known].sort((a, b) => b.incarnation - a.incarnation)) {
      const id = this.find(node, incarnation);
      if (id === undefined) return undefined;
      if (since >= until) continue;
      issuers.set(id, until);
      until = since;
    }
    return issuers;
  }

  /**
   * Returns the dot after which a later incarnation has continued the actor of `id`. Writes of `id` above that dot are
   * lost, because their dots were reused. Returns Infinity if no later incarnation has reused the actor.
   */
  lastKeptDot(id: number): number {
    const { actor } = this.processes[id] as ProcessRecord;
    const reusers = this.processes.filter((process, later) => later > id && process.actor === actor);
    return Math.min(...reusers.map(({ since }) => since));
  }

  /** The `id` of an incarnation; undefined if it never existed. */
  find(node: string, incarnation: number): number | undefined {
    return this.#index.get(`${incarnation}@${node}`);
  }

  /**
   * Records a transaction. Returns a failure message unless it used exactly one dot per operation. That is part of the
   * simulator's property P6: a dot identifies one operation.
   * @param dot the last dot of the process after the transaction
   */
  commit(id: number, operations: readonly Operation[], dot: number, at: number): string | undefined {
    const own = this.processes[id] as ProcessRecord;
    const { node, incarnation } = own;
    if (dot === own.last && operations.length === 0) return undefined;
    if (dot !== own.last + operations.length) {
      return `P6: ${node}@${incarnation} made ${operations.length} operations after dot ${own.last}, but is at dot ${dot}`;
    }
    for (const { type, key, element, op, context, dot: n } of operations) {
      this.#cell(type, key, element).events.push({ actor: id, dot: n, context, op });
    }
    own.last = dot;
    own.transactionEnds.set(dot, { at, context: operations[0]?.context ?? [] });
    this.transactions++;
    return undefined;
  }

  /** All operations on a key that consists of a single cell, in the order of their commits. */
  eventsOn(type: TypeName, key: string): readonly Event<unknown>[] {
    return this.#cell(type, key, undefined).events;
  }

  /** Records that a replica of `node` had the writes in `seen`. */
  noteCovered(node: string, seen: readonly number[]): void {
    const had = this.everCovered.get(node) ?? [];
    this.everCovered.set(node, had);
    seen.forEach((dot, id) => {
      had[id] = Math.max(had[id] ?? 0, dot);
    });
  }

  /** Compares the actors of two incarnations, as replicas do to break ties: by node, then by incarnation. */
  readonly order = (a: number, b: number): number => {
    const x = this.processes[(this.processes[a] as ProcessRecord).actor] as ProcessRecord;
    const y = this.processes[(this.processes[b] as ProcessRecord).actor] as ProcessRecord;
    if (x.node !== y.node) return x.node < y.node ? -1 : 1;
    return x.incarnation - y.incarnation;
  };

  #cell(type: TypeName, key: string, element: string | undefined): CellHistory {
    const id = `${type} ${key} ${element ?? ''}`;
    let cell = this.cells.get(id);
    if (cell === undefined) {
      cell = { type, key, element, events: [] };
      this.cells.set(id, cell);
    }
    return cell;
  }
}
