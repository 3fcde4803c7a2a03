/**
 * The HTTP data API of a node with partitions. The router authenticates a request, receives its body, and finds its
 * destination (destination.ts). Then:
 *
 *   a partition at this node       its copy answers directly
 *   a partition at another node    forwarder.ts
 *   all partitions                 fan-out.ts
 *   an event stream                routed-stream.ts
 *
 * The node's own handlers get only blobs, and requests that they answer without the store.
 */
import { setMaxListeners } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { MerganserError } from '../../../base/error.js';
import type { Permissions } from '../../access/permissions.js';
import { type Address, addressIn, takeWatch } from '../../http/address.js';
import { isBlobUrl } from '../../frontends/rest/blobs.js';
import { readBody } from '../../frontends/rest/request-body.js';
import { refusalOfBody, WAIT_BYTES } from '../../frontends/rest/requests.js';
import type { ListenerHandlers } from '../../assembly/listener.js';
import { allowPage } from '../../http/origins.js';
import { EVENTS_TYPE, sendError } from '../../http/problem.js';
import { sendRefusedLogin } from '../../http/refuse-credentials.js';
import { answerCopyRequest } from '../copy-requests.js';
import type { Partitions } from '../partitions.js';
import { type Call, isRead, passedHeaders, relay } from './call.js';
import { type Destination, destinationOf, partitionOfTransaction } from './destination.js';
import { FanOut } from './fan-out.js';
import { Forwarder } from './forwarder.js';
import { RoutedStream } from './routed-stream.js';
import { RefusedLogin } from '../../service/login.js';
import { withoutStack } from '../../../base/shared-error.js';

const CALL_ENDED = withoutStack(new MerganserError('DISCONNECTED', 'the client has closed its connection'));

export class DataRouter {
  readonly #partitions: Partitions;
  readonly #handlers: ListenerHandlers;
  readonly #forwarder: Forwarder;
  readonly #fanOut: FanOut;

  /** @param handlers those of the node itself */
  constructor(partitions: Partitions, handlers: ListenerHandlers) {
    this.#partitions = partitions;
    this.#handlers = handlers;
    this.#forwarder = new Forwarder(partitions);
    this.#fanOut = new FanOut(this.#forwarder);
  }

  readonly answer: ListenerHandlers['data'] = (request, response, refusal) => {
    const handlers = this.#handlers;
    if (refusal === undefined && answerCopyRequest(this.#partitions, handlers, request, response)) return;
    if ((refusal ?? handlers.unavailable()) !== undefined || request.method === 'OPTIONS' || isBlobUrl(request.url))
      return handlers.data(request, response, refusal);
    if (request.headers.origin !== undefined) allowPage(response, request.headers.origin);
    const permissions = handlers.login.withHeaders(request);
    if (permissions instanceof RefusedLogin) return sendRefusedLogin(response, permissions, handlers.access.timers);
    try {
      const address = addressIn(request.url as string);
      if (isRead(request)) this.#read(response, address);
      else this.#write(response, address, permissions).catch((error: unknown) => this.#fail(response, error));
    } catch (error) {
      this.#fail(response, error);
    }
  };

  #read(response: ServerResponse, address: Address): void {
    const { headers, method } = response.req;
    if (Number(headers['content-length'] ?? 0) > 0) throw refusalOfBody();
    const destination = destinationOf(this.#partitions, response.req, address);
    const throttleMs = takeWatch(address.parameters);
    const isLive = throttleMs !== undefined || headers.accept === EVENTS_TYPE;
    if (!isLive || address.resource === 'backing') return this.#dispatch(response, address, destination);
    const isSingle = typeof destination === 'number';
    if (method === 'HEAD') return this.#dispatch(response, address, isSingle ? destination : 0);
    this.#run(response, undefined, (call) => {
      const stream = new RoutedStream(this.#forwarder, call);
      if (isSingle) return stream.relay(destination);
      if (address.resource !== 'changes') return stream.merge(address, throttleMs);
      return stream.changes(address, throttleMs);
    });
  }

  async #write(response: ServerResponse, address: Address, permissions: Permissions): Promise<void> {
    const partitions = this.#partitions;
    const request = response.req;
    const body = await readBody(request, partitions.host.connectionMemory);
    if (address.resource !== 'transaction' || request.method !== 'POST')
      return this.#dispatch(response, address, destinationOf(partitions, request, address), body);
    permissions.checkAny(['read', 'write', 'delete']);
    this.#dispatch(response, address, await partitionOfTransaction(partitions, request, body), body);
  }

  #dispatch(response: ServerResponse, address: Address, destination: Destination, body?: Buffer): void {
    if (typeof destination !== 'number')
      return this.#run(response, body, (call) => this.#fanOut[destination](call, address));
    const forwarder = this.#forwarder;
    const { self } = this.#partitions;
    const copy = this.#partitions.local(destination);
    const redirect = (): void =>
      this.#run(response, body, async ({ message }) => relay(await forwarder.send(destination, message), response));
    if (copy === undefined || !forwarder.isUpToDate(destination, self)) return redirect();
    forwarder.noteUse(destination, self);
    copy.handlers.data(response.req, response, undefined, { body, redirect });
  }

  /** Runs `work` for a client. It counts as memory of the connection, and ends with the connection or its credentials. */
  #run(response: ServerResponse, body: Buffer | undefined, work: (call: Call) => Promise<void>): void {
    const { access, connectionMemory } = this.#partitions.host;
    const request: IncomingMessage = response.req;
    const { socket, method, url: path = '' } = request;
    if (socket.destroyed) return;
    const ended = new AbortController();
    setMaxListeners(0, ended.signal);
    const message = { method, path, headers: passedHeaders(request), body, signal: ended.signal };
    const call = { request, response, message, heldBytes: 2 * WAIT_BYTES + (body?.length ?? 0) };
    response.once(
      'close',
      connectionMemory.chargeConnection(socket, () => call.heldBytes),
    );
    response.once(
      'close',
      access.followRequest(request, 'HTTP request', () => socket.destroy()),
    );
    response.once('close', () => ended.abort(CALL_ENDED));
    const checkAndWork = async (): Promise<void> => {
      // The copy cannot check the body against the client's proof, because it gets a proof of this node.
      access.recheckRequest(request, body ?? '');
      await work(call);
    };
    checkAndWork().catch((error: unknown) => this.#fail(response, error));
  }

  #fail(response: ServerResponse, error: unknown): void {
    const reported = this.#handlers.reportError(error);
    if (response.headersSent) response.destroy();
    else sendError(response, reported);
  }
}
