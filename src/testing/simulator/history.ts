/**
 * The complete record of all operations, outside of the system under test: the transactions of each process, and the
 * operations on each cell with the version vectors of their authors. All checks compare the replicas with it.
 *
 * Example: a node increments a counter when it has seen seven writes of another node. The history contains the
 * increment together with these seven writes, so that the models know what its author had seen.
 */
import type { Issuers } from '../../base/issuers.js';
import type { TypeName } from '../../crdt/crdt.js';
import type { Event } from '../models/event.js';

interface Commit {
  /** Virtual time in milliseconds. */
  readonly at: number;
  /** The writes that the author had seen: the last dot of each incarnation, by its number. */
  readonly context: readonly number[];
}

/** Stands for a commit at the dot before the first one of an incarnation, where a version vector may end as well. */
const BEFORE_FIRST_WRITE: Commit = { at: 0, context: [] };

/**
 * One incarnation: a run of a node from its start to its end. Its index in `History.processes` is its number (`id`).
 */
export interface ProcessRecord {
  readonly node: string;
  readonly incarnation: number;
  /** Last dot of each transaction → commit time and the author's version vector. */
  readonly transactionEnds: Map<number, Commit>;
  /** The dot of its last operation. */
  last: number;
  /** The number of the incarnation that created its actor: its own number, unless it reuses an earlier actor. */
  actor: number;
  /** The dot after which it continues a reused actor; otherwise 0. */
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
  readonly context: readonly number[];
  readonly op: unknown;
}

export class History {
  readonly processes: ProcessRecord[] = [];
  readonly cells: Map<string, CellHistory> = new Map();
  transactions = 0;
  /** For each node, the highest dot per incarnation that any of its incarnations ever had. */
  readonly everCovered: Map<string, number[]> = new Map();
  /** `incarnation@node` → the number of the incarnation. */
  readonly #index = new Map<string, number>();

  /** Records the start of an incarnation. Returns its number. */
  begin(node: string, incarnation: number): number {
    // Only a reintroduced bug starts the same incarnation twice.
    const known = this.find(node, incarnation);
    if (known !== undefined) return known;
    const id = this.processes.length;
    this.#index.set(`${incarnation}@${node}`, id);
    const transactionEnds = new Map([[0, BEFORE_FIRST_WRITE]]);
    this.processes.push({ node, incarnation, transactionEnds, last: 0, actor: id, since: 0 });
    return id;
  }

  /** Records that a process took a later incarnation before any other replica had its writes. */
  rename(id: number, incarnation: number): void {
    const own = this.processes[id] as ProcessRecord;
    this.#index.set(`${incarnation}@${own.node}`, id);
    this.processes[id] = { ...own, incarnation };
  }

  /** Records that an incarnation, before its first commit, continues with another one's actor above `since`. */
  noteReuse(id: number, actor: number, since: number): void {
    const own = this.processes[id] as ProcessRecord;
    own.transactionEnds.set(since, BEFORE_FIRST_WRITE);
    Object.assign(own, { actor, since, last: since });
  }

  /**
   * Divides the dots 1 to `n` of an actor among the incarnations that issued them. Returns the last dot of each by its
   * number, or undefined if `known` names an incarnation that never existed. Example: incarnation 0 wrote the dots 1 to
   * 5, and incarnation 3 reused its actor. For `n` = 8, the result is { 0 → 5, 3 → 8 }.
   * @param known the issuers that a replica remembers; the history supplies earlier ones
   */
  issuersUpTo(actor: number, known: Issuers, n: number): Map<number, number> | undefined {
    const { node } = this.processes[actor] as ProcessRecord;
    const { incarnation: oldestKnown = 0, since: knownSince = 0 } = known[0] ?? {};
    const forgotten = this.processes.filter(
      (process) => process.actor === actor && process.incarnation < oldestKnown && process.since < knownSince,
    );
    const issuers = new Map<number, number>();
    // From the newest issuer to the oldest. Each has the dots above its `since` that no newer one has.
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

  /** The dot after which a later incarnation has reused the actor of `id`. The later writes of `id` are lost. */
  lastKeptDot(id: number): number {
    const { actor } = this.processes[id] as ProcessRecord;
    const reusers = this.processes.filter((process, later) => later > id && process.actor === actor);
    return Math.min(...reusers.map(({ since }) => since));
  }

  /** The number of an incarnation; undefined if it never existed. */
  find(node: string, incarnation: number): number | undefined {
    return this.#index.get(`${incarnation}@${node}`);
  }

  /**
   * Records a transaction. Returns a description of any fault in its dots (P6 in checks.ts).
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
