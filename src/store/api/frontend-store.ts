/**
 * The store as front ends see it: what programs may call, and what a protocol needs besides. `Engine` implements it, and
 * describes each member. Nothing here gives out the replica.
 */
import type { Span } from '../../base/span.js';
import type { Registers } from '../../crdt/sketches/hyperloglog.js';
import type { Rights } from '../data-types/escrow/rights.js';
import type { PlainKey } from '../data-types/formats/key-format.js';
import type { LeaseSource } from '../data-types/shares/lease-source.js';
import type { ByteKeys } from '../data-types/strings/byte-keys.js';
import type { Numbers } from '../data-types/strings/numbers.js';
import type { KeyFeeds } from '../features/feeds/key-feeds.js';
import type { WriteIds } from '../features/ids/write-ids.js';
import type { KeyEviction } from '../features/key-eviction/key-eviction.js';
import type { KeyWatches } from '../features/key-watches.js';
import type { CommandApi } from './command-api.js';
import type { ElementCursor } from './element-cursor.js';
import type { ReservedData } from './reserved-data.js';
import type { Store } from './store.js';

export interface FrontendStore extends Store, ReservedData {
  // Commands on bytes.
  readonly commands: CommandApi;
  readonly byteKeys: ByteKeys;
  readonly numbers: Numbers;
  elements(tag: number, key: Span | string): ElementCursor;

  // Whole keys.
  readWholeKey(key: string): PlainKey[];
  writeWholeKey(key: string, content: readonly PlainKey[]): void;
  copyWholeKey(from: string, to: string): void;
  checkDeletion(key: string): void;
  registersOf(key: string): Registers;
  addEstimate(key: string, registers: Registers): void;
  expiryTime(key: string): number | undefined;
  removeIfExpired(key: string): void;

  // The admission of writes, and their undo.
  readonly isFenced: boolean;
  readonly dot: number;
  atomically<T>(work: () => T): T;
  checkMemory(): void;
  withCheckedMemory<T>(work: () => T): T;
  withReplicationMemoryLimit<T>(work: () => T): T;
  withoutMemoryCheck<T>(work: () => T): T;

  // Features.
  readonly ids: Pick<WriteIds, 'once' | 'order' | 'noteRemoval'>;
  readonly rights: Pick<Rights, 'withDurableUses' | 'partsForNewIds'>;
  readonly feeds: Pick<KeyFeeds, 'watch' | 'page'>;
  readonly leaseSource: LeaseSource;
  readonly eviction: KeyEviction;
  readonly keyWatches: KeyWatches;
  forwarders: number;
  readonly bytes: number;
}
