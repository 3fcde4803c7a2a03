/**
 * A client session: numbers the calls of a client, and assigns the node's answers to them. It outlives connections.
 *
 * Reads and writes are numbered separately, and a write keeps its number (`id`) for ever. After a reconnect, the node's
 * first answer, the *welcome*, reports `done`: the number of the last write that the node has executed. The client
 * sends the unanswered writes above `done` again, in their original order with the reads, except those that were
 * aborted or have timed out. Unanswered writes up to `done` are complete; if they require durability, the client
 * requests only the confirmation again.
 *
 * Example: the session has sent the writes 1 to 5, and the connection breaks after the answer to 2. The next welcome
 * reports 4. Then 3 and 4 are done, and the client sends 5 again.
 *
 * After a move to another node, session-reads.ts decides when reads are sent. The new node's `done` covers only the
 * writes that replication has brought to it, so unanswered writes still in transit are executed again there
 * (docs/client.md), unless later writes have overtaken them (`#rejectOvertaken`). With `exactlyOnce`, a session that the nodes may have ended gets a new id (`#renew`). `done` then
 * begins at 0, so the writes that were sent under the old id are rejected instead of repeated.
 *
 *   the application makes a call   `write`, `read`, `subscribe`: queue it in the outbox (outbox.ts)
 *   the turn ends                  `flush`: sends the queued calls
 *   the node answers               `writesDone`, `readDone` and the other handlers: settle the promises
 *   a connection opens or ends     `attach`, then `welcome` and `#resume`; `detach`
 *   the client changes its node    `pause`, then `detach` or `unpause`
 *
 * Invariants: writes are sent in the order of their numbers; at most `maxQueued` calls of the application wait for an
 * answer.
 */
import { MerganserError } from '../base/error.js';
import { onAbort } from '../base/abort.js';
import type { ExpiryOptions } from '../base/expiry-time.js';
import { EXACTLY_ONCE_MS } from '../base/limits.js';
import { errorOf, type NodeMessageHandler, type Welcome } from '../protocol/answer.js';
import { CLIENT_PROTOCOL, encodeBye, encodeHello, ON_DISK } from '../protocol/request.js';
import { isShare, Op } from '../protocol/methods.js';
import { operationOf } from '../protocol/operation-codec.js';
import type { Operation } from '../protocol/operands.js';
import { type CallOptions, isFulfilledWithin, type KeyWriteOptions } from './call-options.js';
import { CallTimeouts } from './call-timeouts.js';
import { randomId, type Settings } from './connect-options.js';
import { Outbox, type Channel } from './outbox.js';
import { type Call, PendingCalls, rejectAll } from './pending.js';
import { SessionReads } from './session-reads.js';
import { Shares } from './shares.js';
import { type Subscription, SubscriptionTable } from './subscriptions.js';
import { STORE_TARGET, type Target } from './target.js';

/**
 * After this time without a message from its node, a client with `exactlyOnce` begins a new session, because the nodes
 * may have ended the old session. Nodes keep a session twice as long; the margin allows for clocks that differ.
 */
const RENEW_AFTER_MS = EXACTLY_ONCE_MS / 2;

/**
 * What the session does on its connection:
 *
 *   waiting    nothing, until a node accepts it
 *   accepted   sends its calls
 *   paused     sends nothing, because it prepares a move to another node
 */
type SessionState = 'waiting' | 'accepted' | 'paused';

export type SessionOptions = Pick<
  Settings,
  'session' | 'durable' | 'durableTimeout' | 'timeout' | 'maxQueued' | 'read' | 'exactlyOnce'
>;

/** The callbacks through which a session reports to its owner (database.ts). */
export interface SessionEvents {
  /** A node has accepted the session. @param missing number of answered writes that this node has not received */
  welcomed(welcome: Welcome, missing: number): void;
  /** The error with which the node closes the connection. */
  closingError(error: MerganserError): void;
  /** A refused subscription, or an exception of a listener. */
  problem(error: Error): void;
  /** Something must be sent: call `flush` at the end of this turn. */
  flushSoon(): void;
  /** The socket is full: call `flush` again soon. */
  flushWhenRoom(): void;
  /** Why there is no connection; empty if there was no attempt yet. */
  connectionProblem(): string;
}

export class Session implements NodeMessageHandler {
  /** Random, because the node identifies writes by session and number, so two processes must never share an id. */
  #id: string = randomId();
  readonly #options: SessionOptions;
  readonly #events: SessionEvents;
  readonly #timeouts: CallTimeouts;
  readonly #writes = new PendingCalls('write');
  readonly #reads = new PendingCalls('read');
  readonly #sessionReads: SessionReads;
  /** This session's *shares*: its contributions to gauges and presences. It must send them again to a new node. */
  readonly #shares = new Shares();
  /** With `exactlyOnce`: the sum of this session's increments of each counter, sent again in the same way. */
  #sums: Shares | undefined;
  /** Whether the shares and sums were sent again, and the connection may have lost them. A pong ends the doubt. */
  #areSharesInDoubt = false;
  readonly #subscriptions: SubscriptionTable;
  readonly #outbox = new Outbox(this.#writes, (write) => this.#dropIfUnwanted(write));
  /** The errors of refused declarations of policies, by their promises (`Target.declaration`). */
  readonly #refusedPolicies = new WeakMap<Promise<unknown>, MerganserError>();
  #channel: Channel | undefined;
  #state: SessionState = 'waiting';
  /** The process of the node that last accepted the session, as `node@incarnation`. */
  #nodeProcess: string | undefined;
  /**
   * When the session last received a message of its node, in milliseconds since 1970. This clock also counts while the
   * machine sleeps.
   */
  #receivedAt = 0;
  /** The error that ended the session. */
  #closeError: MerganserError | undefined;
  /**
   * The start time of all calls in this turn of the event loop, in whole milliseconds. It also serves as a flag: it is
   * defined exactly while a flush is scheduled.
   */
  #turnTime: number | undefined;
  /** The `sequence` of the last call. Unlike ids, it counts reads and writes together. */
  #lastSequence = 0;
  /** The highest write number that a node has answered. */
  #highestAnswered = 0;
  /** The functions with which `#whenAnswered` checks its condition after each answer. */
  readonly #answerListeners = new Set<() => void>();

  constructor(options: SessionOptions, events: SessionEvents) {
    this.#options = options;
    this.#events = events;
    if (options.exactlyOnce) this.#sums = new Shares();
    this.#sessionReads = new SessionReads(options.read === 'session', {
      request: (code, operands) => this.#request(code, operands),
      release: (waiting, error) => this.#release(waiting, error),
    });
    this.#timeouts = new CallTimeouts({
      unanswered: () => this.#unanswered(),
      isConnected: () => this.#isAccepted,
      whyUnsent: () => this.#whyUnsent(),
      cancel: (call) => this.#cancel(call),
    });
    this.#subscriptions = new SubscriptionTable((error) => events.problem(error));
  }

  /** The option `session`, or a random id. */
  get name(): string {
    return this.#options.session ?? this.#id;
  }

  /** Whether the node has accepted the session on this connection. */
  get #isAccepted(): boolean {
    return this.#state !== 'waiting';
  }

  /** Number of operations without an answer. */
  get queued(): number {
    return this.#writes.size + this.#reads.size;
  }

  get subscriptions(): number {
    return this.#subscriptions.size;
  }

  /** `last` is the number of the last write. All writes up to the number `acked` are answered. */
  get position(): { readonly last: number; readonly acked: number } {
    return this.#writes;
  }

  /** Sends HELLO on a new connection. Everything else waits for the welcome. */
  attach(channel: Channel, token?: string): void {
    if (this.#nodeProcess !== undefined && Date.now() - this.#receivedAt > RENEW_AFTER_MS) this.#renew();
    this.#channel = channel;
    channel.send(
      encodeHello({
        version: CLIENT_PROTOCOL,
        session: this.#id,
        page: this.#options.session,
        acked: this.#writes.acked,
        isResumed: this.#nodeProcess !== undefined && this.#writes.last > 0,
        exactlyOnce: this.#sums !== undefined,
        token,
      }),
    );
  }

  /** Called when the connection has ended. Unanswered calls stay, and are queued again after the next welcome. */
  detach(): void {
    this.#channel = undefined;
    this.#state = 'waiting';
    this.#outbox.restart([]);
  }

  /** Ends the session at the node, which then deletes its results. */
  sendBye(): void {
    if (this.#isAccepted) this.#channel?.send(encodeBye());
  }

  /** Refuses further operations and rejects all pending ones. */
  close(error: MerganserError): void {
    this.#closeError = error;
    this.#timeouts.stop();
    this.#drop(this.#unanswered(), error);
    this.#subscriptions.clear();
    this.#noteAnswer();
  }

  /** Rejects calls, which will not be sent again. */
  #drop(calls: readonly Call[], { code, message }: MerganserError): void {
    rejectAll(calls, code, () => message);
    for (const { kind, id } of calls) (kind === 'write' ? this.#writes : this.#reads).remove(id);
  }

  /** Resolves once no operation waits for an answer. */
  whenIdle(): Promise<void> {
    return this.#whenAnswered(() => this.queued === 0);
  }

  /** Resolves once `isEnough` returns true. It is called now, and after each answer. */
  #whenAnswered(isEnough: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      const check = (): void => {
        if (!isEnough()) return;
        this.#answerListeners.delete(check);
        resolve();
      };
      this.#answerListeners.add(check);
      check();
    });
  }

  #noteAnswer(): void {
    for (const check of this.#answerListeners) check();
  }

  /** Queues a write. The options must be checked, and the caller must not change the operation afterwards. */
  write<T = void>(target: Target, operation: Operation, options: KeyWriteOptions | undefined): Promise<T> {
    const refusal = this.#refusal();
    if (refusal !== undefined) return Promise.reject(refusal);
    const durable = options?.durable ?? this.#options.durable;
    operation.expiry = expiryIn(options);
    const write = this.#writes.add(target, operation, durable === 'disk' ? ON_DISK : durable);
    if (isShare(operation.code)) this.#shares.noteCalled(write);
    else if (operation.code === Op.counter.increment) this.#sums?.noteCalled(write);
    return this.#startCall(write, options);
  }

  /** Queues a read. The options must be checked, and the caller must not change the operation afterwards. */
  read<T>(target: Target, operation: Operation, options: CallOptions | undefined): Promise<T> {
    const refusal = this.#refusal();
    if (refusal !== undefined) return Promise.reject(refusal);
    return this.#startCall(this.#reads.add(target, operation), options);
  }

  /** Opens a subscription, and returns the function that ends it. The options must be checked. */
  subscribe(
    target: Target,
    operation: Operation,
    listener: (value: never) => void,
    options: CallOptions | undefined,
  ): () => void {
    // `maxQueued` does not limit subscriptions.
    if (this.#closeError !== undefined) throw this.#closeError.withNewStack();
    const subscription = this.#subscriptions.open(target, operation, listener);
    const end = (): void => {
      // Queued once more, the ended subscription is sent as an unsubscribe.
      if (this.#subscriptions.end(subscription)) this.#queue(subscription);
    };
    this.#queue(subscription);
    if (options !== undefined) this.#subscriptions.limit(subscription, options, end);
    return end;
  }

  /** Why calls have not been sent, for the message of a timeout. */
  #whyUnsent(): string {
    const problem = this.#events.connectionProblem();
    if (!this.#isAccepted) return `no node could be reached${problem && ` (${problem})`}`;
    return this.#sessionReads.areWaiting
      ? "the node still lacks data that this client has seen at another one (read: 'session')"
      : 'the connection is still busy with earlier calls';
  }

  /** Why no further operation is accepted; undefined if one is. */
  #refusal(): MerganserError | undefined {
    if (this.#closeError !== undefined || this.queued < this.#options.maxQueued)
      return this.#closeError?.withNewStack();
    return new MerganserError('QUEUE_FULL', `${this.queued} operations wait for an answer`);
  }

  /** Queues a call of the application, and applies its timeout and its signal. */
  #startCall<T>(call: Call, { timeout, signal }: CallOptions = {}): Promise<T> {
    call.sequence = this.#lastSequence += 1;
    this.#sessionReads.noteCall();
    // `#queue` schedules a flush, which sets `#turnTime`.
    this.#queue(call);
    call.calledAt = this.#turnTime as number;
    call.timeout = timeout ?? this.#options[call.durable > 0 ? 'durableTimeout' : 'timeout'];
    this.#timeouts.watch(call);
    if (signal !== undefined) {
      const { settle } = call;
      const removeAbortListener = onAbort(signal, () => {
        settle(Promise.reject(signal.reason));
        this.#cancel(call);
      });
      call.settle = (outcome): void => {
        removeAbortListener();
        settle(outcome);
      };
    }
    return call.promise as Promise<T>;
  }

  /** Queues a call, or the start or end of a subscription. With the welcome, all open ones are queued again. */
  #queue(item: Call | Subscription): void {
    this.#scheduleFlush();
    // While a new node catches up, `keep` holds back reads and subscriptions. `#release` sends them later.
    if (item.kind === 'write' || !this.#sessionReads.keep(item)) this.#outbox.push(item, this.#isAccepted);
  }

  /** Requests `flush` at the end of this turn, and reads the clock once for all calls of the turn. */
  #scheduleFlush(): void {
    if (this.#turnTime !== undefined) return;
    this.#turnTime = Math.floor(performance.now());
    this.#events.flushSoon();
  }

  /** Sends queued calls, as far as the socket accepts them. */
  flush(): void {
    this.#turnTime = undefined;
    if (this.#isAccepted) this.#sessionReads.endTurn();
    this.#outbox.endTurn();
    const channel = this.#channel;
    // The outbox returns false if the socket has filled up before everything was sent.
    if (channel !== undefined && this.#state === 'accepted' && !this.#outbox.flush(channel))
      this.#events.flushWhenRoom();
  }

  /** Queues a read for the session's own use. A reconnect drops the read, and its promise then never settles. */
  #request<T>(code: number, operands: readonly unknown[]): Promise<T> {
    const read = this.#reads.add(STORE_TARGET, operationOf(code, operands));
    read.isInternal = true;
    const isConnected = true;
    this.#outbox.push(read, isConnected);
    // A token is requested just before a flush.
    if (code !== Op.store.token) this.#scheduleFlush();
    return read.promise as Promise<T>;
  }

  /**
   * Prepares a planned move to another node: sends nothing more, and waits until everything that was sent is answered.
   * Returns whether all answers arrived within `ms`. A session with shares of gauges or presences does not move,
   * because they would count at both nodes for a while.
   */
  async pause(ms: number): Promise<boolean> {
    if (!this.#isAccepted || this.#sessionReads.areWaiting || !this.#shares.isEmpty) return false;
    const tokenRead = this.#sessionReads.readToken();
    this.flush();
    this.#state = 'paused';
    // `isEnough` scans all calls after each answer. It is also true once the pause has ended, which stops these scans.
    const isEnough = (): boolean => this.#state !== 'paused' || !this.#unanswered().some(({ sent }) => sent);
    // The token can arrive after the move was given up.
    const allAnswered = tokenRead.then(() =>
      this.#state === 'paused' ? this.#whenAnswered(isEnough) : this.#sessionReads.endMove(),
    );
    return isFulfilledWithin({ timeout: ms }, allAnswered);
  }

  /** Continues after `pause`, at the same node. */
  unpause(): void {
    if (this.#state === 'paused') this.#state = 'accepted';
    this.#sessionReads.endMove();
    this.#scheduleFlush();
  }

  /**
   * With `exactlyOnce`, continues under a new session id, because the nodes may have ended the old session. Ending it
   * adds its sums to the counters, so sending the sums again would count them twice. Writes that were sent but not
   * answered are rejected, because no node can tell the new session whether they were executed. Only writes of shares
   * are repeated: the shares of the old session end with it.
   */
  #renew(): void {
    if (this.#sums === undefined) return;
    this.#id = randomId();
    this.#sums = new Shares();
    this.#nodeProcess = undefined;
    this.#highestAnswered = 0;
    const inDoubt = this.#writes.all().filter(({ sent, operation }) => sent && !isShare(operation.code));
    const message = 'the nodes have ended the session; the write may be done';
    this.#drop(inDoubt, new MerganserError('SESSION_EXPIRED', message));
    for (const write of this.#writes.all())
      if (write.operation.code === Op.counter.increment) this.#sums.noteCalled(write);
  }

  #unanswered(): Call[] {
    return [...this.#writes.all(), ...this.#reads.all()];
  }

  /** Removes a cancelled call. A write that was sent stays until it is known whether the node has executed it. */
  #cancel(call: Call): void {
    call.isCancelled = true;
    if (call.kind === 'read') this.#reads.remove(call.id);
    else if (!call.sent || call.id <= this.#writes.executed) this.#forget(call);
    this.#noteAnswer();
  }

  /**
   * Removes a queued write that is cancelled, or whose policy the node has refused, because no answer will come for a
   * write that is not sent. Returns whether it did so.
   */
  #dropIfUnwanted(write: Call): boolean {
    const { declaration } = write.target;
    const refusal = declaration && this.#refusedPolicies.get(declaration);
    if (refusal === undefined && !write.isCancelled) return false;
    if (refusal !== undefined) write.reject(() => refusal.withNewStack());
    write.isCancelled = true;
    this.#forget(write);
    this.#noteAnswer();
    return true;
  }

  /** Removes a write that needs no answer. Unless it is known to be executed, it does not count for the shares. */
  #forget({ id }: Call): void {
    this.#noteRefused(id);
    this.#writes.remove(id);
  }

  // From here on, the handlers of the node's messages (`NodeMessageHandler`) and their helpers.

  welcome(welcome: Welcome): void {
    const channel = this.#channel;
    if (channel === undefined || this.#isAccepted) return;
    for (const { from, to, code, message } of welcome.failures) {
      for (let id = Math.max(from, this.#writes.acked + 1); id <= to; id += 1) this.writeFailed(id, code, message);
    }
    this.#rejectOvertaken(welcome.done);
    // The failures come first, so that refused writes do not count as executed.
    this.#noteExecuted(welcome.done);
    this.#writes.executed = welcome.done;
    this.#state = 'accepted';
    this.#resume(channel, welcome);
    this.#noteAnswer();
    // If another process has answered writes after `done`, this node lacks them, and they are not sent again.
    this.#events.welcomed(welcome, Math.max(0, this.#highestAnswered - welcome.done));
    this.#scheduleFlush();
  }

  /**
   * Rejects the writes that the new node lacks, but that cannot be repeated. They have waited for durability at the
   * previous node. A write would overwrite later ones that were answered there, except an increment of a counter. A
   * write of a share would count twice if `#shares` contains it already.
   */
  #rejectOvertaken(done: number): void {
    const isOvertaken = ({ id, operation: { code } }: Call): boolean =>
      isShare(code) ? id <= this.#writes.executed : id < this.#highestAnswered && code !== Op.counter.increment;
    const overtaken = this.#writes.all().filter((write) => write.id > done && isOvertaken(write));
    this.#drop(
      overtaken,
      new MerganserError('DISCONNECTED', 'the connection to the node is lost; the write may be done'),
    );
  }

  /**
   * Continues after a reconnect. `done` is the last write that the node has executed, and `isKnown` whether its process
   * already holds this session.
   */
  #resume(channel: Channel, { node, incarnation, isKnown, done }: Welcome): void {
    for (const { isInternal, id } of this.#reads.all()) if (isInternal) this.#reads.remove(id);
    const process = `${node}@${incarnation}`;
    const isOtherProcess = process !== this.#nodeProcess;
    this.#nodeProcess = process;
    for (const write of this.#writes.all()) if (write.isCancelled) this.#forget(write);
    const executed = this.#writes.all().filter(({ id }) => id <= done);
    const missing = this.#writes.all().filter(({ id }) => id > done);
    // A repeated write can have another result, or none.
    for (const write of missing) write.result = undefined;
    this.#queueAgain(missing, isOtherProcess);
    // A process that does not know the session lacks its shares. If the session returns to an earlier process, the
    // shares there may be outdated.
    this.#areSharesInDoubt ||= !isKnown || isOtherProcess;
    if (this.#areSharesInDoubt)
      for (const shares of [this.#shares, this.#sums]) if (shares) this.#outbox.repeatShares(channel, shares.all());
    this.#confirm(channel, executed);
    if (this.#sessionReads.areWaiting) void this.#sessionReads.catchUp();
  }

  /**
   * Queues the subscriptions, and then these writes and all reads in the order of their calls. If reads must wait until
   * the node has caught up, queues only the writes.
   */
  #queueAgain(writes: Call[], isOtherProcess: boolean): void {
    const subscriptions = [...this.#subscriptions.all()];
    const reads = this.#reads.all();
    this.#sessionReads.resume(isOtherProcess, [...subscriptions, ...reads]);
    if (this.#sessionReads.areWaiting) return this.#outbox.restart(writes);
    const calls = [...reads, ...writes].sort((a, b) => a.sequence - b.sequence);
    return this.#outbox.restart([...subscriptions, ...calls]);
  }

  /** Sends the reads that waited for the node. @param error rejects them instead */
  #release(waiting: readonly (Call | Subscription)[], error: MerganserError | undefined): void {
    const isConnected = true;
    for (const item of waiting) {
      if (item.kind === 'read' && error !== undefined) this.readFailed(item.id, error.code, error.message);
      else this.#outbox.push(item, isConnected);
    }
    this.#scheduleFlush();
  }

  /**
   * Completes unanswered writes that the node has executed. Writes that need no durability are done. For the
   * others, the node is requested to confirm their durability: one message for each run of writes with the same
   * `durable`.
   */
  #confirm(channel: Channel, executed: readonly Call[]): void {
    for (let i = 0; i < executed.length;) {
      const { id: first, durable } = executed[i] as Call;
      while (executed[i]?.durable === durable) i += 1;
      const { id: last } = executed[i - 1] as Call;
      if (durable === 0) this.writesDone(first, last);
      else {
        const batch = this.#outbox.newBatch(durable);
        batch.confirm(first, last);
        channel.send(batch.finish());
      }
    }
  }

  /** Notes that a message was received and handled. */
  noteReceived(): void {
    if (this.#isAccepted) this.#receivedAt = Date.now();
  }

  ping(): void {
    if (!this.#isAccepted) return;
    const batch = this.#outbox.newBatch();
    batch.ping();
    this.#channel?.send(batch.finish());
  }

  writesDone(from: number, to: number): void {
    const last = Math.min(to, this.#writes.last);
    this.#noteExecuted(last);
    this.#highestAnswered = Math.max(this.#highestAnswered, last);
    for (let id = Math.max(from, this.#writes.acked + 1); id <= last; id += 1) {
      const write = this.#writes.remove(id);
      write?.settle(write.result);
    }
    this.#noteAnswer();
  }

  writeFailed(id: number, code: string, message: string): void {
    this.#noteRefused(id);
    const write = this.#writes.remove(id);
    write?.reject(() => errorOf(code, message));
    if (write?.operation.code === Op.store.declareCollection)
      this.#refusedPolicies.set(write.promise, errorOf(code, message));
    this.#noteAnswer();
  }

  /** Adds the writes up to `id` to the shares and sums, which are sent again after a reconnect. */
  #noteExecuted(id: number): void {
    this.#writes.executed = Math.max(this.#writes.executed, id);
    this.#shares.noteExecuted(id);
    this.#sums?.noteExecuted(id);
  }

  #noteRefused(id: number): void {
    this.#shares.noteRefused(id);
    this.#sums?.noteRefused(id);
  }

  /** Stores the value that a write returns. `writesDone` later resolves the write's promise with it. */
  writeResult(id: number, value: unknown): void {
    const write = this.#writes.get(id);
    if (write !== undefined) write.result = value;
  }

  readDone(id: number, value: unknown): void {
    this.#reads.remove(id)?.settle(value);
    this.#noteAnswer();
  }

  readFailed(id: number, code: string, message: string): void {
    this.#reads.remove(id)?.reject(() => errorOf(code, message));
    this.#noteAnswer();
  }

  subscriptionValue(subscription: number, value: unknown): void {
    // The value counts as a read. With `read: 'session'`, the next flush requests a session token that covers it.
    this.#sessionReads.noteCall();
    if (this.#sessionReads.isAlwaysOn) this.#scheduleFlush();
    this.#subscriptions.deliver(subscription, value);
  }

  subscriptionRefused(subscription: number, code: string, message: string): void {
    this.#subscriptions.refuse(subscription, errorOf(code, message));
  }

  subscriptionInterrupted(subscription: number, code: string, message: string): void {
    this.#subscriptions.interrupt(subscription, errorOf(code, message));
  }

  closingError(code: string, message: string): void {
    // The answers were too large for the node's memory. The same reads would end the next connection as well.
    if (code === 'OVER_BUDGET')
      for (const { sent, id } of this.#reads.all()) if (sent) this.readFailed(id, code, message);
    if (code === 'SESSION_EXPIRED') this.#renew();
    this.#events.closingError(errorOf(code, message));
  }

  pong(): void {
    this.#areSharesInDoubt = false;
  }

  /** Nothing to do: dial.ts reads the greeting. */
  ready(): void {}
}

/** The expiry in a write's checked options; undefined if they contain none. */
export function expiryIn({ ttl, expireAt }: KeyWriteOptions = {}): ExpiryOptions | undefined {
  return ttl === undefined && expireAt === undefined ? undefined : { ttl, expireAt };
}
