/**
 * Sends a response with a body that is completely in memory, in the way that costs Node.js the least time. Node.js
 * passes a response to the socket as a list of chunks, and a single chunk is cheapest. So a short body is sent in the
 * same chunk as the headers.
 */
import type { ServerResponse } from 'node:http';
import { endNow, endSoon } from './held-answers.js';

/**
 * The headers of an answer, as `[name, value, name, …]`. Node.js writes such a list faster than an object, and adding
 * to it costs less than spreading objects into each other.
 */
export type HeaderList = string[];

/** Up to this size, copying bytes behind the headers costs less than writing both as separate chunks. */
const MAX_COPIED_BYTES = 4096;

/**
 * Converts a short body into Latin-1 text, which has one character for each byte; undefined for a long body. Node.js
 * joins a text with the headers into one chunk, but writes bytes as a second chunk.
 */
export function shortText(bytes: Uint8Array): string | undefined {
  if (bytes.length > MAX_COPIED_BYTES) return undefined;
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');
}

/**
 * Sends the status, the headers and the body, and ends the answer. A short answer to a GET may be held back briefly, to
 * be flushed together with other answers (held-answers.ts).
 * @param headers must include the length of the body
 * @param text the result of `shortText` for a body of bytes, if the caller has kept it
 */
export function sendWhole(
  response: ServerResponse,
  status: number,
  headers: HeaderList,
  body: string | Uint8Array,
  text: string | undefined = typeof body === 'string' ? undefined : shortText(body),
): undefined {
  // Use `cork` and `write` instead of `end(body)`, which would append an empty chunk. Node.js allocates extra memory
  // for a write of several chunks. `endSoon` and `endNow` uncork the response.
  response.writeHead(status, headers).cork();
  if (text === undefined) response.write(body);
  else response.write(text, 'latin1');
  if (response.req.method === 'GET' && body.length <= MAX_COPIED_BYTES) endSoon(response);
  else endNow(response);
}
