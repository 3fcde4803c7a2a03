/**
 * The listener of a node: one port for HTTP, WebSockets (websockets.ts), Redis clients (frontends/redis) and S3 clients
 * (frontends/s3).
 *
 * It opens before the node serves, so that health checks are answered while the node reads its data folder:
 *
 *   after             HTTP requests
 *   `open`            get 503
 *   `answerJoining`   get 503, except `/livez`; `/readyz` reports why the node is not ready
 *   `serve`           are routed to the endpoints
 *   `retire`          get 503, and no new connections are accepted
 *   `close`           are impossible, because the connections are destroyed
 *
 * While the node serves, the credentials of a request decide which endpoints it reaches (endpoint-access.ts).
 *
 * Requests to host names that are not those of the node are refused, as are those through a proxy while the node has
 * no secret (hosts.ts).
 */
import type { IncomingMessage, RequestListener, Server, ServerResponse } from 'node:http';
import { type AddressInfo, createServer, type Server as TcpServer, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { MerganserError } from '../../base/error.js';
import { type ListenAddress, urlHost } from '../runtime/config.js';
import { OpenFiles } from '../runtime/open-files.js';
import { setImmediate } from '../runtime/real-time.js';
import { isPublicRequest, operatorRefusal } from '../http/endpoint-access.js';
import { AdminRequests } from '../frontends/admin/admin-requests.js';
import type { HttpSource } from '../frontends/admin/routes.js';
import { isDataUrl } from '../http/address.js';
import type { Routed } from '../frontends/rest/requests.js';
import { STARTING_STATUS } from '../cluster/peers/peer-socket.js';
import { refuseCredentials } from '../http/refuse-credentials.js';
import { sendHeldAnswers } from '../http/held-answers.js';
import { type HostRules, Hosts } from '../http/hosts.js';
import { NewConnections } from '../http/new-connections.js';
import { allowPage, Origins } from '../http/origins.js';
import { sendProblem } from '../http/problem.js';
import { inOrder } from '../http/request-order.js';
import { requireMinimumRate } from '../http/slow-bodies.js';
import { bearerOf } from '../access/access-control.js';
import type { Credentials } from '../access/credentials.js';
import { Strangers } from '../access/strangers.js';
import { RefusalLog } from '../http/refusal-log.js';
import type { S3RequestContext } from '../frontends/s3/s3-requests.js';
import { isSigned, hasSignedUrl } from '../frontends/s3/is-signed.js';
import { createHttpServer } from '../http/server.js';
import { closeWhenIdle, endWith, refuse } from '../http/refuse-connection.js';
import { plainRedisAt } from '../http/plain-redis.js';
import { answerSlice, isSliceRequest } from '../http/slice-requests.js';
import { WebSocketEndpoints, type WebSocketHandlers } from './websockets.js';
import type { Login } from '../service/login.js';

export interface ListenerRules extends HostRules {
  /** Origins of web pages that may connect; `*` allows all. */
  readonly allowOrigins?: readonly string[] | undefined;
  /** A further port, on the same host, for Redis clients only. */
  readonly redisPort?: number | undefined;
  readonly globalRedisPort?: number | undefined;
  readonly sentinelPort?: number | undefined;
  readonly plainRedis?: readonly string[] | undefined;
  /** A further port, on the same host, for S3 clients only. */
  readonly s3Port?: number | undefined;
  /** Connections are encrypted only if the credentials contain a certificate. */
  readonly credentials?: Pick<Credentials, 'certificates'>;
  /**
   * The connection limit, which clients share with strangers (unauthenticated connections). Undefined if the node
   * requires no credentials.
   */
  readonly places?: number | undefined;
}

export interface ListenerHandlers extends HttpSource, WebSocketHandlers {
  readonly login: Login;
  /** Answers a request for data. @param refusal the error if the web page that sends it may not connect */
  data(request: IncomingMessage, response: ServerResponse, refusal: MerganserError | undefined, routed?: Routed): void;
  /** The reason why no client can be served now; undefined if the node serves clients. */
  unavailable(): MerganserError | undefined;
  /**
   * Counts an HTTP connection towards the memory budget. Returns a function that stops this before the socket closes.
   */
  connected(socket: Socket): () => void;
  /** Counts the memory of a TLS handshake in the same way. */
  handshake(socket: Socket): () => void;
  /** Answers a request of an S3 client. */
  readonly s3: (request: IncomingMessage, response: ServerResponse, sender: S3RequestContext) => void;
  /** Serves a Redis client. Nothing was read from its connection yet. */
  redis(socket: Socket): void;
  /** Logs the refusal of a host name, origin or connection. The listener filters out repetitions. */
  refused(error: MerganserError): void;
}

/** The timeout for answers of public endpoints, so that unauthenticated clients cannot hold connections open. */
const PUBLIC_TIMEOUT_MS = 60_000;
/**
 * The length of the TCP accept queue, set to the default maximum of Linux. With Node's default of 511, the kernel
 * resets connections if many clients connect to a busy node at once.
 */
const BACKLOG = 4096;

export class Listener {
  readonly address: ListenAddress;
  readonly #server: Server;
  /** The connections for which the protocol has not been detected yet. */
  readonly #newConnections: NewConnections;
  /** The servers for the dedicated Redis and S3 ports. They hand each connection over to `#server`. */
  readonly #dedicatedServers: TcpServer[] = [];
  readonly #s3Port: number | undefined;
  /** Has an entry for each connection whose memory is counted. */
  readonly #stopCountingBySocket = new WeakMap<Socket, () => void>();
  readonly #certificates: Credentials['certificates'];
  readonly #hosts: Hosts;
  readonly #origins: Origins;
  readonly #webSockets: WebSocketEndpoints;
  /** Logs refused requests and connections, without repetitions. */
  readonly #refusals = new RefusalLog(
    (error) => this.#handlers?.refused(error),
    () => performance.now(),
  );
  /** Detects a lack of file descriptors. */
  readonly #openFiles: OpenFiles;
  /** Set by `serve`, and cleared by `retire`. */
  #handlers: ListenerHandlers | undefined;
  /** While `#handlers` is undefined, distinguishes a stopping node (true) from a starting one. */
  #hasServed = false;
  /** The current handler of HTTP requests. `answerJoining`, `serve` and `retire` each replace it. */
  #answer: RequestListener = (_, response) => this.#refuseAsUnavailable(response);
  /**
   * The connections that have requested a WebSocket. The HTTP server no longer tracks them, so `close` destroys them.
   */
  readonly #upgraded = new Set<Duplex>();
  /** Resolves once the address is free; undefined until `retire`. */
  #closed: Promise<void> | undefined;

  private constructor(server: Server, newConnections: NewConnections, host: string, rules: ListenerRules) {
    this.#server = server;
    this.#newConnections = newConnections;
    this.#openFiles = new OpenFiles(server, (error) => this.#refusals.note(error));
    if (rules.places !== undefined) {
      // `Strangers` closes old unauthenticated connections when there are too many, to leave room for clients.
      const strangers = new Strangers(rules.places, (error) => this.#refusals.note(error));
      server.on('connection', (socket: Socket) => strangers.add(socket));
    }
    this.#certificates = rules.credentials?.certificates;
    this.address = { host, port: (server.address() as AddressInfo).port };
    this.#s3Port = rules.s3Port;
    this.#hosts = new Hosts(this.address, rules);
    this.#origins = new Origins(rules.allowOrigins ?? [], () => this.#handlers?.memberUrls() ?? []);
    this.#webSockets = new WebSocketEndpoints({
      hosts: this.#hosts,
      origins: this.#origins,
      refusals: this.#refusals,
    });
    // `inOrder` executes the pipelined requests of a connection one after the other.
    const receive = inOrder(
      (request, response) => this.#execute(request, response),
      (error) => this.#refusals.note(error),
    );
    server.on('request', receive);
    // Emitted in place of `request` for an unknown `Expect` header, which a server may ignore (RFC 9110, section
    // 10.1.1).
    server.on('checkExpectation', receive);
    server.on('checkContinue', (request, response) => {
      // For S3, `100 Continue` is sent later, once the request is authorised, because the body may have gigabytes.
      if (!this.#isS3(request)) response.writeContinue();
      receive(request, response);
    });
    server.on('upgrade', (request, socket, head) => this.#upgrade(request, socket, head));
  }

  /** Hands a request for a WebSocket to its endpoint, or refuses it while the node does not serve. */
  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    socket.on('error', () => socket.destroy());
    this.#upgraded.add(socket);
    socket.once('close', () => this.#upgraded.delete(socket));
    // Stop counting the socket's memory here, because the WebSocket endpoint counts it from now on.
    this.#stopCountingBySocket.get(request.socket)?.();
    if (this.#handlers !== undefined) this.#webSockets.upgrade(request, socket, head, this.#handlers);
    // A distinct status lets a dialling peer tell a starting node from a stopping node or a proxy, which answer 503.
    else if (!this.#hasServed && request.url === '/peer')
      refuse(socket, STARTING_STATUS, 'NOT_READY', 'the node is starting');
    else refuse(socket, 503, 'NOT_READY', 'the node is starting or stopping');
  }

  /**
   * Starts listening. All requests are answered with NOT_READY until `serve` is called. Errors: ADDRESS_IN_USE,
   * BAD_CONFIG.
   */
  static async open(address: ListenAddress, rules: ListenerRules = {}): Promise<Listener> {
    const newConnections = new NewConnections();
    newConnections.allowsPlainRedis = plainRedisAt(rules.plainRedis ?? []);
    // The server detects the protocol of each connection. These callbacks run only after `listener` is assigned below.
    const server = createHttpServer(rules.credentials, newConnections, {
      refused: (error) => listener.#refusals.note(error),
      handshake: (socket) => listener.#handlers?.handshake(socket),
      http: (socket) => listener.#countSocket(socket),
      redis: (socket) => listener.#serveRedis(socket),
    });
    await listen(server, address, '--listen');
    const listener = new Listener(server, newConnections, address.host, rules);
    const { redisPort, globalRedisPort, sentinelPort, s3Port } = rules;
    newConnections.redisPorts = [redisPort, globalRedisPort, sentinelPort];
    // Tell the node when a dialling node claims, in its TLS handshake, that this node is a member of its cluster.
    newConnections.memberDialled = (from) => listener.#handlers?.memberDialled(from);
    if (redisPort !== undefined) await listener.#openPort({ ...address, port: redisPort }, '--redis-port');
    if (globalRedisPort !== undefined)
      await listener.#openPort({ ...address, port: globalRedisPort }, '--global-redis-port');
    if (sentinelPort !== undefined) await listener.#openPort({ ...address, port: sentinelPort }, '--sentinel-port');
    if (s3Port !== undefined) await listener.#openPort({ ...address, port: s3Port }, '--s3-port');
    return listener;
  }

  /**
   * Opens a dedicated port for Redis or S3. A failure closes the whole listener. Errors: ADDRESS_IN_USE, BAD_CONFIG.
   */
  async #openPort(address: ListenAddress, option: string): Promise<void> {
    // Use the same socket options as the HTTP server. Without `noDelay`, an answer can wait for a delayed ACK.
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) =>
      this.#server.emit('connection', socket),
    );
    try {
      await listen(server, address, option);
    } catch (error) {
      await this.close();
      throw error;
    }
    this.#dedicatedServers.push(server);
  }

  /** Checks the host name of a request, and answers it. */
  #execute(request: IncomingMessage, response: ServerResponse): void {
    // An `error` event without a listener would crash the process.
    response.on('error', destroyResponse);
    this.#countSocket(request.socket);
    // Guard against clients that hold a connection open by sending the body very slowly.
    requireMinimumRate(request);
    // Reduce an absolute URL, as clients send it to proxies, to its path and query (RFC 9112, section 3.2.2).
    if (request.url !== undefined && !request.url.startsWith('/'))
      request.url = request.url.replace(/^https?:\/\/[^/?]*/i, '');
    const { headers } = request;
    if (headers.host === undefined && request.httpVersion === '1.1') {
      closeWhenIdle(response);
      return sendProblem(response, 'MALFORMED_MESSAGE', 400, 'the request lacks the header Host');
    }
    const answerS3 = this.#isS3(request) ? this.#handlers?.s3 : undefined;
    const proxyRefusal = this.#hosts.proxyRefusal(headers);
    if (proxyRefusal !== undefined && answerS3 !== undefined) {
      // S3 clients show only the errors of their own format.
      this.#refusals.note(proxyRefusal);
      return answerS3(request, response, { bucket: undefined, refusal: proxyRefusal });
    }
    if (proxyRefusal !== undefined) return this.#refuseRequest(response, proxyRefusal);
    const bucket = answerS3 && this.#hosts.subdomain(headers.host);
    // S3 clients may name the bucket as a subdomain. `subdomain` has then verified the rest of the host already.
    const hostRefusal = bucket === undefined ? this.#hosts.refusal(headers.host) : undefined;
    // A presigned link is its own permission in any page, but only a node with a secret verifies it.
    if (
      answerS3 !== undefined &&
      hostRefusal === undefined &&
      hasSignedUrl(request) &&
      this.#handlers?.access.isOpen === false
    )
      return answerS3(request, response, { bucket, refusal: undefined });
    // Also refuse requests with which a foreign web page embeds content of this node, for example as an image.
    const refusal = hostRefusal ?? this.#origins.embeddingRefusal(headers);
    if (refusal !== undefined) this.#refuseRequest(response, refusal);
    else if (answerS3 === undefined) this.#answer(request, response);
    else answerS3(request, response, { bucket, refusal: this.#loggedOriginRefusal(request) });
  }

  /** Answers health checks until `serve` is called. @param reason why the node is not ready */
  answerJoining(reason: () => string): void {
    this.#answer = (request, response) => {
      const [path, query = ''] = (request.url ?? '').split('?');
      const joining = reason();
      if (path === '/livez') response.end('ok\n');
      else if (path !== '/readyz') this.#refuseAsUnavailable(response, joining);
      else if (!query.includes('verbose')) response.writeHead(503).end(`joining: ${joining}\n`);
      else
        response.writeHead(503, { 'content-type': 'application/json' }).end(JSON.stringify({ ready: false, joining }));
    };
  }

  /** Starts routing requests to the node's endpoints. */
  serve(handlers: ListenerHandlers): void {
    this.#handlers = handlers;
    this.#hasServed = true;
    const admin = new AdminRequests(handlers);
    const route: RequestListener = (request, response) => {
      const { socket } = request;
      if (isDataUrl(request.url ?? '')) return handlers.data(request, response, this.#loggedOriginRefusal(request));
      if (this.#answersPreflightOfBoard(request, response)) return;
      const refusal = operatorRefusal(handlers.access, request);
      if (refusal === undefined) {
        // Uploads and downloads can take hours. They end when their credentials expire or are revoked.
        const unfollow = handlers.access.followRequest(request, 'HTTP request', () => socket.destroy());
        response.once('close', unfollow);
        // Other nodes use slice requests to read and store the parts of large objects.
        if (isSliceRequest(request)) void answerSlice(handlers, request, response);
        else admin.answer('operator', request, response);
      } else if (isPublicRequest(request, refusal)) {
        const cancel = handlers.access.timers.after(PUBLIC_TIMEOUT_MS, () => response.destroy());
        response.once('close', cancel);
        // Also shorten the keep-alive timeout of the connection.
        closeWhenIdle(response);
        admin.answer('public', request, response);
      } else refuseCredentials(request, response, refusal, handlers);
    };
    this.#answer = (request, response) => {
      const { authorization } = request.headers;
      const preparing = authorization === undefined ? undefined : handlers.access.prepare(bearerOf(authorization));
      if (preparing === undefined) return route(request, response);
      const proceed = (): void => {
        if (this.#handlers !== handlers) this.#refuseAsUnavailable(response);
        else if (!request.socket.destroyed) route(request, response);
      };
      preparing.then(proceed).catch(() => response.destroy());
    };
  }

  /** Whether a request comes from an S3 client: it has an AWS signature, or it arrives at the S3 port. */
  #isS3(request: IncomingMessage): boolean {
    return isSigned(request) || (this.#s3Port !== undefined && request.socket.localPort === this.#s3Port);
  }

  /**
   * Counts a connection towards the memory budget. Idempotent. It is also called for each request, to catch connections
   * that were opened before `serve`.
   */
  #countSocket(socket: Socket): void {
    if (this.#handlers === undefined || this.#stopCountingBySocket.has(socket)) return;
    this.#stopCountingBySocket.set(socket, this.#handlers.connected(socket));
  }

  #serveRedis(socket: Socket): void {
    if (this.#handlers !== undefined) this.#handlers.redis(socket);
    else endWith(socket, '-LOADING the node is starting or stopping\r\n');
  }

  /** Warnings for the node's status about a lack of file descriptors. */
  problems(): string[] {
    return this.#openFiles.problems();
  }

  get url(): string {
    return `${this.#certificates?.isRequired === true ? 'https' : 'http'}://${urlHost(this.address)}`;
  }

  /** Stops accepting connections. Existing ones stay open, but new HTTP requests on them get NOT_READY. */
  retire(): void {
    this.#handlers = undefined;
    this.#answer = (_, response) => this.#refuseAsUnavailable(response);
    this.#closed ??= Promise.all([this.#server, ...this.#dedicatedServers].map(closeServer)).then(() => undefined);
  }

  /** Destroys all HTTP and WebSocket connections that are still open. Resolves once the address is free. */
  async close(): Promise<void> {
    this.retire();
    this.#newConnections.destroy();
    // Short answers are batched until the end of the event loop's round. Flush them before their sockets are destroyed.
    sendHeldAnswers();
    // An answer whose result is known, such as that of `leave`, takes some ticks to reach its socket.
    await new Promise((resolve) => setImmediate(resolve));
    this.#server.closeAllConnections();
    for (const socket of this.#upgraded) socket.destroy();
    await this.#closed;
  }

  /** Answers with 503 before `serve` and after `retire`. Allowed origins get CORS headers, so that pages can retry. */
  #refuseAsUnavailable(response: ServerResponse, reason = 'the node is starting or stopping'): void {
    const { origin, host } = response.req.headers;
    if (origin !== undefined && this.#origins.refusal(origin, host) === undefined) allowPage(response, origin);
    sendProblem(response, 'NOT_READY', 503, reason);
  }

  /** A board that continues at this node asks it whether its figures are complete. Sets the CORS headers for that. */
  #answersPreflightOfBoard({ url, method, headers }: IncomingMessage, response: ServerResponse): boolean {
    const { origin, host } = headers;
    if (url !== '/console/cluster' || origin === undefined || this.#origins.refusal(origin, host) !== undefined)
      return false;
    allowPage(response, origin);
    if (method === 'OPTIONS') response.writeHead(204).end();
    return method === 'OPTIONS';
  }

  /** Returns an error if the request's origin is not allowed. Also logs it, because browsers hide it from the page. */
  #loggedOriginRefusal({ headers }: IncomingMessage): MerganserError | undefined {
    const refusal = this.#origins.refusal(headers.origin, headers.host);
    if (refusal !== undefined) this.#refusals.note(refusal);
    return refusal;
  }

  #refuseRequest(response: ServerResponse, refusal: MerganserError): void {
    this.#refusals.note(refusal);
    closeWhenIdle(response);
    sendProblem(response, refusal.code, 403, refusal.message);
  }
}

function destroyResponse(this: ServerResponse): void {
  this.destroy();
}

/** Errors: ADDRESS_IN_USE, BAD_CONFIG. @param option the command-line option that the error recommends */
async function listen(server: TcpServer, { host, port }: ListenAddress, option: string): Promise<void> {
  try {
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      // Without `exclusive`, the workers of a Node.js cluster would share the address, each with a store of its own.
      // Without a host, Node.js listens on all addresses of IPv6 and IPv4, or only on the latter if IPv6 is turned off.
      server.listen({ port, host: host === '::' ? undefined : host, exclusive: true, backlog: BACKLOG }, () =>
        resolve(),
      );
    });
  } catch (error) {
    throw listenError(error as NodeJS.ErrnoException, { host, port }, option);
  }
}

/** Closes a server. Resolves once its connections have ended. */
async function closeServer(server: TcpServer): Promise<void> {
  await new Promise<void>((resolve) => server.close(() => resolve()));
}

function listenError(error: NodeJS.ErrnoException, address: ListenAddress, option: string): MerganserError {
  const where = urlHost(address);
  if (error.code === 'EADDRINUSE') {
    return new MerganserError(
      'ADDRESS_IN_USE',
      `${where} is in use: is another node running? Stop it, or choose another address with ${option}`,
    );
  }
  return new MerganserError('BAD_CONFIG', `cannot listen on ${where}: ${error.message}`);
}
