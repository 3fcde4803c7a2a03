/**
 * `maxmemory` and `maxmemory-policy`. CONFIG SET stores them under a reserved key of the region, so they reach its other
 * nodes and survive a restart. They override the node's options, until it is started with other ones.
 */
import type { FrontendStore } from '../../../../store/api/frontend-store.js';
import type { EvictionScope } from '../../../../store/api/requests.js';
import { reservedPrefix } from '../../../../store/api/reserved-data.js';
import type { EvictionPolicy } from '../../../memory/eviction-policy.js';

export interface MemoryOptions {
  readonly region: string;
  readonly redisMaxmemory?: number;
  readonly maxmemoryPolicy?: EvictionPolicy;
}

type Name = 'redisMaxmemory' | 'maxmemoryPolicy';

interface Change<T> {
  readonly value: T;
  /** The option of the node that took the change, and the time in milliseconds since 1970. */
  readonly replaced: T | null;
  readonly at: number;
}

export class MemorySettings {
  /** Redis clients cannot add data while the store uses more bytes than this; 0: no limit. */
  maxMemory = 0;
  policy: EvictionPolicy = 'noeviction';
  scope: EvictionScope = 'none';
  onChange: (() => void) | undefined;
  readonly #store: FrontendStore;
  readonly #options: MemoryOptions;
  readonly #startedAt = Date.now();

  constructor(store: FrontendStore, options: MemoryOptions) {
    this.#store = store;
    this.#options = options;
    for (const name of ['redisMaxmemory', 'maxmemoryPolicy'] as const)
      store.watchReserved('register', this.#keyOf(name), () => this.#read());
    this.#read();
  }

  change<N extends Name>(name: N, value: NonNullable<MemoryOptions[N]>): void {
    const change: Change<unknown> = { value, replaced: this.#options[name] ?? null, at: Date.now() };
    this.#store.withoutMemoryCheck(() => this.#store.reservedRegister(this.#keyOf(name)).set(change));
    this.#read();
  }

  #read(): void {
    this.maxMemory = this.#valueOf('redisMaxmemory') ?? 0;
    this.policy = this.#valueOf('maxmemoryPolicy') ?? 'noeviction';
    if (this.policy === 'noeviction') this.scope = 'none';
    else this.scope = this.policy.startsWith('allkeys') ? 'all' : 'expiring';
    this.onChange?.();
  }

  #valueOf<N extends Name>(name: N): MemoryOptions[N] {
    const option = this.#options[name];
    const change = this.#store.reservedRegister<Change<MemoryOptions[N]>>(this.#keyOf(name)).get();
    if (change === undefined) return option;
    const isOptionNewer = option !== undefined && option !== change.replaced && change.at < this.#startedAt;
    return isOptionNewer ? option : change.value;
  }

  #keyOf(name: Name): string {
    return `${reservedPrefix('redisSettings')}${this.#options.region}/${name}`;
  }
}
