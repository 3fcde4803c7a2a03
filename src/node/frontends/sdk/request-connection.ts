/** The interface through which requests.ts and writes.ts use a client's connection. connection.ts implements it. */
import type { MerganserError } from '../../../base/error.js';
import type { Steps } from '../../../base/steps.js';
import type { AnswerWriter } from '../../../protocol/answer.js';
import type { DurabilityWaiter } from '../../cluster/durability.js';

/** An operation that may take longer than one turn of the event loop. */
export interface SteppedOperation {
  /** A generator that does the work, and yields where it may be paused. */
  readonly steps: Steps<unknown>;
  /** The I/O for which a step has yielded LATER, if any. The connection then sleeps instead of polling. */
  readonly waitsFor?: (() => Promise<unknown> | undefined) | undefined;
  /** Receives the result of the steps. */
  readonly done: (result: unknown) => void;
  readonly failed: (error: MerganserError) => void;
  /** Called before `done` or `failed`. Not called if the operation is abandoned because the connection ends. */
  readonly ended?: () => void;
  /** Memory of the unfinished result, in bytes. */
  readonly usedBytes?: () => number;
  /** Absent if the operation changes nothing. */
  readonly write?: {
    /**
     * Called after each pause. Throws NOT_READY if the client has moved to another node meanwhile, and that node has
     * executed the retried write.
     */
    checkNotMoved(): void;
  };
}

/**
 * A client sends *batches*: messages with several *items*, such as reads and writes. The inherited `becameDurable` is
 * called when writes have reached the durability that the client requested.
 */
export interface RequestConnection extends DurabilityWaiter {
  /** The IP address of the client. */
  readonly address: string;
  /** Set at a node with partitions, whose copies must answer a probe. */
  readonly router?: { awaitToken(token: string, accessToken: string | undefined): Promise<void> } | undefined;
  /** The buffer for answers, which the connection flushes to the socket. */
  readonly answers: AnswerWriter;
  /** Call this when the node has accepted the credentials of the client. */
  readonly onCredentials?: (() => void) | undefined;
  /** Call this when these credentials have expired or were revoked. */
  readonly onCredentialsEnd?: (() => void) | undefined;
  /**
   * Call this after each item of a batch. Sends the answers if they fill a message, and pauses a client that has used
   * up its time slice (turn-share.ts). Returns whether the next item may be executed now.
   */
  finishItem(): boolean;
  /** Confirms writes without `durable`, once the journal has them (storage/answer-gate.ts). */
  confirmWhenWritten(from: number, to: number): void;
  /** Sends nothing until the journal has all present writes. */
  holdUntilWritten(): void;
  /** Adds the result of a write to `answers`. A long one is exempt from the budget for connections. */
  deliverResult(number: number, result: Uint8Array): void;
  /** Executes an operation, with pauses in which other clients are served. The next request waits for its end. */
  runInSteps(operation: SteppedOperation): void;
  /** Call this if the current operation may take long. The connection then checks the client's time right after it. */
  checkTimeNext(): void;
  /** Sends the buffered answers and changed subscription values now. Must not be called while a message is executed. */
  push(): void;
  /** Schedules `push` for the next step of the driver, the node's main loop. */
  requestPush(): void;
  /**
   * Pings the client. Returns a function to call at the deadline: it ends the connection if the client is dead, and
   * returns whether it did. Returns undefined if an earlier challenge is still pending.
   */
  challenge(): (() => boolean) | undefined;
  /** Reads nothing more, sends the error after the delay, and closes the connection. */
  fail(error: MerganserError, delayMs?: number): void;
}
