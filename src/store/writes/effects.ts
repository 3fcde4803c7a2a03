/** Records what a write with an id has added, so that it can be taken back (take-back.ts). Receipts store the effects. */
import { isReservedName } from '../replica/cells/cells.js';
import type { Replica } from '../replica/replica.js';
import { overwriteDotOf } from '../../crdt/register/register-sums.js';

/** These numbers are stored. */
export const EffectKind = { counter: 1, register: 2, score: 3, window: 4, log: 5, bounded: 6 } as const;
type Kind = (typeof EffectKind)[keyof typeof EffectKind];

/** A field or member, the start of a bucket, the time of an entry, or the generation of a bounded counter. */
type Place = string | number | null;

/** A decimal amount is a text. */
export type Effect = readonly [kind: Kind, key: string, place: Place, dot: number, amount: number | string];

export class Effects {
  readonly list: Effect[] = [];
  /** The keys that were read or written, if the caller cannot name them in advance. */
  readonly keys: Set<string> | undefined;
  /** A trial is rolled back, and only finds the keys. Bounded counters then refuse nothing. */
  readonly isTrial: boolean;
  /** Overwrites after this dot are unknown to the other execution, so only one side's increments will show. */
  sinceDot: number;
  readonly #replica: Replica;

  constructor(replica: Replica, keys?: Set<string>, isTrial = false) {
    this.#replica = replica;
    this.sinceDot = replica.vv.get(replica.self);
    this.keys = keys;
    this.isTrial = isTrial;
  }

  noteKey(key: string): void {
    if (!isReservedName(key)) this.keys?.add(key);
  }

  /**
   * Makes the receipt follow this key in a split. A receipt goes to the partitions of its effects, or without any to
   * all. So this adds an effect that every release reverses without a change: 0 in the bucket of the time 0.
   */
  tieTo(key: string): void {
    if (this.list.length > 0 && !this.list.some(([, other]) => other === key))
      this.list.push([EffectKind.window, key, 0, 0, 0]);
  }

  /** Call it right after the change of the cell, whose dot it takes. */
  note(kind: Kind, cell: number, amount: number | string, place?: number): void {
    const { cells, self, slots } = this.#replica;
    const key = cells.name(this.#replica.keyCellOf(cell));
    if (isReservedName(key)) return;
    this.keys?.add(key);
    const head = cells.head(cell);
    if (kind === EffectKind.register && overwriteDotOf(slots, head, self) > this.sinceDot) return;
    const dot = slots.dot(slots.find(head, self));
    this.list.push([kind, key, place ?? (cells.isChild(cell) ? cells.name(cell) : null), dot, amount]);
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
  noteRemoval(kind: 'take' | 'conversion', key: string, field?: string): void;
}
