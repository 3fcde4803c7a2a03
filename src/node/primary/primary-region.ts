/**
 * The region that serves the global port: that of the last failover, or else that of the settings.
 *
 * A failover is an *order* in the store. The old region stops serving when it sees the order, and then writes a
 * *release*. The new region serves once it has the release, and so, by causal order, all earlier writes.
 */
import { randomUUID } from 'node:crypto';
import type { Engine } from '../../store/engine.js';
import { RESERVED } from '../../store/replica/reserved-names.js';

const ORDER = RESERVED.redisFailover.prefix;
const RELEASE = RESERVED.redisReleased.prefix;
/** The id of the last forced order whose region has had a majority since. */
const MAJORITY = RESERVED.redisMajority.prefix;

interface Order {
  readonly id: string;
  readonly from: string;
  readonly to: string;
  /** Who must release: the old region, or with partitions each of its nodes. Nobody, if it cannot be reached. */
  readonly awaited: readonly string[];
  /** Whether an operator has confirmed that the old region may still serve. */
  readonly isForced?: boolean;
}

export class PrimaryRegion {
  name: string | undefined;
  /** The failover that has not ended, with those who have not released yet. */
  pending: Order | undefined;
  /** The old region of the last failover, once it has released. */
  releasedBy: string | undefined;
  /** Whether the region serves without a majority, by an operator's order. That ends when it first has one. */
  isForced = false;
  #orderId: string | undefined;
  readonly #store: Engine;

  constructor(store: Engine, configured: string | undefined) {
    this.#store = store;
    this.name = configured;
  }

  read(): void {
    if (this.#store.isFenced) return;
    const order = this.#store.reservedRegister<Order>(ORDER).get();
    if (order === undefined) return;
    this.#orderId = order.id;
    const awaited = order.awaited.filter((who) => !this.hasReleased(who));
    this.name = order.to;
    this.pending = awaited.length > 0 ? { ...order, awaited } : undefined;
    this.releasedBy = order.awaited.length > 0 && awaited.length === 0 ? order.from : undefined;
    this.isForced = order.isForced === true && this.#store.reservedRegister(MAJORITY).get() !== order.id;
  }

  /** Whether a region or a node has answered the last order. */
  hasReleased(who: string): boolean {
    return this.#store.reservedRegister(RELEASE + who).get() === this.#orderId;
  }

  order(from: string, to: string, awaited: readonly string[], isForced = false): void {
    this.#write(ORDER, { id: randomUUID(), from, to, awaited, isForced });
  }

  noteMajority(): void {
    this.#write(MAJORITY, this.#orderId);
  }

  release(who: string): void {
    this.#write(RELEASE + who, this.pending?.id);
  }

  #write(name: string, value: unknown): void {
    this.#store.withoutMemoryCheck(() => this.#store.reservedRegister(name).set(value));
    this.read();
  }
}
