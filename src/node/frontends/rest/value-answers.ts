/**
 * Answers reads with the value: binary values as bytes, and all others as JSON. A client that already has the present
 * version, and names it in `If-None-Match`, receives 304 instead.
 *
 * A client can ask for a binary value as JSON. Caches must not confuse both forms, so their entity tags end with
 * `-bytes` and `-json`.
 *
 * A short answer is sent at once. A long answer is built by an `Attempt`: a generator that pauses between its steps,
 * and sends nothing before the last one. So `readPace`, which limits the memory of all long answers, can discard an
 * attempt and retry the read later.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { isBytes } from '../../../base/byte-array.js';
import { ANY_BYTES } from '../../../base/bytes.js';
import { EncodedValue } from '../../../base/encoded-value.js';
import { MerganserError } from '../../../base/error.js';
import type { Steps } from '../../../base/steps.js';
import { Op, typeOf } from '../../../protocol/methods.js';
import { totalLength, type Pieces } from '../../../protocol/pieces.js';
import type { Service } from '../../service/service.js';
import { performRead } from '../../service/operations.js';
import type { ConnectionMemory } from '../../memory/connection-memory.js';
import { type Attempt, LONG_ANSWER_BYTES } from '../../memory/read-pace.js';
import { type HeaderList, sendWhole } from '../../http/whole-answer.js';
import { isShortScalar, jsonAttempt, shortJson } from './json-answer.js';
import { withNextPage } from './pages.js';
import { entityTag, matches } from './preconditions.js';
import { remember, type UrlRead } from './recent-reads.js';
import type { TextForm } from './command.js';

export const JSON_TYPE = 'application/json';
const BYTES_TYPE = 'application/octet-stream';
/** The end of the entity tag of a binary value: whether the client receives it as JSON or as bytes. */
type Form = '-json' | '-bytes';
/**
 * The headers of every value. `no-cache` makes caches revalidate, because a value can change at any moment. `nosniff`
 * keeps browsers from treating a value as a script or a page.
 */
export const HEADERS: Readonly<HeaderList> = ['cache-control', 'no-cache', 'x-content-type-options', 'nosniff'];

export class ValueAnswers {
  readonly #service: Service;
  readonly #memory: ConnectionMemory;

  constructor(service: Service, memory: ConnectionMemory) {
    this.#service = service;
    this.#memory = memory;
  }

  /**
   * Sends a short value at once. For a long value, returns the steps that send it, which the caller must run. Errors:
   * NOT_FOUND, VERSION_CHANGED, and those of the read.
   */
  answer(request: IncomingMessage, response: ServerResponse, urlRead: UrlRead): Steps<void> | undefined {
    const first = this.#sendOrPrepare(request, response, urlRead);
    if (first === undefined) return undefined;
    // If memory for long answers is short, `readPace` discards `first`, and calls `again` later. If the value has
    // become short by then, `#sendOrPrepare` sends it at once, so `again` returns an attempt that does nothing.
    const again = (): Attempt<void> =>
      this.#sendOrPrepare(request, response, urlRead) ?? singleStepAttempt(/* bytes */ 0, () => undefined);
    return this.#countUnsent(request, this.#memory.readPace.run(first, again));
  }

  /** Runs `answering`, and then reports the bytes still buffered in the socket to `readPace`, for backpressure. */
  *#countUnsent({ socket }: IncomingMessage, answering: Steps<void>): Steps<void> {
    yield* answering;
    this.#memory.readPace.noteUnsentIn(socket);
  }

  /** Sends a short answer, or returns the attempt that sends a long one. */
  #sendOrPrepare(request: IncomingMessage, response: ServerResponse, urlRead: UrlRead): Attempt<void> | undefined {
    const { url, command, answer: cached } = urlRead;
    const { 'if-none-match': ifNoneMatch, 'if-match': ifMatch } = request.headers;

    // 1. Reuse the cached answer for this URL if its *stamp* still matches: a number that changes with the result.
    const stamp = command.stamp?.(this.#service.store);
    const isConditional = ifNoneMatch !== undefined || ifMatch !== undefined;
    if (cached !== undefined && cached.stamp === stamp && !isConditional)
      return sendWhole(response, 200, cached.headers, cached.body);

    // 2. Evaluate the preconditions.
    const { target, operation, read: customRead, page } = command;
    // Only the methods of a data type get an entity tag. Queries and listings of keys have no version.
    const isReadOfType = typeOf(operation.code) !== undefined;
    const tag = isReadOfType ? entityTag(this.#service.store, target.type, target.name) : undefined;
    // `If-Match: *` matches any value, even one without a tag. If there is no value, the answer is NOT_FOUND.
    if (ifMatch !== undefined && ifMatch !== '*' && !matches(ifMatch, tag))
      throw new MerganserError('VERSION_CHANGED', `${url} does not have the version that If-Match names`);
    const form = request.headers.accept?.startsWith(JSON_TYPE) === true ? '-json' : '-bytes';
    const notModified = ifNoneMatch === undefined ? undefined : notModifiedHeaders(ifNoneMatch, tag, form);
    if (notModified !== undefined) {
      response.writeHead(304, notModified).end();
      return undefined;
    }

    // 3. Read the value. Some commands bring a function that runs instead of their operation.
    const result =
      customRead === undefined ? performRead(this.#service.store, target, operation) : customRead(this.#service.store);
    if (command.textForm !== undefined) return prepareText(response, result as Steps<unknown>, command.textForm);
    const value = decodeBytesOrScalar(result);

    // 4. Send it: as a page of query results, as raw bytes, as long JSON, or as short JSON.
    const isBinary = isBytes(value);
    const headers = headersWith(tag, isBinary ? form : undefined);
    if (page !== undefined) {
      // If the page is full, `withNextPage` adds a link to the next page to `headers`.
      const documents = withNextPage(result as never, page, url, headers);
      return prepareLongJson(response, jsonAttempt(this.#memory, documents), headers);
    }
    if (value === undefined) throw new MerganserError('NOT_FOUND', `nothing exists at ${url}`);
    if (isBinary && form === '-bytes') return sendOrPrepareBytes(response, value, headers);
    // The entries of a map arrive as encoded pairs, which become a JSON object.
    const isMap = customRead === undefined && operation.code === Op.map.entries;
    const json = shortJson(value, isMap);
    if (json === undefined) return prepareLongJson(response, jsonAttempt(this.#memory, value, isMap), headers);
    const body = `${json}\n`;
    send(response, body, JSON_TYPE, headers);
    if (stamp !== undefined) remember(urlRead, { stamp, headers, body });
    return undefined;
  }
}

/** Decodes byte arrays, which may be sent raw, and short scalars. Other encoded values become JSON directly. */
function decodeBytesOrScalar(result: unknown): unknown {
  if (!EncodedValue.is(result)) return result;
  return result.encoded[0] === ANY_BYTES || isShortScalar(result) ? result.decode() : result;
}

/** The headers for a 304 if the client has the present version in the form that it requests; otherwise undefined. */
function notModifiedHeaders(ifNoneMatch: string, tag: string | undefined, form: Form): HeaderList | undefined {
  if (!matches(ifNoneMatch, tag)) return undefined;
  // The value is not read, so only the client's tags show whether it is binary.
  const isBinary = /-(?:json|bytes)/.test(ifNoneMatch);
  if (!isBinary) return headersWith(tag, undefined);
  const tagsOfForm = ifNoneMatch.split(',').filter((known) => known.includes(form));
  return matches(tagsOfForm.join(), tag) ? headersWith(tag, form) : undefined;
}

/**
 * The headers for a value, with its entity tag if it has one.
 * @param form undefined unless the value is binary. It goes inside the quotes of the tag: `"10833c409afbd6f4-bytes"`
 */
function headersWith(tag: string | undefined, form: Form | undefined): HeaderList {
  const headers = HEADERS.slice();
  if (tag !== undefined) headers.push('etag', form === undefined ? tag : `${tag.slice(0, -1)}${form}"`);
  if (form !== undefined) headers.push('vary', 'accept, origin');
  return headers;
}

/** Sends a whole answer. @param headers the type and the length of the body are added to them */
export function send(
  response: ServerResponse,
  body: string | Uint8Array,
  type: string,
  headers: HeaderList,
  status = 200,
): undefined {
  headers.push('content-type', type, 'content-length', `${Buffer.byteLength(body)}`);
  sendWhole(response, status, headers, body);
}

function sendOrPrepareBytes(
  response: ServerResponse,
  bytes: Uint8Array,
  headers: HeaderList,
): Attempt<void> | undefined {
  if (bytes.length < LONG_ANSWER_BYTES) return send(response, bytes, BYTES_TYPE, headers);
  return singleStepAttempt(bytes.length, () => send(response, bytes, BYTES_TYPE, headers));
}

// The generators below are not nested in their callers: V8 would create a new prototype for each request.

function prepareText(response: ServerResponse, reading: Steps<unknown>, form: TextForm): Attempt<void> {
  const answer = { text: '' };
  return { steps: readAndSendText(response, reading, form, answer), bytes: () => answer.text.length };
}

function* readAndSendText(
  response: ServerResponse,
  reading: Steps<unknown>,
  form: TextForm,
  answer: { text: string },
): Steps<void> {
  answer.text = form.textOf(yield* reading);
  // Lets `ReadPace` count a long answer before it is sent.
  yield;
  send(response, answer.text, form.type, HEADERS.slice());
}

/** Wraps `work` as an attempt with an answer of a known size. The attempt pauses once, and then does all its work. */
function singleStepAttempt(bytes: number, work: () => void): Attempt<void> {
  return { steps: afterPause(work), bytes: () => bytes };
}

function* afterPause(work: () => void): Steps<void> {
  yield;
  work();
}

/**
 * Extends `encoding` with a last step that sends the JSON. Nothing is sent earlier, so the attempt can be discarded.
 */
function prepareLongJson(response: ServerResponse, encoding: Attempt<Pieces>, headers: HeaderList): Attempt<void> {
  return { ...encoding, steps: encodeAndSend(response, encoding.steps, headers) };
}

function* encodeAndSend(response: ServerResponse, encoding: Steps<Pieces>, headers: HeaderList): Steps<void> {
  const pieces = yield* encoding;
  if (pieces.length === 1) return send(response, pieces[0] as Uint8Array, JSON_TYPE, headers);
  response.writeHead(200, [...headers, 'content-type', JSON_TYPE, 'content-length', `${totalLength(pieces)}`]);
  for (const piece of pieces) response.write(piece);
  response.end();
}
