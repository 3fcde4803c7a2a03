/**
 * Keeps the shares of Redis connections and of the embedding program when these can no longer use their copy. Unlike
 * the SDK, such owners cannot send their shares to the next copy.
 *
 * The copy turns each share into a *record*, a reserved key that moves with the partition. Every copy in the owner's
 * region shows the records as shares of its own (stand-in.ts) while the owner lives (share-owners.ts), and deletes them
 * afterwards. Copies in other regions show them if that region has none.
 *
 * Invariant: a record counts once, however many copies show it. So they need not agree on which of them does.
 */
import { MerganserError } from '../../../base/error.js';
import type { Engine } from '../../../store/engine.js';
import { GaugeShare } from '../../../store/data-types/handles/gauge.js';
import { PresenceShare } from '../../../store/data-types/handles/presence-share.js';
import { RESERVED } from '../../../store/replica/reserved-names.js';
import { ownShares } from '../../../store/data-types/shares/own-shares.js';
import type { PartitionMap } from '../../../sync/partitions/partition-map.js';
import type { Shares } from '../../service/shares.js';
import type { NodeParts } from '../../assembly/node-parts.js';
import type { ShareOwners } from './share-owners.js';
import { isShareRecord, type ShareContent, StandIn } from './stand-in.js';

const PREFIX = RESERVED.keptShares.prefix;
const RECORDS_PER_STEP = 300;
/** The pause after a failure, such as a conflict of types. */
const RETRY_MS = 10_000;

interface Context {
  readonly host: NodeParts;
  readonly owners: ShareOwners;
  readonly map: () => PartitionMap;
}

/** Calls `changed` with the name of each record that appears or vanishes. The store must not be used within the call. */
export function watchShareRecords(store: Engine, changed: (name: string) => void): void {
  store.watchReservedNames(PREFIX.slice(0, 3), changed);
}

export class KeptShares {
  readonly #context: Context;
  readonly #partition: number;
  readonly #store: Engine;
  /** By the name of the record. */
  readonly #standIns = new Map<string, StandIn>();
  /** The names of the records with members of Redis clients, by `labelOf`. */
  readonly #byMember = new Map<string, Set<string>>();
  /** The records that have changed in the store, and those whose owners may have changed. */
  readonly #unread = new Set<string>();
  readonly #due = new Set<string>();
  #checkedVersion = -1;
  #checkedMap: PartitionMap | undefined;
  #retryAt = Number.POSITIVE_INFINITY;

  constructor(context: Context, partition: number, store: Engine) {
    this.#context = context;
    this.#partition = partition;
    this.#store = store;
  }

  noteChange(name: string): void {
    this.#unread.add(name);
    this.#context.host.driver.wake();
  }

  /** Replaces the shares of Redis connections by records. Errors: those of a write; the connections must then end. */
  keepForClients(
    clients: readonly { readonly client: { readonly identity: string }; readonly shares: Shares }[],
  ): void {
    // All connections share one record per gauge, because each read of the gauge visits the notes of all records.
    const gauges = new Map<string, [number, number][]>();
    for (const { client, shares } of clients) {
      const owner = this.#context.owners.add(client);
      for (const { key, share } of shares.all()) {
        if (share instanceof PresenceShare) {
          // The key may have another type by now.
          for (const [member, meta] of this.#attempt(() => [...share.entries()]) ?? [])
            this.#keep({ key, amounts: [[owner, 1]], member, meta, client: client.identity });
        } else if (share instanceof GaugeShare) {
          if (!gauges.has(key)) gauges.set(key, []);
          gauges.get(key)?.push([owner, share.amount]);
          share.end();
        }
      }
    }
    for (const [key, amounts] of gauges) this.#keep({ key, amounts });
    for (const { shares } of clients) shares.drop();
  }

  /** Replaces the shares of the program by records. The caller must fence the store at once. */
  keepForProgram(): void {
    for (const share of ownShares(this.#store.replica)) {
      this.#attempt(() => {
        const { key } = share;
        const owner = this.#context.owners.add(key);
        if ('member' in share) return this.#keep({ ...share, amounts: [[owner, 1]] });
        this.#keep({ key, amounts: [[owner, share.amount]], session: '' });
        this.#store.gauge(key).set(0);
      });
    }
  }

  /** Ends one record of a member, because a Redis client with the same identity has joined or left as that member. */
  supersede(key: string, member: string, client: string): void {
    this.catchUp();
    const [name] = this.#byMember.get(labelOf({ key, member, client })) ?? [];
    if (name === undefined) return;
    this.#store.reservedRegister(name).delete();
    this.catchUp();
  }

  /** Returns a function that tells whether other copies show all records that this one shows now. */
  trackHandover(): () => boolean {
    const left = [...this.#standIns];
    const isHandedOver = ([name, standIn]: [string, StandIn]): boolean =>
      this.#store.reservedRegister(name).get() === undefined || this.#attempt(() => standIn.isOnlyHere) !== true;
    return () => {
      while (left.length > 0 && isHandedOver(left.at(-1)!)) left.pop();
      return left.length === 0;
    };
  }

  /** Handles all new records now, because a write may concern one of them. */
  catchUp(): void {
    if (this.#unread.size > 0) this.#updateSome(this.#unread, Number.POSITIVE_INFINITY);
  }

  step(): void {
    const { host, map, owners } = this.#context;
    if (this.#store.isFenced || this.#store.replica.overlay !== undefined) return;
    const isStale = owners.version !== this.#checkedVersion || map() !== this.#checkedMap;
    if (this.#due.size === 0 && (isStale || host.driver.now() >= this.#retryAt)) {
      [this.#checkedVersion, this.#checkedMap, this.#retryAt] = [owners.version, map(), Number.POSITIVE_INFINITY];
      for (const name of this.#standIns.keys()) this.#due.add(name);
    }
    this.#updateSome(this.#unread.size > 0 ? this.#unread : this.#due, RECORDS_PER_STEP);
    if (this.#unread.size + this.#due.size > 0) host.driver.wake();
  }

  #keep(content: ShareContent): void {
    const store = this.#store;
    const name = `${PREFIX}${store.replica.node}/${store.replica.incarnation}/${store.dot}`;
    const record = { ...content, ...this.#context.owners.origin };
    store.withoutMemoryCheck(() => {
      store.reservedRegister(name).set(record);
      this.#add(name, new StandIn(store, name, record)).show(sumOf(content.amounts));
    });
    this.#unread.delete(name);
  }

  #updateSome(names: Set<string>, limit: number): void {
    let left = limit;
    for (const name of names) {
      if (left-- === 0) return;
      this.#attempt(() => this.#update(name));
      names.delete(name);
    }
  }

  #update(name: string): void {
    const { owners } = this.#context;
    const register = this.#store.reservedRegister(name);
    const record = register.get();
    if (!isShareRecord(record)) return this.#remove(name);
    const standIn = this.#standIns.get(name) ?? this.#add(name, new StandIn(this.#store, name, record));
    const states = record.amounts.map(([owner]) => (standIn.wasDeleted ? 'ended' : owners.stateOf(record, owner)));
    standIn.show(this.#showsFor(record.node) ? sumOf(record.amounts.filter((_, i) => states[i] === 'alive')) : 0);
    if (record.session !== undefined && owners.isHere(record) && states[0] === 'alive') standIn.giveToProgram();
    else if (states.some((state) => state !== 'ended')) return;
    register.delete();
    this.#remove(name);
  }

  #showsFor(node: string): boolean {
    const map = this.#context.map();
    const region = map.nodes.get(node)?.region;
    return region === map.settings.region || !map.keepers(this.#partition).some((one) => one.region === region);
  }

  #add(name: string, standIn: StandIn): StandIn {
    this.#standIns.set(name, standIn);
    if (standIn.record.client === undefined) return standIn;
    const label = labelOf(standIn.record);
    this.#byMember.set(label, (this.#byMember.get(label) ?? new Set<string>()).add(name));
    return standIn;
  }

  #remove(name: string): void {
    const standIn = this.#standIns.get(name);
    if (standIn === undefined) return;
    standIn.show(0);
    this.#standIns.delete(name);
    const label = labelOf(standIn.record);
    this.#byMember.get(label)?.delete(name);
    if (this.#byMember.get(label)?.size === 0) this.#byMember.delete(label);
  }

  /** Runs the work for one share, so that its failure affects no other. */
  #attempt<T>(work: () => T): T | undefined {
    const { driver, internalErrors } = this.#context.host;
    try {
      return this.#store.withoutMemoryCheck(work);
    } catch (error) {
      if (!(error instanceof MerganserError)) internalErrors.report(error);
      this.#retryAt = driver.now() + RETRY_MS;
      return undefined;
    }
  }
}

function sumOf(amounts: ShareContent['amounts']): number {
  return amounts.reduce((sum, [, amount]) => sum + amount, 0);
}

function labelOf({ key, member, client }: Pick<ShareContent, 'key' | 'member' | 'client'>): string {
  return JSON.stringify([key, member, client]);
}
