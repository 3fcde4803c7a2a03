/**
 * Keeps the results of a session's writes, such as taken documents, until the client has received them. They replicate,
 * so that a client that continues at another node receives them there.
 *
 * Results are stored in the session's replicated record, the *window* (result-window.ts). The window is a single value
 * of limited size, and a document can exceed that size. A large result is therefore split into *parts*, which are
 * stored under reserved (hidden) keys. The window lists only the names of these keys.
 *
 * Invariant: parts are written in the same turn of the event loop as the window that lists them.
 */
import { joinBytes } from '../../base/byte-array.js';
import { MerganserError } from '../../base/error.js';
import { MAX_ANSWER_BYTES, MAX_VALUE_BYTES } from '../../base/limits.js';
import { finish } from '../../base/steps.js';
import { ValueEncoder } from '../../protocol/value-encoder.js';
import type { Engine } from '../../store/engine.js';
import type { Permissions } from '../access/permissions.js';
import { type KeptResult, partName, type ResultEntry, type ResultParts } from './result-window.js';

/** Limit for the results in the window, and for each part. */
const MAX_BYTES = MAX_VALUE_BYTES / 2;
/** A result up to this size is always stored inline, because listing the name of a part would save no room. */
const SMALL_BYTES = 1 << 10;

export class WriteResults {
  readonly #store: Engine;
  readonly #session: string;
  readonly #process: string;
  /** By the number of the write. */
  readonly #kept = new Map<number, ResultEntry>();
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
   * Keeps a result, and returns it encoded. Errors: VALUE_TOO_LARGE; for a large result, those of a write.
   * @param prefix if given, `get` requires the permission to read all keys that begin with it
   */
  keep(number: number, result: unknown, prefix?: string): Uint8Array {
    const encoded = joinBytes(finish(new ValueEncoder().encode(result)));
    // Two sizes are limited: the bytes in the window itself, and the total of all results including their parts.
    let inWindow = Buffer.byteLength(prefix ?? '');
    let total = encoded.length;
    for (const [, other, otherPrefix = ''] of this.#kept.values()) {
      inWindow += bytesInWindow(other) + Buffer.byteLength(otherPrefix);
      total += isInParts(other) ? other.bytes : other.length;
    }
    // Larger results may fill only half of the window. The rest is reserved for small results and the names of parts.
    const isInline = encoded.length <= SMALL_BYTES || inWindow + encoded.length <= MAX_BYTES / 2;
    const kept = isInline ? encoded : this.#partsFor(number, encoded.length);
    if (inWindow + bytesInWindow(kept) > MAX_BYTES || total > MAX_ANSWER_BYTES)
      throw new MerganserError(
        'VALUE_TOO_LARGE',
        'the documents that this client takes at the same time are too many or too large; take fewer at once',
      );
    for (const [i, name] of partsOf(kept).entries())
      this.#store.reservedRegister(name).set(encoded.subarray(i * MAX_BYTES, (i + 1) * MAX_BYTES));
    this.#kept.set(number, prefix === undefined ? [number, kept] : [number, kept, prefix]);
    return encoded;
  }

  /**
   * The encoded result of a write; undefined if it has none. Checks the permissions again, because the client may have
   * resumed the session with a new access token that has the same name but fewer permissions. Errors: NOT_ALLOWED.
   */
  get(number: number, permissions: Permissions): Uint8Array | undefined {
    const [, kept, prefix] = this.#kept.get(number) ?? [];
    if (prefix !== undefined) permissions.checkAll('read', prefix);
    if (kept === undefined || !isInParts(kept)) return kept;
    const parts = kept.names.map((name) => this.#store.reservedRegister<Uint8Array>(name).get());
    return parts.every((part) => part !== undefined) ? joinBytes(parts) : undefined;
  }

  /** All results, in the form that the window has. */
  list(): ResultEntry[] {
    return [...this.#kept.values()];
  }

  /** Adds the results of a stored window. */
  join(results: Iterable<ResultEntry>): void {
    for (const entry of results) this.#kept.set(entry[0], entry);
  }

  /** Forgets the results of the writes up to this number. */
  forget(last: number): void {
    for (const [number, kept] of this.#kept.values()) {
      if (number > last) continue;
      this.#kept.delete(number);
      this.#receivedParts.push(...partsOf(kept));
    }
  }

  /** Deletes the parts of forgotten results. Must be called after the window was saved or deleted. */
  deleteReceivedParts(): void {
    if (this.#receivedParts.length === 0) return;
    for (const name of this.#receivedParts) this.#store.reservedRegister(name).delete();
    this.#receivedParts = [];
  }

  /** Chooses the names for the parts of a result. `keep` writes their content. */
  #partsFor(number: number, bytes: number): ResultParts {
    // The name contains the process, because two nodes can execute the same write with different results.
    const nameOf = (i: number): string => partName(this.#session, `${this.#process}:${number}:${i}`);
    return { bytes, names: Array.from({ length: Math.ceil(bytes / MAX_BYTES) }, (_, i) => nameOf(i)) };
  }
}

function isInParts(result: KeptResult): result is ResultParts {
  return 'names' in result;
}

function partsOf(result: KeptResult): readonly string[] {
  return isInParts(result) ? result.names : [];
}

function bytesInWindow(result: KeptResult): number {
  return isInParts(result) ? Buffer.byteLength(result.names.join()) : result.length;
}
