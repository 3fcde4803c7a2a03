/**
 * Sends HTTP requests to nodes, for the command line and for other nodes. An administrator never sends the cluster's
 * secret, only a proof that is bound to the TLS keys of one connection. So the credentials and the body are created
 * only once the connection is open.
 *
 * `fetch` cannot be used: it hides these keys, and with TLS it accepts only certificates of public authorities.
 *
 * The server is not trusted, because an attacker may have taken over the address of a node. No answer may crash this
 * process or fill its memory.
 */
import { type Agent, type IncomingMessage, type OutgoingMessage, request as sendPlain } from 'node:http';
import { request as sendEncrypted } from 'node:https';
import type { LookupFunction, Socket } from 'node:net';
import { pipeline, Readable } from 'node:stream';
import type { ConnectionOptions } from 'node:tls';
import { channelId } from '../access/channel.js';
import { DIAL_OPTIONS } from '../../base/name-lookup.js';

/** TCP keep-alive starts after this idle time. Without it, a download from a vanished machine would hang forever. */
const KEEP_ALIVE_AFTER_MS = 15_000;
/** The status of an answer without a body. */
const NO_CONTENT = 204;

export type RequestBody = string | AsyncIterable<Uint8Array> | undefined;

export interface NodeRequest {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** The content, or a function that returns it for the connection of the request. */
  readonly body?: RequestBody | readonly Uint8Array[] | ((socket: Socket) => string);
  readonly signal?: AbortSignal;
  /** A connection pool. Without it, each request opens its own connection. */
  readonly agent?: Agent;
  /** Finds the IP addresses of the name in the URL. */
  readonly lookup?: LookupFunction;
  /** Receives the connection of the request, before it is open. */
  readonly onSocket?: (socket: Socket) => void;
  /** Called for each interim answer, such as `102 Processing`. */
  readonly onInterim?: () => void;
  /**
   * Returns the `Authorization` header, or undefined to send none.
   * @param channel identifies the open connection (access/channel.ts)
   * @param body the content of the request; undefined if there is none, or if it is an array of pieces
   */
  readonly authorise: (channel: string, body: RequestBody) => string | undefined;
}

type TlsSource = () => ConnectionOptions | Promise<ConnectionOptions>;

/**
 * Sends a request. Errors: those of the connection, and the reason of the signal.
 * @param tls returns the options for encrypted connections
 */
export async function requestNode(url: URL, request: NodeRequest, tls: TlsSource): Promise<Response> {
  const answer = await sendToNode(url, request, tls);
  try {
    return responseOf(answer, request.signal);
  } catch {
    answer.destroy();
    throw new Error(`the server has answered with the status ${answer.statusCode}, as no node does`);
  }
}

/** Sends a GET without credentials to a node on this machine. Unlike `fetch`, it never uses a proxy. */
export function readLocalNode(url: string, withinMs: number): Promise<Response> {
  return requestNode(new URL(url), { signal: AbortSignal.timeout(withinMs), authorise: () => undefined }, () => ({}));
}

/** Like `requestNode`, with the answer as a stream of Node.js, which is faster. */
export async function sendToNode(url: URL, nodeRequest: NodeRequest, tls: TlsSource): Promise<IncomingMessage> {
  const { authorise, body, signal, onSocket, onInterim, agent = false, ...rest } = nodeRequest;
  const isEncrypted = url.protocol === 'https:';
  const options = { ...DIAL_OPTIONS, ...rest, ...(isEncrypted && (await tls())), ...(signal && { signal }), agent };
  return new Promise((resolve, reject) => {
    let isAnswered = false;
    const request = (isEncrypted ? sendEncrypted : sendPlain)(url, options, (answer) => {
      isAnswered = true;
      resolve(answer);
    });
    // If the server switches to another protocol, the request closes without an error event.
    request.once('close', () => reject(new Error('the server has closed the connection without an answer')));
    request.on('error', (error) => {
      if (signal?.aborted === true) reject(signal.reason as Error);
      // The server has closed a pooled connection while it was idle. Retry on another connection.
      else if (request.reusedSocket && !isAnswered) resolve(sendToNode(url, nodeRequest, tls));
      else reject(error);
    });
    if (onInterim !== undefined) request.on('information', onInterim);
    request.setSocketKeepAlive(true, KEEP_ALIVE_AFTER_MS);
    /** Sends the credentials and the body. Called once the connection is open. */
    const send = (socket: Socket): void => {
      const content = typeof body === 'function' ? body(socket) : body;
      const authorization = authorise(channelId(socket), isInPieces(content) ? undefined : content);
      if (authorization !== undefined) request.setHeader('authorization', authorization);
      // A server that closes the connection after an early refusal resets it, and the refusal is lost.
      if (typeof content === 'object') request.setHeader('connection', 'keep-alive');
      if (typeof content !== 'object') request.end(content);
      else if (isInPieces(content)) endWithPieces(request, content);
      // The callback ignores errors of the body: they destroy the request, which reports them.
      else pipeline(Readable.from(content), request, () => undefined);
    };
    request.once('socket', (socket) => {
      onSocket?.(socket);
      if (request.reusedSocket) send(socket);
      else socket.once(isEncrypted ? 'secureConnect' : 'connect', () => send(socket));
    });
  });
}

function isInPieces(body: RequestBody | readonly Uint8Array[]): body is readonly Uint8Array[] {
  return Array.isArray(body);
}

/**
 * Sends the pieces as the body of a request or response, without concatenating them. Sets `Content-Length`, so that the
 * other node reserves no more memory than it needs.
 */
export function endWithPieces(message: OutgoingMessage, pieces: readonly Uint8Array[]): void {
  const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
  message.setHeader('content-length', length);
  for (const piece of pieces) message.write(piece);
  message.end();
}

/**
 * Wraps an answer in a web `Response`, with backpressure on the body. After an abort, reading the body throws the
 * reason of `signal`. Throws for a status that `Response` does not accept.
 */
function responseOf(answer: IncomingMessage, signal: AbortSignal | undefined): Response {
  const headers = Object.entries(answer.headers).map(([name, value]): [string, string] => [name, String(value)]);
  const status = answer.statusCode ?? 500;
  // `Response` refuses a body with this status, even an empty one.
  if (status === NO_CONTENT) return new Response(null, { status, headers });
  // Convert by hand, because "Readable.toWeb" would read thousands of chunks ahead.
  const chunks = answer[Symbol.asyncIterator]() as AsyncIterator<Buffer, undefined>;
  const content = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const { value } = await chunks.next().catch((error: unknown) => {
        signal?.throwIfAborted();
        throw error;
      });
      if (value === undefined) controller.close();
      else controller.enqueue(value);
    },
    cancel: () => void answer.destroy(),
  });
  return new Response(content, { status, headers });
}
