/**
 * Answers `/livez` and `/readyz`. Supervisors ask every node for them, so they do without the HTTP framework of
 * routes.ts, which takes megabytes of memory.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { type NodeStatus, unreadyState } from '../../cluster/status.js';
import type { MerganserError } from '../../../base/error.js';

/** Whether the sender of a request has the credentials for its endpoint, or gets only what everyone may see. */
export type Audience = 'operator' | 'public';

export interface ProbeSource {
  /** Much cheaper than `status`, which reads every copy of a partition. */
  isReady(): boolean;
  /** The part of `status` that explains `isReady`, and is as cheap. */
  readiness(): Pick<NodeStatus, 'ready' | 'joining' | 'refused' | 'stopping' | 'seeds'>;
  /** Counts and logs an unexpected exception. Returns the error for the client. */
  reportError(error: unknown): MerganserError;
}

type Answer = readonly [status: number, type: string, body: string];

const TEXT = 'text/plain; charset=UTF-8';
const OK: Answer = [200, TEXT, 'ok\n'];

/** Returns false, without an answer, for any other request. */
export function answerProbe(
  source: ProbeSource,
  audience: Audience,
  { method, url = '' }: IncomingMessage,
  response: ServerResponse,
): boolean {
  const [path = ''] = url.split('?', 1);
  if ((method !== 'GET' && method !== 'HEAD') || (path !== '/livez' && path !== '/readyz')) return false;
  const [status, type, body] = path === '/livez' ? OK : readyAnswer(source, audience, url.slice(path.length));
  response.writeHead(status, { 'content-type': type, 'content-length': Buffer.byteLength(body) }).end(body);
  return true;
}

function readyAnswer(source: ProbeSource, audience: Audience, query: string): Answer {
  const isVerbose = audience === 'operator' && new URLSearchParams(query).has('verbose');
  if (!isVerbose && source.isReady()) return OK;
  const { ready, joining, refused, stopping, seeds } = source.readiness();
  const reasons = { joining, refused, stopping };
  if (isVerbose) return [ready ? 200 : 503, 'application/json', JSON.stringify({ ready, ...reasons, seeds })];
  // The state is `joining`, `refused` or `stopping`: the name of the reason that applies.
  const state = unreadyState(reasons);
  // Reasons contain names and addresses.
  const reason =
    audience === 'operator' ? reasons[state] : 'only an access token with the permission monitor shows the reason';
  return [503, TEXT, `${state}: ${reason}\n`];
}
