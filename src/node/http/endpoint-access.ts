/**
 * The credentials of an HTTP request decide which endpoints it reaches:
 *
 *   data (rest/requests.ts)             everyone with the permission for the key
 *   status, history and metrics         the permission `monitor`
 *   the export of a prefix              the permission `read` for that prefix
 *   all others                          the permission `admin`
 *   health checks and the console page  everyone, so that an expired token cannot make a supervisor restart the node
 */
import type { IncomingMessage } from 'node:http';
import type { MerganserError } from '../../base/error.js';
import { administrativeAction } from './audit.js';
import type { AccessControl } from '../access/access-control.js';

const HEALTH_CHECKS: ReadonlySet<string> = new Set(['/livez', '/readyz', '/healthz']);
/** The paths for which the permission `monitor` is enough. */
const MONITORED: ReadonlySet<string> = new Set([
  ...HEALTH_CHECKS,
  '/status',
  '/history',
  '/metrics',
  '/console/activity',
]);
/** These routes check the permissions themselves (console-routes.ts, backup.ts). */
const FOR_ALL_TOKENS: ReadonlySet<string> = new Set([
  '/console/permissions',
  '/console/cluster',
  '/console/columns',
  '/console/buckets',
  '/console/objects',
  '/console/object',
  '/v1/export',
]);

/** The reason why the sender of a request may not use an endpoint for operators; undefined if it may. */
export function operatorRefusal(access: AccessControl, request: IncomingMessage): MerganserError | undefined {
  try {
    const permissions = access.identifyRequest(request);
    if (isReadOf(request, MONITORED)) permissions.checkMonitor();
    else if (!isReadOf(request, FOR_ALL_TOKENS)) permissions.checkAdmin();
    return undefined;
  } catch (error) {
    return error as MerganserError;
  }
}

/**
 * Whether a request is a GET or HEAD of one of `paths`. Hono routes by a URL that it builds from the `Host` header and
 * the path. So also check the path of that URL, or a crafted host could lead to an endpoint that was not authorised.
 */
function isReadOf({ method, url = '', headers }: IncomingMessage, paths: ReadonlySet<string>): boolean {
  const path = url.split('?')[0] as string;
  if ((method !== 'GET' && method !== 'HEAD') || !paths.has(path)) return false;
  const routed = `http://${headers.host ?? 'localhost'}${path}`;
  return URL.canParse(routed) && new URL(routed).pathname === path;
}

/**
 * Whether a request that `operatorRefusal` has rejected is passed to the public endpoints instead. This applies to
 * health checks, and to requests without credentials that attempt no administrative action.
 */
export function isPublicRequest(request: IncomingMessage, { code }: MerganserError): boolean {
  const { method, url, headers } = request;
  const isAnonymous = code === 'NOT_AUTHENTICATED' && headers.authorization === undefined;
  return isReadOf(request, HEALTH_CHECKS) || (isAnonymous && administrativeAction(method, url) === undefined);
}
