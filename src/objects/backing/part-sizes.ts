/**
 * Reads the size of an object, or of the parts of its multipart upload, from a backing store (external storage such as
 * S3). Verifying a composite checksum, which is the checksum of the parts' checksums, requires the part boundaries.
 * Parts can differ in size, so each size must be requested.
 *
 * Cost: one request for each part.
 */
import { setMaxListeners } from 'node:events';
import { onAbort } from '../../base/abort.js';
import type { BackingStore } from './backing-store.js';

const REQUESTS_AT_ONCE = 16;
/**
 * The timeout for all requests of one call together. It bounds the delay of a client's read, which waits for the sizes
 * even if the object is cached.
 */
const TIMEOUT_MS = 5_000;

/**
 * Returns the sizes of `count` consecutive parts; undefined if the store does not report them. Throws if the store
 * fails or times out.
 * @param first the number of the first wanted part, counted from 1
 */
export function readPartSizes(
  backing: BackingStore,
  key: string,
  etag: string,
  first: number,
  count: number,
  signal: AbortSignal,
): Promise<number[] | undefined> {
  const sizes: number[] = [];
  return withTimeout(signal, async (requestSignal) => {
    while (sizes.length < count) {
      const group = Array.from({ length: Math.min(REQUESTS_AT_ONCE, count - sizes.length) }, async (_, i) =>
        backing.partSize?.(key, etag, first + sizes.length + i, requestSignal),
      );
      const answers = await Promise.all(group);
      if (!answers.every((size) => size !== undefined)) return undefined;
      sizes.push(...answers);
    }
    return sizes;
  });
}

/** The size of the whole object; undefined if it no longer has this ETag. Throws if the store fails, or is too slow. */
export async function readSize(
  backing: BackingStore,
  key: string,
  etag: string,
  signal: AbortSignal,
): Promise<number | undefined> {
  const info = await withTimeout(signal, (requestSignal) => backing.info(key, requestSignal));
  return info?.etag === etag ? info.size : undefined;
}

/** Runs `send` with a signal that aborts with `signal`, or after TIMEOUT_MS. Finally aborts any leftover requests. */
async function withTimeout<T>(signal: AbortSignal, send: (requestSignal: AbortSignal) => Promise<T>): Promise<T> {
  const requests = new AbortController();
  // All parallel requests listen to this signal. 0 turns off the Node.js warning about too many listeners.
  setMaxListeners(0, requests.signal);
  const removeAbortListener = onAbort(signal, () => requests.abort());
  const timer = setTimeout(() => requests.abort(), TIMEOUT_MS);
  try {
    return await send(requests.signal);
  } finally {
    clearTimeout(timer);
    removeAbortListener();
    requests.abort();
  }
}
