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
   * Executes a write as soon as there is room for its body. Errors: OVER_BUDGET before it has begun; those of `write`.
   * @param name describes the request in logs
   */
  *execute(name: string, bytes: number, write: () => Steps<void> | undefined): Steps<void> {
    if (!this.#hasRoomFor(bytes)) yield* this.#memory.countSteps(name, () => bytes, this.#waitForRoom(bytes));
    this.#executingBytes += bytes;
    try {
      const remainingSteps = write();
      if (remainingSteps !== undefined) yield* remainingSteps;
    } finally {
      this.#executingBytes -= bytes;
    }
  }

  *#waitForRoom(bytes: number): Steps<void> {
    while (!this.#hasRoomFor(bytes)) yield LATER;
  }

  /** If no other write is executing, any body is admitted, so that a body above the limit does not wait forever. */
  #hasRoomFor(bytes: number): boolean {
    return this.#executingBytes === 0 || this.#executingBytes + bytes <= EXECUTING_SHARE * this.#memory.budgetBytes;
  }
}
