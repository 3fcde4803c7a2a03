/**
 * A snapshot of the store for users: all reads belong to one moment, however long it is kept (snapshot-view.ts). Its
 * handles are those of the store; writes fail with READ_ONLY.
 */
import { checkWhole } from '../../base/argument.js';
import { checkWellFormed } from '../../base/element.js';
import { checkKnown, NO_OPTIONS, type NoOptions, refuseOptions } from '../../base/known-options.js';
import type { TypeName } from '../../crdt/crdt.js';
import type { AnyDocument } from '../collections/collection.js';
import { SnapshotCollection } from '../collections/snapshot-collection.js';
import { HandleSource } from '../handle-source.js';
import type { SnapshotView } from './snapshot-view.js';

export interface KeysOptions {
  /** Lists only keys after this one, usually the last key of the previous page. */
  readonly after?: string;
  /** Maximum number of keys; all by default. */
  readonly limit?: number;
}

/** Validates the arguments of a listing of keys, and fills in the defaults. Errors: BAD_ARGUMENT. */
export function checkPage(prefix: string, options: KeysOptions): Required<KeysOptions> {
  const { after = '', limit = Number.POSITIVE_INFINITY } = checkKnown(options, { after: true, limit: true });
  checkWellFormed('a prefix', prefix);
  checkWellFormed('after', after);
  if (limit !== Number.POSITIVE_INFINITY) checkWhole('limit', limit, 0);
  return { after, limit };
}

/** Closes snapshots that are garbage-collected without a call of `close`. */
const UNCLOSED = new FinalizationRegistry<SnapshotView>((view) => view.close());

/** Created by `store.snapshot()`. Inherits the methods that open handles, such as `counter` and `map`. */
export class Snapshot extends HandleSource {
  readonly #view: SnapshotView;

  constructor(view: SnapshotView) {
    super(view);
    this.#view = view;
    // `view` is both the argument for the finalizer and the token with which `close` unregisters it.
    UNCLOSED.register(this, view, view);
  }

  /** When the snapshot was taken, in milliseconds since 1970. */
  get time(): number {
    return this.#view.time;
  }

  /** The type of a key; undefined if the key did not exist. Errors: BAD_KEY, SNAPSHOT_CLOSED, OUT_OF_MEMORY. */
  type(key: string, options?: NoOptions): TypeName | undefined {
    refuseOptions(options);
    return this.#view.accessTo(key).typeOf(key);
  }

  /**
   * Milliseconds from the time of the snapshot until the key expires; otherwise as `store.ttl`. Errors: BAD_KEY,
   * SNAPSHOT_CLOSED, OUT_OF_MEMORY.
   */
  ttl(key: string, options?: NoOptions): number | undefined {
    refuseOptions(options);
    return this.#view.ttl(key);
  }

  /**
   * The version that a key had, as a condition for `store.transaction`. Errors: as `store.version`, SNAPSHOT_CLOSED,
   * OUT_OF_MEMORY.
   */
  version(key: string, options?: NoOptions): string {
    refuseOptions(options);
    return this.#view.version(key);
  }

  /**
   * Keys that begin with `prefix`, in the order of their bytes. Errors: BAD_ARGUMENT, SNAPSHOT_CLOSED, OUT_OF_MEMORY.
   */
  keys(prefix = '', options: KeysOptions = NO_OPTIONS): string[] {
    const { after, limit } = checkPage(prefix, options);
    return this.#view.keys(prefix, after, limit);
  }

  /** A collection as it was. Errors: BAD_KEY, KEY_TOO_LONG. */
  collection<T extends object = AnyDocument>(name: string, options?: NoOptions): SnapshotCollection<T> {
    refuseOptions(options);
    return new SnapshotCollection<T>(this.#view, name);
  }

  /** A session token for everything that this snapshot shows, as `store.token()`. */
  token(options?: NoOptions): string {
    refuseOptions(options);
    return this.#view.token();
  }

  /** Releases the memory that the snapshot takes. Handles that were opened before remain readable. */
  close(options?: NoOptions): void {
    refuseOptions(options);
    UNCLOSED.unregister(this.#view);
    this.#view.close();
  }
}
