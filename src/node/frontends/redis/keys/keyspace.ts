/** One store, with the state that Redis commands keep about its keys. A node with partitions has one for each copy. */
import type { FrontendStore } from '../../../../store/api/frontend-store.js';
import type { KeyEvents } from '../pubsub/key-events.js';
import { Strings } from '../strings/strings.js';
import { WaitingClients } from '../connections/waiting-clients.js';
import type { Service } from '../../../service/service.js';

export class Keyspace {
  readonly service: Service;
  readonly store: FrontendStore;
  /** Maps Redis strings to the registers and counters of the store. */
  readonly strings: Strings;
  /** The clients that are blocked in commands such as BLPOP. */
  readonly waiting: WaitingClients;
  readonly keyEvents: KeyEvents;
  /** Whether this copy has the role of master. */
  isMaster = false;
  /** Whether commands wait, because the partition is getting another master (partitions/redis/master-changes.ts). */
  isPaused = false;
  /** Clients up to this ID get MOVED, because they have connected before this copy ceased to be the master. */
  lastRedirectedClient = 0;
  /** Whether a Redis client has used this copy of a partition. */
  wasUsed = false;
  /** Whether BGSAVE waits for the disk. */
  isSaving = false;
  /** Ends a member that a client with this identity has announced at a previous master. */
  supersedeMember: ((key: string, member: string, client: string) => void) | undefined;

  constructor(service: Service, keyEvents: KeyEvents) {
    this.service = service;
    this.store = service.store;
    this.strings = new Strings(service.store);
    this.waiting = new WaitingClients(service.store, service.turns, service.internalErrors);
    this.keyEvents = keyEvents;
  }
}

export function sumOver(keyspaces: readonly Keyspace[], count: (keyspace: Keyspace) => number): number {
  return keyspaces.reduce((sum, keyspace) => sum + count(keyspace), 0);
}
