/**
 * The HTTP endpoints of a node, for administrators and for requests without credentials. Errors are problem documents
 * (RFC 9457) with a code.
 *
 * listener.ts checks the credentials first. It passes authorised requests to `httpApp`, and requests for the public
 * endpoints without sufficient credentials to `publicApp`.
 *
 * A node is *ready* if it serves clients, and *healthy* if it has no problems to report. A peer that is down affects
 * only health, because the node can serve its region alone. The status codes of both `/readyz` and `/healthz` depend
 * only on readiness; `/healthz` reports health in its body.
 */
import { Hono } from 'hono';
import type { MerganserError } from '../../../base/error.js';
import type { ExactDigest } from '../../../store/digests/exact-digest.js';
import type { NodeLog } from '../../runtime/log.js';
import { type NodeStatus, unreadyState } from '../../cluster/status.js';
import { type AdminSource, adminApp, sameOrigin } from './admin.js';
import { auditRequests } from '../../http/audit.js';
import { backupApp, type BackupSource } from './backup.js';
import type { HistoryReport } from '../../cluster/history-report.js';
import { consoleApp } from './console.js';
import { consoleRoutes, type ConsoleSource } from './console-routes.js';
import type { Metrics } from './metrics.js';
import { acceptanceApp } from './invitation-routes.js';
import { hasOption, refuseOtherParameters } from './parameters.js';
import { problem } from '../../http/problem.js';
import { RELEASE } from '../../runtime/package-folder.js';

export interface HttpSource extends AdminSource, BackupSource, ConsoleSource {
  /** The name of this node. */
  readonly node: string;
  readonly log: NodeLog;
  /** Much cheaper than `status`, which reads every copy of a partition. */
  isReady(): boolean;
  /** The part of `status` that explains `isReady`, and is as cheap. */
  readiness(): Pick<NodeStatus, 'ready' | 'joining' | 'refused' | 'stopping' | 'seeds'>;
  /** Counts and logs an unexpected exception. Returns the error for the client. */
  reportError(error: unknown): MerganserError;
  /** The version vector: for each writer, the number of its last write that this node has. */
  vv(): Readonly<Record<string, number>>;
  /** The memory use, lag and traffic of all nodes during the last hour. */
  history(): HistoryReport;
  metrics(): Promise<Metrics>;
  /** Describes the REST front end. */
  openApi(release: string): unknown;
  /** A checksum of all data. Takes several seconds for large stores. Errors: SHUTTING_DOWN. */
  digest(): Promise<ExactDigest>;
}

/** The OpenAPI document as JSON, built on first use. */
let apiDescription: string | undefined;
/** The console and the documentation. Shared by all nodes of the process, because it keeps the files in memory. */
const consolePages = consoleApp();

function webPages(source: Pick<HttpSource, 'openApi'>): Hono {
  return new Hono().route('/', consolePages).get('/openapi.json', (c) => {
    apiDescription ??= JSON.stringify(source.openApi(RELEASE));
    return c.body(apiDescription, 200, { 'content-type': 'application/json' });
  });
}

/** The endpoints for administrators and monitoring. Requests for data and for slices of objects bypass this app. */
export function httpApp(source: HttpSource): Hono {
  const app = new Hono();
  app.use('/v1/*', auditRequests(source.access, source.log));
  app.get('/livez', (c) => c.text('ok\n'));
  app.get('/readyz', (c) => {
    const isVerbose = c.req.query('verbose') !== undefined;
    if (!isVerbose && source.isReady()) return c.text('ok\n');
    const { ready, joining, refused, stopping, seeds } = source.readiness();
    const reasons = { joining, refused, stopping };
    if (isVerbose) return c.json({ ready, ...reasons, seeds }, ready ? 200 : 503);
    // The state is `joining`, `refused` or `stopping`: the name of the reason that applies.
    const state = unreadyState(reasons);
    return c.text(`${state}: ${reasons[state]}\n`, 503);
  });
  app.get('/healthz', (c) => {
    const { ready, healthy, problems } = source.status();
    return c.json({ ready, healthy, problems }, ready ? 200 : 503);
  });
  app.get('/status', refuseOtherParameters({ digest: true, vv: true }), async (c) => {
    const exact = hasOption(c, 'digest') ? await source.digest() : undefined;
    return c.json({ ...source.status(), ...(hasOption(c, 'vv') && { vv: source.vv() }), ...exact });
  });
  app.get('/history', refuseOtherParameters({}), (c) => c.json(source.history()));
  app.get('/metrics', refuseOtherParameters({}), async (c) => {
    const metrics = await source.metrics();
    return c.body(await metrics.text(), 200, { 'content-type': metrics.contentType });
  });
  app.route('/console', consoleRoutes(source));
  app.route('/v1/admin', adminApp(source));
  app.route('/v1/join', acceptanceApp(source));
  app.route('/v1', backupApp(source, sameOrigin));
  app.route('/', webPages(source));
  app.onError((error) => errorResponse(source.reportError(error)));
  app.notFound((c) => problem('NOT_FOUND', 404, `${c.req.method} ${c.req.path} does not exist`));
  return app;
}

/**
 * The endpoints that need no credentials: accepting an invitation, the console's page, and health checks. The health
 * checks give no reasons here, because reasons contain names and addresses.
 */
export function publicApp(
  source: Pick<HttpSource, 'isReady' | 'readiness' | 'status' | 'reportError' | 'access' | 'log' | 'openApi'>,
): Hono {
  const app = new Hono();
  app.route('/v1/join', acceptanceApp(source));
  app.get('/livez', (c) => c.text('ok\n'));
  app.get('/readyz', (c) => {
    if (source.isReady()) return c.text('ok\n');
    const status = source.readiness();
    return c.text(`${unreadyState(status)}: only an access token with the permission monitor shows the reason\n`, 503);
  });
  app.get('/healthz', (c) => {
    const { ready, healthy } = source.status();
    return c.json({ ready, healthy }, ready ? 200 : 503);
  });
  app.route('/', webPages(source));
  app.onError((error) => errorResponse(source.reportError(error)));
  app.notFound((c) => problem('NOT_AUTHENTICATED', 401, `${c.req.method} ${c.req.path} requires an access token`));
  return app;
}

function errorResponse({ code, message }: MerganserError): Response {
  if (code === 'BAD_ARGUMENT') return problem(code, 400, message);
  return problem(code, code === 'INTERNAL_ERROR' ? 500 : 503, message);
}
