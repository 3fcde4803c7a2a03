/**
 * Limits how many writes with long bodies are executed at the same time. A body takes several times its length while it
 * is parsed and written, and a write that is half done cannot be aborted to free that memory. Further writes wait, and
 * their bodies count towards the memory of connections (memory/connection-memory.ts).
 */
import { LATER, type Steps } from '../../../base/steps.js';
import type { ConnectionMemory } from '../../memory/connection-memory.js';

/** Bodies up to this length bypass the limit, because their writes usually complete in one step. */
export const SHORT_BODY_BYTES: number = 16 << 10;
/** The share of the budget for connections that the bodies of the executing writes may have together. */
const EXECUTING_SHARE = 1 / 16;

export class LongBodies {
  readonly #memory: ConnectionMemory;
  #executingBytes = 0;

  constructor(memory: ConnectionMemory) {
    this.#memory = memory;
  }

  /**
   * Executes a write as soon as there is room for its body. The caller serves other requests at each `yield`. Errors:
   * OVER_BUDGET if the node aborts the waiting request to free memory; any error of `write`.
   * @param name describes the request in logs
   * @param bytes the length of the body
   * @param write begins the write, and returns its remaining steps; undefined if it is already complete
   */
  *execute(name: string, bytes: number, write: () => Steps<void> | undefined): Steps<void> {
    // `countSteps` charges the body to the memory budget of connections for the duration of the wait.
    if (!this.#hasRoomFor(bytes)) yield* this.#memory.countSteps(name, () => bytes, this.#waitForRoom(bytes));
    this.#executingBytes += bytes;
    try {
      const remainingSteps = write();
      if (remainingSteps !== undefined) yield* remainingSteps;
    } finally {
      this.#executingBytes -= bytes;
    }
  }

  /** Polls. LATER tells the scheduler that other work must progress first. */
  *#waitForRoom(bytes: number): Steps<void> {
    while (!this.#hasRoomFor(bytes)) yield LATER;
  }

  /** If no other write is executing, any body is admitted, so that a body above the limit does not wait forever. */
  #hasRoomFor(bytes: number): boolean {
    return this.#executingBytes === 0 || this.#executingBytes + bytes <= EXECUTING_SHARE * this.#memory.budgetBytes;
  }
}
