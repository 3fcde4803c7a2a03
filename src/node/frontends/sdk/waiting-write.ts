/**
 * One write that waits for a decision, or behind such a write (parked-writes.ts).
 *
 * Its session counts it as done, with the error OUTCOME_UNKNOWN until it has run. So the client's later writes go on, and a
 * client that reconnects meanwhile learns that it may be done. If the write is `inOrder` instead, it is not done until
 * it has run, its connection waits, and a client that reconnects sends it again.
 */
import { describeValue } from '../../../base/argument.js';
import type { Claim } from '../../../base/claims.js';
import { MerganserError } from '../../../base/error.js';
import { isSteps, LATER, type Steps, wrapEachStep } from '../../../base/steps.js';
import { DUPLICATE, Op } from '../../../protocol/methods.js';
import type { Operation } from '../../../protocol/operands.js';
import { awaitsAnotherNode } from '../../../protocol/request.js';
import { reportsExistence } from '../../../protocol/transaction.js';
import { Turn } from '../../../system/turn.js';
import { TAKEN_OVER } from '../../decisions/requester.js';
import { claimsOnKeys, finishAtOnce, type Plan } from '../../service/decided-writes.js';
import { SKIPPED } from '../../service/once.js';
import type { Service } from '../../service/service.js';
import type { ClientSession } from '../../service/session.js';
import type { ParkedWrite } from './parked-writes.js';
import type { RequestConnection } from './request-connection.js';

const POLL_MS = 100;

export interface WaitingHost {
  readonly service: Service;
  readonly session: ClientSession;
  readonly connection: RequestConnection;
  /** Whether this connection still serves the session. */
  isCurrent(): boolean;
  /** Confirms a write that has changed these keys. */
  confirm(number: number, durable: number, keys: readonly string[]): void;
}

export interface Waiting {
  readonly number: number;
  readonly key: string;
  /** A copy, because the decoder reuses its operation. */
  readonly operation: Operation;
  readonly bytes: number;
  readonly durable: number;
  readonly hasId: boolean;
  /** Set if the write needs a decision. */
  readonly plan: Plan | undefined;
  /** Returns the result of the write, or its steps. */
  readonly perform: () => unknown;
}

export class WaitingWrite implements ParkedWrite {
  readonly claims: readonly Claim[];
  readonly isDecided: boolean;
  readonly bytes: number;
  readonly #write: Waiting;
  readonly #host: WaitingHost;
  #isRecorded = false;
  #isRefused = false;
  /** Set while the connection waits for this write. */
  #resume: (() => void) | undefined;

  constructor(write: Waiting, host: WaitingHost) {
    this.#write = write;
    this.#host = host;
    this.claims = claimsOnKeys(write.key, write.operation);
    this.isDecided = write.plan !== undefined;
    this.bytes = write.bytes;
  }

  /** Call it in the place of the write's execution. */
  begin(inOrder: boolean): void {
    const { session, connection } = this.#host;
    const { number } = this.#write;
    if (!inOrder) {
      session.done = number;
      return session.failures.add(number, 'OUTCOME_UNKNOWN');
    }
    const recorded = new Promise<void>((resolve) => (this.#resume = resolve));
    connection.runInSteps({
      steps: this.#untilRecorded(),
      waitsFor: () => recorded,
      done: () => undefined,
      failed: (error) => connection.fail(error),
    });
  }

  *#untilRecorded(): Steps<void> {
    while (!this.#isRecorded) yield LATER;
  }

  async run(signal: AbortSignal): Promise<void> {
    const { service, connection } = this.#host;
    const { number, durable } = this.#write;
    try {
      await this.#execute(signal);
      const keys = this.claims.map((claim) => claim.slice(1));
      if (!this.#isRefused && this.#host.isCurrent()) this.#host.confirm(number, durable, keys);
    } catch (error) {
      const refusal = service.internalErrors.report(error);
      if (!this.#host.isCurrent()) return;
      // The SDK sends the write again, and then knows by itself that it may be done.
      if (this.#resume !== undefined && (refusal.mayBeDone || refusal.code === 'SHUTTING_DOWN'))
        return connection.fail(new MerganserError('NOT_READY', refusal.message));
      this.#record(refusal);
    }
    connection.requestPush();
  }

  async #execute(signal: AbortSignal): Promise<void> {
    const { decisions, timers } = this.#host.service;
    const { plan } = this.#write;
    if (plan === undefined) {
      const result = this.#guarded(this.#write.perform);
      if (!isSteps(result)) return this.#recordResult(result);
      const steps = wrapEachStep(result as Steps<unknown>, (step) => this.#guarded(step));
      return this.#recordResult(await new Turn().run(steps));
    }
    while (decisions.isPaused && !signal.aborted) await new Promise<void>((resolve) => timers.after(POLL_MS, resolve));
    const execute = (): void => this.#recordResult(this.#guarded(() => finishAtOnce(this.#write.perform())));
    if ((await decisions.run({ ...plan, execute, signal })) === TAKEN_OVER) this.#recordResult(undefined);
  }

  #guarded<T>(work: () => T): T {
    const { refusal, store } = this.#host.service;
    if (refusal !== undefined) throw refusal;
    if (!this.#host.isCurrent()) throw new MerganserError('DISCONNECTED', 'the client has left this connection');
    return awaitsAnotherNode(this.#write.durable) ? store.rights.withDurableUses(work) : work();
  }

  #recordResult(result: unknown): void {
    const { connection, session } = this.#host;
    const { number, key, operation, hasId } = this.#write;
    if (!this.#host.isCurrent()) return;
    if (operation.code === Op.store.transaction && Array.isArray(result))
      connection.deliverResult(number, session.results.keepIfFew(number, result));
    if (result === SKIPPED && hasId) return this.#record({ code: DUPLICATE, message: '' });
    const isMissing = result === false && reportsExistence(operation.code);
    this.#record(isMissing ? { code: 'NOT_FOUND', message: `${describeValue(key)} does not exist` } : undefined);
  }

  /** Saves the outcome in the session, in the step of the write, and sends its error. */
  #record(failure: { readonly code: string; readonly message: string } | undefined): void {
    const { connection, service, session } = this.#host;
    const { number } = this.#write;
    if (failure !== undefined) connection.answers.writeFailed(number, failure.code, failure.message);
    this.#isRefused = failure !== undefined && failure.code !== DUPLICATE;
    if (this.#isRecorded) return;
    this.#isRecorded = true;
    session.done = Math.max(session.done, number);
    session.failures.replace(number, failure?.code);
    service.internalErrors.run(() => session.saveProgress());
    this.#resume?.();
  }
}
