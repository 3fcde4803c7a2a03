/**
 * Reads the bodies of requests. A body of the type application/octet-stream is taken as bytes. Any other body is parsed
 * as JSON regardless of its declared type, because `curl -d` labels JSON as a form.
 *
 * While a body arrives, it counts towards the node's memory budget for connections. If that budget is exceeded, the
 * request may fail with OVER_BUDGET.
 */
import { isUtf8 } from 'node:buffer';
import type { IncomingMessage } from 'node:http';
import { MerganserError } from '../../../base/error.js';
import type { Steps } from '../../../base/steps.js';
import { parseJsonInSteps } from '../../../base/json/json-encoder.js';
import type { ConnectionMemory } from '../../memory/connection-memory.js';
import { PIECE_BYTES } from '../../runtime/private-apis/node/unread-body.js';

const BYTES_TYPE = 'application/octet-stream';
const BYTE_ORDER_MARK = 0xefbbbf;
/** Up to this length, `JSON.parse` is used. It then takes less than a millisecond, even for deeply nested values. */
const SHORT_CHARACTERS = 1 << 10;
/**
 * Matches JSON that needs the stricter parser `parseJsonInSteps`: a long integer, which `JSON.parse` might silently
 * round, or an escaped surrogate, which might be unpaired.
 */
const NEEDS_STRICT_PARSER = /\d{16}|\\u[dD][89a-fA-F]/;

/** Room for the largest value in base64. */
export const MAX_BODY_BYTES: number = 96 << 20;

/** The error for a body that is not the value itself, but a compressed form or a part of it; otherwise undefined. */
export function bodyRefusal({ headers }: IncomingMessage): MerganserError | undefined {
  const { 'content-encoding': encoding = 'identity', 'content-range': range } = headers;
  if (encoding.toLowerCase() !== 'identity')
    return new MerganserError(
      'BAD_ARGUMENT',
      `the body has the encoding ${encoding}; send it without Content-Encoding`,
    );
  if (range === undefined) return undefined;
  return new MerganserError(
    'BAD_ARGUMENT',
    'a value cannot be written in parts; send all of it, without Content-Range',
  );
}

/** Collects a whole body. Errors: MESSAGE_TOO_LARGE; that of `bodyRefusal`; OVER_BUDGET; DISCONNECTED. */
export function readBody(request: IncomingMessage, connectionMemory: ConnectionMemory): Promise<Buffer> {
  const refusal = bodyRefusal(request);
  if (refusal !== undefined) return Promise.reject(refusal);
  const length = Number(request.headers['content-length'] ?? 0);
  const isEmpty = length === 0 && request.headers['transfer-encoding'] === undefined;
  if (isEmpty) return Promise.resolve(Buffer.alloc(0));
  if (length > MAX_BODY_BYTES) return Promise.reject(tooLarge());
  return new Promise((resolve, reject) => {
    let bytes = 0;
    /** Undefined after a failure. */
    let parts: Buffer[] | undefined = [];
    let stopCounting: (() => void) | undefined;
    // Discards the rest of the body, but keeps reading it: many clients read the answer only after they have sent
    // everything.
    const fail = (error: MerganserError): void => {
      stopCounting?.();
      parts = undefined;
      reject(error);
    };
    const keep = (part: Buffer): void => {
      if (parts === undefined) return;
      bytes += part.length;
      parts.push(part);
      if (bytes > MAX_BODY_BYTES) return fail(tooLarge());
      // Only an unfinished body stays long enough to be measured. PIECE_BYTES is the overhead of one buffer.
      if (bytes === length) return;
      stopCounting ??= connectionMemory.add({
        purpose: 'clients',
        name: `a request of ${request.socket.remoteAddress}`,
        usedBytes: () => bytes + PIECE_BYTES * (parts?.length ?? 0),
        release: fail,
      });
    };
    const end = (): void => {
      if (parts === undefined) return;
      stopCounting?.();
      // The listeners would keep the body in memory while a durable write waits for replication.
      request.off('data', keep).off('end', end).off('close', abort);
      resolve(parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts));
    };
    const abort = (): void =>
      fail(new MerganserError('DISCONNECTED', 'the client closed the connection before the end of its request'));
    request.on('data', keep).on('end', end).on('close', abort);
  });
}

function tooLarge(): MerganserError {
  return new MerganserError('MESSAGE_TOO_LARGE', `a body may have at most ${MAX_BODY_BYTES} bytes`);
}

/**
 * Interprets a body. Errors: BAD_ARGUMENT, BAD_VALUE. The result depends on the body:
 *
 *   application/octet-stream   the bytes
 *   empty                      undefined
 *   short, ordinary JSON       the parsed value
 *   any other text             a generator (`Steps`) that the caller must run. It parses with pauses for other work
 */
export function bodyValue(body: Buffer, contentType = ''): unknown {
  if (contentType.toLowerCase().startsWith(BYTES_TYPE)) return new Uint8Array(body);
  if (body.length === 0) return undefined;
  if (!isUtf8(body)) throw new MerganserError('BAD_ARGUMENT', `the body is not UTF-8; send bytes as ${BYTES_TYPE}`);
  return parseJson(body.length >= 3 && body.readUIntBE(0, 3) === BYTE_ORDER_MARK ? body.subarray(3) : body);
}

function parseJson(bytes: Buffer): unknown {
  // A character has up to three bytes.
  const text = bytes.length <= 3 * SHORT_CHARACTERS ? bytes.toString() : undefined;
  if (text !== undefined && text.length <= SHORT_CHARACTERS && !NEEDS_STRICT_PARSER.test(text)) {
    try {
      return JSON.parse(text);
    } catch {
      // Fall through to `parseStrictly`, because its error reports the position of the mistake.
    }
  }
  return parseStrictly(bytes);
}

/** Parses JSON in steps, directly into the store's binary encoding (an `EncodedValue`). */
function* parseStrictly(text: Buffer): Steps<unknown> {
  try {
    return yield* parseJsonInSteps(text);
  } catch (error) {
    if (!(error instanceof MerganserError) || error.code !== 'MALFORMED_MESSAGE') throw error;
    throw new MerganserError(
      'BAD_ARGUMENT',
      `the body is not JSON: ${error.message}; send other content as ${BYTES_TYPE}`,
    );
  }
}
