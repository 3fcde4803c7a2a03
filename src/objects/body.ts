/**
 * Streams the bytes of objects. They are stored as *blobs*, which consist of *slices* of 4 MB. `storeBody` cuts a
 * request body into slices, and `joinSlices` turns slices into a response body. Both need memory for two or three
 * slices, regardless of the length of the body.
 */
import { createHash } from 'node:crypto';
import { onAbort } from '../base/abort.js';
import type { MerganserError } from '../base/error.js';
import type { SliceCheck } from './blob-checks.js';
import { hashInTurns } from './expected-checksum.js';
import { countMemory, HeldSlices, type SliceReaders } from './held-memory.js';
import type { BodyOptions } from './object-store.js';
import { ArrivingSlice } from './slices/arriving-slice.js';
import { type Blob, type SentBlob, SLICE_BYTES, sliceCount, sliceName } from './slices/slice.js';
import type { IncomingBody } from './slow-uploads.js';

/** The most bytes that a reader receives at once. */
export const CHUNK_BYTES: number = 64 << 10;
/** The first buffer for a body of unknown length. */
const FIRST_BYTES = 64 << 10;

/** Collects the bytes of one slice, in a buffer that grows, because chunks can be as short as a byte. */
class SliceBuffer {
  #bytes: Buffer;
  length = 0;

  /** @param expected the initial capacity: the likely length of the slice */
  constructor(expected: number) {
    this.#bytes = Buffer.allocUnsafeSlow(expected);
  }

  get capacity(): number {
    return this.#bytes.length;
  }

  /** Appends as much of `chunk` as fits into the slice. Returns the number of bytes taken. */
  append(chunk: Uint8Array): number {
    const taken = Math.min(chunk.length, SLICE_BYTES - this.length);
    if (this.length + taken > this.#bytes.length)
      this.#resize(Math.min(SLICE_BYTES, Math.max(2 * this.#bytes.length, this.length + taken)));
    this.#bytes.set(taken === chunk.length ? chunk : chunk.subarray(0, taken), this.length);
    this.length += taken;
    return taken;
  }

  /** The bytes, in a buffer without spare room, because the node may keep the buffer in memory. */
  finish(): Buffer {
    if (this.length < this.#bytes.length) this.#resize(this.length);
    return this.#bytes;
  }

  #resize(length: number): void {
    const bytes = Buffer.allocUnsafeSlow(length);
    this.#bytes.copy(bytes, 0, 0, this.length);
    this.#bytes = bytes;
  }
}

export interface BodySink {
  /** Stores a slice. */
  store(name: string, bytes: Buffer): Promise<void>;
  /** Removes the slices of a blob whose body did not arrive completely. */
  discard(blob: Blob): Promise<void>;
  /**
   * The uploads in flight. `storeBody` registers here, so that slow-uploads.ts can abort an upload that is too slow.
   */
  readonly uploads: Set<IncomingBody>;
}

/** One upload in flight. Passes its slices to the sink, one at a time, and can discard them again. */
class Upload implements IncomingBody {
  /** The size of the slices that the sink has received and not discarded. */
  storedBytes = 0;
  /** The size of the slice that is being stored; 0 if there is none. */
  storingBytes = 0;
  /** Resolves once the last slice is stored. */
  storing: Promise<void> = Promise.resolve();
  readonly #id: string;
  readonly #sink: BodySink;
  /** When the sink finished storing the latest slice. */
  #storedAt = 0;
  #endReason: MerganserError | undefined;

  constructor(id: string, sink: BodySink) {
    this.#id = id;
    this.#sink = sink;
  }

  /** How long the upload has waited for the client to complete the next slice; 0 before the first slice. */
  get waitedMs(): number {
    // Report no wait while a slice is being stored, because that delay is not the client's fault.
    return this.storedBytes === 0 || this.storingBytes > 0 ? 0 : performance.now() - this.#storedAt;
  }

  /** Starts to store the next slice. Await `storing` first. Throws if `end` was called. */
  store(bytes: Buffer): void {
    this.throwIfEnded();
    const name = sliceName(this.#id, this.storedBytes / SLICE_BYTES);
    this.storedBytes += bytes.length;
    this.storingBytes = bytes.length;
    this.storing = this.#sink.store(name, bytes).finally(() => {
      this.storingBytes = 0;
      this.#storedAt = performance.now();
    });
    // Prevents an unhandled rejection. The next wait for `storing` reports the error.
    this.storing.catch(() => undefined);
  }

  throwIfEnded(): void {
    if (this.#endReason !== undefined) throw this.#endReason;
  }

  /** Aborts the upload and deletes its slices. `storeBody` then fails with `reason`. */
  end(reason: MerganserError): Promise<void> {
    this.#endReason = reason;
    return this.discard();
  }

  async discard(): Promise<void> {
    const size = this.storedBytes;
    this.storedBytes = 0;
    await this.storing.catch(() => undefined);
    await this.#sink.discard({ id: this.#id, size });
  }
}

/**
 * Stores a body as a new blob. Each slice is stored while the next one arrives. Errors: those of the body, of the sink
 * and of `checkMd5`, and the reasons of the signal and of `Upload.end`.
 * @param size the length of the body, if it is known in advance
 */
export async function storeBody(
  { id, node }: Pick<SentBlob, 'id' | 'node'>,
  body: AsyncIterable<Uint8Array>,
  { size: expected = FIRST_BYTES, checkMd5, signal }: Omit<BodyOptions, 'headers'>,
  sink: BodySink,
): Promise<SentBlob> {
  const hash = createHash('md5');
  /** The number of bytes that have arrived. */
  let size = 0;
  const nextBuffer = (): SliceBuffer => new SliceBuffer(Math.max(0, Math.min(SLICE_BYTES, expected - size)));
  let slice = nextBuffer();
  const upload = new Upload(id, sink);
  sink.uploads.add(upload);
  // Charge the buffers to the memory of the request, which its `signal` identifies.
  const stopCounting = countMemory(signal, () => slice.capacity + upload.storingBytes);
  const storeSlice = async (): Promise<void> => {
    await upload.storing;
    signal.throwIfAborted();
    const bytes = slice.finish();
    upload.store(bytes);
    slice = nextBuffer();
    // Hash the slice while it is being stored, with pauses for the event loop.
    await hashInTurns(hash, bytes);
  };
  const receive = async (): Promise<void> => {
    for await (const chunk of body) {
      signal.throwIfAborted();
      upload.throwIfEnded();
      for (let at = 0; at < chunk.length;) {
        const taken = slice.append(at === 0 ? chunk : chunk.subarray(at));
        at += taken;
        size += taken;
        if (slice.length === SLICE_BYTES) await storeSlice();
      }
    }
  };
  let removeAbortListener: (() => void) | undefined;
  try {
    // Race with the signal, because `receive` cannot notice an abort while the body has stalled.
    const received = receive();
    const aborted = new Promise<void>((resolve) => (removeAbortListener = onAbort(signal, resolve)));
    await Promise.race([received, aborted]);
    signal.throwIfAborted();
    if (slice.length > 0) await storeSlice();
    await upload.storing;
    upload.throwIfEnded();
    const md5 = hash.digest('hex');
    checkMd5?.(md5);
    return { id, size, md5, node };
  } catch (error) {
    await upload.discard();
    throw error;
  } finally {
    removeAbortListener?.();
    sink.uploads.delete(upload);
    stopCounting();
  }
}

/**
 * Streams the bytes from `start` to `end` (exclusive) of the concatenated blobs, and prefetches one slice. Errors:
 * those of `read` and of the checks, and the abort reason of the signal.
 * @param read returns a slice; an `ArrivingSlice` if its download is still in flight
 * @param readers tracks the slices that the node's readers hold, for memory accounting
 * @param checkFor returns the check for the slices of a blob, if it has one
 */
export async function* joinSlices(
  blobs: readonly Blob[],
  start: number,
  end: number,
  signal: AbortSignal,
  read: (blob: Blob, index: number) => Promise<Buffer | ArrivingSlice>,
  readers: SliceReaders,
  checkFor?: (blob: Blob, readsAllSlices: boolean) => SliceCheck | undefined,
): AsyncGenerator<Uint8Array, void, undefined> {
  const parts = partsOf(blobs, start, end);
  const held = new HeldSlices(readers);
  const readPart = async ({ blob, index }: SlicePart): Promise<Buffer | ArrivingSlice> => {
    const slice = await read(blob, index);
    held.add(sliceName(blob.id, index), slice instanceof ArrivingSlice ? slice.bytes : slice);
    return slice;
  };
  const stopCounting = countMemory(signal, () => held.usedBytes);
  // `next` is the part to yield next, and `reading` is the read of its slice, which is already in flight.
  let next = parts.next().value;
  let reading = next && readPart(next);
  // The check of the current blob, which all its slices share.
  let checked: { readonly blob: Blob; readonly check: SliceCheck | undefined } | undefined;
  try {
    while (next !== undefined && reading !== undefined) {
      const part = next;
      const { blob, index } = part;
      if (checked?.blob !== blob) checked = { blob, check: checkFor?.(blob, part.readsAllSlices) };
      const slice = await reading;
      signal.throwIfAborted();
      next = parts.next().value;
      reading = next && readPart(next);
      // Prevents an unhandled rejection. The next `await reading` reports the error, unless the reader ends before.
      reading?.catch(() => undefined);
      yield* chunksOf(slice, part, checked.check, signal);
      held.remove(sliceName(blob.id, index));
    }
  } finally {
    stopCounting();
    held.close();
  }
}

/**
 * Yields a range of a slice, normally after the slice has passed `check`. A slice that is still arriving is streamed at
 * once if it has no check or is read in full. The last bytes are then held back until the check has passed, so that a
 * client never receives a complete answer with wrong bytes.
 */
async function* chunksOf(
  slice: Buffer | ArrivingSlice,
  { index, from, to }: SlicePart,
  check: SliceCheck | undefined,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void, undefined> {
  const isArriving = slice instanceof ArrivingSlice;
  const bytes = isArriving ? slice.bytes : slice;
  let at = from;
  const mayStreamEarly = check === undefined || to - from === bytes.length;
  if (isArriving && mayStreamEarly)
    for await (const arrived of slice.read(from, to, signal)) {
      const isLastPiece = at + arrived.length === to;
      if (isLastPiece) break;
      at += arrived.length;
      yield* inChunks(arrived);
    }
  else if (isArriving) await slice.waitUntilComplete(signal);
  if (check !== undefined) await check(index, bytes);
  yield* inChunks(bytes.subarray(at, to));
}

/** Splits bytes into small chunks, so that each of many connections that send a slice buffers only a little of it. */
function* inChunks(bytes: Buffer): Generator<Uint8Array, void, undefined> {
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) yield bytes.subarray(at, at + CHUNK_BYTES);
}

/** The bytes from `from` to `to`, which is excluded, within the slice `index` of a blob. */
interface SlicePart {
  readonly blob: Blob;
  readonly index: number;
  readonly from: number;
  readonly to: number;
  /** Whether the reader's whole range touches every slice of this blob. */
  readonly readsAllSlices: boolean;
}

/**
 * The parts of slices that make up the bytes from `start` to `end` of the joined blobs. Example: the range from 3 MB to
 * 5 MB of one blob is the last megabyte of slice 0 and the first megabyte of slice 1.
 */
function* partsOf(blobs: readonly Blob[], start: number, end: number): Generator<SlicePart, undefined, undefined> {
  let blobStart = 0;
  for (const blob of blobs) {
    const startInBlob = Math.max(0, start - blobStart);
    const endInBlob = Math.min(blob.size, end - blobStart);
    blobStart += blob.size;
    if (startInBlob >= endInBlob) continue;
    const readsAllSlices = startInBlob < SLICE_BYTES && endInBlob > (sliceCount(blob) - 1) * SLICE_BYTES;
    for (let index = Math.floor(startInBlob / SLICE_BYTES); index < sliceCount(blob); index++) {
      const sliceStart = index * SLICE_BYTES;
      if (sliceStart >= endInBlob) break;
      const from = Math.max(0, startInBlob - sliceStart);
      yield { blob, index, from, to: Math.min(SLICE_BYTES, endInBlob - sliceStart), readsAllSlices };
    }
  }
  return undefined;
}
