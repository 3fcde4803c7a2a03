/**
 * Applies `maxmemory` and `maxmemory-policy` (store/features/key-eviction/key-eviction.ts chooses the keys). As in Redis, the primary
 * evicts, and the other nodes receive the deletions. If there are other regions,
 * each node evicts cached strings by itself instead, so that a small region does not empty the cache of a large one.
 */
import type { EvictionRules } from '../../../../store/api/requests.js';
import { type Keyspace, sumOver } from '../keys/keyspace.js';
import type { Primaries } from '../../../primary/primaries.js';
import type { Service } from '../../../service/service.js';
import type { CommandClock } from '../execution/command-clock.js';
import type { ClusterView } from './cluster-ports.js';
import type { Settings } from './settings.js';

/** After this time, the command runs, and the eviction continues in the background. */
const MAX_PAUSE_MS = 5;
/** Only the master of a partition sees which keys are used, so its copy evicts this many times as much. */
const MASTER_WEIGHT = 4;
/** The store that evicts is chosen anew after this many keys. */
const BATCH_KEYS = 16;

/** The parts of server.ts that eviction needs. */
interface Server {
  readonly service: Service;
  readonly primaries: Primaries;
  readonly settings: Settings;
  readonly clock: CommandClock;
  readonly keyspace: Keyspace;
  readonly keyspaces: readonly Keyspace[];
  readonly cluster: ClusterView | undefined;
}

export class Eviction {
  readonly #server: Server;
  /** Whether the last attempt has found nothing more to evict. */
  #isExhausted = false;

  constructor(server: Server) {
    this.#server = server;
  }

  /** Whether the stores exceed `maxmemory`, and evictions will not end that. */
  get refusesWrites(): boolean {
    const { maxMemory, scope } = this.#server.settings.memory;
    return maxMemory > 0 && (scope === 'none' || this.#isExhausted) && this.#dataBytes > maxMemory;
  }

  get #dataBytes(): number {
    const { cluster, keyspace } = this.#server;
    if (cluster === undefined) return keyspace.store.eviction.dataBytes;
    return sumOver(this.#server.keyspaces, ({ store }) => store.eviction.dataBytes);
  }

  /** Whether keys must be evicted, because of `maxmemory` or because the process runs short. */
  get #isDue(): boolean {
    const { keyspace, settings } = this.#server;
    const { maxMemory, scope } = settings.memory;
    if (scope === 'none') return false;
    const limit = Math.min(maxMemory || Number.POSITIVE_INFINITY, keyspace.store.eviction.allowedBytes);
    return limit < Number.POSITIVE_INFINITY && this.#dataBytes > limit;
  }

  /** Extends the policy to all stores, including partitions that have just arrived. */
  applyScope(): void {
    for (const { store } of this.#server.keyspaces) store.eviction.setScope(this.#server.settings.memory.scope);
  }

  /** Called before each command and in each step of the driver, because the writes of other nodes take memory too. */
  makeRoom(): void {
    if (!this.#isDue) return void (this.#isExhausted = false);
    const { clock, primaries, service } = this.#server;
    const mayDelete = primaries.regional === 'here';
    if (mayDelete || service.durability.copies.otherRegions.length > 0)
      this.#isExhausted = this.#evict(mayDelete) === 'exhausted';
    clock.read();
  }

  #evict(mayDelete: boolean): 'done' | 'paused' | 'exhausted' {
    const end = performance.now() + MAX_PAUSE_MS;
    const keyspaces = this.#server.keyspaces.filter(({ service }) => service.isServing);
    const weightOf = ({ store, isMaster }: Keyspace): number =>
      store.eviction.dataBytes * (isMaster ? MASTER_WEIGHT : 1);
    while (keyspaces.length > 0) {
      const largest = keyspaces.reduce((a, b) => (weightOf(b) > weightOf(a) ? b : a));
      const rules = this.#rulesFor(largest, mayDelete);
      for (let i = 0; i < BATCH_KEYS; i++) {
        const outcome = largest.store.eviction.evictNext(rules);
        if (typeof outcome === 'string') largest.keyEvents.noteEvicted(outcome);
        if (!this.#isDue) return 'done';
        if (outcome !== false) continue;
        keyspaces.splice(keyspaces.indexOf(largest), 1);
        break;
      }
      if (keyspaces.length > 0 && performance.now() > end) return 'paused';
    }
    return 'exhausted';
  }

  #rulesFor({ store, strings }: Keyspace, mayDelete: boolean): EvictionRules {
    const { service, settings } = this.#server;
    return {
      isLocal: service.durability.copies.otherRegions.length > 0,
      remove: mayDelete ? (key) => store.withoutMemoryCheck(() => strings.delete(key)) : undefined,
      prefersExpiring: settings.memory.policy === 'volatile-ttl',
    };
  }
}
