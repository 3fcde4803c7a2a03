/**
 * Keeps small documents that were read as JavaScript objects, so that the next read need not decode their fields. The
 * owner (documents.ts) removes a document when one of its cells changes. A document is identified by its cell.
 *
 * A full cache evicts nothing, and refuses further documents. If readers use far more documents than fit, constant
 * replacement would only burden the garbage collector. After many refusals the cache is cleared, because the working
 * set may have changed.
 *
 * Cost: about 250 bytes of the heap for a document with four short fields, up to the limit.
 */
import type { Value } from '../../../base/value.js';

/** Larger documents are not cached, because each would take the room of many small ones. */
const MAX_DOCUMENT_BYTES = 2048;
/** The cache is cleared once the refused documents add up to this multiple of its capacity. */
const CLEAR_AFTER_CAPACITIES = 4;
/** Approximate memory of a cached document apart from its fields, of a field apart from its text, and of an id. */
const DOCUMENT_BYTES = 128;
const FIELD_BYTES = 24;
const ID_BYTES = 96;

/** The fields of a document by name. */
export type Fields = Readonly<Record<string, Value>>;

/** A document with its id. */
export interface IdentifiedDocument {
  readonly id: string;
  readonly doc: Fields;
}

interface CachedDocument {
  readonly doc: Fields;
  /** The `{ id, doc }` object that queries return. Undefined until `addId` sets it. */
  entry: IdentifiedDocument | undefined;
  bytes: number;
}

export class DocumentCache {
  readonly #documents = new Map<number, CachedDocument>();
  readonly #maxBytes: () => number;
  #bytes = 0;
  /** The total size of the documents that found no room since the cache was last cleared. */
  #refusedBytes = 0;

  constructor(maxBytes: () => number) {
    this.#maxBytes = maxBytes;
  }

  get isEmpty(): boolean {
    return this.#documents.size === 0;
  }

  get(document: number): Readonly<CachedDocument> | undefined {
    return this.#documents.get(document);
  }

  /**
   * Caches a document if there is room. The document must not be cached already.
   * @param fieldBytes the sum of `bytesOfField` over its fields
   */
  add(document: number, doc: Fields, fieldBytes: number): void {
    const bytes = DOCUMENT_BYTES + fieldBytes;
    if (bytes > MAX_DOCUMENT_BYTES) return;
    const hasRoom = this.#makeRoom(bytes);
    if (!hasRoom) return;
    this.#documents.set(document, { doc, entry: undefined, bytes });
    this.#bytes += bytes;
  }

  /**
   * Also caches the `{ id, doc }` object of a cached document, if there is room.
   * @param keyLength the length of the whole key. The id is a slice of the key, and so can keep all of it in memory
   */
  addId(document: number, entry: IdentifiedDocument, keyLength: number): void {
    const cached = this.#documents.get(document);
    const bytes = ID_BYTES + keyLength;
    if (cached === undefined || this.#bytes + bytes > this.#maxBytes()) return;
    cached.entry = entry;
    cached.bytes += bytes;
    this.#bytes += bytes;
  }

  delete(document: number): void {
    const cached = this.#documents.get(document);
    if (cached === undefined) return;
    this.#documents.delete(document);
    this.#bytes -= cached.bytes;
  }

  /** Returns whether `bytes` more fit into the cache. Counts each refusal, and clears the cache after too many. */
  #makeRoom(bytes: number): boolean {
    const maxBytes = this.#maxBytes();
    if (this.#bytes + bytes <= maxBytes) return true;
    this.#refusedBytes += bytes;
    if (this.#refusedBytes < CLEAR_AFTER_CAPACITIES * maxBytes) return false;
    this.#documents.clear();
    this.#bytes = 0;
    this.#refusedBytes = 0;
    return bytes <= maxBytes;
  }
}

/**
 * The approximate memory of a field. Returns Infinity for an object, to keep its document out of the cache: the object
 * may contain byte arrays, which a reader could modify for all later readers.
 */
export function bytesOfField(name: string, value: Value): number {
  if (typeof value === 'object' && value !== null) return Number.POSITIVE_INFINITY;
  return FIELD_BYTES + name.length + (typeof value === 'string' ? value.length : 0);
}
