/** Records what a write with an id has added, so that it can be taken back (take-back.ts). Receipts store the effects. */
import { isReservedName, LIVE } from '../replica/cells/cells.js';
import type { Replica } from '../replica/replica.js';
import { overwriteDotOf } from '../../crdt/register/register-sums.js';
import { SCHEMA } from '../../crdt/schema.js';
import type { OperationRecorder, WriteOperation } from './write-operations.js';

/** These numbers are stored. */
export const EffectKind = {
  counter: 1,
  register: 2,
  score: 3,
  window: 4,
  log: 5,
  bounded: 6,
  list: 7,
  stream: 8,
  quantiles: 9,
  top: 10,
} as const;
type Kind = (typeof EffectKind)[keyof typeof EffectKind];

/**
 * A field, member or item, the name of an entry or its time, the start of a bucket, a value of quantiles, or the
 * generation of a bounded counter.
 */
type Place = string | number | null;

/** A decimal amount is a text. */
export type Effect = readonly [kind: Kind, key: string, place: Place, dot: number, amount: number | string];

export class Effects {
  readonly list: Effect[] = [];
  /** Set if the caller cannot name the operations in advance. */
  readonly recorder: OperationRecorder | undefined;
  /** A trial is rolled back, and only finds the operations. Bounded counters then refuse nothing. */
  readonly isTrial: boolean;
  /** Overwrites after this dot are unknown to the other execution, so only one side's increments will show. */
  sinceDot: number;
  /** Whether the write has popped from a list. It may then append what it got, which differs between executions. */
  hasPopped = false;
  readonly #replica: Replica;

  constructor(replica: Replica, recorder?: OperationRecorder, isTrial = false) {
    this.#replica = replica;
    this.sinceDot = replica.vv.get(replica.self);
    this.recorder = recorder;
    this.isTrial = isTrial;
  }

  /** The keys that were read or written, if there is a recorder. */
  get keys(): Set<string> | undefined {
    return this.recorder?.keys;
  }

  noteKey(key: string): void {
    if (!isReservedName(key)) this.keys?.add(key);
  }

  /** Reports an effect to the recorder. A trial calls it for one that it leaves out. */
  noteOperation(kind: Kind, key: string, place: Place, amount: number | string): void {
    this.noteKey(key);
    this.recorder?.note(operationOf(kind, key, typeof place === 'string' ? place : undefined, Number(amount)));
  }

  /**
   * Makes the receipt follow this key in a split. A receipt goes to the partitions of its effects, or without any to
   * all. So this adds an effect that every release reverses without a change: 0 in the bucket of the time 0.
   */
  tieTo(key: string): void {
    if (this.list.length > 0 && !this.list.some(([, other]) => other === key))
      this.list.push([EffectKind.window, key, 0, 0, 0]);
  }

  /**
   * For a write that chooses at its node what it removes. Its executions may each have moved another element, which
   * would be lost with the entry that was added for it.
   */
  keepMovedEntries(changedCells: readonly number[]): void {
    if (!this.list.some(([kind]) => addsEntry(kind))) return;
    const replica = this.#replica;
    const { cells } = replica;
    const removed = changedCells.filter((cell) => cells.isChild(cell) && !cells.hasFlag(cell, LIVE));
    const sources = [...new Set(removed.map((cell) => replica.keyCellOf(cell)))].map((cell) => cells.name(cell));
    for (const effect of this.list.splice(0))
      if (!addsEntry(effect[0]) || sources.every((source) => source === effect[1])) this.list.push(effect);
  }

  /** Call it right after the change of the cell, whose dot it takes. */
  note(kind: Kind, cell: number, amount: number | string, place?: number | string): void {
    const { cells, self, slots } = this.#replica;
    const key = cells.name(this.#replica.keyCellOf(cell));
    if (isReservedName(key)) return;
    const at = place ?? (cells.isChild(cell) ? cells.name(cell) : null);
    if (this.recorder !== undefined) this.noteOperation(kind, key, at, amount);
    const head = cells.head(cell);
    if (this.hasPopped && addsEntry(kind)) return;
    if (kind === EffectKind.register && overwriteDotOf(slots, head, self) > this.sinceDot) return;
    this.list.push([kind, key, at, slots.dot(slots.find(head, self)), amount]);
  }
}

function addsEntry(kind: Kind): boolean {
  return kind === EffectKind.list || kind === EffectKind.stream;
}

function operationOf(kind: Kind, key: string, name: string | undefined, amount: number): WriteOperation {
  const { bounded, counter, list, log, map, quantiles, register, sorted, stream, top, window } = SCHEMA;
  switch (kind) {
    case EffectKind.counter:
    case EffectKind.register: {
      const type = name === undefined ? (kind === EffectKind.counter ? counter : register) : map;
      return { code: type.writes.increment.code, key, name, amount };
    }
    case EffectKind.score:
      return { code: sorted.writes.increment.code, key, name, amount };
    case EffectKind.window:
      return { code: window.writes.add.code, key, amount };
    case EffectKind.bounded:
      return { code: bounded.writes[amount < 0 ? 'decrement' : 'increment'].code, key, amount: Math.abs(amount) };
    case EffectKind.log:
      return { code: log.writes.append.code, key };
    case EffectKind.list:
      return { code: list.writes.append.code, key };
    case EffectKind.stream:
      return { code: stream.writes.append.code, key };
    case EffectKind.quantiles:
      return { code: quantiles.writes.add.code, key, amount };
    case EffectKind.top:
      return { code: top.writes.add.code, key, name, amount };
  }
}

/** What the data types need of write-ids.ts, which imports them. */
export interface IdHooks {
  readonly hasDuplicates: boolean;
  readonly order: {
    keepUnchanged(key: string, names: readonly string[], from: number): void;
    testOfMovedClients(): (write: { readonly actor: number; readonly dot: number }) => boolean;
  };
  /** @param place a key, and then perhaps a field or member */
  hasStaleVersionsAt(place: readonly string[]): boolean;
  hasStaleExpiry(key: string): boolean;
  noteRemoval(kind: 'take' | 'conversion', key: string, field?: string): void;
}
