/**
 * Executes the requests of each HTTP connection one after the other, as fast as the client takes the answers.
 *
 * A client may send many requests at once (pipelining), and Node.js reports them in the same turn of the event loop. If
 * all were executed in that turn, 64 kB of requests could occupy the node for seconds, and fill its memory with
 * answers. So pipelined requests wait. If too many do, the next one is answered with an error in its turn, and the
 * connection is then closed.
 *
 * The waiting requests of all connections share about `TURN_MS` of each turn. Executing only one per turn would be too
 * slow on a busy node, where turns are long.
 *
 * Invariant: a request is executed only when its response is the next one that the connection sends. For other
 * responses, Node.js does not emit `close` when the connection ends, and the code that cleans up after requests relies
 * on it.
 */
import type { IncomingMessage, RequestListener } from 'node:http';
import type { Socket } from 'node:net';
import { nextTick, performance, setImmediate } from '../runtime/real-time.js';
import { MerganserError } from '../../base/error.js';
import { TURN_MS } from '../runtime/turn-queue.js';
import { sendHeldAnswers } from './held-answers.js';
import { refuse } from './refuse-connection.js';
import { noteProgress, TEXT_BYTES, unfinishedHeadBytes } from '../runtime/private-apis/node/unfinished-head.js';
import { unreadBytes } from '../runtime/private-apis/node/unread-body.js';
import { requestBeingAnswered, stopParser } from '../runtime/private-apis/node/sockets.js';

/** The limit for waiting requests per connection. Each takes some kilobytes, even before it is authenticated. */
const MAX_WAITING = 100;
/** The limit for the URLs and headers of all waiting requests of a connection. */
const MAX_HEAD_BYTES = 256 << 10;
/** Approximate memory for a request with its response. */
const REQUEST_BYTES = 3000;

/** The waiting requests of each connection, with the memory for their URLs and headers. */
const waitingBySocket = new WeakMap<Socket, Map<IncomingMessage, number>>();

/**
 * Returns a listener that calls `execute` for each request once the earlier answers of its connection were sent.
 * @param refused receives the reason for each connection that is closed because too many of its requests wait
 */
export function inOrder(execute: RequestListener, refused: (error: MerganserError) => void): RequestListener {
  const runSoon = turnLimiter();
  return (request, response) => {
    noteProgress(request.socket);
    // Node.js assigns the socket to a response once all earlier responses are sent. So a response that already has its
    // socket need not wait. Any other response waits for its `socket` event, below.
    if (response.socket !== null) return execute(request, response);
    // Flush the short answers that are held back for batching, because this request may be waiting behind one of them.
    sendHeldAnswers();
    const { socket } = request;
    const waiting = waitingBySocket.get(socket) ?? new Map<IncomingMessage, number>();
    waitingBySocket.set(socket, waiting.set(request, headBytes(request)));
    if (isOverLimit(waiting)) {
      const error = tooMany(socket);
      refused(error);
      discardInput(socket);
      return void response.once('socket', () => refuse(socket, 503, error.code, error.message));
    }
    response.once('socket', () => {
      runSoon(() => {
        waiting.delete(request);
        if (socket.destroyed) return;
        // After a refused request, `closeWhenIdle` has given the socket a short idle timeout. Turn it off.
        socket.setTimeout(0);
        execute(request, response);
        sendHeldAnswers();
      });
    });
  };
}

/**
 * Returns a scheduler with a time budget of `TURN_MS` per turn, counted from its first call in that turn. Within the
 * budget, work runs in the next tick. Later work is deferred, so that other connections are served in between.
 */
function turnLimiter(): (work: () => void) => void {
  let endsAt: number | undefined;
  return (work) => {
    if (endsAt === undefined) {
      endsAt = performance.now() + TURN_MS;
      setImmediate(() => (endsAt = undefined));
    }
    if (performance.now() < endsAt) nextTick(work);
    else setImmediate(work);
  };
}

/** Reads on, because closing a socket with unread input would reset it, and the client could lose its answers. */
function discardInput(socket: Socket): void {
  stopParser(socket);
  // A listener of its own takes the socket away from the parser, which must first finish its present bytes.
  nextTick(
    () =>
      void socket
        .removeAllListeners('data')
        .on('data', () => undefined)
        .resume(),
  );
}

function isOverLimit(waiting: ReadonlyMap<IncomingMessage, number>): boolean {
  return waiting.size > MAX_WAITING || [...waiting.values()].reduce((sum, bytes) => sum + bytes) > MAX_HEAD_BYTES;
}

/**
 * The memory for the requests of a connection, in bytes: the one whose head is still arriving, the one that is being
 * answered, and those that wait.
 */
export function requestBytes(socket: Socket): number {
  const beingAnswered = requestBeingAnswered(socket);
  let bytes =
    unfinishedHeadBytes(socket) +
    (beingAnswered === undefined ? 0 : headBytes(beingAnswered) + unreadBytes(beingAnswered));
  for (const [request, head] of waitingBySocket.get(socket) ?? []) bytes += REQUEST_BYTES + head + unreadBytes(request);
  return bytes;
}

/** The memory for the head of a request: its URL and its headers. */
function headBytes({ url = '', rawHeaders }: IncomingMessage): number {
  return rawHeaders.reduce((sum, text) => sum + TEXT_BYTES + text.length, url.length);
}

function tooMany({ remoteAddress }: Socket): MerganserError {
  const limits = `${MAX_WAITING} unanswered requests, or ${MAX_HEAD_BYTES >> 10} kB of their headers`;
  const cause = `refused a request from ${remoteAddress}, and all later ones of its connection, which has more than ${limits}`;
  return new MerganserError('QUEUE_FULL', `${cause}; a client should wait for answers, or open more connections`);
}
