/**
 * What all front ends share: `execute`, the login, sessions, topics, the waits for durability, and the order in which
 * clients are stopped. There is one service for each store, and so for each copy of a partition.
 *
 * Invariant: clients are served only after the node is ready, because until then the store may lack their sessions.
 */
import { MerganserError } from '../../base/error.js';
import type { UnloadedDocuments } from '../../objects/index.js';
import type { Engine } from '../../store/engine.js';
import type { AccessControl } from '../access/access-control.js';
import type { DurabilityQueue } from '../cluster/durability.js';
import type { ConnectionMemory } from '../memory/connection-memory.js';
import type { InternalErrors } from '../runtime/internal-errors.js';
import type { NodeLog } from '../runtime/log.js';
import type { Timers } from '../runtime/timers.js';
import type { TurnQueue } from '../runtime/turn-queue.js';
import type { WriteDecisions } from './decided-writes.js';
import type { Frontend } from './frontend.js';
import { Login } from './login.js';
import type { Recorder } from './recorder.js';
import type { NodeWaits } from './replication-waits.js';
import { ClientSessions, type SessionsOptions, type SessionTimes } from './sessions.js';
import { type SlowLog, subjectOf } from './slow-log.js';
import { Topics } from './topics.js';
import { isSteps, type Steps, wrapEachStep } from '../../base/steps.js';
import type { Operation } from '../../protocol/operands.js';
import { checkOperation } from '../access/operations.js';
import { type Caller, NotLoaded } from './caller.js';
import type { IdReuse } from '../../base/write-id.js';
import { isQuickWrite } from './operations.js';
import { loadFor } from './read-through.js';
import type { Target } from './target.js';

export interface NodeIdentity {
  readonly node: string;
  readonly region: string;
  readonly incarnation: number;
}

export interface ServiceOptions extends Pick<SessionsOptions, 'quotas'> {
  readonly store: Engine;
  readonly documents?: UnloadedDocuments | undefined;
  readonly identity: NodeIdentity;
  readonly timers: Timers;
  readonly times: SessionTimes;
  readonly log: NodeLog;
  readonly internalErrors: InternalErrors;
  readonly durability: DurabilityQueue;
  readonly decisions: WriteDecisions;
  readonly waits: NodeWaits;
  readonly isReady: () => boolean;
  readonly connectionMemory: ConnectionMemory;
  readonly access: AccessControl;
  readonly recorder: Recorder;
  readonly turns: TurnQueue;
  readonly idReuse?: IdReuse | undefined;
}

/** The interval of `Frontend.probe`. Yjs providers give up a node that is silent for 30 seconds. */
export const PROBE_MS = 15_000;

/** After an operation that takes longer than this, the client's time slice may be used up. */
const LONG_OPERATION_MS = 1;

export class Service {
  readonly store: Engine;
  /** Loads the documents of backed collections. Undefined if the node has no backing store. */
  readonly documents: UnloadedDocuments | undefined;
  readonly identity: NodeIdentity;
  readonly timers: Timers;
  readonly log: NodeLog;
  readonly internalErrors: InternalErrors;
  readonly connectionMemory: ConnectionMemory;
  readonly access: AccessControl;
  readonly login: Login;
  readonly recorder: Recorder;
  readonly slowLog: SlowLog;
  readonly topics: Topics;
  readonly durability: DurabilityQueue;
  readonly decisions: WriteDecisions;
  /** Serves the requests that must wait for replication or for a backing store. */
  readonly waits: NodeWaits;
  /** The work of clients that was postponed to later turns of the event loop. */
  readonly turns: TurnQueue;
  readonly sessions: ClientSessions;
  readonly idReuse: IdReuse;
  readonly frontends: Set<Frontend> = new Set();
  /** Whether the clients wait for the outcome of a partition's move. New ones then wait too. */
  isHandingOver = false;
  readonly #isReady: () => boolean;
  #stopProbing: () => void;
  readonly #stopCounting: readonly (() => void)[];
  #isStopping = false;
  /** True between `refuseClients` and `resume`, while all peers refuse this node. */
  #isRefusedByPeers = false;
  /** A node that was ready stays so. */
  #wasReady = false;

  constructor(options: ServiceOptions) {
    this.store = options.store;
    this.documents = options.documents;
    this.identity = options.identity;
    this.timers = options.timers;
    this.log = options.log;
    this.internalErrors = options.internalErrors;
    this.connectionMemory = options.connectionMemory;
    this.access = options.access;
    this.recorder = options.recorder;
    this.durability = options.durability;
    this.decisions = options.decisions;
    this.waits = options.waits;
    this.turns = options.turns;
    this.idReuse = options.idReuse ?? 'refuse';
    this.slowLog = options.recorder.slowLog;
    this.#isReady = options.isReady;
    this.login = new Login(options.access, () => this.refusal);
    this.topics = new Topics(options);
    this.sessions = new ClientSessions({ ...options, wall: options.store.replica.moment.now });
    this.#stopCounting = this.#countSharedMemory();
    this.#stopProbing = this.timers.after(PROBE_MS, () => this.#probeAndRefresh());
  }

  /** Counts the memory that belongs to no single connection towards the budget for connections. */
  #countSharedMemory(): (() => void)[] {
    const { sessions, store, connectionMemory } = this;
    const stopDocuments = connectionMemory.add({
      purpose: 'documents',
      name: 'documents of SDK clients',
      isCache: true,
      usedBytes: () => store.docCopies.usedBytes(),
      release: () => store.docCopies.release(),
    });
    const stopSessions = connectionMemory.add({
      purpose: 'clients',
      name: 'sessions without a connection',
      usedBytes: () => sessions.usedBytes(),
      release: () => sessions.release(),
    });
    const stopFeeds = connectionMemory.add({
      purpose: 'clients',
      name: 'changes of followed prefixes',
      isCache: true,
      usedBytes: () => store.feeds.usedBytes,
      release: () => store.feeds.release(),
    });
    return [stopDocuments, stopSessions, stopFeeds];
  }

  /** Whether `refusal` is undefined. Creates no error. */
  get isServing(): boolean {
    return !this.#isStopping && !this.#isRefusedByPeers && (this.#wasReady ||= this.#isReady());
  }

  /** The reason why no client can be served now; undefined if the node serves clients. */
  get refusal(): MerganserError | undefined {
    if (this.isServing) return undefined;
    if (this.#isStopping) return new MerganserError('SHUTTING_DOWN', 'the node is stopping');
    if (this.#isRefusedByPeers) return new MerganserError('NOT_READY', 'all other nodes refuse this node');
    return new MerganserError('NOT_READY', 'the node is still joining its cluster');
  }

  /**
   * The one way in for an operation of the SDK or of HTTP: checks the permission, requires the documents of a backing
   * store, counts the operation, and times `caller.perform` for the slow log, up to the end of its steps.
   * Errors: NOT_ALLOWED; `NotLoaded`; those of `perform`.
   * @param writeBytes the encoded size of a write; undefined for a read
   * @param isLoaded whether the caller has just waited for the documents
   */
  execute<T>(caller: Caller<T>, target: Target, operation: Operation, writeBytes?: number, isLoaded = false): T {
    const { recorder, slowLog } = this;
    const { code } = operation;
    const { key } = target;
    checkOperation(caller.permissions, key, operation);
    if (!isLoaded) this.requireDocuments(key, operation, caller.loaded);
    const isRecorded = caller.isUnrecorded !== true;
    if (writeBytes !== undefined) recorder.countWrite(code, writeBytes);
    else if (isRecorded) recorder.countRead(code, this.store, key);
    // Most writes are too fast for the slow log, and reading the clock would be a tenth of their cost.
    const isTimed = writeBytes === undefined || !isQuickWrite(code, writeBytes) || slowLog.timesSmallWrites;
    const began = isTimed ? performance.now() : undefined;
    let hasSteps = false;
    try {
      const result =
        caller.awaitsAnotherNode === true
          ? this.#performDurably(caller, target, operation)
          : caller.perform(target, operation);
      hasSteps = isSteps(result);
      if (!hasSteps || !isRecorded) return result;
      return slowLog.timeSteps(result as Steps<unknown>, code, subjectOf(operation, key), caller.address, began) as T;
    } finally {
      if (began !== undefined) {
        const ms = performance.now() - began;
        if (ms > LONG_OPERATION_MS) caller.tookLong?.();
        if (isRecorded && !hasSteps) slowLog.noteOperation(operation, key, ms, caller.address);
      }
    }
  }

  #performDurably<T>(caller: Caller<T>, target: Target, operation: Operation): T {
    const { rights } = this.store;
    const result = rights.withDurableUses(() => caller.perform(target, operation));
    if (!isSteps(result)) return result;
    return wrapEachStep(result as Steps<unknown>, (step) => rights.withDurableUses(step)) as T;
  }

  /** Errors: `NotLoaded`, at most once for each key that is added to `loaded`. */
  requireDocuments(key: string, operation: Pick<Operation, 'code' | 'value'>, loaded?: Set<string>): void {
    const loading = this.documents && loadFor(this.documents, key, operation, loaded);
    if (loading !== undefined) throw new NotLoaded(loading);
  }

  /** Called at the end of each step of the driver, after it has processed acknowledgements and notified watchers. */
  step(): void {
    this.durability.answerDurable();
    for (const frontend of this.frontends) frontend.push?.();
  }

  /** Disconnects every client, and refuses new ones until `resume`. Their sessions end as after any lost connection. */
  refuseClients(): void {
    this.#isRefusedByPeers = true;
    this.#disconnect();
  }

  resume(): void {
    this.#isRefusedByPeers = false;
  }

  /** Executes no further requests. Writes that were executed are still answered once they are durable. */
  stopExecuting(): void {
    this.#isStopping = true;
    for (const frontend of this.frontends) frontend.stopExecuting?.();
  }

  /** Undoes `stopExecuting`, because the move of a partition is abandoned. */
  resumeExecuting(): void {
    if (!this.isHandingOver) return;
    this.#isStopping = this.isHandingOver = false;
    for (const frontend of this.frontends) frontend.resume?.();
  }

  /** Disconnects every client because the node stops. Clients reconnect to this node or another one. */
  stop(): void {
    this.#isStopping = true;
    this.isHandingOver = false;
    this.#stopProbing();
    for (const stop of this.#stopCounting) stop();
    this.sessions.stop();
    this.#disconnect();
  }

  /** Resolves once every client has disconnected. The remaining ones are terminated after the timeout. */
  async close(timeoutMs: number): Promise<void> {
    await Promise.all([...this.frontends].map(async (frontend) => frontend.close(timeoutMs)));
  }

  #disconnect(): void {
    const reason = this.refusal as MerganserError;
    for (const frontend of this.frontends) frontend.disconnect(reason);
  }

  /** Also retries topics whose read has failed, and frees unused docs. */
  #probeAndRefresh(): void {
    for (const frontend of this.frontends) frontend.probe?.();
    this.topics.refresh();
    this.store.docCopies.releaseUnused();
    this.#stopProbing = this.timers.after(PROBE_MS, () => this.#probeAndRefresh());
  }
}
