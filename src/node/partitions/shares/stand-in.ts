/** The share with which one copy stands in for the owners of a kept share (kept-shares.ts). */
import { isPlainObject } from '../../../base/argument.js';
import type { Engine } from '../../../store/engine.js';
import type { GaugeShare } from '../../../store/data-types/handles/gauge.js';
import { noteCommonShare } from '../../../store/data-types/handles/moved-shares.js';
import { Presence } from '../../../store/data-types/handles/presence.js';
import type { PresenceShare } from '../../../store/data-types/handles/presence-share.js';
import type { Origin } from './share-owners.js';

/** Amounts of a gauge, or one member of a presence with the amount 1. */
export interface ShareContent {
  readonly key: string;
  readonly amounts: readonly (readonly [owner: number, amount: number])[];
  readonly member?: string;
  readonly meta?: unknown;
  /** The identity of the Redis client that has announced the member. */
  readonly client?: string;
  /** Set if the owner is the embedding program: the session of the member, or '' for a gauge. */
  readonly session?: string;
}

export type ShareRecord = ShareContent & Origin;

export function isShareRecord(value: unknown): value is ShareRecord {
  if (!isPlainObject(value)) return false;
  const { key, node, incarnation, dot, amounts } = value;
  if (typeof key !== 'string' || typeof node !== 'string' || !Array.isArray(amounts)) return false;
  return amounts.every(Array.isArray) && [incarnation, dot, ...amounts.flat()].every(Number.isSafeInteger);
}

export class StandIn {
  readonly record: ShareRecord;
  readonly #store: Engine;
  readonly #name: string;
  #gauge: GaugeShare | undefined;
  #presence: PresenceShare | undefined;
  #shown = 0;

  constructor(store: Engine, name: string, record: ShareRecord) {
    this.#store = store;
    this.#name = name;
    this.record = record;
  }

  /** Errors: TYPE_CONFLICT, COUNTER_OVERFLOW; then nothing has changed. */
  show(amount: number): void {
    if (amount === this.#shown) return;
    const store = this.#store;
    const { key, member, meta } = this.record;
    if (member === undefined) {
      (this.#gauge ??= store.gauge(key).newShare()).set(amount);
      noteCommonShare(store.notesOf(key), store.replica, this.#name, amount);
    } else if (amount === 0) this.#presence?.end();
    else (this.#presence ??= store.presence(key).newShare()).join(member, meta);
    this.#shown = amount;
  }

  /** Makes the shown share the program's own again. The notes stay, because other copies show it a little longer. */
  giveToProgram(): void {
    const { key, member, meta, session } = this.record;
    if (member === undefined) this.#store.gauge(key).add(this.#shown);
    else this.#store.presence(key).join(member, meta, session);
    (this.#gauge ?? this.#presence)?.end();
    this.#shown = 0;
  }

  /** Whether a deletion of the presence has removed the member. */
  get wasDeleted(): boolean {
    return this.#presence?.entries().next().done === true && this.isOnlyHere;
  }

  /** Whether the share would vanish with this copy. */
  get isOnlyHere(): boolean {
    if (this.#shown === 0) return false;
    const { key, member } = this.record;
    const presence = member === undefined ? this.#store.notesOf(key) : this.#store.presence(key);
    return !Presence.isPresentElsewhere(presence, member ?? this.#name);
  }
}
