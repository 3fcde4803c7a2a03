/**
 * Keeps the results of a session's writes until the client has received them. An example is the document that `take`
 * removes from a queue. The results replicate, so a client that fails over to another node still receives them.
 *
 * Results are stored in the session's replicated record, the *window* (result-window.ts). The window is a single value
 * of limited size, and a document can exceed that size. A large result is therefore split into *parts*, which are
 * stored under reserved (hidden) keys. The window lists only the names of these keys.
 *
 * The life of a result:
 *
 *   1. `keep` adds the result when the write is executed. The session then saves `list()` in its window.
 *   2. After a failover, `join` loads the results of the window, and `get` returns each of them for resending.
 *   3. `forget` drops the result once the client has acknowledged it.
 *   4. `deleteReceivedParts` deletes its parts, after the window was saved without them.
 *
 * Invariant: parts are written in the same turn of the event loop as the window that lists them.
 */
import { joinBytes } from '../../base/byte-array.js';
import { MerganserError } from '../../base/error.js';
import { MAX_ANSWER_BYTES, SMALL_VALUE_BYTES } from '../../base/limits.js';
import { finish } from '../../base/steps.js';
import { ValueEncoder } from '../../protocol/value-encoder.js';
import type { Engine } from '../../store/engine.js';
import type { Permissions } from '../access/permissions.js';
import type { KeptResult, ResultEntry, ResultParts } from '../../store/features/ids/sessions/stored-session.js';
import { partName } from './result-window.js';

/** The limit for all results in the window. The window is one value, and needs room for its other fields too. */
const MAX_BYTES_IN_WINDOW = SMALL_VALUE_BYTES / 2;
/** Large results may fill the window up to this size. The rest is for small results and the names of parts. */
const MAX_INLINE_BYTES = MAX_BYTES_IN_WINDOW / 2;
/** The size of a part, which must fit into one value too. */
const PART_BYTES = SMALL_VALUE_BYTES / 2;
/** A result up to this size is always stored inline, because listing the name of a part would save no room. */
const SMALL_BYTES = 1 << 10;
const FEW_RESULTS = 100;

export class WriteResults {
  readonly #store: Engine;
  readonly #session: string;
  readonly #process: string;
  /** The number of a write → `[number, result, prefix]`. The result is its encoded bytes, or the list of its parts. */
  #kept: Map<number, ResultEntry> | undefined;
  /**
   * The names of parts that the client has received. They are deleted only once the stored window no longer lists them.
   */
  #receivedParts: string[] = [];

  /** @param process this process, as `node@incarnation` */
  constructor(store: Engine, session: string, process: string) {
    this.#store = store;
    this.#session = session;
    this.#process = process;
  }

  /**
   * Keeps a result, and returns it encoded. Errors: VALUE_TOO_LARGE; for a large result, any error of storing it.
   * @param number the sequence number of the write within the session
   * @param prefix the key prefix of the document's collection. `get` requires the permission to read these keys
   * @param roomBytes the longest result that can be delivered now. A longer one fails with OUT_OF_MEMORY
   */
  keep(number: number, result: unknown, prefix?: string, roomBytes: number = Number.POSITIVE_INFINITY): Uint8Array {
    const encoded = joinBytes(finish(new ValueEncoder().encode(result)));
    if (encoded.length > roomBytes)
      throw new MerganserError('OUT_OF_MEMORY', 'other clients are still receiving large documents; try again');
    // Two sizes are limited: the bytes in the window itself, and the total of all results including their parts.
    let inWindow = Buffer.byteLength(prefix ?? '');
    let total = encoded.length;
    for (const [, other, otherPrefix = ''] of this.list()) {
      inWindow += bytesInWindow(other) + Buffer.byteLength(otherPrefix);
      total += isInParts(other) ? other.bytes : other.length;
    }
    const isInline = encoded.length <= SMALL_BYTES || inWindow + encoded.length <= MAX_INLINE_BYTES;
    const kept = isInline ? encoded : this.#nameParts(number, encoded.length);
    if (inWindow + bytesInWindow(kept) > MAX_BYTES_IN_WINDOW || total > MAX_ANSWER_BYTES)
      throw new MerganserError(
        'VALUE_TOO_LARGE',
        'the documents that this client takes at the same time are too many or too large; take fewer at once',
      );
    for (const [i, name] of partNamesOf(kept).entries())
      this.#store.reservedRegister(name).set(encoded.subarray(i * PART_BYTES, (i + 1) * PART_BYTES));
    this.join([prefix === undefined ? [number, kept] : [number, kept, prefix]]);
    return encoded;
  }

  /** Like `keep`, for a tiny result whose write must not fail for lack of room. */
  keepIfFew(number: number, result: unknown): Uint8Array {
    const encoded = joinBytes(finish(new ValueEncoder().encode(result)));
    if ((this.#kept?.size ?? 0) < FEW_RESULTS) this.join([[number, encoded]]);
    return encoded;
  }

  /**
   * The encoded result of a write; undefined if it has none. Checks the permissions again, because the client may have
   * resumed the session with a new access token that has the same name but fewer permissions. Errors: NOT_ALLOWED.
   */
  get(number: number, permissions: Permissions): Uint8Array | undefined {
    const [, kept, prefix] = this.#kept?.get(number) ?? [];
    if (prefix !== undefined) permissions.checkAll('read', prefix);
    if (kept === undefined || !isInParts(kept)) return kept;
    const parts = kept.names.map((name) => this.#store.reservedRegister<Uint8Array>(name).get());
    return parts.every((part) => part !== undefined) ? joinBytes(parts) : undefined;
  }

  get isEmpty(): boolean {
    return this.#kept === undefined;
  }

  /** All results, in the form in which the window stores them. */
  list(): ResultEntry[] {
    return [...(this.#kept?.values() ?? [])];
  }

  /** Adds the results of a stored window. */
  join(results: Iterable<ResultEntry>): void {
    for (const entry of results) (this.#kept ??= new Map()).set(entry[0], entry);
  }

  /** Forgets the results of the writes up to this number. */
  forget(last: number): void {
    if (this.#kept === undefined) return;
    for (const [number, kept] of this.#kept.values()) {
      if (number > last) continue;
      this.#kept.delete(number);
      this.#receivedParts.push(...partNamesOf(kept));
    }
    if (this.#kept.size === 0) this.#kept = undefined;
  }

  /** Deletes the parts of forgotten results. Must be called after the window was saved or deleted. */
  deleteReceivedParts(): void {
    if (this.#receivedParts.length === 0) return;
    for (const name of this.#receivedParts) this.#store.reservedRegister(name).delete();
    this.#receivedParts = [];
  }

  /** Chooses the names for the parts of a result. `keep` writes their content. */
  #nameParts(number: number, bytes: number): ResultParts {
    // The name contains the process, because two nodes can execute the same write with different results.
    const nameOf = (i: number): string => partName(this.#session, `${this.#process}:${number}:${i}`);
    return { bytes, names: Array.from({ length: Math.ceil(bytes / PART_BYTES) }, (_, i) => nameOf(i)) };
  }
}

function isInParts(result: KeptResult): result is ResultParts {
  return 'names' in result;
}

function partNamesOf(result: KeptResult): readonly string[] {
  return isInParts(result) ? result.names : [];
}

function bytesInWindow(result: KeptResult): number {
  return isInParts(result) ? Buffer.byteLength(result.names.join()) : result.length;
}
