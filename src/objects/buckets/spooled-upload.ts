/**
 * Stores a body that is too large for the cache, and whose key or length is known only at its end, such as a blob. It
 * goes to a temporary object in the backing store, from which the store copies it.
 */
import { hash, randomUUID } from 'node:crypto';
import { Readable } from 'node:stream';
import type { BackedPart, BackedUploads, BackedWrite, BackingStore, NumberedPart } from '../backing/backing-store.js';
import type { SentBlob } from '../slices/slice.js';

const FOLDER = 'merganser-incoming/';
/** Above the minimum of S3. All parts but the last are equal, as some stores require. */
const PART_BYTES = 8 << 20;

/** @param use receives a function that creates the final object, and returns its ETag */
export async function withSpooled<T>(
  store: BackingStore,
  body: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
  use: (create: (key: string, blob: SentBlob, write: BackedWrite) => Promise<string>) => Promise<T>,
): Promise<T> {
  const uploads = store.uploads as BackedUploads;
  const key = FOLDER + randomUUID();
  const upload = { key, id: await uploads.begin(key, {}, signal) };
  let etag: string;
  try {
    const parts: NumberedPart[] = [];
    for await (const bytes of inParts(body)) {
      const part = { size: bytes.length, md5: hash('md5', bytes), number: parts.length + 1 };
      const sent = await uploads.put(upload, part.number, { ...part, read: () => Readable.from(bytes) }, signal);
      parts.push({ ...part, etag: sent, read: () => Readable.from([]) });
    }
    etag = await uploads.complete(upload, parts, { headers: {}, signal });
  } catch (error) {
    await uploads.abort(upload).catch(() => undefined);
    throw error;
  }
  async function* read(): AsyncGenerator<Uint8Array, void, undefined> {
    yield* (await store.read(key, 0, etag, signal))?.body ?? [];
  }
  try {
    return await use(async (target, { size, md5 }, write) => {
      // A copy has no condition.
      const isConditional = (write.ifMatch ?? write.ifNoneMatch) !== undefined;
      const copied = isConditional ? undefined : await store.copy?.(target, { store, key, etag }, write, false);
      return copied ?? store.write(target, [{ size, md5, read } satisfies BackedPart], write);
    });
  } finally {
    await store.delete(key, new AbortController().signal).catch(() => undefined);
  }
}

async function* inParts(body: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer, void, undefined> {
  let rest = Buffer.alloc(0);
  for await (const chunk of body)
    for (rest = Buffer.concat([rest, chunk]); rest.length > PART_BYTES; rest = rest.subarray(PART_BYTES))
      yield rest.subarray(0, PART_BYTES);
  yield rest;
}
