/**
 * Keeps the replies of a transaction across its pauses. All clients share one reply writer, so the replies are moved
 * out of it before each pause, and put back at the end. `reply.keptBytes` makes them count towards the size limit.
 */
import { MerganserError } from '../../../../base/error.js';
import type { LATER, Steps } from '../../../../base/steps.js';
import type { Context } from './command.js';
import { checkFreeMemory } from './large-reads.js';
import type { ReplyParts } from './long-replies.js';
import { textOfError } from '../resp/redis-error.js';

/** Replies are moved out of the shared reply writer at this size, so that its buffer does not keep doubling. */
const PART_BYTES = 1 << 20;

export class TransactionReplies {
  readonly #context: Context;
  readonly #parts: ReplyParts;
  /** Where the replies of the transaction begin in the shared writer. */
  #start: number;
  /** The reply to all further requests, once the kept replies have exhausted the memory. */
  memoryError: string | undefined;

  constructor(context: Context, parts: ReplyParts) {
    this.#context = context;
    this.#parts = parts;
    this.#start = context.reply.size;
  }

  /** Moves the replies out, and lets other clients run. */
  *pause(step?: typeof LATER): Steps<void> {
    const { reply } = this.#context;
    this.#moveOut();
    // The kept replies must not count towards the limits of other clients.
    reply.keptBytes = 0;
    yield step;
    reply.keptBytes = this.#parts.bytes;
    this.#start = reply.size;
  }

  moveOutIfLarge(): void {
    if (this.#context.reply.size - this.#start >= PART_BYTES) this.#moveOut();
  }

  /** Joining the replies doubles their memory, so this stops if the client leaves. */
  *putBack(): Steps<void> {
    const { client, reply } = this.#context;
    if (this.#parts.bytes === 0) return;
    this.#parts.keep(reply.cut(this.#start));
    reply.keptBytes = 0;
    if (!client.connection.isReachable) return;
    for (const step of this.#parts.endInSteps()) {
      yield step;
      if (!client.connection.isReachable) return;
    }
  }

  /** Keeps the replies so far, or drops them if the client has gone. */
  #moveOut(): void {
    const { client, reply } = this.#context;
    const part = reply.cut(this.#start);
    if (part.length > 0 && client.connection.isReachable) {
      this.#parts.keep(part);
      client.queuedBytes += part.length;
    }
    reply.keptBytes = this.#parts.bytes;
    if (this.memoryError !== undefined || !client.connection.isReachable) return;
    try {
      // Joining the parts at the end will copy them, so the same amount of memory is needed again.
      checkFreeMemory(this.#context, this.#parts.bytes, this.#parts.bytes);
    } catch (error) {
      if (!(error instanceof MerganserError)) throw error;
      this.memoryError = textOfError(error);
    }
  }
}
