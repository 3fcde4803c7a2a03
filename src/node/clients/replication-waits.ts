/**
 * Requests of a client that wait for replication: until this node shows everything that a session token covers, or
 * everything that any node had acknowledged. Requests to the backing store of a collection wait in the same way. The
 * client's other requests continue meanwhile.
 */
import type { BackingRequest } from '../../base/collection-name.js';
import { MerganserError } from '../../base/error.js';
import { MAX_TOKEN_CHARACTERS } from '../../base/limits.js';
import { readBackingRequest } from '../../protocol/collections.js';
import { Op } from '../../protocol/methods.js';
import type { Operation } from '../../protocol/operands.js';
import type { Fresh, WaitOptions } from '../waits.js';

/** The waits of the node (node/waits.ts). */
export interface NodeWaits {
  /** Errors: BAD_TOKEN, LOST_WRITES, TIMEOUT, SHUTTING_DOWN. */
  waitForToken(token: string, options: WaitOptions): Promise<void>;
  /** Errors: SHUTTING_DOWN. */
  fresh(options: WaitOptions): Promise<Fresh>;
  /** Errors: those of objects/backed-collections.ts. */
  useBacking(request: BackingRequest, signal: AbortSignal): Promise<unknown>;
}

/** The timeout of a call is usually shorter, so this only ends waits that it has given up. */
const MAX_WAIT_MS = 60_000;
/** The most waits of one connection at a time. */
const MAX_WAITS = 100;
/** Limit for the total length of their session tokens. In most clusters, a token has a few hundred characters. */
const MAX_CHARACTERS = 4 * MAX_TOKEN_CHARACTERS;

/** Whether an operation waits for replication or a backing store. */
export function isWait({ code }: Operation): boolean {
  return code === Op.store.waitFor || code === Op.store.fresh || code === Op.store.backing;
}

export class ReplicationWaits {
  readonly #waits: NodeWaits;
  readonly #closed = new AbortController();
  /** The number of waits in progress, and the total length of their tokens. */
  #count = 0;
  #characters = 0;

  constructor(waits: NodeWaits) {
    this.#waits = waits;
  }

  /** The `value` of `waitFor` is a session token. Errors: those of the wait; QUEUE_FULL. */
  async wait(operation: Operation): Promise<unknown> {
    const { code, value } = operation;
    const length = typeof value === 'string' ? value.length : 0;
    if (this.#count >= MAX_WAITS || this.#characters + length > MAX_CHARACTERS)
      throw new MerganserError('QUEUE_FULL', `${this.#count} calls already wait for writes or a backing store`);
    this.#count++;
    this.#characters += length;
    try {
      const options = { timeoutMs: MAX_WAIT_MS, signal: this.#closed.signal };
      if (code === Op.store.fresh) return await this.#waits.fresh(options);
      if (code === Op.store.backing) return await this.#waits.useBacking(readBackingRequest(operation), options.signal);
      await this.#waits.waitForToken(value as string, options);
      return undefined;
    } finally {
      this.#count--;
      this.#characters -= length;
    }
  }

  /** Ends all waits, because the connection is closed. */
  close(): void {
    this.#closed.abort();
  }
}
