/**
 * Answers GET and HEAD with an object, as RFC 9110 defines it: conditions (section 13), and one range (section 14). S3
 * clients and plain HTTP share it.
 *
 * Backpressure: an object is read only as fast as the client receives it, so at most two reads of the object store are
 * in memory. In addition, a download may buffer unsent bytes up to a limit, its "window". Large windows are faster but
 * take memory, so all downloads share 16 MB: up to 16 downloads get 1 MB each, and 64 downloads get 256 kB each.
 */
import { once } from 'node:events';
import type { IncomingHttpHeaders, ServerResponse } from 'node:http';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { MerganserError } from '../../../base/error.js';
import type { ObjectInfo, ObjectReader } from '../../../objects/index.js';
import { type HeaderList, sendWhole } from '../whole-answer.js';
import { connectionSignal } from './connection-signal.js';
import { conditionsIn, needsFullResponse } from './read-conditions.js';

/** The unsent bytes that all downloads together may buffer before they wait, and the most for one download. */
const SHARED_WINDOW_BYTES = 16 << 20;
const MAX_WINDOW_BYTES = 1 << 20;
/** The number of objects that this process is sending. */
let downloads = 0;

interface Range {
  readonly start: number;
  /** Exclusive. */
  readonly end: number;
}

/**
 * Sends an object, and resolves when it is sent. Errors: VERSION_CHANGED, BAD_RANGE, and those of the reader. An error
 * in mid-body also closes the connection, so that the client does not mistake a part for the whole object.
 * @param headers additional response headers, as a flat list: name, value, name, value
 * @param fixedRange the range to send; overrides the `Range` header
 */
export async function sendObject(
  response: ServerResponse,
  reader: ObjectReader,
  headers: Readonly<HeaderList>,
  fixedRange?: Range,
): Promise<void> {
  const { req: request } = response;
  const { info } = reader;
  const isChanged = needsFullResponse(info, conditionsIn(request.headers));
  // A 304 omits the headers that describe the body, such as its checksum (RFC 9110, section 15.4.5).
  if (!isChanged) {
    response.writeHead(304, validatorsOf(info)).end();
    return;
  }
  const range = fixedRange ?? rangeIn(request.headers, info);
  const { start, end } = range ?? { start: 0, end: info.size };
  const headerList = objectHeaders(info, headers, end - start);
  // `Content-Range` cannot describe an empty range.
  const status = range === undefined || start === end ? 200 : 206;
  if (status === 206) headerList.push('content-range', `bytes ${start}-${end - 1}/${info.size}`);
  if (request.method === 'HEAD' || start === end) {
    response.writeHead(status, headerList).end();
    return;
  }
  // Fast path for a short range that is already in memory.
  const bytes = reader.readNow?.(start, end);
  if (bytes !== undefined) return sendWhole(response, status, headerList, bytes);
  const signal = connectionSignal(response);
  const parts = reader.read(start, end, signal)[Symbol.asyncIterator]();
  // Read the first part before sending the status, so that an unreadable object still gets a proper error response.
  const first = await parts.next();
  response.writeHead(status, headerList);
  downloads++;
  try {
    await sendBytes(response, first, parts, end - start, signal);
  } catch (error) {
    response.destroy();
    if (!signal.aborted) throw error;
  } finally {
    downloads--;
    await parts.return?.();
  }
}

/** All headers of an answer that contains `length` bytes of an object. */
export function objectHeaders(info: ObjectInfo, headers: Readonly<HeaderList>, length: number): HeaderList {
  return [...validatorsOf(info), ...headers, 'accept-ranges', 'bytes', 'content-length', `${length}`];
}

function validatorsOf({ etag, modified }: ObjectInfo): HeaderList {
  return ['etag', `"${etag}"`, 'last-modified', httpDate(modified)];
}

/** Sends `first` and then `rest`, as fast as the client reads. Errors: INTERNAL_ERROR unless they have `size` bytes. */
async function sendBytes(
  response: ServerResponse,
  first: IteratorResult<Uint8Array>,
  rest: AsyncIterator<Uint8Array>,
  size: number,
  signal: AbortSignal,
): Promise<void> {
  let left = size;
  for (let part = first; part.done !== true; part = await rest.next()) {
    // Never send more bytes than `Content-Length` has announced.
    if (part.value.length > left) break;
    left -= part.value.length;
    if (left === 0) {
      response.end(part.value);
      return;
    }
    const hasRoom = response.write(part.value);
    // Flush the first part now. If further parts are available at once, Node.js would hold it back to send them
    // together.
    if (part === first) response.socket?.uncork();
    const windowBytes = Math.min(MAX_WINDOW_BYTES, SHARED_WINDOW_BYTES / downloads);
    if (hasRoom || response.writableLength < windowBytes) continue;
    await once(response, 'drain', { signal });
    // Yield to the event loop. With a fast client, `drain` can fire within this turn, and the loop would starve other
    // clients.
    await nextTurn();
  }
  throw new MerganserError('INTERNAL_ERROR', 'the store returned another number of bytes than the size of the object');
}

/** The requested range; undefined for the whole object. Errors: BAD_RANGE. */
function rangeIn({ range, 'if-range': ifRange }: IncomingHttpHeaders, info: ObjectInfo): Range | undefined {
  if (range === undefined) return undefined;
  // With `If-Range`, the range applies only if the client has a part of this version (RFC 9110, section 13.1.5).
  const isSame = ifRange === undefined || [`"${info.etag}"`, httpDate(info.modified)].includes(String(ifRange));
  return isSame ? parseRange(range, info.size) : undefined;
}

/** Reads `bytes=FIRST-LAST`, `bytes=FIRST-` or `bytes=-COUNT`. Other texts count as no range. Errors: BAD_RANGE. */
export function parseRange(text: string, size: number): Range | undefined {
  const [, first = '', last = ''] = /^bytes=(\d*)-(\d*)$/.exec(text) ?? [];
  if (first === '' && last === '') return undefined;
  const hasBothEnds = first !== '' && last !== '';
  if (hasBothEnds && Number(last) < Number(first)) return undefined;
  // Without FIRST, the second number is the COUNT of bytes at the end.
  const start = first === '' ? Math.max(0, size - Number(last)) : Number(first);
  const end = hasBothEnds ? Math.min(size, Number(last) + 1) : size;
  if (start >= size)
    throw new MerganserError('BAD_RANGE', `the object has ${size} bytes, and ${text} begins after them`);
  return { start, end };
}

/**
 * Content types in which browsers never run scripts. This is an allowlist, because even `text/xsl` and `video/a+xml`
 * are treated as XML, which can contain scripts.
 */
const HARMLESS =
  /^(?:(?:audio|video)\/[\w.-]+|image\/(?:avif|gif|jpeg|png|webp)|application\/pdf|text\/plain)(?:; *charset=[\w-]+)?$/i;

/**
 * Returns `headers` plus the headers that keep a browser from running scripts in an uploaded object. Such a script
 * would have the privileges of the node's web console, which has the same origin.
 */
export function safeHeaders(headers: Readonly<Record<string, string>>): HeaderList {
  const headerList = ['x-content-type-options', 'nosniff'];
  for (const name in headers) headerList.push(name, headers[name] as string);
  if (!HARMLESS.test(headers['content-type'] ?? '')) headerList.push('content-security-policy', 'sandbox');
  return headerList;
}

/** Caches the last result of `httpDate`, because the same object is often requested many times in a row. */
let lastDate = { time: Number.NaN, text: '' };

export function httpDate(time: number): string {
  if (time !== lastDate.time) lastDate = { time, text: new Date(time).toUTCString() };
  return lastDate.text;
}
