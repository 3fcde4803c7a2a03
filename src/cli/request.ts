/**
 * Sends the HTTP requests of commands to a node, with the credentials in the environment variables.
 *
 *   get, post       send a request, and return the JSON of the response
 *   postTo          like `post`, but only the intended node carries out the request
 *   readStatus      returns the status, and makes sure that a node has answered
 *   request         returns the response unread, for bodies that are large or not JSON
 *   requestStream   like `request`, but returns only the body
 *   requestWhole    like `request`, but buffers the body
 *
 * All of them end in `send`, which adds the credentials, and gives up if the node hangs (silence.ts). Their parameter
 * `node` is an address in the format of `--at`. `workMs` extends the timeout for slow requests: it is how long the node
 * may take to answer, provided that it responds to liveness probes meanwhile.
 * Errors: CONNECT_FAILED, NOT_A_NODE, BAD_ARGUMENT, and any code that the node returns.
 */
import type { Socket } from 'node:net';
import { DEFAULT_PORT, lacksHost, withScheme } from '../base/address.js';
import { type ErrorCode, isErrorCode, MerganserError } from '../base/error.js';
import { handshakeFailure } from '../base/handshake-failure.js';
import { maskedAddress } from '../base/masked-address.js';
import { administratorHeader } from '../node/access/administrator-proof.js';
import { recipientOver } from '../node/access/recipient.js';
import { type NodeRequest, type RequestBody, requestNode, sendToNode } from '../node/cluster/node-request.js';
import { DEFAULT_HOST } from '../node/runtime/config.js';
import { isLoopback } from '../node/runtime/reachability.js';
import type { NodeStatus } from '../node/cluster/status.js';
import { secretInEnvironment, tokenInEnvironment, trustedAuthorities } from './environment-credentials.js';
import { chooseNode, forgetNode } from './node-choice.js';
import { NoAnswer, RequestWatchdog, timeoutMs } from './silence.js';

export const DEFAULT_ADDRESS: string = `${DEFAULT_HOST}:${DEFAULT_PORT}`;
/** The default port of http:// URLs. */
const HTTP_PORT = '80';
/** The `workMs` of a quick request, to which only `--timeout` applies. */
const NO_EXTRA_TIME = 0;
/** The `authorise` callback of a request without an Authorization header. */
const noCredentials = (): undefined => undefined;

/** Codes of a failed request that mean that no node could be reached at the address. */
export const UNREACHABLE: ReadonlySet<string> = new Set([
  'CONNECT_FAILED',
  'NOT_A_NODE',
  'BAD_CERTIFICATE',
  'TLS_REQUIRED',
]);

/** The URL of a path at a node, which a proxy may serve below a path of its own. */
class NodeUrl extends URL {
  /** Ends with a slash. */
  readonly root: URL;

  constructor(root: URL, path: string) {
    super(`.${path}`, root);
    this.root = root;
  }

  /** The path and the query, as the node receives them. */
  get target(): string {
    return this.pathname.slice(this.root.pathname.length - 1) + this.search;
  }
}

interface RequestOptions extends Omit<NodeRequest, 'authorise'> {
  /** True for an event stream. The timeout then ends with the response headers, and the caller must detect stalls. */
  readonly isLive?: boolean;
  /** For another cluster: replaces the credentials of the environment. Null sends none. */
  readonly token?: string | null;
}

interface ParsedResponse {
  readonly response: Response;
  readonly text: string;
  /** Empty if the response has no JSON object. */
  readonly json: JsonBody;
}

/** The JSON object in a response. */
interface JsonBody {
  /** The error code, if the node refuses the request. */
  readonly code?: string;
  /** The cause of the error. */
  readonly detail?: string;
}

/**
 * Reads the status of a node.
 * @param query selects further parts, for example `?digest`
 */
export async function readStatus<Status extends NodeStatus = NodeStatus>(
  node: string,
  query = '',
  workMs: number = NO_EXTRA_TIME,
  options: RequestOptions = {},
): Promise<Status> {
  const url = urlAt(node, `/status${query}`);
  const { response, json } = await sendAndParse(url, options, workMs);
  // Another server may also serve `/status`, so recognise a node by the field `incarnation`.
  if (response.ok && 'incarnation' in json) return json as Status;
  if (json.code === 'NOT_READY') throw notReadyError(url, json.detail);
  if (isErrorCode(json.code ?? '')) throw new MerganserError(json.code as ErrorCode, `${json.detail}`);
  throw unexpectedResponse(url, response);
}

/**
 * Returns the reason why a node does not serve clients; undefined if it is ready. The reason is normally the plain text
 * of the response. For an error in JSON (RFC 9457) it is the field `detail`, and for a failed connection the error's
 * message.
 */
export async function readiness(node: string): Promise<string | undefined> {
  const url = urlAt(node, '/readyz');
  try {
    const { response, json, text } = await sendAndParse(url, {}, NO_EXTRA_TIME);
    return response.ok ? undefined : (json.detail ?? text.trim());
  } catch (error) {
    if (!(error instanceof MerganserError) || error.code === 'BAD_ARGUMENT') throw error;
    return error.message;
  }
}

/** Sends a command to a node, and returns its response. */
export function post<T>(node: string, path: string, body: object, workMs?: number): Promise<T> {
  return postJson(node, path, JSON.stringify(body), workMs);
}

/**
 * Like `post`, but names the intended recipient: the node and incarnation in `status`. If the request reaches another
 * process, for example after a restart, that process refuses it (node/access/recipient.ts).
 */
export function postTo(
  status: NodeStatus,
  node: string,
  path: string,
  body: object,
  workMs?: number,
): Promise<unknown> {
  const content = (socket: Socket): string => JSON.stringify({ ...body, recipient: recipientOver(socket, status) });
  return postJson(node, path, content, workMs);
}

function postJson<T>(node: string, path: string, body: NodeRequest['body'], workMs = NO_EXTRA_TIME): Promise<T> {
  return requestJson(
    urlAt(node, path),
    { method: 'POST', headers: { 'content-type': 'application/json' }, body },
    workMs,
  );
}

/**
 * Redeems an invitation to join a cluster, and returns the encrypted answer. The certificate need not be checked,
 * because only the node that issued the invitation can encrypt a valid answer (node/access/invitations.ts).
 */
export async function acceptInvitation(node: string, invitation: string): Promise<string> {
  const url = urlAt(node, `/v1/join/${invitation}`);
  const { response, json } = await receiveWithin(url, timeoutMs(), (signal) => {
    const lookup = chooseNode(url.root, signal);
    const acceptAnyCertificate = () => ({ rejectUnauthorized: false });
    return requestNode(url, { method: 'POST', signal, lookup, authorise: noCredentials }, acceptAnyCertificate);
  });
  return jsonOrThrow<{ answer: string }>(url, response, json).answer;
}

/** Requests data from the administration interface of a node. */
export function get<T>(node: string, path: string): Promise<T> {
  return requestJson(urlAt(node, path), {}, NO_EXTRA_TIME);
}

/** Returns the JSON of a successful response, and throws the error of any other response. */
async function requestJson<T>(url: NodeUrl, request: RequestOptions, workMs: number): Promise<T> {
  const { response, json } = await sendAndParse(url, request, workMs);
  return jsonOrThrow(url, response, json);
}

/** Returns the JSON of a successful response. Otherwise throws the error that the JSON describes. */
function jsonOrThrow<T>(url: URL, response: Response, json: JsonBody): T {
  if (response.ok) return json as T;
  const { code = '', detail } = json;
  if (isErrorCode(code)) throw new MerganserError(code, `${detail}`);
  throw unexpectedResponse(url, response);
}

/** Sends a request and reads the whole response, whatever its status. Errors: those of `connectionError`. */
function sendAndParse(url: NodeUrl, request: RequestOptions, workMs: number): Promise<ParsedResponse> {
  return receiveWithin(url, Math.max(workMs, timeoutMs()), (signal) => send(url, { ...request, signal }, workMs));
}

/**
 * Sends a request with `begin`, and reads its short response. The deadline `ms` covers the whole exchange, because a
 * server that is not a node might send an endless body.
 */
async function receiveWithin(
  url: URL,
  ms: number,
  begin: (signal: AbortSignal) => Promise<Response>,
): Promise<ParsedResponse> {
  const signal = AbortSignal.timeout(ms);
  try {
    const response = await begin(signal);
    const text = await response.text();
    return { response, text, json: parseJsonBody(text) };
  } catch (error) {
    throw signal.aborted ? new NoAnswer(url.origin, ms) : connectionError(url, error as Error);
  }
}

/** The error for a response that is not from a node. A 5xx status may come from a proxy whose node is down. */
function unexpectedResponse({ origin }: URL, { status }: Response): MerganserError {
  return status >= 500
    ? new MerganserError('CONNECT_FAILED', `${origin} answered ${status}`)
    : new MerganserError('NOT_A_NODE', `another server answers at ${origin}`);
}

/**
 * Returns the body of a long response. The request may take any time.
 * @param body if given, it is sent in a POST request
 */
export async function requestStream(
  node: string,
  path: string,
  body?: AsyncIterable<Uint8Array>,
): Promise<ReadableStream<Uint8Array>> {
  const response = await request(node, path, body === undefined ? {} : { method: 'POST', body });
  return response.body as ReadableStream<Uint8Array>;
}

/** Sends a request, and returns the response of the node if it accepts the request. */
export async function request(
  node: string,
  path: string,
  options: RequestOptions,
  workMs: number = Number.POSITIVE_INFINITY,
): Promise<Response> {
  const url = urlAt(node, path);
  let response: Response;
  let json: JsonBody;
  try {
    response = await send(url, options, workMs);
    if (response.ok) return response;
    json = parseJsonBody(await response.text());
  } catch (error) {
    throw connectionError(url, error as Error);
  }
  if (json.code === 'NOT_READY') throw notReadyError(url, json.detail);
  return jsonOrThrow(url, response, json);
}

/** Like `request`, but buffers the body, so that a connection that breaks midway also throws a MerganserError. */
export async function requestWhole(...parameters: Parameters<typeof request>): Promise<Response> {
  const [node, path] = parameters;
  const response = await request(...parameters);
  try {
    return response.body === null ? response : new Response(await response.arrayBuffer(), response);
  } catch (error) {
    throw connectionError(urlAt(node, path), error as Error);
  }
}

function notReadyError({ origin }: URL, reason: string | undefined): MerganserError {
  return new MerganserError('CONNECT_FAILED', `${origin} does not serve yet: ${reason}`);
}

/** The error for a request without a response. */
function connectionError({ origin }: URL, error: Error): MerganserError {
  if (error instanceof NoAnswer) return error;
  const { reason, code } = handshakeFailure(error);
  return code !== 'CONNECT_FAILED'
    ? new MerganserError(code, `${origin}: ${reason}`)
    : new MerganserError('CONNECT_FAILED', `${origin} does not answer (${reason}); is the node running?`);
}

/** Sends a request with the credentials of the environment. Errors: BAD_CONFIG, and those of the connection. */
async function send(
  url: NodeUrl,
  { isLive, token = tokenInEnvironment(), ...request }: RequestOptions,
  workMs: number,
): Promise<Response> {
  const secret = secretInEnvironment();
  const { method } = request;
  const { target } = url;
  // Returns the Authorization header. `channel` identifies the TLS session, and is empty without TLS.
  const authorise = (channel: string, body: RequestBody): string | undefined => {
    if (token === null) return undefined;
    if (token !== undefined) return `Bearer ${token}`;
    // The secret itself is never sent, only a proof that this command knows it. To prevent a replay at another node,
    // the proof is bound to the TLS session (`channel`), or without TLS to the port.
    const isEncrypted = channel !== '';
    const port = isEncrypted ? undefined : url.port || HTTP_PORT;
    return secret && administratorHeader(secret, { method, target, channel, port, body });
  };
  // The watchdog aborts the request through its signal if the node hangs.
  const watchdog = new RequestWatchdog(url, workMs, (signal) => probeLiveness(url.root, signal));
  const signal = AbortSignal.any(request.signal === undefined ? [watchdog.signal] : [watchdog.signal, request.signal]);
  const onSocket = (socket: Socket): void => watchdog.watch(socket);
  // A host name can resolve to several nodes. `chooseNode` picks a responsive one, and keeps it for later requests.
  const lookup = chooseNode(url.root, signal);
  try {
    const response = await requestNode(url, { ...request, authorise, signal, onSocket, lookup }, () =>
      trustedAuthorities(url),
    );
    if (isLive === true && response.ok) watchdog.end();
    return response;
  } catch (error) {
    // Let the next request choose a node again.
    forgetNode(url);
    throw error;
  }
}

/** The liveness probe: resolves once the node has answered `/livez`, which needs neither work nor credentials. */
async function probeLiveness(node: URL, signal: AbortSignal): Promise<void> {
  const url = new NodeUrl(node, '/livez');
  const lookup = chooseNode(url.root, signal);
  const response = await sendToNode(url, { signal, lookup, authorise: noCredentials }, () => trustedAuthorities(url));
  response.destroy();
}

function parseJsonBody(text: string): JsonBody {
  try {
    return Object(JSON.parse(text)) as JsonBody;
  } catch {
    return {};
  }
}

/** The URL of a node. Errors: BAD_ARGUMENT. */
export function urlOf(node: string): URL {
  return urlAt(node, '/');
}

/** The port of an HTTP or HTTPS URL. `URL.port` is empty for the default port of the scheme, even if it was given. */
export function portOf({ port, protocol }: URL): number {
  if (port !== '') return Number(port);
  return protocol === 'https:' ? 443 : 80;
}

/** The URL of a path at a node. Errors: BAD_ARGUMENT. */
function urlAt(text: string, path: string): NodeUrl {
  const full = withScheme(text, defaultScheme(text)).replace(/^ws/, 'http');
  if (lacksHost(text) || !URL.canParse(full) || !/^https?:/.test(full))
    throw new MerganserError(
      'BAD_ARGUMENT',
      `"${maskedAddress(text)}" is not an address; it looks like http://${DEFAULT_ADDRESS}`,
    );
  const root = new URL(full);
  // The address of an endpoint, as in --join, also names its node.
  root.pathname = root.pathname.replace(/\/(?:peer|client|status)$|\/?$/, '/');
  return new NodeUrl(root, path);
}

/**
 * Chooses the scheme for an address that has none. The default never sends credentials to another machine unencrypted;
 * for that, the user must write http:// explicitly.
 */
function defaultScheme(host: string): string {
  if (tokenInEnvironment() !== undefined) {
    // With `--ca`, use TLS even on this machine, so that the node is verified before it receives the token.
    const hasAuthority = process.env.MERGANSER_CA !== undefined;
    return hasAuthority || !isLoopback(host.replace(/:\d*$/, '')) ? 'https' : 'http';
  }
  // With the secret, TLS is used even on this machine, so that no other program can answer in place of the node.
  if (secretInEnvironment() !== undefined) return 'https';
  return 'http';
}
