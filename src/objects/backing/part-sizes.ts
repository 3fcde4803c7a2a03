/**
 * Requests from a backing store the sizes of the parts in which an object was uploaded. A composite checksum needs them
 * (checksums.ts), and they need not be equal.
 *
 * Cost: one request for each part.
 */
import { setMaxListeners } from 'node:events';
import { onAbort } from '../../base/abort.js';
import type { BackingStore } from './backing-store.js';

const REQUESTS_AT_ONCE = 16;
/** A reader waits for all requests, even if the node has all bytes. So their total time is limited. */
const TIMEOUT_MS = 5_000;

/**
 * Undefined if the store does not report the sizes. Throws if it fails, or is too slow.
 * @param first the number of a part, from 1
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
  return inTime(signal, async (limited) => {
    while (sizes.length < count) {
      const group = Array.from({ length: Math.min(REQUESTS_AT_ONCE, count - sizes.length) }, async (_, i) =>
        backing.partSize?.(key, etag, first + sizes.length + i, limited),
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
  const info = await inTime(signal, (limited) => backing.info(key, limited));
  return info?.etag === etag ? info.size : undefined;
}

async function inTime<T>(signal: AbortSignal, send: (limited: AbortSignal) => Promise<T>): Promise<T> {
  const requests = new AbortController();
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
