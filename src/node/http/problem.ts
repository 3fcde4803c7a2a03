/** Problem documents (RFC 9457): HTTP error responses with a code. */
import type { ServerResponse } from 'node:http';
import { type ErrorCode, ERRORS, type MerganserError } from '../../base/error.js';
import { rewordRemedy } from '../../base/index-remedy.js';
import { exhaustedValueIn } from '../../base/exhaustion.js';

const INDEX_WORDS = { declare: 'with PUT ?policy', scan: 'with the parameter scan' };

/** The HTTP status of each error code in the data API. Codes that are not listed get 400. */
const STATUS: Readonly<Partial<Record<ErrorCode, number>>> = {
  NOT_AUTHENTICATED: 401,
  NOT_ALLOWED: 403,
  ORIGIN_REFUSED: 403,
  NOT_FOUND: 404,
  BUCKET_NOT_EMPTY: 409,
  CONFIG_CONFLICT: 409,
  KEY_IN_IMPORT: 409,
  COUNTER_OVERFLOW: 409,
  INSUFFICIENT_RIGHTS: 409,
  TYPE_CONFLICT: 409,
  UNIQUE_VIOLATION: 409,
  MEMBER_DOWN: 409,
  VERSION_CHANGED: 412,
  MESSAGE_TOO_LARGE: 413,
  BAD_RANGE: 416,
  WRONG_NODE: 421,
  ID_REUSED: 422,
  INTERNAL_ERROR: 500,
  DISK_FAILED: 503,
  DUPLICATE_NODE: 503,
  EVICTED: 503,
  LEAVING: 503,
  BACKING_STORE_FAILED: 503,
  BAD_CHECKSUM: 503,
  NO_DECIDER: 503,
  NO_SECOND_COPY: 503,
  NOT_READY: 503,
  OBJECT_UNAVAILABLE: 503,
  OUT_OF_MEMORY: 503,
  OVER_BUDGET: 503,
  PARTITION_UNAVAILABLE: 503,
  SHUTTING_DOWN: 503,
  STALE_INCARNATION: 503,
  TOO_MANY_KEYS: 503,
  OUTCOME_UNKNOWN: 504,
  TIMEOUT: 504,
};

/** The `Retry-After` of a 503, in seconds. Many clients retry automatically. */
const RETRY_S = 1;

export const EVENTS_TYPE = 'text/event-stream';

export function statusOf(code: ErrorCode): number {
  return STATUS[code] ?? 400;
}

/** A problem document for the endpoints that use Hono. The others call `sendProblem`. */
export function problem(code: ErrorCode, status: number, detail: string): Response {
  return new Response(problemText(code, status, detail), {
    status,
    headers: { 'content-type': 'application/problem+json', ...(status === 401 && { 'www-authenticate': 'Bearer' }) },
  });
}

export function problemText(code: ErrorCode, status: number, detail: string): string {
  const exhausted = code === 'INSUFFICIENT_RIGHTS' ? exhaustedValueIn(detail) !== undefined : undefined;
  return `${JSON.stringify({ type: 'about:blank', title: ERRORS[code], status, code, exhausted, detail: code === 'MISSING_INDEX' ? rewordRemedy(detail, INDEX_WORDS) : detail })}\n`;
}

/** A problem document as a server-sent event. */
export function problemEvent(code: ErrorCode, detail: string): string {
  return `event: problem\ndata: ${problemText(code, statusOf(code), detail)}\n`;
}

/** @param resultJson the reply of a write that is done all the same */
export function sendProblem(
  response: ServerResponse,
  code: ErrorCode,
  status: number,
  detail: string,
  resultJson?: string,
): void {
  // Report a transient error to an `EventSource` as an event in a 200 response. Browsers give up permanently after an
  // error status, but reconnect when a stream ends.
  if (status === 503 && response.req.headers.accept === EVENTS_TYPE) {
    response.writeHead(200, { 'content-type': EVENTS_TYPE, 'cache-control': 'no-store' });
    return void response.end(problemEvent(code, detail));
  }
  const plain = problemText(code, status, detail);
  const text = resultJson === undefined ? plain : `{"result":${resultJson.trimEnd()},${plain.slice(1)}`;
  if (status === 503) response.setHeader('retry-after', RETRY_S);
  response.writeHead(status, {
    'content-type': 'application/problem+json',
    'content-length': Buffer.byteLength(text),
  });
  response.end(text);
}

/** Answers a request for data with an error. */
export function sendError(response: ServerResponse, { code, message }: MerganserError): void {
  sendProblem(response, code, statusOf(code), message);
}
