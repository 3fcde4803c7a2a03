/**
 * The HTTP endpoints of a node, for administrators and for requests without credentials. Errors are problem documents
 * (RFC 9457) with a code.
 *
 * listener.ts checks the credentials first. It passes authorised requests to `httpApp`, and requests for the public
 * endpoints without sufficient credentials to `publicApp`. It loads this module for the first such request, and
 * passes `/livez` and `/readyz` to probes.ts.
 *
 * A node is *ready* if it serves clients, and *healthy* if it has no problems to report. A peer that is down affects
 * only health, because the node can serve its region alone. The status codes of both `/readyz` and `/healthz` depend
 * only on readiness; `/healthz` reports health in its body.
 */
import type { RequestListener } from 'node:http';
import { getRequestListener } from '@hono/node-server';
import { Hono, type MiddlewareHandler } from 'hono';
import type { MerganserError } from '../../../base/error.js';
import type { ExactDigest } from '../../../store/api/requests.js';
import type { NodeLog } from '../../runtime/log.js';
import { type AdminSource, adminApp, sameOrigin } from './admin.js';
import { auditRequests } from '../../http/audit.js';
import { backupApp, type BackupSource } from './backup.js';
import type { DurabilityQueue } from '../../cluster/durability.js';
import type { HistoryReport } from '../../cluster/history-report.js';
import { consoleApp } from './console.js';
import { consoleRoutes, type ConsoleSource } from './console-routes.js';
import type { Metrics } from './metrics.js';
import { acceptanceApp } from './invitation-routes.js';
import { hasOption, refuseOtherParameters } from './parameters.js';
import type { Audience, ProbeSource } from './probes.js';
import { problem } from '../../http/problem.js';
import { RELEASE } from '../../runtime/package-folder.js';

export interface HttpSource extends AdminSource, BackupSource, ConsoleSource, ProbeSource {
  /** The name of this node. */
  readonly node: string;
  readonly log: NodeLog;
  /** The version vector: for each writer, the number of its last write that this node has. */
  vv(): Readonly<Record<string, number>>;
  /** The memory use, lag and traffic of all nodes during the last hour. */
  history(): HistoryReport;
  metrics(): Promise<Metrics>;
  readonly durability: Pick<DurabilityQueue, 'written'>;
  /** Describes the REST front end. */
  openApi(release: string): Promise<unknown>;
  /** A checksum of all data. Takes several seconds for large stores. Errors: SHUTTING_DOWN. */
  digest(): Promise<ExactDigest>;
}

export type Routes = Readonly<Record<Audience, RequestListener>>;

/** The OpenAPI document as JSON, built on first use. */
let apiDescription: string | undefined;
/** The console and the documentation. Shared by all nodes of the process, because it keeps the files in memory. */
const consolePages = consoleApp();

function webPages(source: Pick<HttpSource, 'openApi'>): Hono {
  return new Hono().route('/', consolePages).get('/openapi.json', async (c) => {
    apiDescription ??= JSON.stringify(await source.openApi(RELEASE));
    return c.body(apiDescription, 200, { 'content-type': 'application/json' });
  });
}

/** Orders such as the revocation of a token are writes too. */
function answerWhenWritten({ durability }: Pick<HttpSource, 'durability'>): MiddlewareHandler {
  return async (c, next) => {
    await next();
    if (c.req.method !== 'GET' && c.req.method !== 'HEAD') await durability.written();
  };
}

/** The endpoints for administrators and monitoring. Requests for data and for slices of objects bypass this app. */
export function httpApp(source: HttpSource): Hono {
  const app = new Hono().use(answerWhenWritten(source));
  app.use(
    '/v1/*',
    auditRequests(source.access, source.log, () => source.status().node),
  );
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
 * The endpoints that need no credentials: accepting an invitation, the console's page, and `/healthz`. That
 * gives no reasons here, because reasons contain names and addresses.
 */
function publicApp(
  source: Pick<HttpSource, 'status' | 'reportError' | 'access' | 'log' | 'openApi' | 'durability'>,
): Hono {
  const app = new Hono().use(answerWhenWritten(source));
  app.route('/v1/join', acceptanceApp(source));
  app.get('/healthz', (c) => {
    const { ready, healthy } = source.status();
    return c.json({ ready, healthy }, ready ? 200 : 503);
  });
  app.route('/', webPages(source));
  app.onError((error) => errorResponse(source.reportError(error)));
  app.notFound((c) => problem('NOT_AUTHENTICATED', 401, `${c.req.method} ${c.req.path} requires an access token`));
  return app;
}

/** The two applications, as request listeners of Node.js. */
export function routesOf(source: HttpSource): Routes {
  return { operator: responder(httpApp(source)), public: responder(publicApp(source)) };
}

/** Adapts a Hono application to a request listener of Node.js. */
function responder(app: Hono): RequestListener {
  const answer = getRequestListener(app.fetch, {
    overrideGlobalObjects: false,
    // Used for requests without a host, such as the health checks of HAProxy, which use HTTP/1.0.
    hostname: 'localhost',
    errorHandler: () => problem('MALFORMED_MESSAGE', 400, 'the request cannot be read'),
  });
  return (request, response) => void answer(request, response).catch(() => response.destroy());
}

function errorResponse({ code, message }: MerganserError): Response {
  if (code === 'BAD_ARGUMENT') return problem(code, 400, message);
  return problem(code, code === 'INTERNAL_ERROR' ? 500 : 503, message);
}
