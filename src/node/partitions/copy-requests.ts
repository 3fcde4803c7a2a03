/**
 * Answers the requests of node-requests.ts: greetings, and `/v1/partitions/NUMBER/PATH`, which the copy of that
 * partition answers as a node would answer `/PATH`. Only administrators, and nodes on behalf of their clients, may
 * address a copy. A copy answers only requests for keys: its node keeps the blobs, and decides when it drains or leaves.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { MerganserError } from '../../base/error.js';
import { isDataUrl } from '../http/address.js';
import { isBlobUrl } from '../frontends/rest/blobs.js';
import type { ListenerHandlers } from '../assembly/listener.js';
import { sendProblem } from '../http/problem.js';
import { refuseCredentials } from '../http/refuse-credentials.js';
import { COPY_HEADER } from './http/call.js';
import { answerCatchUp, SOURCES_HEADER } from './http/catch-up.js';
import { GREETING_HEADER, GREETING_PATH, greetingProofs } from './node-connection.js';
import type { Partitions } from './partitions.js';

/** The status for a request to a copy that this node lacks. */
const MISDIRECTED = 421;
const COPY_PATH = /^\/v1\/partitions\/(\d+)(\/.*)$/s;

/** The connections of other nodes. */
const greeted = new WeakSet<Socket>();

/** Returns false, and does nothing, if the request is of another kind. @param handlers those of the node itself */
export function answerCopyRequest(
  partitions: Partitions,
  handlers: ListenerHandlers,
  request: IncomingMessage,
  response: ServerResponse,
): boolean {
  const { url = '', socket, headers } = request;
  const [, partition, path = ''] = COPY_PATH.exec(url) ?? [];
  if (partition === undefined && url !== GREETING_PATH) return false;
  const { access } = handlers;
  try {
    const permissions = access.identifyRequest(request);
    if (!isDataUrl(path) || !greeted.has(socket)) permissions.checkAdmin();
  } catch (error) {
    refuseCredentials(request, response, error as MerganserError, handlers);
    return true;
  }
  if (partition === undefined) {
    greeted.add(socket);
    const proofs = greetingProofs(access, partitions.self, socket, headers.authorization);
    response.writeHead(204, { [GREETING_HEADER]: proofs.join(' ') }).end();
    return true;
  }
  if (!isDataUrl(path) || isBlobUrl(path)) {
    sendProblem(response, 'NOT_FOUND', 404, 'a partition answers only requests for keys; send this one to the node');
    return true;
  }
  const copy = partitions.local(Number(partition));
  request.url = path;
  const redirect = (): void => {
    response.removeHeader(COPY_HEADER);
    sendProblem(response, 'WRONG_NODE', MISDIRECTED, `${partitions.self} does not serve partition ${partition}`);
  };
  response.setHeader(COPY_HEADER, partition);
  if (copy === undefined) redirect();
  else if (headers[SOURCES_HEADER] !== undefined) answerCatchUp(copy.parts, response).catch(redirect);
  else copy.handlers.data(request, response, undefined, { redirect });
  return true;
}
