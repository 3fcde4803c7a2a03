/**
 * Buffers output that is not urgent, such as pub/sub messages, until the end of the event loop turn. Each client then
 * needs only one system call, which costs more than copying a hundred messages.
 *
 * Example: a pipeline publishes 100 messages to 50 subscribers. The node makes 50 writes for them, not 5,000.
 *
 * Invariants: bytes are sent in the order of the calls. A connection buffers less than `BATCH_BYTES`, and all together
 * less than `MAX_COLLECTED_BYTES`. Further bytes are sent at once, so a message to thousands of subscribers does not
 * pile up here.
 */
import { TurnQueue } from '../../../runtime/turn-queue.js';

/** Replies and messages are collected up to this size before they are sent. */
export const BATCH_BYTES: number = 64 << 10;
const MAX_COLLECTED_BYTES = 1 << 20;

/** The state that the outputs of all connections share. */
export class Outputs {
  collectedBytes = 0;
  /**
   * Spreads the flushes of thousands of clients over several turns. A separate queue, so that busy clients do not delay
   * them.
   */
  readonly turns: TurnQueue = new TurnQueue();
}

/** The output buffer of one connection. */
export class Output {
  readonly #all: Outputs;
  readonly #write: (bytes: Buffer) => boolean;
  #parts: Buffer[] = [];
  #collectedBytes = 0;
  #isFlushScheduled = false;

  /** @param write sends bytes, and returns whether their memory can be reused */
  constructor(all: Outputs, write: (bytes: Buffer) => boolean) {
    this.#all = all;
    this.#write = write;
  }

  get collectedBytes(): number {
    return this.#collectedBytes;
  }

  /**
   * Collects `bytes` until the next flush, at the latest after the current turn. The caller must not overwrite them.
   */
  sendSoon(bytes: Buffer): void {
    if (bytes.length === 0) return;
    const isTooMuch =
      this.#collectedBytes + bytes.length >= BATCH_BYTES ||
      this.#all.collectedBytes + bytes.length >= MAX_COLLECTED_BYTES;
    if (isTooMuch) return void this.send(bytes);
    this.#collect(bytes);
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.#all.turns.add(() => {
      this.#isFlushScheduled = false;
      this.flush();
    });
  }

  /** Sends the collected bytes, followed by `bytes`. Returns whether the caller may reuse the memory of `bytes`. */
  send(bytes: Buffer): boolean {
    if (this.#collectedBytes === 0) return this.#write(bytes);
    // Join short output with the collected bytes, to save a system call. For long output, the copy would cost more.
    const isJoined = bytes.length < BATCH_BYTES;
    if (isJoined) this.#collect(bytes);
    this.flush();
    // If `bytes` were joined, `flush` has sent a copy, so their memory is free.
    return isJoined ? true : this.#write(bytes);
  }

  /** Sends the collected bytes. */
  flush(): void {
    if (this.#collectedBytes === 0) return;
    const parts = this.#parts;
    const bytes = parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts, this.#collectedBytes);
    this.#all.collectedBytes -= this.#collectedBytes;
    this.#collectedBytes = 0;
    this.#parts = [];
    this.#write(bytes);
  }

  #collect(bytes: Buffer): void {
    this.#parts.push(bytes);
    this.#collectedBytes += bytes.length;
    this.#all.collectedBytes += bytes.length;
  }
}
