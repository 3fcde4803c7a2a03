/**
 * The listener of a node: one port for HTTP, WebSockets (websockets.ts), Redis clients (../redis) and S3 clients
 * (../s3).
 *
 * It opens before the node serves, so that health checks are answered while the node reads its data folder. Once
 * `serve` is called, the credentials of a request decide which endpoints it reaches:
 *
 *   data (data/requests.ts)             everyone with the permission for the key
 *   status, history and metrics         the permission `monitor`
 *   all others                          the permission `admin`
 *   health checks and the console page  everyone. A node must not be restarted because the token of its supervisor ends
 *
 * Requests to host names that are not those of the node are refused (hosts.ts).
 */
import type { IncomingMessage, RequestListener, Server, ServerResponse } from 'node:http';
import { type AddressInfo, createServer, type Server as TcpServer, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { getRequestListener } from '@hono/node-server';
import type { Hono } from 'hono';
import { MerganserError } from '../../base/error.js';
import { type ListenAddress, urlHost } from '../config.js';
import { OpenFiles } from '../open-files.js';
import { httpApp, type HttpSource, publicApp } from './routes.js';
import { administrativeAction } from './audit.js';
import { isDataUrl } from './data/address.js';
import { STARTING_STATUS } from '../peers/peer-socket.js';
import { refuseCredentials } from './refuse-credentials.js';
import { sendHeldAnswers } from './held-answers.js';
import { type HostRules, Hosts } from './hosts.js';
import { NewConnections } from './new-connections.js';
import { allowPage, Origins } from './origins.js';
import { problem, sendProblem } from './problem.js';
import { inOrder } from './request-order.js';
import { requireMinimumRate } from './slow-bodies.js';
import type { Credentials } from '../access/credentials.js';
import type { AccessControl } from '../access/access-control.js';
import { Strangers } from '../access/strangers.js';
import { RefusalLog } from './refusal-log.js';
import type { S3Sender } from '../s3/s3-requests.js';
import { isSigned } from '../s3/is-signed.js';
import { closeWhenIdle, createHttpServer, endWith, refuse } from './server.js';
import { answerSlice, isSliceRequest } from './slice-requests.js';
import { WebSocketEndpoints, type WebSocketHandlers } from './websockets.js';

export interface ListenerRules extends HostRules {
  /** Origins of web pages that may connect; `*` allows all. */
  readonly allowOrigins?: readonly string[] | undefined;
  /** A further port, on the same host, for Redis clients only. */
  readonly redisPort?: number | undefined;
  /** A further port, on the same host, for S3 clients only. */
  readonly s3Port?: number | undefined;
  /** Connections are encrypted only if the credentials contain a certificate. */
  readonly credentials?: Pick<Credentials, 'certificates' | 'renewed'>;
  /** The number of connections that clients and strangers share; undefined if the node requires no credentials. */
  readonly places?: number | undefined;
}

export interface ListenerHandlers extends HttpSource, WebSocketHandlers {
  /** Answers a request for data. @param refusal the error if the web page that sends it may not connect */
  data(request: IncomingMessage, response: ServerResponse, refusal: MerganserError | undefined): void;
  /** The reason why no client can be served now. */
  unavailable(): MerganserError | undefined;
  /** Counts the memory of an HTTP connection. Returns a function that stops the counting early. */
  connected(socket: Socket): () => void;
  /** Counts the memory of a TLS handshake in the same way. */
  handshake(socket: Socket): () => void;
  /** Answers a request of an S3 client. */
  readonly s3: (request: IncomingMessage, response: ServerResponse, sender: S3Sender) => void;
  /** Serves a Redis client. Nothing was read from its connection yet. */
  redis(socket: Socket): void;
  /** Reports a refused host or page; called once for each. */
  refused(error: MerganserError): void;
}

/** How long an answer of a public endpoint may take, so that strangers cannot keep connections. */
const STRANGER_LIMIT_MS = 60_000;
/**
 * The connections that may wait until the node accepts them; Linux allows this many by default. With the 511 of
 * Node.js, the system resets some if many clients connect to a busy node at once.
 */
const BACKLOG = 4096;

export class Listener {
  readonly address: ListenAddress;
  readonly #server: Server;
  readonly #newConnections: NewConnections;
  /** The ports for Redis and S3 clients only. Their connections continue at `#server`. */
  readonly #furtherServers: TcpServer[] = [];
  readonly #s3Port: number | undefined;
  /** The connections whose memory is counted, with the function that stops the counting. */
  readonly #countedSockets = new WeakMap<Socket, () => void>();
  readonly #certificates: Credentials['certificates'];
  readonly #hosts: Hosts;
  readonly #origins: Origins;
  readonly #webSockets: WebSocketEndpoints;
  readonly #refusals = new RefusalLog(
    (error) => this.#handlers?.refused(error),
    () => performance.now(),
  );
  readonly #openFiles: OpenFiles;
  #handlers: ListenerHandlers | undefined;
  #hasServed = false;
  /** Answers HTTP requests. Replaced when the node begins and ends to serve. */
  #answer: RequestListener = (_, response) => this.#refuseAsUnavailable(response);
  /** The connections that have requested a WebSocket. The HTTP server no longer closes them. */
  readonly #upgraded = new Set<Duplex>();
  /** Resolves once the address is free; undefined until `retire`. */
  #closed: Promise<void> | undefined;

  private constructor(server: Server, newConnections: NewConnections, host: string, rules: ListenerRules) {
    this.#server = server;
    this.#newConnections = newConnections;
    this.#openFiles = new OpenFiles(server, (error) => this.#refusals.note(error));
    if (rules.places !== undefined) {
      const strangers = new Strangers(rules.places, (error) => this.#refusals.note(error));
      server.on('connection', (socket: Socket) => strangers.add(socket));
    }
    this.#certificates = rules.credentials?.certificates;
    this.address = { host, port: (server.address() as AddressInfo).port };
    this.#s3Port = rules.s3Port;
    this.#hosts = new Hosts(this.address, rules);
    this.#origins = new Origins(rules.allowOrigins ?? []);
    this.#webSockets = new WebSocketEndpoints({
      hosts: this.#hosts,
      origins: this.#origins,
      refusals: this.#refusals,
    });
    const receive = inOrder(
      (request, response) => this.#execute(request, response),
      (error) => this.#refusals.note(error),
    );
    server.on('request', receive);
    // Emitted in place of `request` for an unknown `Expect` header, which a server may ignore (RFC 9110, section
    // 10.1.1).
    server.on('checkExpectation', receive);
    server.on('checkContinue', (request, response) => {
      // S3 clients are asked for a body after the checks of their request: a refused one may have gigabytes.
      if (!this.#isS3(request)) response.writeContinue();
      receive(request, response);
    });
    server.on('upgrade', (request, socket, head) => {
      socket.on('error', () => socket.destroy());
      this.#upgraded.add(socket);
      socket.once('close', () => this.#upgraded.delete(socket));
      // Stops counting the connection as one of HTTP, because the endpoint of a WebSocket counts its memory.
      this.#countedSockets.get(request.socket)?.();
      if (this.#handlers !== undefined) this.#webSockets.upgrade(request, socket, head, this.#handlers);
      else if (!this.#hasServed && request.url === '/peer')
        refuse(socket, STARTING_STATUS, 'NOT_READY', 'the node is starting');
      else refuse(socket, 503, 'NOT_READY', 'the node is starting or stopping');
    });
  }

  /**
   * Starts listening. All requests are answered with NOT_READY until `serve` is called. Errors: ADDRESS_IN_USE,
   * BAD_CONFIG.
   */
  static async open(address: ListenAddress, rules: ListenerRules = {}): Promise<Listener> {
    const newConnections = new NewConnections();
    const server = createHttpServer(rules.credentials, newConnections, {
      refused: (error) => listener.#refusals.note(error),
      handshake: (socket) => listener.#handlers?.handshake(socket),
      http: (socket) => listener.#countSocket(socket),
      redis: (socket) => listener.#serveRedis(socket),
    });
    await listen(server, address, '--listen');
    const listener = new Listener(server, newConnections, address.host, rules);
    const { redisPort, s3Port } = rules;
    newConnections.redisPort = redisPort;
    newConnections.memberDialled = (from) => listener.#handlers?.memberDialled(from);
    if (redisPort !== undefined) await listener.#openPort({ ...address, port: redisPort }, '--redis-port');
    if (s3Port !== undefined) await listener.#openPort({ ...address, port: s3Port }, '--s3-port');
    return listener;
  }

  /** Errors: ADDRESS_IN_USE, BAD_CONFIG. The listener is then closed. */
  async #openPort(address: ListenAddress, option: string): Promise<void> {
    // As at the HTTP server itself. Without `noDelay`, the end of an answer can wait for the client's delayed ACK.
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) =>
      this.#server.emit('connection', socket),
    );
    try {
      await listen(server, address, option);
    } catch (error) {
      await this.close();
      throw error;
    }
    this.#furtherServers.push(server);
  }

  /** Checks the host name of a request, and answers it. */
  #execute(request: IncomingMessage, response: ServerResponse): void {
    // Otherwise, an error of one response would end the process.
    response.on('error', destroyResponse);
    this.#countSocket(request.socket);
    requireMinimumRate(request);
    // Clients of a proxy send the whole address, of which only the path is needed (RFC 9112, section 3.2.2).
    if (request.url?.startsWith('/') === false) request.url = request.url.replace(/^https?:\/\/[^/?]*/i, '');
    const { headers } = request;
    if (headers.host === undefined && request.httpVersion === '1.1') {
      closeWhenIdle(response);
      return sendProblem(response, 'MALFORMED_MESSAGE', 400, 'the request lacks the header Host');
    }
    const answerS3 = this.#isS3(request) ? this.#handlers?.s3 : undefined;
    const bucket = answerS3 && this.#hosts.subdomain(headers.host);
    // A host with a bucket in it ends with a name of this node, so it needs no further check.
    const hostRefusal = bucket === undefined ? this.#hosts.refusal(headers.host) : undefined;
    const refusal = hostRefusal ?? this.#origins.embeddingRefusal(headers);
    if (refusal !== undefined) this.#refuseRequest(response, refusal);
    else if (answerS3 === undefined) this.#answer(request, response);
    else answerS3(request, response, { bucket, refusal: this.#originRefusal(request) });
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

  /** Starts to serve. */
  serve(handlers: ListenerHandlers): void {
    this.#handlers = handlers;
    this.#hasServed = true;
    const answerOperator = responder(httpApp(handlers));
    const answerStranger = responder(publicApp(handlers));
    this.#answer = (request, response) => {
      const { socket } = request;
      if (isDataUrl(request.url ?? '')) return handlers.data(request, response, this.#originRefusal(request));
      const refusal = operatorRefusal(handlers.access, request);
      if (refusal === undefined) {
        // Uploads and downloads can take hours. They end when their credentials expire or are revoked.
        const unfollow = handlers.access.followRequest(request, 'HTTP request', () => socket.destroy());
        response.once('close', unfollow);
        if (isSliceRequest(request)) void answerSlice(handlers, request, response);
        else answerOperator(request, response);
      } else if (isPublicRequest(request, refusal)) {
        const cancel = handlers.access.timers.after(STRANGER_LIMIT_MS, () => response.destroy());
        response.once('close', cancel);
        closeWhenIdle(response);
        answerStranger(request, response);
      } else refuseCredentials(request, response, refusal, handlers, handlers.unavailable());
    };
  }

  /** Whether a request comes from an S3 client: it is signed, or it arrives at the port for them. */
  #isS3(request: IncomingMessage): boolean {
    return isSigned(request) || (this.#s3Port !== undefined && request.socket.localPort === this.#s3Port);
  }

  /** Begins to count the memory of a connection, once. For one opened before `serve`, at its next request. */
  #countSocket(socket: Socket): void {
    if (this.#handlers === undefined || this.#countedSockets.has(socket)) return;
    this.#countedSockets.set(socket, this.#handlers.connected(socket));
  }

  #serveRedis(socket: Socket): void {
    if (this.#handlers !== undefined) this.#handlers.redis(socket);
    else endWith(socket, '-LOADING the node is starting or stopping\r\n');
  }

  /** Problems for the operator. */
  problems(): string[] {
    return this.#openFiles.problems();
  }

  get url(): string {
    return `${this.#certificates?.isRequired === true ? 'https' : 'http'}://${urlHost(this.address)}`;
  }

  /** Accepts no more connections. Open ones continue. */
  retire(): void {
    this.#handlers = undefined;
    this.#answer = (_, response) => this.#refuseAsUnavailable(response);
    this.#closed ??= Promise.all([this.#server, ...this.#furtherServers].map(closeServer)).then(() => undefined);
  }

  /** Resolves once the address is free. Breaks the WebSockets that are still open, such as refused ones. */
  async close(): Promise<void> {
    this.retire();
    this.#newConnections.destroy();
    sendHeldAnswers();
    this.#server.closeAllConnections();
    for (const socket of this.#upgraded) socket.destroy();
    await this.#closed;
  }

  /** Answers requests before `serve` and after `retire`. Allowed pages may read the answer, so that they try again. */
  #refuseAsUnavailable(response: ServerResponse, reason = 'the node is starting or stopping'): void {
    const { origin, host } = response.req.headers;
    if (origin !== undefined && this.#origins.refusal(origin, host) === undefined) allowPage(response, origin);
    sendProblem(response, 'NOT_READY', 503, reason);
  }

  /** Returns the error for a page that may not send requests, and logs it, because browsers hide it from the page. */
  #originRefusal({ headers }: IncomingMessage): MerganserError | undefined {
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

/** Lets an application of Hono answer requests. */
function responder(app: Hono): RequestListener {
  const answer = getRequestListener(app.fetch, {
    overrideGlobalObjects: false,
    // Used for requests without a host, such as the health checks of HAProxy, which use HTTP/1.0.
    hostname: 'localhost',
    errorHandler: () => problem('MALFORMED_MESSAGE', 400, 'the request cannot be read'),
  });
  return (request, response) => void answer(request, response).catch(() => response.destroy());
}

const HEALTH_CHECKS: ReadonlySet<string> = new Set(['/livez', '/readyz', '/healthz']);
/** The paths for which the permission `monitor` is enough. */
const MONITORED: ReadonlySet<string> = new Set([...HEALTH_CHECKS, '/status', '/history', '/metrics']);

/** The reason why the sender of a request may not use an endpoint for operators; undefined if it may. */
function operatorRefusal(access: AccessControl, request: IncomingMessage): MerganserError | undefined {
  try {
    const permissions = access.identifyRequest(request);
    if (isReadOf(request, MONITORED)) permissions.checkMonitor();
    else permissions.checkAdmin();
    return undefined;
  } catch (error) {
    return error as MerganserError;
  }
}

/**
 * Whether a request reads one of these paths. Hono chooses the endpoint by the whole URL, with the host. Its path must
 * be the same, so that a request with a strange host cannot reach another endpoint than the one that was checked.
 */
function isReadOf({ method, url = '', headers }: IncomingMessage, paths: ReadonlySet<string>): boolean {
  const path = url.split('?')[0] as string;
  if ((method !== 'GET' && method !== 'HEAD') || !paths.has(path)) return false;
  const routed = `http://${headers.host ?? 'localhost'}${path}`;
  return URL.canParse(routed) && new URL(routed).pathname === path;
}

/**
 * Whether to answer a refused request with the public endpoints: it is a health check, or it has no credentials and
 * requests no administrative action.
 */
function isPublicRequest(request: IncomingMessage, { code }: MerganserError): boolean {
  const { method, url, headers } = request;
  const isAnonymous = code === 'NOT_AUTHENTICATED' && headers.authorization === undefined;
  return isReadOf(request, HEALTH_CHECKS) || (isAnonymous && administrativeAction(method, url) === undefined);
}

/** Errors: ADDRESS_IN_USE, BAD_CONFIG. @param option the command-line option that the error recommends */
async function listen(server: TcpServer, { host, port }: ListenAddress, option: string): Promise<void> {
  try {
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      // Without `exclusive`, the workers of a Node.js cluster would share the address, each with a store of its own.
      server.listen({ port, host, exclusive: true, backlog: BACKLOG }, () => resolve());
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
