/**
 * A snapshot from the client's point of view: handles with reads that all belong to one moment of the node. Writes and
 * subscriptions are refused.
 */
import { MerganserError } from '../base/error.js';
import { checkKnown, NO_OPTIONS, type NoOptions } from '../base/known-options.js';
import type { AnyDocument } from '../store/features/collections/collection.js';
import type { TypeName } from '../crdt/crdt.js';
import { isWait, Op } from '../protocol/methods.js';
import type { Operation } from '../protocol/operands.js';
import { writeSnapshotRead } from '../protocol/snapshot-read-writer.js';
import type { CallOptions } from './call-options.js';
import { Collection } from './collection.js';
import { Calls, type CallSink } from './calls.js';
import type { Handle } from './handle.js';
import { operationOf } from '../protocol/operation-codec.js';
import { HandleSource } from './handle-source.js';
import { newHandle } from './handles.js';
import { type KeysOptions, listKeys } from './keys.js';
import { refuseSecondOptions } from './second-options.js';
import { newTarget, STORE_TARGET, type Target } from './target.js';

/** Takes the place of the session for a snapshot's handles: wraps each read with the snapshot's id, and forwards it. */
class SnapshotReads implements CallSink {
  readonly #session: CallSink;
  readonly #id: string;

  constructor(session: CallSink, id: string) {
    this.#session = session;
    this.#id = id;
  }

  read<T>(target: Target, operation: Operation, options: CallOptions | undefined): Promise<T> {
    if (isWait(operation))
      return Promise.reject(
        new MerganserError('READ_ONLY', 'a snapshot does not change; read the settled value of the database'),
      );
    // Encode the read of the key as the argument of `snapshotRead`, an operation on the whole store (STORE_TARGET).
    const bytes = writeSnapshotRead({ id: this.#id, target, operation });
    return this.#session.read(STORE_TARGET, operationOf(Op.store.snapshotRead, [bytes]), options);
  }

  write(): Promise<never> {
    return Promise.reject(new MerganserError('READ_ONLY', 'a snapshot is read-only'));
  }

  subscribe(): never {
    throw new MerganserError('READ_ONLY', 'a snapshot does not change; subscribe to the key of the database');
  }
}

/** The methods that read a collection. */
export type SnapshotCollection<T extends object = AnyDocument> = Pick<
  Collection<T>,
  'name' | 'get' | 'find' | 'findUnique' | 'count' | 'keys'
>;

/**
 * A read-only view of the database at one moment, created by `database.snapshot()`. It inherits the methods that return
 * handles, such as `counter(key)`. The node holds the data, so call `close` when done.
 */
export class Snapshot extends HandleSource {
  /** When the snapshot was taken, in milliseconds since 1970. */
  readonly time: number;
  /** Calls to the live database, used to close the snapshot. */
  readonly #database: Calls;
  /** Calls that read from the snapshot. */
  readonly #reads: Calls;
  readonly #id: string;

  /** @param database calls to the store as it is now */
  constructor(database: Calls, { id, time }: { readonly id: string; readonly time: number }) {
    super();
    this.time = time;
    this.#database = database;
    this.#reads = new Calls(new SnapshotReads(database.sink, id));
    this.#id = id;
  }

  /** The keys that begin with `prefix` in the snapshot, in order. Rejects with SNAPSHOT_CLOSED. */
  keys(prefix?: string, options?: KeysOptions): Promise<string[]> {
    return listKeys(this.#reads, prefix, options);
  }

  /** A collection as it was. Its methods reject with SNAPSHOT_CLOSED after the end of the snapshot. */
  collection<T extends object = AnyDocument>(name: string, options?: NoOptions): SnapshotCollection<T> {
    if (options !== undefined) checkKnown(options, NO_OPTIONS);
    return new Collection<T>(this.#reads, name, NO_OPTIONS);
  }

  /** The version that a key had, as a condition for `Database.transaction`. Rejects with SNAPSHOT_CLOSED. */
  version(key: string, options?: CallOptions): Promise<string> {
    return this.#reads.readOfKey(Op.store.version, options, key);
  }

  /**
   * The milliseconds that a key had left when the snapshot was taken; Infinity if it did not expire, undefined if there
   * was no such key. Rejects with SNAPSHOT_CLOSED.
   */
  ttl(key: string, options?: CallOptions): Promise<number | undefined> {
    return this.#reads.readOfKey(Op.store.ttl, options, key);
  }

  /** Releases the memory that the snapshot takes at the node. */
  close(options?: CallOptions): Promise<void> {
    return this.#database.read(Op.store.closeSnapshot, options, this.#id);
  }

  /** Called by the inherited methods, such as `counter`. The handle reads from the snapshot. */
  protected override handle(type: TypeName, key: string, options: object | undefined): Handle {
    return newHandle(this.#reads, newTarget(type, key, options));
  }
}

// Makes the methods refuse a second object of options, which JavaScript would silently ignore.
refuseSecondOptions(Snapshot);
