/**
 * Stores a request body as a *blob*, which consists of *slices* of 4 MB. That needs memory for two or three slices,
 * regardless of the length of the body. join-slices.ts reads blobs.
 */
import { createHash } from 'node:crypto';
import { onAbort } from '../../base/abort.js';
import type { MerganserError } from '../../base/error.js';
import { hashInTurns } from './expected-checksum.js';
import { countMemory } from './held-memory.js';
import type { BodyOptions } from '../object-store.js';
import { type Blob, type SentBlob, SLICE_BYTES, sliceName } from '../slices/slice.js';
import type { IncomingBody } from './slow-uploads.js';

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
  { size: expectedBytes = FIRST_BYTES, checkMd5, signal }: Omit<BodyOptions, 'headers'>,
  sink: BodySink,
): Promise<SentBlob> {
  const hash = createHash('md5');
  let arrivedBytes = 0;
  const nextBuffer = (): SliceBuffer =>
    new SliceBuffer(Math.max(0, Math.min(SLICE_BYTES, expectedBytes - arrivedBytes)));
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
        arrivedBytes += taken;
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
    return { id, size: arrivedBytes, md5, node };
  } catch (error) {
    await upload.discard();
    throw error;
  } finally {
    removeAbortListener?.();
    sink.uploads.delete(upload);
    stopCounting();
  }
}
