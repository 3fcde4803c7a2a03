/**
 * Adds one line to the audit log (node/runtime/audit.ts) for each administrative request, with the requester, its address and
 * the outcome.
 *
 * Administrative requests are those that change the node or its cluster, and those that copy its data. The lines
 * contain names and permissions, but no tokens, secrets or values.
 */
import type { IncomingMessage } from 'node:http';
import type { HttpBindings } from '@hono/node-server';
import type { Context, MiddlewareHandler } from 'hono';
import { MAX_KEY_BYTES } from '../../base/limits.js';
import type { AccessControl } from '../access/access-control.js';
import { mayBeSecret } from '../access/token-text.js';
import { logAction } from '../runtime/audit.js';
import type { NodeLog } from '../runtime/log.js';

const ADMIN = '/v1/admin/';

/**
 * The actions of administrative requests, named after the command that sends them. For any other POST below
 * `/v1/admin/`, the action is the word that follows: `evict` for `/v1/admin/evict`.
 */
const ACTIONS: Readonly<Record<string, string>> = {
  'GET /v1/backup': 'backup',
  'POST /v1/backup': 'restore',
  'GET /v1/export': 'export',
  'POST /v1/import': 'import',
  'POST /v1/parts/backup': 'backup partition',
  'POST /v1/parts/restore': 'restore partition',
  'POST /v1/parts/copy': 'restore partition',
  'POST /v1/parts/compact': 'compact partition',
  'POST /v1/parts/export': 'export partition',
  'POST /v1/parts/supplement': 'export partition',
  'POST /v1/parts/import': 'import partition',
  'POST /v1/parts/add': 'import partition',
  'POST /v1/parts/verify': 'verify partition',
  'POST /v1/admin/discard': 'discard-upload',
  'POST /v1/admin/invitations': 'invite',
  'POST /v1/admin/partitions/check': 'upgrade-check',
  'POST /v1/admin/partitions/pause': 'partitions pause',
  'POST /v1/admin/partitions/resume': 'partitions resume',
  'POST /v1/admin/partitions/reset': 'partitions reset',
  'POST /v1/admin/tokens': 'token create',
  'POST /v1/admin/tokens/rotate': 'token rotate',
  'POST /v1/admin/tokens/check': 'token check',
  'POST /v1/admin/tokens/s3': 'token s3',
  'POST /v1/admin/tokens/revoke': 'token revoke',
};

/** The action of an administrative request; undefined for any other request. */
export function administrativeAction(method = 'GET', pathAndQuery = ''): string | undefined {
  const [path = ''] = pathAndQuery.split('?');
  const isChange = method === 'POST' && path.startsWith(ADMIN);
  // An unauthenticated sender controls the path. Accept only a short word, so that the path can neither flood the log
  // nor leak a credential into it.
  const [word = 'unknown'] = /^[a-z]{1,20}$/.exec(path.slice(ADMIN.length)) ?? [];
  return ACTIONS[`${method} ${path}`] ?? (isChange ? word : undefined);
}

/** Logs each administrative request when it has been answered. */
export function auditRequests(access: AccessControl, log: NodeLog, ownName: () => string): MiddlewareHandler {
  return async (c, next) => {
    const action = administrativeAction(c.req.method, c.req.path);
    if (action === undefined) return next();
    const request = (c.env as HttpBindings).incoming;
    // Read before the request is executed: the address is unknown after the requester has disconnected.
    const requester = requesterOf(access, request);
    const ownNode = ['drain', 'leave', 'reset'].includes(action) && { subject: ownName() };
    await next();
    if (c.get('isOmitted') === true) return undefined;
    // `readJsonBody` has left the body in the context, if the endpoint has read one.
    const body = (c.get('body') ?? {}) as Readonly<Record<string, unknown>>;
    const subject = subjectOf(
      { prefix: c.req.query('prefix'), partition: c.req.query('partition'), ...body },
      c.res.ok,
    );
    logAction(log, action, { ...requester, ...subject, ...ownNode }, c.res.ok ? undefined : await codeOf(c.res));
    return undefined;
  };
}

/** Keeps a request that has no effect out of the audit log. */
export function omitFromAudit(c: Context): void {
  c.set('isOmitted', true);
}

/** Logs an administrative request whose sender is known but lacks the permission. */
export function auditRefusal(access: AccessControl, log: NodeLog, request: IncomingMessage, action: string): void {
  logAction(log, action, requesterOf(access, request), 'NOT_ALLOWED');
}

function requesterOf(access: AccessControl, request: IncomingMessage): { by: string; from: string | undefined } {
  return { by: access.requesterOf(request), from: access.addressOf(request) };
}

/**
 * Selects the fields of a request body to log: the member, token, region, partition or prefix concerned and, after a success, the
 * granted permissions (`allow`) or the object's `bucket` and `key`. A name that looks like a secret token is omitted,
 * because a user may have sent the token in place of its name.
 */
function subjectOf(body: Readonly<Record<string, unknown>>, hasSucceeded: boolean): object {
  const { node, to, prefix, partition, name = node ?? to ?? prefix ?? partition, allow, bucket, key } = body;
  // An eviction has a `key` too, which identifies a process. It is recognised by its field `node`.
  const concernsObject = key !== undefined && node === undefined;
  if (hasSucceeded && concernsObject) return { bucket, key };
  const isName = typeof name === 'string' && name.length <= MAX_KEY_BYTES && !mayBeSecret(name.trim());
  return { ...(isName && { subject: name }), ...(hasSucceeded && allow !== undefined && { allow }) };
}

/** The error code in a JSON error response (`application/problem+json`), or else the HTTP status. */
async function codeOf(response: Response): Promise<unknown> {
  if (response.headers.get('content-type') !== 'application/problem+json') return response.status;
  return ((await response.clone().json()) as { code: string }).code;
}
