/**
 * The requests of one client that wait in the background, while its other requests continue. There are five kinds:
 *
 * - `waitFor` waits until this node has all writes that a session token covers. The token is an encoded version vector,
 *   which gives a client read-your-writes across nodes.
 * - `fresh` waits until this node has all writes that any node had acknowledged when the request began.
 * - `settled` also waits for the nodes that are out of reach, and until duplicates are undone.
 * - `backing` waits while documents are saved to, or loaded from, the backing store of a collection, such as S3.
 * - `deletePrefix` waits like `fresh`, and then until the keys with a prefix are deleted.
 *
 * Cost: the node checks each wait for replication after each step of the driver, so their number is limited.
 */
import type { BackingRequest } from '../../base/collection-name.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { MerganserError } from '../../base/error.js';
import { MAX_TIMER_MS, MAX_TOKEN_CHARACTERS } from '../../base/limits.js';
import { joinInSteps, type Steps } from '../../base/steps.js';
import { readBackingRequest } from '../../protocol/collections.js';
import { Op } from '../../protocol/methods.js';
import type { Operation } from '../../protocol/operands.js';
import { readPrefixDeletion } from '../../protocol/prefix-deletion.js';
import { readSettledOperand } from '../../protocol/settled.js';
import { ValueEncoder } from '../../protocol/value-encoder.js';
import type { Engine } from '../../store/engine.js';
import { whenSettled } from '../cluster/settled.js';
import type { CatchUp, WaitOptions } from '../cluster/waits.js';
import type { Erasure } from './erasure.js';

/** The waits of the node (node/cluster/waits.ts). */
export interface NodeWaits {
  readonly erasure: Erasure;
  /** Errors: BAD_TOKEN, LOST_WRITES, TIMEOUT, SHUTTING_DOWN. */
  waitForToken(token: string, options: WaitOptions): Promise<void>;
  /** Errors: SHUTTING_DOWN. */
  fresh(options: WaitOptions): Promise<CatchUp>;
  unmetSeeds(): readonly string[];
  /** Errors: those of objects/documents/backed-collections.ts. */
  useBacking<T>(request: BackingRequest, signal: AbortSignal, encode: (result: unknown) => Steps<T>): Promise<T>;
}

/** The timeout of `fresh`. Its result then lists the regions from which writes are still missing. */
const FRESH_MS = 60_000;
/** Limits per connection: for concurrent waits for replication, and for concurrent requests to backing stores. */
const MAX_WAITS = 100;
const MAX_BACKING_REQUESTS = 100;
/**
 * Limit for the total length of the session tokens that one connection waits for. A typical token has a few hundred
 * characters.
 */
const MAX_CHARACTERS = 4 * MAX_TOKEN_CHARACTERS;
/** The measured memory of one wait. */
const WAIT_BYTES = 6000;
/** The maximum memory of a decoded token, per character of its encoded form. */
const CHARACTER_BYTES = 25;

export class ReplicationWaits {
  readonly #nodeWaits: NodeWaits;
  readonly #store: Engine;
  readonly #closed = new AbortController();
  /** The pending waits for replication, by request id. `length` is the length of the session token. */
  readonly #pending = new Map<number, { readonly controller: AbortController; readonly length: number }>();
  /** The total length of these tokens. */
  #tokenCharacters = 0;
  #backingRequests = 0;

  constructor(waits: NodeWaits, store: Engine) {
    this.#nodeWaits = waits;
    this.#store = store;
  }

  /** Approximate memory of the waits. */
  get bytes(): number {
    return (this.#pending.size + this.#backingRequests) * WAIT_BYTES + this.#tokenCharacters * CHARACTER_BYTES;
  }

  /**
   * Executes an operation for which `isWait` is true, and resolves with its result. After `cancel` or `close` the
   * promise never settles, so that no answer is sent. Errors: those of the wait; QUEUE_FULL.
   */
  async wait(id: number, operation: Operation): Promise<unknown> {
    if (operation.code === Op.store.backing) return this.#useBacking(operation);
    const token = operation.code === Op.store.waitFor ? (operation.value as string) : undefined;
    // Answer at once if this node already has all writes of the token.
    if (token !== undefined && this.#store.coverageOf(token).check() === 'yes') return undefined;
    // Replace any pending wait with the same id. Only a faulty client reuses an id.
    this.cancel(id);
    const length = token?.length ?? 0;
    if (this.#pending.size >= MAX_WAITS || this.#tokenCharacters + length > MAX_CHARACTERS)
      throw queueFull(this.#pending.size, 'the writes of other nodes');
    const controller = new AbortController();
    const { signal } = controller;
    this.#pending.set(id, { controller, length });
    this.#tokenCharacters += length;
    return unlessAborted(signal, this.#waitForWrites(operation, token, signal)).finally(() => this.#remove(id));
  }

  async #waitForWrites(operation: Operation, token: string | undefined, signal: AbortSignal): Promise<unknown> {
    const [waits, store] = [this.#nodeWaits, this.#store];
    // A wait for a token has practically no timeout here. It ends through `cancel` if the client gives up.
    if (token !== undefined) return waits.waitForToken(token, { timeoutMs: MAX_TIMER_MS, signal });
    if (operation.code === Op.store.deletePrefix)
      return waits.erasure.deletePrefix(readPrefixDeletion(operation), signal);
    if (operation.code === Op.store.fresh) {
      const { unreachable, reached } = await waits.fresh({ timeoutMs: FRESH_MS, signal });
      return { unreachable, reached };
    }
    const { key, options, timeoutMs } = readSettledOperand(operation);
    const counter = key === undefined ? undefined : store.open('counter', key, options);
    const read = (): unknown => store.replica.moment.run(() => counter?.value());
    return whenSettled(
      { fresh: (wait) => waits.fresh(wait), waits, stores: () => [store], key, read },
      { timeoutMs, signal },
    );
  }

  /**
   * Executes a `backing` request. `cancel` does not apply to it, because the backing store would keep working on it.
   */
  async #useBacking(operation: Operation): Promise<unknown> {
    if (this.#backingRequests >= MAX_BACKING_REQUESTS) throw queueFull(this.#backingRequests, 'a backing store');
    const { signal } = this.#closed;
    this.#backingRequests++;
    try {
      return await unlessAborted(
        signal,
        this.#nodeWaits.useBacking(readBackingRequest(operation), signal, encodeResult),
      );
    } finally {
      this.#backingRequests--;
    }
  }

  /** Ends a wait for replication that the client has given up. Does nothing if there is none with this id. */
  cancel(id: number): void {
    this.#pending.get(id)?.controller.abort();
    this.#remove(id);
  }

  /** Ends all waits, because the connection is closed. */
  close(): void {
    this.#closed.abort();
    for (const id of this.#pending.keys()) this.cancel(id);
  }

  #remove(id: number): void {
    this.#tokenCharacters -= this.#pending.get(id)?.length ?? 0;
    this.#pending.delete(id);
  }
}

/** Has the outcome of the promise, but never settles once the signal is aborted. */
async function unlessAborted<T>(signal: AbortSignal, promise: Promise<T>): Promise<T> {
  await Promise.allSettled([promise]);
  return signal.aborted ? new Promise(() => undefined) : promise;
}

function queueFull(count: number, awaited: string): MerganserError {
  return new MerganserError(
    'QUEUE_FULL',
    `${count} calls of this client already wait for ${awaited}; await them first`,
  );
}

/** Encodes the result of a `backing` request, with pauses so that a large result does not block the node. */
function* encodeResult(result: unknown): Steps<EncodedValue> {
  return new EncodedValue(yield* joinInSteps(yield* new ValueEncoder().encode(result)));
}
