/**
 * Encodes and decodes the messages from a node to a client (request.ts has the other direction). A message holds any
 * number of answers, each with its tag. A large message travels in fragments, each a WebSocket message of its own: the
 * client notices that data is arriving, and the node holds no more than the client reads.
 *
 * A connection begins with the node's greeting, READY. The client then opens its session with HELLO, and the node
 * answers WELCOME.
 *
 * WRITES_DONE covers a range of writes, so a batch of a thousand costs a few bytes. WRITE_FAILED names a refused write
 * before the WRITES_DONE that covers it, so the client learns of the error without waiting for durability. WRITE_RESULT
 * precedes the WRITES_DONE of a write that has a result. Example: of the writes 1 to 1,000, number 7 is refused. The
 * answers are WRITE_FAILED for 7, and WRITES_DONE for 1 to 1,000.
 *
 * FEATURES precedes the welcome. Its *level* tells the client which operations the node knows.
 *
 * A *session token* names the writes that a client has seen, so that another node can wait for them before it serves
 * the client. If the client requests tokens in HELLO, a message ends with a SESSION_TOKEN whenever it shows data that
 * the previous token does not cover. The client handles a message as a whole, so its token never lags behind its data.
 */
import { Reader, type Writer } from '../base/bytes.js';
import { joinBytes } from '../base/byte-array.js';
import { truncate } from '../base/text.js';
import { EncodedValue } from '../base/encoded-value.js';
import { type ErrorCode, MerganserError } from '../base/error.js';
import { MAX_ANSWER_BYTES, MAX_NAME_BYTES, MAX_ERROR_BYTES } from '../base/limits.js';
import { PIECE_BYTES, type Pieces, PieceWriter, totalLength } from './pieces.js';
import { checkAnswer } from './value-encoder.js';
import { PatchedList } from './list-patch.js';
import { PatchedDoc } from './doc-patch.js';

// The first byte of each answer. `NodeMessageHandler` explains them.
const WELCOME = 1;
const WRITES_DONE = 2;
const WRITE_FAILED = 3;
const READ_DONE = 4;
const READ_FAILED = 5;
const SUBSCRIPTION_VALUE = 6;
const SUBSCRIPTION_REFUSED = 7;
const CLOSING_ERROR = 8;
const PONG = 9;
const READY = 10;
const SUBSCRIPTION_INTERRUPTED = 11;
/** The rest of the message is a fragment of a larger one, or its last fragment. */
const FRAGMENT = 12;
const LAST_FRAGMENT = 13;
const WRITE_RESULT = 14;
const PARTS_FOR_NEW_IDS = 15;
const SESSION_TOKEN = 16;
const FEATURES = 17;
const SUBSCRIPTION_LIST = 18;
const SUBSCRIPTION_PATCH = 19;
const RECEIPT_WANTED = 20;
const UNREACHABLE = 21;
const TOKEN_EXPIRES = 24;
const SUBSCRIPTION_DOC = 25;

/** The level in FEATURES. A release that adds operations raises it, because a node ends a client that sends an unknown one. */
export const FEATURE_LEVEL = 5;

/** Errors: UNSUPPORTED_VERSION if a node of this level is too old for this client. */
export function checkFeatureLevel(level: number): void {
  if (level >= FEATURE_LEVEL) return;
  throw new MerganserError(
    'UNSUPPORTED_VERSION',
    "the node is too old for this SDK; upgrade it to 0.10 or later, or use the SDK of the node's release",
  );
}

/**
 * A special write number in WRITE_FAILED. It addresses all writes that wait for `durable: 'disk'` at a node without a
 * disk: they were executed, but cannot become durable. Real writes never have the number 0.
 */
export const WRITES_AWAITING_DISK = 0;

/** Consecutive writes that were refused with the same error. */
export interface FailedRun {
  readonly from: number;
  readonly to: number;
  readonly code: string;
  readonly message: string;
}

/** The answer to HELLO: the node, and what it knows of the client's session. */
export interface Welcome {
  readonly node: string;
  readonly region: string;
  readonly incarnation: number;
  /** The number of the last write of this session whose effect is visible here. */
  readonly done: number;
  /** Whether this process already holds the session, including its shares (its contributions to gauges). */
  readonly isKnown: boolean;
  /** The refused writes that the client does not know of yet: those after `acked` in its HELLO, and up to `done`. */
  readonly failures: readonly FailedRun[];
}

export type Patched = PatchedList | PatchedDoc;

/** The client's handler for node messages. */
export interface NodeMessageHandler {
  welcome(welcome: Welcome): void;
  /** The writes from `from` to `to` are done, except those that were reported as failed. */
  writesDone(from: number, to: number): void;
  writeFailed(writeNumber: number, code: string, message: string): void;
  /** The return value of a write. The write is only confirmed by `writesDone`, which follows. */
  writeResult(writeNumber: number, value: unknown): void;
  readDone(id: number, value: unknown): void;
  readFailed(id: number, code: string, message: string): void;
  subscriptionValue(subscription: number, value: unknown): void;
  /** Like `subscriptionValue`, for a list or a doc that patches may follow. */
  subscriptionList(subscription: number, list: Patched): void;
  subscriptionPatch(subscription: number, patch: Uint8Array): void;
  /** The node sends no further changes until the client confirms that its listeners have handled these. */
  receiptWanted(): void;
  /** The node's FEATURE_LEVEL. */
  features(level: number): void;
  /** The regions whose writes do not reach the node at the moment. */
  unreachable(regions: readonly string[]): void;
  /** The access token expires in this many milliseconds, unless the client renews it. */
  tokenExpires(ms: number): void;
  subscriptionRefused(subscription: number, code: string, message: string): void;
  /** The value cannot be read now. The subscription stays open and continues with the next readable value. */
  subscriptionInterrupted(subscription: number, code: string, message: string): void;
  /** The node closes the connection for this reason. */
  closingError(code: string, message: string): void;
  pong(): void;
  /** The greeting: the node serves clients. */
  ready(): void;
  /** Receives a session token that covers all answers so far. */
  sessionToken(token: string): void;
  /**
   * Set by PARTS_FOR_NEW_IDS: a bit set of the hash partitions of document keys that this node owns. `Collection.add`
   * chooses ids in them, so that the node can hand out these documents (`take`) without contacting another node
   * (store/features/collections/key-parts.ts).
   */
  partsForNewIds?: number | undefined;
}

/** Collects the answers of one turn of the event loop in one message. */
export class AnswerWriter {
  /** The message as a list of byte arrays (`Pieces`). `add` appends a large encoded value without copying it. */
  readonly #out = new PieceWriter();
  /** The number of pongs in the message, which take one byte each. */
  #pongs = 0;

  get #writer(): Writer {
    return this.#out.writer;
  }

  /** Whether the message contains anything besides pongs. */
  get hasAnswers(): boolean {
    return this.size > this.#pongs;
  }

  welcome(welcome: Welcome): void {
    const writer = this.#writer;
    writer.byte(WELCOME);
    writer.string(welcome.node);
    writer.string(welcome.region);
    writer.uint(welcome.incarnation);
    writer.uint(welcome.done);
    writer.byte(welcome.isKnown ? 1 : 0);
    writer.uint(welcome.failures.length);
    // Each run is encoded as `from`, `to`, code and message.
    for (const { from, to, code, message } of welcome.failures) {
      writer.uint(from);
      this.#writeError(to, code, message);
    }
  }

  writesDone(from: number, to: number): void {
    const { writer } = this.#out;
    writer.byte(WRITES_DONE);
    writer.uint(from);
    writer.uint(to);
  }

  writeFailed(writeNumber: number, code: string, message: string): void {
    this.#writer.byte(WRITE_FAILED);
    this.#writeError(writeNumber, code, message);
  }

  /** @param value the return value of the write, already encoded */
  writeResult(writeNumber: number, value: Uint8Array): void {
    this.#writer.byte(WRITE_RESULT);
    this.#writer.uint(writeNumber);
    this.#out.add([value]);
  }

  /** Adds the result of a read. Errors: VALUE_TOO_LARGE, and encoding errors. An error leaves the message unchanged. */
  readDone(id: number, value: unknown): void {
    if (EncodedValue.is(value)) return this.encodedReadDone(id, [value.encoded]);
    const start = this.#writer.length;
    try {
      this.#writer.byte(READ_DONE);
      this.#writer.uint(id);
      // `anyUpTo` stops encoding soon after the limit, and `checkAnswer` then throws.
      this.#writer.anyUpTo(value, start + MAX_ANSWER_BYTES);
      checkAnswer(this.#writer.length - start);
    } catch (error) {
      this.#out.truncate(start);
      throw error;
    }
  }

  /** The result of a read whose value is encoded already, in pieces. */
  encodedReadDone(id: number, value: Pieces): void {
    this.#writer.byte(READ_DONE);
    this.#writer.uint(id);
    this.#out.add(value);
  }

  readFailed(id: number, code: string, message: string): void {
    this.#writer.byte(READ_FAILED);
    this.#writeError(id, code, message);
  }

  /**
   * @param value encoded, so that many subscribers can share it
   * @param isPatchable whether it is a list that patches may follow
   */
  subscriptionValue(subscription: number, value: Pieces, isPatchable = false): void {
    this.#writer.byte(isPatchable ? SUBSCRIPTION_LIST : SUBSCRIPTION_VALUE);
    this.#writer.uint(subscription);
    this.#out.add(value);
  }

  /** Like `subscriptionValue`, for a doc that patches may follow. Only for a client whose hello asks for them. */
  subscriptionDoc(subscription: number, value: Pieces): void {
    this.#writer.byte(SUBSCRIPTION_DOC);
    this.#writer.uint(subscription);
    this.#writer.uint(totalLength(value));
    this.#out.add(value);
  }

  subscriptionPatch(subscription: number, patch: Uint8Array): void {
    this.#writer.byte(SUBSCRIPTION_PATCH);
    this.#writer.uint(subscription);
    this.#writer.uint(patch.length);
    this.#out.add([patch]);
  }

  receiptWanted(): void {
    this.#writer.byte(RECEIPT_WANTED);
  }

  features(): void {
    this.#writer.byte(FEATURES);
    this.#writer.uint(FEATURE_LEVEL);
  }

  tokenExpires(ms: number): void {
    this.#writer.byte(TOKEN_EXPIRES);
    this.#writer.uint(ms);
  }

  unreachable(regions: readonly string[]): void {
    this.#writer.byte(UNREACHABLE);
    this.#writer.any(regions);
  }

  subscriptionRefused(subscription: number, code: string, message: string): void {
    this.#writer.byte(SUBSCRIPTION_REFUSED);
    this.#writeError(subscription, code, message);
  }

  subscriptionInterrupted(subscription: number, code: string, message: string): void {
    this.#writer.byte(SUBSCRIPTION_INTERRUPTED);
    this.#writeError(subscription, code, message);
  }

  closingError(code: string, message: string): void {
    this.#writer.byte(CLOSING_ERROR);
    this.#writer.string(code);
    this.#writer.string(truncate(message, MAX_ERROR_BYTES));
  }

  pong(): void {
    this.#writer.byte(PONG);
    this.#pongs += 1;
  }

  ready(): void {
    this.#writer.byte(READY);
  }

  sessionToken(token: string): void {
    this.#writer.byte(SESSION_TOKEN);
    this.#writer.string(token);
  }

  partsForNewIds(parts: number): void {
    this.#writer.byte(PARTS_FOR_NEW_IDS);
    this.#writer.uint(parts);
  }

  /** Writes an error, after the number of the write, read or subscription that it concerns. */
  #writeError(id: number, code: string, message: string): void {
    this.#writer.uint(id);
    this.#writer.string(code);
    this.#writer.string(truncate(message, MAX_ERROR_BYTES));
  }

  get size(): number {
    return this.#out.size;
  }

  /** Returns the message so far and starts the next one. */
  take(): Pieces {
    this.#pongs = 0;
    return this.#out.take();
  }

  /** As `PieceWriter.takeInPlace`. */
  takeInPlace(): Uint8Array {
    this.#pongs = 0;
    return this.#out.takeInPlace();
  }
}

/** Cuts a large message into fragments, each a message of its own. */
export function* fragmentsOf(message: Pieces): Generator<Uint8Array, void, undefined> {
  for (const [i, piece] of message.entries()) {
    // Compares positions and not pieces, because several subscriptions can send the same piece in one message.
    const isLastPiece = i === message.length - 1;
    for (let from = 0; from < piece.length; from += PIECE_BYTES) {
      const end = Math.min(piece.length, from + PIECE_BYTES);
      const fragment = new Uint8Array(1 + end - from);
      fragment[0] = isLastPiece && end === piece.length ? LAST_FRAGMENT : FRAGMENT;
      fragment.set(piece.subarray(from, end), 1);
      yield fragment;
    }
  }
}

/**
 * Reads the first message of a node, or its answer to a probe (a HELLO that only tests whether the client could move
 * there). Returns undefined if the node is ready, and otherwise the reason for the refusal.
 */
export function readGreeting(bytes: Uint8Array): MerganserError | undefined {
  const reader = new Reader(bytes);
  try {
    const tag = reader.byte();
    if (tag === READY) return undefined;
    if (tag === CLOSING_ERROR) return errorOf(...readError(reader));
  } catch {
    // Not a message of a node.
  }
  const message = 'the server does not use the client protocol; check the port and path';
  return new MerganserError('NOT_A_NODE', message);
}

/**
 * Creates the error that a node has sent. Any code in capitals is accepted, because a newer node may have new codes.
 * @param mayBeDone whether the failed write may have been executed nevertheless
 */
export function errorOf(code: string, message: string, mayBeDone?: boolean, result?: unknown): MerganserError {
  return /^[A-Z_]+$/.test(code)
    ? new MerganserError(code as ErrorCode, message, mayBeDone, result)
    : new MerganserError('MALFORMED_MESSAGE', `${code}: ${message}`);
}

/**
 * Passes the answers in a message to the handler.
 * @param fragments collects the fragments of a large message; pass the same array for all messages of a connection
 */
export function readNodeMessage(bytes: Uint8Array, handler: NodeMessageHandler, fragments: Uint8Array[] = []): void {
  const tag = bytes[0];
  if (tag === FRAGMENT || tag === LAST_FRAGMENT) fragments.push(bytes.subarray(1));
  if (tag === FRAGMENT) return;
  const reader = new Reader(tag === LAST_FRAGMENT ? joinBytes(fragments.splice(0)) : bytes);
  while (!reader.done) readAnswer(reader, handler);
}

/** Decodes one answer. The calls rely on left-to-right evaluation of arguments to read the fields in wire order. */
function readAnswer(reader: Reader, handler: NodeMessageHandler): void {
  const tag = reader.byte();
  switch (tag) {
    case WELCOME:
      return handler.welcome(readWelcome(reader));
    case WRITES_DONE:
      return handler.writesDone(reader.uint(), reader.uint());
    case WRITE_FAILED:
      return handler.writeFailed(reader.uint(), ...readError(reader));
    case WRITE_RESULT:
      return handler.writeResult(reader.uint(), reader.any());
    case READ_DONE:
      return handler.readDone(reader.uint(), reader.any());
    case READ_FAILED:
      return handler.readFailed(reader.uint(), ...readError(reader));
    case SUBSCRIPTION_VALUE:
      return handler.subscriptionValue(reader.uint(), reader.any());
    case SUBSCRIPTION_LIST:
      return handler.subscriptionList(reader.uint(), new PatchedList(reader));
    case SUBSCRIPTION_DOC:
      return handler.subscriptionList(reader.uint(), new PatchedDoc(reader.bytes(reader.left)));
    case SUBSCRIPTION_PATCH:
      return handler.subscriptionPatch(reader.uint(), reader.bytes(reader.left));
    case RECEIPT_WANTED:
      return handler.receiptWanted();
    case FEATURES:
      return handler.features(reader.uint());
    case TOKEN_EXPIRES:
      return handler.tokenExpires(reader.uint());
    case UNREACHABLE:
      return handler.unreachable(reader.any() as string[]);
    case SUBSCRIPTION_REFUSED:
      return handler.subscriptionRefused(reader.uint(), ...readError(reader));
    case SUBSCRIPTION_INTERRUPTED:
      return handler.subscriptionInterrupted(reader.uint(), ...readError(reader));
    case CLOSING_ERROR:
      return handler.closingError(...readError(reader));
    case PONG:
      return handler.pong();
    case READY:
      return handler.ready();
    case SESSION_TOKEN:
      return handler.sessionToken(reader.string(MAX_ANSWER_BYTES));
    case PARTS_FOR_NEW_IDS:
      handler.partsForNewIds = reader.uint();
      return;
    default:
      throw new MerganserError('MALFORMED_MESSAGE', `unknown answer ${tag}`);
  }
}

function readWelcome(reader: Reader): Welcome {
  const node = reader.string(MAX_NAME_BYTES);
  const region = reader.string(MAX_NAME_BYTES);
  const incarnation = reader.uint();
  const done = reader.uint();
  const isKnown = reader.byte() !== 0;
  const failures: FailedRun[] = [];
  for (let left = reader.uint(); left > 0; left -= 1) {
    const from = reader.uint();
    const to = reader.uint();
    const [code, message] = readError(reader);
    failures.push({ from, to, code, message });
  }
  return { node, region, incarnation, done, isKnown, failures };
}

function readError(reader: Reader): [code: string, message: string] {
  return [reader.string(MAX_NAME_BYTES), reader.string(MAX_ERROR_BYTES)];
}
