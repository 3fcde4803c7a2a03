/** Streams the body of an upload to the object store, with backpressure. */
import type { IncomingMessage } from 'node:http';
import { MerganserError } from '../../../base/error.js';

/** The size limit of one request, as in S3. Larger objects need a multipart upload. It also stops an endless body. */
export const MAX_BODY_BYTES: number = 5 * 2 ** 30;

/**
 * The bytes of a request's body. Errors: MESSAGE_TOO_LARGE, DISCONNECTED. After an error, the rest of the body is
 * ignored, and the connection stays open, unless the client is too slow (slow-bodies.ts).
 */
export async function* bodyOf(request: IncomingMessage): AsyncGenerator<Buffer, void, undefined> {
  if (Number(request.headers['content-length'] ?? 0) > MAX_BODY_BYTES) throw tooLarge();
  let bytes = 0;
  try {
    for await (const part of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
      bytes += part.length;
      if (bytes > MAX_BODY_BYTES) throw tooLarge();
      yield part;
    }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ECONNRESET') throw error;
    throw new MerganserError('DISCONNECTED', 'the client closed the connection before the end of its request');
  }
}

function tooLarge(): MerganserError {
  return new MerganserError('MESSAGE_TOO_LARGE', `an object may have at most ${MAX_BODY_BYTES} bytes in one request`);
}
