/**
 * What the nodes tell each other about partitions. The reports are reserved keys of the *cluster store*, the small store
 * that every node holds, so they replicate and survive restarts as all data does.
 *
 *   partitions/node/NAME   the weight of a node and the states of its copies. Only that node writes it
 *   partitions/created     all partitions have existed. From then on, a partition without a holder is lost, not new
 *   partitions/paused      an operator has paused the moves
 */
import { isDeepStrictEqual } from 'node:util';
import { isPlainObject } from '../../base/argument.js';
import type { Engine } from '../../store/engine.js';
import { RESERVED } from '../../store/replica/reserved-names.js';
import { COPY_STATES, type CopyState, type Ending, ENDINGS } from '../../sync/partitions/partition-map.js';
import { nextIncarnation } from '../runtime/incarnation.js';

const PREFIX = RESERVED.reports.prefix;
const NODE_PREFIX = `${PREFIX}node/`;
/** The states are stored as a text with the first letter of each. This character stands for no copy. */
const NO_COPY = '-';

export interface NodeReport {
  /** The run of the node that wrote the report. */
  readonly incarnation: number;
  readonly machine: string;
  readonly weight: number;
  readonly states: readonly (CopyState | undefined)[];
  readonly ending: Ending | undefined;
}

export interface DatedReport extends NodeReport {
  /** When the report was written. Copies that the node opens later have a higher incarnation than this. */
  readonly at: number;
  /** The dot of this report, if it is the last write of its run. */
  readonly lastDot?: number;
}

export class Reports {
  /** Increases with each change of a report or a switch. */
  version = 0;
  readonly #store: Engine;
  readonly #count: number;
  /** The parsed reports, by the name of their key. */
  readonly #parsed = new Map<string, DatedReport | undefined>();

  /** @param count the number of partitions */
  constructor(store: Engine, count: number) {
    this.#store = store;
    this.#count = count;
    store.watchReservedNames(PREFIX.slice(0, 3), (name) => {
      this.version++;
      this.#parsed.delete(name);
    });
  }

  /** The newest valid report of a node. There are several after a restart that has not seen the previous one. */
  of(node: string): DatedReport | undefined {
    const name = NODE_PREFIX + node;
    if (!this.#parsed.has(name)) {
      const values = this.#store.reservedRegister(name).values();
      const reports = values.flatMap((value) => parseReport(value, this.#count) ?? []);
      this.#parsed.set(name, reports.sort((a, b) => b.incarnation - a.incarnation || b.at - a.at)[0]);
    }
    return this.#parsed.get(name);
  }

  /** Writes the report of this node, unless the stored one says the same. */
  publish(report: NodeReport): void {
    const { node } = this.#store.replica;
    const stored = this.of(node);
    const value = encodeReport(report);
    if (stored !== undefined && JSON.stringify(encodeReport(stored)) === JSON.stringify(value)) return;
    this.#write(NODE_PREFIX + node, { ...value, at: nextIncarnation(report.incarnation) });
  }

  /** Marks this node's report as the last write of its run. The caller must fence the store at once. */
  publishLastWrite(): void {
    const { node, incarnation } = this.#store.replica;
    const report = this.of(node);
    if (report?.incarnation !== incarnation) return;
    this.#write(NODE_PREFIX + node, { ...encodeReport(report), at: report.at, lastDot: this.#store.dot + 1 });
  }

  /** Whether the last run that wrote as this actor has stopped in order, and all its writes are here. */
  hasLastWriteOf(actor: number): boolean {
    const { actors, vv } = this.#store.replica;
    const report = this.of(actors.get(actor).node);
    return report?.incarnation === actors.newestIssuer(actor).incarnation && report.lastDot === vv.get(actor);
  }

  /** Removes the report of a node that has left or was evicted. */
  remove(node: string): void {
    this.#store.reservedRegister(NODE_PREFIX + node).delete();
  }

  isOn(name: 'created' | 'paused'): boolean {
    return this.#store.reservedRegister(PREFIX + name).get() === true;
  }

  turn(name: 'created' | 'paused', isOn: boolean): void {
    this.#write(PREFIX + name, isOn);
  }

  /**
   * Undoes the changes of `merge` to reports and switches, before any node can see them. Those in a backup describe
   * other nodes, even if the names are the same.
   */
  keepDuring(merge: () => void): void {
    const store = this.#store;
    const read = (name: string): unknown => {
      if (!name.startsWith(NODE_PREFIX)) return store.reservedRegister(name).get();
      this.#parsed.delete(name);
      const report = this.of(name.slice(NODE_PREFIX.length));
      return report && { ...encodeReport(report), at: report.at };
    };
    const before = new Map([`${PREFIX}paused`, ...store.reservedNames(PREFIX)].map((name) => [name, read(name)]));
    merge();
    for (const name of new Set([...before.keys(), ...store.reservedNames(PREFIX)])) {
      const value = before.get(name);
      if (!isDeepStrictEqual(read(name), value)) this.#write(name, value ?? null);
    }
  }

  /** Also writes while memory is full, because moving partitions away is the remedy for that. */
  #write(name: string, value: unknown): void {
    this.#store.withoutMemoryCheck(() => this.#store.reservedRegister(name).set(value));
    this.#parsed.delete(name);
    this.version++;
  }
}

function encodeReport({ incarnation, machine, weight, states, ending }: NodeReport): object {
  const letters = states.map((state) => state?.[0] ?? NO_COPY).join('');
  return { incarnation, machine, weight, states: letters, ending: ending ?? null };
}

function parseReport(value: unknown, count: number): DatedReport | undefined {
  if (!isPlainObject(value)) return undefined;
  const { incarnation, at, machine, weight, states, ending, lastDot } = value;
  if (typeof incarnation !== 'number' || typeof at !== 'number' || typeof machine !== 'string') return undefined;
  if (typeof weight !== 'number' || !Number.isFinite(weight) || weight <= 0) return undefined;
  if (typeof states !== 'string' || count % states.length !== 0) return undefined;
  // A node that is not split yet has all partitions within its old ones.
  const letters = states.replaceAll(/./g, (letter) => letter.repeat(count / states.length));
  return {
    incarnation,
    at,
    machine,
    weight,
    states: letters.split('').map((letter) => COPY_STATES.find((state) => state.startsWith(letter))),
    ending: ENDINGS.find((one) => one === ending),
    ...(typeof lastDot === 'number' && { lastDot }),
  };
}
