/** Reads a small object from a backing store (such as S3 or a folder) into memory, and verifies it. */
import { onAbort } from '../../base/abort.js';
import { MerganserError } from '../../base/error.js';
import { expectChecksum } from '../blobs/expected-checksum.js';
import type { StoredHeaders } from '../object-store.js';
import type { BackingStore } from './backing-store.js';
import { toBackingError } from './failure.js';
import { readPartSizes, readSize } from './part-sizes.js';

const FROM_START = 0;
const ANY_ETAG = undefined;

export interface StoredObject {
  readonly bytes: Buffer;
  readonly headers: StoredHeaders;
  readonly etag?: string;
  readonly modified?: number;
}

/** Undefined if the object does not exist. Errors: BACKING_STORE_FAILED, BAD_CHECKSUM, VALUE_TOO_LARGE. */
export async function readWhole(
  backing: BackingStore,
  key: string,
  maxBytes: number,
  signal: AbortSignal,
): Promise<StoredObject | undefined> {
  // A controller of its own lets this function also cancel the download after an error, such as VALUE_TOO_LARGE.
  const request = new AbortController();
  const removeAbortListener = onAbort(signal, () => request.abort());
  try {
    const content = await backing.read(key, FROM_START, ANY_ETAG, request.signal);
    if (content === undefined) return undefined;
    const { size, etag, headers } = content.info;
    if (size > maxBytes)
      throw new MerganserError('VALUE_TOO_LARGE', `the object ${key} has more than ${maxBytes} bytes`);
    const chunks: Uint8Array[] = [];
    let length = 0;
    for await (const chunk of content.body) {
      length += chunk.length;
      if (length > size) break;
      // Copy the chunk, because the store may read its next chunk into the same buffer.
      chunks.push(new Uint8Array(chunk));
    }
    const bytes = Buffer.concat(chunks);
    // Verify the checksum that the store has reported. The checksum of a multipart upload depends on the sizes of its
    // parts, which the callbacks fetch. Without a usable checksum, `expected` or the result of `matches` is undefined,
    // and only the length is checked.
    const expected = await expectChecksum(
      content.info,
      (first, count) => readPartSizes(backing, key, etag, first, count, signal),
      () => readSize(backing, key, etag, signal),
    );
    await expected?.update(bytes);
    if (length !== size || (await expected?.matches()) === false)
      throw new MerganserError('BAD_CHECKSUM', `the backing store sent other bytes than those of ${key}; try again`);
    return { bytes, headers, etag, modified: content.info.modified };
  } catch (error) {
    request.abort();
    throw toBackingError(error);
  } finally {
    removeAbortListener();
  }
}
