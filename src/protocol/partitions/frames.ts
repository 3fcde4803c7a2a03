/**
 * The client protocol with partitions. A client has one session per partition, and each session has a *channel*: a
 * virtual connection that carries the usual messages (../request.ts, ../answer.ts). All channels share one WebSocket.
 *
 *   1. The node refuses a plain HELLO with `partitionsRefusal`.
 *   2. The client connects again, and sends CLIENT_HELLO, followed by a HELLO. The node checks the access token.
 *   3. After the welcome, both sides send only FRAMES: any number of (kind, channel, bytes). An empty one is a ping.
 *
 * Before a client moves to a node, it sends CLIENT_HELLO with a probe, whose token covers all its sessions.
 *
 * The number of a channel, modulo the number of partitions, is its partition. A client never reuses a number, so a late
 * frame cannot reach a later channel.
 */
import { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_NAME_BYTES } from '../../base/limits.js';

// The first byte of a message.
export const CLIENT_HELLO = 64;
/** Like CLIENT_HELLO, from a node that relays channels. They are never relayed again. */
export const RELAY_HELLO = 65;
export const FRAMES = 66;

// The kinds of frames.
/** From the client: an `Opening`. */
export const OPEN = 1;
export const DATA = 2;
/** The channel has ended. The bytes are the node's reason. */
export const CLOSE = 3;
/** From the node: it has consumed another CREDIT_BYTES of DATA. So a busy partition does not delay the others. */
export const CREDIT = 4;
/** Between nodes only. The relay answers a PING once the client has answered a ping of its WebSocket. */
export const PING = 5;
export const PONG = 6;
/** From the node: a nearer copy serves the partition. */
export const NEARER = 7;
/** From the client after NEARER: a session token. The answer names a node with a nearer copy that covers it, or is empty. */
export const PROBE = 8;

export const CREDIT_BYTES: number = 16 << 10;
/** Several frames share a message up to this size. */
const MESSAGE_BYTES = 64 << 10;
/** A frame is read without a copy if the rest of its message has at most this size. */
const MAX_SHARED_BYTES = 4 << 10;
const MAX_FRAME_BYTES = 2 ** 30;
/** Up to this length, a loop copies faster than the methods of a typed array. */
const LOOP_BYTES = 64;

export interface Opening {
  /** The number of partitions that the client assumes. */
  readonly count: number;
  /** The node that has served the session last, and so has all of its writes; or empty. */
  readonly lastNode: string;
  /** The number of failed attempts before this one. */
  readonly attempt: number;
  readonly hello: Uint8Array;
}

export function encodeOpening({ count, lastNode, attempt, hello }: Opening): Uint8Array {
  const writer = new Writer();
  writer.uint(count);
  writer.string(lastNode);
  writer.uint(attempt);
  writer.rest(hello);
  return writer.finish();
}

export function readOpening(bytes: Uint8Array): Opening {
  const reader = new Reader(bytes);
  const [count, lastNode, attempt] = [reader.uint(), reader.string(MAX_NAME_BYTES), reader.uint()];
  return { count, lastNode, attempt, hello: bytes.subarray(reader.position) };
}

export function partitionsRefusal(count: number): MerganserError {
  const message = `this cluster has ${count} partitions; connect again, with a version of the SDK that supports them`;
  return new MerganserError('UNSUPPORTED_VERSION', message);
}

/** The number of partitions in a `partitionsRefusal`; 0 for any other error. */
export function partitionsIn({ message }: Error): number {
  return Number(/^this cluster has (\d+) partitions;/.exec(message)?.[1] ?? 0);
}

/** The `page` of a CLIENT_HELLO names the client's number of partitions, so that a node can refuse it at once. */
export function pageWithCount(count: number, session: string): string {
  return `partitions-${count}-${session}`;
}

/** A relay names the number only in each `Opening`. */
export function hasOtherCount(page: string | undefined, count: number): boolean {
  return page?.startsWith('partitions-') === true && !page.startsWith(pageWithCount(count, ''));
}

export type FrameHandler = (kind: number, channel: number, bytes: Uint8Array) => void;

/** Reads a message that begins with FRAMES. Errors: MALFORMED_MESSAGE. */
export function readFrames(message: Uint8Array, onFrame: FrameHandler): void {
  const reader = new Reader(message.subarray(1));
  while (!reader.done) {
    const kind = reader.byte();
    const channel = reader.uint();
    const bytes = reader.view(MAX_FRAME_BYTES);
    // A frame that waits must not keep a much larger message in memory.
    onFrame(kind, channel, message.length - bytes.length > MAX_SHARED_BYTES ? bytes.slice() : bytes);
  }
}

/** The writer of the last message. A new one would allocate memory several times while it grows. */
let idleWriter: Writer | undefined;

/** Collects the frames of one turn of the event loop in one message. */
export class FrameWriter {
  readonly #send: (message: Uint8Array) => void;
  readonly #schedule: (task: () => void) => void;
  /** Undefined while no frame waits. */
  #writer: Writer | undefined;

  constructor(send: (message: Uint8Array) => void, schedule: (task: () => void) => void) {
    this.#send = send;
    this.#schedule = schedule;
  }

  /** Copies the first `length` of the bytes. */
  add(kind: number, channel: number, bytes: Uint8Array = new Uint8Array(), length: number = bytes.length): void {
    if ((this.#writer?.length ?? 0) + length > MESSAGE_BYTES) this.flush();
    const writer = this.#writer ?? this.#beginMessage();
    writer.byte(kind);
    writer.uint(channel);
    writer.uint(length);
    if (length > LOOP_BYTES) return writer.rest(bytes.subarray(0, length));
    const start = writer.extend(length);
    const { buffer } = writer;
    for (let i = 0; i < length; i++) buffer[start + i] = bytes[i] as number;
  }

  #beginMessage(): Writer {
    const writer = (this.#writer = idleWriter ?? new Writer());
    idleWriter = undefined;
    writer.byte(FRAMES);
    this.#schedule(() => this.flush());
    return writer;
  }

  flush(): void {
    const writer = this.#writer;
    this.#writer = undefined;
    if (writer === undefined) return;
    idleWriter = writer;
    this.#send(writer.take());
  }
}
