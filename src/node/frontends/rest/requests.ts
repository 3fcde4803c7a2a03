/**
 * The entry point of the HTTP data API, for programs without an SDK (docs/build/http.md). This file authenticates each
 * request and schedules it. The execution is in value-answers.ts for reads, event-streams.ts for watches, and
 * write-request.ts for writes.
 *
 * The same rules hold as for SDK clients: permissions, durability, fairness and the memory of connections.
 *
 * `answer` dispatches a request to one of five paths:
 *
 *   blob      `#answerBlob`: a binary object in the object store
 *   backing   `#answerBacking`: a request to the external storage of a collection, such as S3
 *   prefix    `#answerPrefixDeletion`: the deletion of all keys with a prefix
 *   read      `#answerRead` → `#readFresh`, only with `Cache-Control: no-cache` → `#executeRead`
 *   write     `#answerWrite` receives the body → `#writeWithRetries` → `#executeWrite` → `#replyWhenDurable`
 *
 * Reads and writes run through `#schedule`, which shares the event loop fairly among connections. Their errors go to
 * `#retryOrFail`.
 *
 * Cost of a GET: the request does not pass through the router of the other endpoints, which would take longer than the
 * read itself.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { joinBytes } from '../../../base/byte-array.js';
import { MerganserError } from '../../../base/error.js';
import type { ObjectStore } from '../../../objects/index.js';
import { finish, isSteps, type Steps } from '../../../base/steps.js';
import { checkOperation } from '../../access/operations.js';
import type { Permissions } from '../../access/permissions.js';
import type { ConnectionMemory } from '../../memory/connection-memory.js';
import type { CatchUp, WaitOptions } from '../../cluster/waits.js';
import { asksSettled } from '../../http/address.js';
import { allowPage } from '../../http/origins.js';
import { EVENTS_TYPE, sendError, sendProblem } from '../../http/problem.js';
import { sendRefusedLogin } from '../../http/refuse-credentials.js';
import { closeWhenIdle } from '../../http/refuse-connection.js';
import { EventStreams } from './event-streams.js';
import { encodeJson } from './json-answer.js';
import { LongBodies, SHORT_BODY_BYTES } from './long-bodies.js';
import { RecentBlobs } from './recent-blobs.js';
import { type ReadOrder, RecentReads } from './recent-reads.js';
import { answerBacking, isBackingUrl } from './backing.js';
import { answerBlob, isBlobUrl } from './blobs.js';
import { answerPrefixDeletion, isPrefixDeletion } from './prefix-deletion.js';
import { readBody } from './request-body.js';
import { type RequestTurns, turnsOf } from './request-turns.js';
import { MethodRefused } from './resources.js';
import { settle } from './settled-reads.js';
import { JSON_TYPE, send, ValueAnswers } from './value-answers.js';
import {
  type Answer,
  durableRegionsOf,
  failsFast,
  REPLAY_HEADER,
  type Undecided,
  WriteRequest,
} from './write-request.js';
import type { Service } from '../../service/service.js';
import { RIGHTS_MS, RightsRetry } from '../../cluster/rights-retry.js';
import { RefusedLogin } from '../../service/login.js';
import type { Frontend } from '../../service/frontend.js';
import { operationCode } from '../../service/operation-codes.js';
import { recordTransfer } from '../../http/record-transfer.js';
import { Op } from '../../../protocol/methods.js';
import type { Durability } from '../../../protocol/request.js';
import { NotLoaded } from '../../service/caller.js';
import { keysLoadedFor } from './document-loads.js';
import { LONG_ANSWER_BYTES } from '../../memory/read-pace.js';
import { withoutStack } from '../../../base/shared-error.js';
import { REPLAYED_HEADER, type Reply } from './reply.js';

export interface DataHost {
  /** The services that all client protocols share: the store, access control and scheduling. */
  readonly service: Service;
  readonly connectionMemory: ConnectionMemory;
  readonly objects: ObjectStore;
  readonly readOrder: ReadOrder;
  /** Resolves once `copies` other regions, or the disk, have this node's last write. Errors: TIMEOUT, SHUTTING_DOWN. */
  waitForCopies(copies: Durability, options: WaitOptions): Promise<void>;
  /** Resolves once this node has all writes that reachable nodes have acknowledged. Errors: SHUTTING_DOWN. */
  fresh(options: WaitOptions): Promise<CatchUp>;
}

/** Accompanies a request that a node passes to its copy of a partition. */
export interface Routed {
  /** The body, if the node has already received it. */
  readonly body?: Buffer | undefined;
  /** Called instead of an answer if the copy stops before it has executed the request. */
  redirect(): void;
}

/** An authenticated request with its response. */
interface Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly permissions: Permissions;
  readonly routed: Routed | undefined;
  /** Called with each error. Returns true if it has scheduled a retry, in which case the error is not sent. */
  readonly retry?: (error: MerganserError) => boolean;
}

/** How long a write with `?durable` waits to reach other regions or the disk. */
const DURABLE_MS = 30_000;
/** How long a read waits for the writes of other regions. */
export const FRESH_MS = 2000;
/** Approximate memory of a wait for other regions, with its request and response. */
export const WAIT_BYTES = 9000;
/** The reason with which a wait is aborted when its connection closes. It never reaches a client. */
const CLIENT_LEFT = withoutStack(new MerganserError('TIMEOUT', 'the client has closed its connection'));
const READ_BLOB = operationCode('blob', 'read');
const WRITE_BLOB = operationCode('blob', 'write');

export class DataRequests implements Frontend {
  readonly #host: DataHost;
  /** The requests that `#closeWhenCredentialsEnd` has already registered. */
  readonly #followed = new WeakSet<IncomingMessage>();
  /** Caches the answers for small blobs, by URL. */
  readonly #recentBlobs = new RecentBlobs();
  /** Caches parsed reads, by URL. */
  readonly #recentReads: RecentReads;
  /** Limits how many writes with long bodies run at once, because parsing takes several times their size. */
  readonly #longBodies: LongBodies;
  readonly #values: ValueAnswers;
  readonly #streams: EventStreams;

  constructor(host: DataHost) {
    this.#host = host;
    this.#recentReads = new RecentReads(host.readOrder);
    this.#longBodies = new LongBodies(host.connectionMemory);
    this.#values = new ValueAnswers(host.service, host.connectionMemory);
    this.#streams = new EventStreams(host.service, host.connectionMemory);
  }

  probe(): void {
    this.#streams.sendHeartbeats();
  }

  disconnect(): void {
    this.#streams.endAll();
  }

  /** The listener closes the connections. */
  close(): void {
    this.#recentReads.clear();
  }

  /** Answers a request for data. @param refusal the error if the web page that sends it may not connect */
  answer(
    request: IncomingMessage,
    response: ServerResponse,
    refusal: MerganserError | undefined,
    routed?: Routed,
  ): void {
    const { service } = this.#host;
    const { method, headers } = request;
    if (refusal !== undefined) return sendError(response, refusal);
    // Set the CORS headers, and answer a preflight request.
    if (headers.origin !== undefined) allowPage(response, headers.origin);
    if (method === 'OPTIONS') {
      response.writeHead(204).end();
      return;
    }
    // Check availability before credentials: a joining node may not have the tokens yet, and would reject valid ones.
    const unavailable = service.refusal;
    if (unavailable !== undefined) {
      // If the node requires credentials, do not let this unauthenticated client keep its connection for long.
      if (!service.access.isOpen) closeWhenIdle(response);
      return sendError(response, unavailable);
    }
    const permissions = service.login.withHeaders(request);
    if (permissions instanceof RefusedLogin) return sendRefusedLogin(response, permissions, service.timers);
    const exchange = { request, response, permissions, routed };
    if (isBlobUrl(request.url)) this.#answerBlob(exchange);
    else if (isBackingUrl(request.url)) this.#answerBacking(exchange);
    else if (method === 'GET' || method === 'HEAD') this.#answerRead(exchange);
    else if (isPrefixDeletion(request)) this.#answerPrefixDeletion(exchange);
    else this.#answerWrite(exchange);
  }

  #answerBlob(exchange: Exchange): void {
    const { request, response, permissions } = exchange;
    const code = request.method === 'GET' || request.method === 'HEAD' ? READ_BLOB : WRITE_BLOB;
    recordTransfer(this.#host.service.recorder, code, '', response);
    try {
      const isAnswered = this.#recentBlobs.answer(request, response, permissions);
      if (isAnswered) return;
    } catch (error) {
      return this.#retryOrFail(exchange, error);
    }
    this.#closeWhenCredentialsEnd(exchange);
    const answered = answerBlob(this.#host.objects, this.#recentBlobs, request, response, permissions);
    answered.catch((error: unknown) => this.#retryOrFail(exchange, error));
  }

  #answerBacking(exchange: Exchange): void {
    const { request, response, permissions } = exchange;
    this.#closeWhenCredentialsEnd(exchange);
    recordTransfer(this.#host.service.recorder, Op.store.backing, '', response);
    const answered = answerBacking(this.#host.service, this.#host.connectionMemory, request, response, permissions);
    answered.catch((error: unknown) => this.#retryOrFail(exchange, error));
  }

  #answerPrefixDeletion(exchange: Exchange): void {
    const { response, permissions } = exchange;
    this.#closeWhenCredentialsEnd(exchange);
    recordTransfer(this.#host.service.recorder, Op.store.deletePrefix, '', response);
    const answered = answerPrefixDeletion(this.#host.service, response, permissions);
    answered.catch((error: unknown) => this.#retryOrFail(exchange, error));
  }

  /** For requests that can take long: closes the connection if the token is revoked or expires before the answer. */
  #closeWhenCredentialsEnd({ request, response }: Exchange): void {
    // Register only once, although a write that `#writeWithRetries` retries gets here with each attempt.
    if (this.#followed.has(request)) return;
    this.#followed.add(request);
    const unfollow = this.#host.service.access.followRequest(request, 'HTTP request', () => request.socket.destroy());
    response.once('close', unfollow);
  }

  #answerRead(exchange: Exchange): void {
    const { headers } = exchange.request;
    if (Number(headers['content-length'] ?? 0) > 0) return sendError(exchange.response, refusalOfBody());
    // With `Cache-Control: no-cache`, the node first catches up with the other regions. Event streams ignore the
    // header: browsers send it with every stream, and a stream delivers the writes of other regions anyway.
    const isFresh = headers.accept !== EVENTS_TYPE && headers['cache-control']?.includes('no-cache') === true;
    if (isFresh || asksSettled(exchange.request.url as string)) void this.#readFresh(exchange);
    else this.#schedule(exchange, () => this.#executeRead(exchange));
  }

  #answerWrite(exchange: Exchange): void {
    // Only a node may send this header. A router has already received the body of any other sender.
    const { request, routed } = exchange;
    if (routed === undefined || routed.body !== undefined) delete request.headers[REPLAY_HEADER];
    if (routed?.body !== undefined) return this.#writeWithRetries(exchange, routed.body);
    void readBody(request, this.#host.connectionMemory).then(
      (body) => this.#writeWithRetries(exchange, body),
      (error: unknown) => this.#retryOrFail(exchange, error),
    );
  }

  /**
   * Executes a request in the time slice of its connection (request-turns.ts). Every error is answered.
   * @param work returns the rest of a long request as a generator, or undefined if the request is done
   */
  #schedule(exchange: Exchange, work: () => Steps<void> | undefined): void {
    this.#turnsOf(exchange).execute(() => {
      try {
        const rest = work();
        return rest && this.#answeringErrors(exchange, rest, work);
      } catch (error) {
        this.#loadOrFail(exchange, error, work);
        return undefined;
      }
    });
  }

  #turnsOf({ request: { socket } }: Exchange): RequestTurns {
    return turnsOf(socket, this.#host.service.turns);
  }

  *#answeringErrors(exchange: Exchange, rest: Steps<void>, work: () => Steps<void> | undefined): Steps<void> {
    try {
      yield* rest;
    } catch (error) {
      this.#loadOrFail(exchange, error, work);
    }
  }

  /** Repeats `work` if it has only lacked documents of a backing store. */
  #loadOrFail(exchange: Exchange, error: unknown, work: () => Steps<void> | undefined): void {
    if (!(error instanceof NotLoaded)) return this.#retryOrFail(exchange, error);
    this.#closeWhenCredentialsEnd(exchange);
    this.#waitWhileConnected(
      exchange,
      Number(exchange.request.headers['content-length'] ?? 0),
      () => error.loading,
    ).then(
      () => this.#schedule(exchange, work),
      (failure: unknown) => this.#retryOrFail(exchange, failure),
    );
  }

  /** Answers with an error, unless the request is retried. If the answer has already begun, closes the connection. */
  #retryOrFail({ response, retry, routed }: Exchange, error: unknown): void {
    if (error instanceof MerganserError && retry?.(error) === true) return;
    if (response.headersSent) {
      this.#host.service.internalErrors.reportBrokenAnswer(error);
      response.destroy();
    } else if (
      routed !== undefined &&
      error instanceof MerganserError &&
      ['SHUTTING_DOWN', 'LEAVING'].includes(error.code)
    ) {
      routed.redirect();
    } else if (error instanceof MethodRefused) {
      response.setHeader('allow', error.allow);
      sendProblem(response, error.code, 405, error.message);
    } else sendError(response, this.#host.service.internalErrors.report(error));
  }

  /** Reads after the other regions have sent their writes. A header names the regions that did not answer. */
  async #readFresh(exchange: Exchange): Promise<void> {
    const { request, permissions } = exchange;
    try {
      // Refuses an invalid or forbidden read before other regions are contacted.
      const read = this.#recentReads.at(request.url as string);
      const { target, operation } = read.command;
      checkOperation(permissions, target.key, operation);
      const heldBytes = 0;
      const { unreachable } = await this.#waitWhileConnected(exchange, heldBytes, (signal) =>
        asksSettled(read.url)
          ? settle(this.#host, read, request.headers.accept === EVENTS_TYPE, signal)
          : this.#host.fresh({ timeoutMs: FRESH_MS, signal }),
      );
      // The token may have expired or been revoked during the wait. '' is the body of the GET.
      this.#host.service.access.recheckRequest(request, '');
      if (unreachable.length > 0)
        exchange.response.setHeader('merganser-unreachable', unreachable.map(encodeURIComponent).join(', '));
      this.#schedule(exchange, () => this.#executeRead(exchange));
    } catch (error) {
      this.#retryOrFail(exchange, error);
    }
  }

  /**
   * Runs `wait`, and aborts it if the connection closes. Meanwhile, the request counts as memory of its connection.
   * @param heldBytes the memory that the request holds in addition to WAIT_BYTES
   */
  async #waitWhileConnected<T>(
    { request: { socket } }: Exchange,
    heldBytes: number,
    wait: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const closed = new AbortController();
    const abort = (): void => closed.abort(CLIENT_LEFT);
    const stopCounting = this.#host.connectionMemory.chargeConnection(socket, () => WAIT_BYTES + heldBytes);
    if (socket.destroyed) abort();
    else socket.on('close', abort);
    try {
      return await wait(closed.signal);
    } finally {
      socket.off('close', abort);
      stopCounting();
    }
  }

  #executeRead(exchange: Exchange): Steps<void> | undefined {
    const { request, response, permissions } = exchange;
    const { service } = this.#host;
    const read = this.#recentReads.at(request.url as string);
    const { command } = read;
    const perform = (): Steps<void> | undefined => {
      // A watch, requested by the URL or the Accept header, is answered with server-sent events.
      if (read.isLive || request.headers.accept === EVENTS_TYPE)
        return this.#streams.begin(request, response, command, this.#turnsOf(exchange), read.throttleMs);
      const rest = this.#values.answer(request, response, read);
      if (rest !== undefined) this.#closeWhenCredentialsEnd(exchange);
      return rest;
    };
    const address = request.socket.remoteAddress ?? '';
    const caller = { permissions, address, loaded: keysLoadedFor(service, request), perform };
    return service.execute(caller, command.target, command.operation);
  }

  /** Executes a write, and retries it while it lacks rights. */
  #writeWithRetries(exchange: Exchange, body: Buffer): void {
    const retries = new RightsRetry();
    // Between two attempts, the body counts as memory of the connection.
    let stopCounting: (() => void) | undefined;
    const catchUpAndRetry = async (timeoutMs: number): Promise<void> => {
      stopCounting = undefined;
      try {
        const fresh = (signal: AbortSignal): Promise<CatchUp> => this.#host.fresh({ timeoutMs, signal });
        retries.reached = (await this.#waitWhileConnected(exchange, body.length, fresh)).reached;
        attempt();
      } catch (error) {
        this.#retryOrFail(exchange, error);
      }
    };
    const giveUp = (error: MerganserError): boolean => {
      if (error.exhausted !== true) return false;
      const regions = durableRegionsOf(exchange.request);
      if (retries.needsWord(error, regions)) void catchUpAndRetry(RIGHTS_MS);
      else this.#retryOrFail(exchange, retries.finalError(error, regions));
      return true;
    };
    const retry = (error: MerganserError): boolean => {
      const mayFailFast = error.code === 'INSUFFICIENT_RIGHTS' && failsFast(exchange.request);
      const timeoutMs = mayFailFast ? retries.catchUpAfter(error) : undefined;
      if (timeoutMs !== undefined) {
        void catchUpAndRetry(timeoutMs);
        return true;
      }
      const pauseMs = retries.pauseAfter(error);
      if (pauseMs === undefined) return giveUp(error);
      stopCounting = this.#host.connectionMemory.chargeConnection(
        exchange.request.socket,
        () => WAIT_BYTES + body.length,
      );
      retries.schedule(this.#host.service.timers, pauseMs, error, attempt);
      return true;
    };
    const write = (): Steps<void> | undefined => this.#executeWrite({ ...exchange, retry }, body);
    const writeLong = (): Steps<void> =>
      this.#longBodies.execute(`a request of ${exchange.request.socket.remoteAddress}`, body.length, write);
    // If an attempt throws, `#retryOrFail` calls `retry`, which sets a timer for the next attempt.
    const attempt = (): void =>
      this.#schedule({ ...exchange, retry }, () => {
        stopCounting?.();
        return body.length > SHORT_BODY_BYTES ? writeLong() : write();
      });
    attempt();
  }

  #executeWrite(exchange: Exchange, body: Buffer): Steps<void> | undefined {
    // Checks the credentials again, because the body may have taken hours to arrive.
    this.#host.service.access.recheckRequest(exchange.request, body);
    const write = new WriteRequest(this.#host.service, exchange.request, exchange.permissions, body);
    // A short write returns its reply. A long write returns a generator that produces the reply.
    const reply = write.execute();
    const confirm = (answer: Answer): void =>
      void (typeof answer === 'function'
        ? this.#replyWhenDecided(exchange, write.copies, answer, body.length)
        : this.#replyWhenDurable(exchange, write.copies, answer));
    if (!isSteps(reply)) {
      confirm(reply);
      return undefined;
    }
    this.#closeWhenCredentialsEnd(exchange);
    return finishWith(reply, confirm);
  }

  async #replyWhenDecided(exchange: Exchange, copies: Durability, decide: Undecided, heldBytes: number): Promise<void> {
    this.#closeWhenCredentialsEnd(exchange);
    try {
      await this.#replyWhenDurable(exchange, copies, await this.#waitWhileConnected(exchange, heldBytes, decide));
    } catch (error) {
      // A take that this node has made returns its amount with the error.
      const { json } = (error instanceof MerganserError ? (error.result as Reply | undefined) : undefined) ?? {};
      if (json === undefined) return this.#retryOrFail(exchange, error);
      sendProblem(exchange.response, 'OUTCOME_UNKNOWN', 504, (error as Error).message, JSON.stringify(json));
    }
  }

  /**
   * Answers a write once it is as durable as `copies` requires. Must be called in the same turn as the write, because
   * `waitForCopies` waits for the node's last write.
   */
  async #replyWhenDurable(exchange: Exchange, copies: Durability, reply: Reply): Promise<void> {
    let body: Uint8Array | undefined;
    try {
      if (reply.isReplayed === true) exchange.response.setHeader(REPLAYED_HEADER, 'true');
      const { status, location, json } = reply;
      body = json === undefined ? undefined : joinBytes(finish(encodeJson(this.#host.connectionMemory, json)));
      // The length counts twice, because the result is held both as a value and as JSON during the wait.
      if (copies !== 0)
        await this.#waitWhileConnected(exchange, 2 * (body?.length ?? 0), (signal) =>
          this.#host.waitForCopies(copies, { timeoutMs: DURABLE_MS, signal }),
        );
      const written = copies === 0 ? this.#host.service.durability.written() : undefined;
      if (written !== undefined) await written;
      if (body === undefined) {
        exchange.response.writeHead(status).end();
        return;
      }
      const headers = location === undefined ? [] : ['location', location];
      send(exchange.response, body, JSON_TYPE, headers, status);
      if (body.length < LONG_ANSWER_BYTES) return;
      const { socket } = exchange.request;
      this.#host.connectionMemory.deliveries.add(socket, () => (socket.destroyed ? 0 : socket.writableLength));
    } catch (error) {
      // The write has happened, so always report TIMEOUT. Any other code would imply that nothing was written, and many
      // clients automatically retry after a 503.
      const { message } = this.#host.service.internalErrors.report(error);
      const detail = `the write is done at this node, but ${message}`;
      if (exchange.response.headersSent) this.#retryOrFail(exchange, new MerganserError('TIMEOUT', detail));
      else sendProblem(exchange.response, 'TIMEOUT', 504, detail, body && new TextDecoder().decode(body));
    }
  }
}

/** The error for a GET with a body. Some databases read a query from it, so ignoring it would return wrong data. */
export function refusalOfBody(): MerganserError {
  return new MerganserError('BAD_ARGUMENT', 'a GET has no body; write the conditions into the address: ?state=queued');
}

function* finishWith(steps: Steps<Answer>, confirm: (answer: Answer) => void): Steps<void> {
  confirm(yield* steps);
}
