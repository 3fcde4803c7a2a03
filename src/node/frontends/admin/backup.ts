/**
 * The HTTP routes for binary backups and JSON exports: GET downloads them, and POST restores or imports them. Bodies
 * are streams of any length.
 *
 * A node that is still joining its cluster lacks keys. It therefore refuses downloads, which would be incomplete, and
 * imports, because their outcome depends on which keys exist. A restore is a merge, and is allowed at any time.
 */
import type { HttpBindings } from '@hono/node-server';
import { type Context, Hono, type MiddlewareHandler } from 'hono';
import { MerganserError } from '../../../base/error.js';
import { refuseFinalStar } from '../../../base/prefix.js';
import type { AccessControl } from '../../access/access-control.js';
import type { BackupSummary } from '../../storage/backup-summary.js';
import type { ImportSummary } from '../../../store/api/export/key-import.js';
import type { ImportOptions } from '../../storage/export.js';
import { realTimers } from '../../runtime/timers.js';
import { limitPauses } from './download.js';
import { hasOption, refuseOtherParameters } from './parameters.js';
import { problem } from '../../http/problem.js';
import { checkCopyOptions, checkRestoreRequest, type RestoreRequest } from '../../storage/copy-options.js';

export interface BackupSource {
  readonly access: AccessControl;
  /** The reason why the node does not have all data of its cluster yet; undefined once it has all data. */
  readonly joining: () => string | undefined;
  backup(): AsyncIterable<Uint8Array>;
  /**
   * Resolves when the data is on disk, if the node has a data folder. Errors: BAD_BACKUP, DISK_FAILED, and those of
   * writes.
   */
  restore(backup: AsyncIterable<Uint8Array>, options: RestoreRequest): Promise<BackupSummary>;
  /** The keys that begin with the prefix, as JSON lines. Errors: OVER_BUDGET. */
  exportKeys(prefix: string): AsyncIterable<Uint8Array>;
  /** Without partitions: all keys, and then their changes. Errors: OVER_BUDGET. */
  exportChanges?(): AsyncIterable<Uint8Array>;
  /** What a copy between clusters needs besides the export. Errors: OVER_BUDGET. */
  exportSupplement(): AsyncIterable<Uint8Array>;
  /**
   * Resolves when the keys are on disk, if the node has a data folder. Errors: BAD_ARGUMENT, DISK_FAILED, and those of
   * writes.
   */
  importKeys(lines: AsyncIterable<Uint8Array>, options: ImportOptions): Promise<ImportSummary>;
  /** With partitions: does one partition's part of such work for another node (partitions/whole-region/parts.ts). */
  servePart?(partition: number, task: object, body: AsyncIterable<Uint8Array>): Promise<AsyncIterable<Uint8Array>>;
}

const COPY_PARAMETERS = { add: true, replace: true, bounded: true, 'dry-run': true, prefix: true, to: true } as const;

/** Errors that are caused by the state of the node, not by the request. They are answered with 503. */
const UNAVAILABLE: ReadonlySet<string> = new Set([
  'BACKING_STORE_FAILED',
  'DISK_FAILED',
  'OUT_OF_MEMORY',
  'OVER_BUDGET',
  'SHUTTING_DOWN',
  'LEAVING',
  'EVICTED',
  'NOT_READY',
  'PARTITION_UNAVAILABLE',
  'TIMEOUT',
  'WRONG_NODE',
]);

/**
 * Creates the routes. `refuseOtherParameters` lists the query parameters of each route, and answers 400 to any other.
 * @param sameOrigin refuses web pages of other origins
 */
export function backupApp(source: BackupSource, sameOrigin: MiddlewareHandler): Hono {
  const app = new Hono();
  const requireAllData: MiddlewareHandler = async (_c, next) => {
    const joining = source.joining();
    if (joining !== undefined) return problem('NOT_READY', 503, joining);
    await next();
    return undefined;
  };
  for (const path of ['/backup', '/export', '/import']) app.use(path, sameOrigin);
  app.on('GET', ['/backup', '/export'], requireAllData);
  app.on('POST', '/import', requireAllData);
  app.get('/backup', refuseOtherParameters({}), (c) =>
    answerDownload(c, () => source.backup(), 'application/octet-stream'),
  );
  // With `?unsigned`, the backup is accepted even if the secret of this cluster has not signed it.
  app.post('/backup', refuseOtherParameters({ unsigned: true, undelete: true, ...COPY_PARAMETERS }), (c) =>
    answerUpload(c, (body) => {
      const options = { unsigned: hasOption(c, 'unsigned'), undelete: hasOption(c, 'undelete'), ...copyOptionsOf(c) };
      return source.restore(body, checkRestoreRequest(options));
    }),
  );
  app.get('/export', refuseOtherParameters({ prefix: true, follow: true, supplement: true }), (c) =>
    answerDownload(c, () => beginExport(source, c), 'application/jsonl'),
  );
  app.post('/import', refuseOtherParameters(COPY_PARAMETERS), (c) =>
    answerUpload(c, (body) => source.importKeys(body, copyOptionsOf(c))),
  );
  app.post('/parts/:action', sameOrigin, async (c) => {
    try {
      const task = { ...parseTask(c.req.query('task')), action: c.req.param('action') };
      const answer = await source.servePart?.(Number(c.req.query('partition')), task, bodyOf(c));
      return answer === undefined ? await c.notFound() : answerDownload(c, () => answer, 'application/octet-stream');
    } catch (error) {
      return answerRefusal(error);
    }
  });
  return app;
}

/** Errors: BAD_ARGUMENT. */
function copyOptionsOf(c: Context): ImportOptions {
  const options = {
    add: hasOption(c, 'add'),
    replace: hasOption(c, 'replace'),
    bounded: hasOption(c, 'bounded'),
    dryRun: hasOption(c, 'dry-run'),
    prefix: c.req.query('prefix'),
    to: c.req.query('to'),
  };
  checkCopyOptions(options);
  return options;
}

function beginExport(source: BackupSource, c: Context): AsyncIterable<Uint8Array> {
  const prefix = c.req.query('prefix') ?? '';
  const permissions = source.access.identifyRequest((c.env as HttpBindings).incoming);
  if (hasOption(c, 'follow') || hasOption(c, 'supplement')) permissions.checkAdmin();
  else permissions.checkAll('read', prefix);
  refuseFinalStar(prefix);
  if (hasOption(c, 'supplement')) return source.exportSupplement();
  if (!hasOption(c, 'follow')) return source.exportKeys(prefix);
  if (prefix === '' && source.exportChanges !== undefined) return source.exportChanges();
  throw new MerganserError('BAD_ARGUMENT', 'follow works neither with partitions nor with a prefix; omit it');
}

function parseTask(text = ''): object {
  try {
    return Object(JSON.parse(text));
  } catch {
    throw new MerganserError('BAD_ARGUMENT', 'the parameter task must be JSON');
  }
}

function bodyOf(c: Context): AsyncIterable<Uint8Array> {
  return detectDisconnect(
    c.req.raw.body ?? new ReadableStream<Uint8Array>({ start: (controller) => controller.close() }),
  );
}

/**
 * Streams the result of `begin` to the client, or answers with the error of `begin`. `limitPauses` aborts the download
 * if the client stops reading for a minute.
 */
function answerDownload(c: Context, begin: () => AsyncIterable<Uint8Array>, type: string): Response {
  try {
    // Hono drops the body for HEAD without closing it, so that download would keep its place.
    const body = c.req.method === 'HEAD' ? null : ReadableStream.from(limitPauses(begin(), realTimers));
    return new Response(body, { headers: { 'content-type': type } });
  } catch (error) {
    return answerRefusal(error);
  }
}

/** Answers with the result of `read`, which receives the body of the request. */
async function answerUpload(c: Context, read: (body: AsyncIterable<Uint8Array>) => Promise<object>): Promise<Response> {
  try {
    return c.json(await read(bodyOf(c)));
  } catch (error) {
    return answerRefusal(error);
  }
}

function answerRefusal(error: unknown): Response {
  if (!(error instanceof MerganserError)) throw error;
  if (error.code === 'NOT_ALLOWED') return problem(error.code, 403, error.message);
  return problem(error.code, UNAVAILABLE.has(error.code) ? 503 : 400, error.message);
}

/** Passes a body on. If the client disconnects, throws DISCONNECTED, so that it does not count as an internal error. */
async function* detectDisconnect(body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    yield* body;
  } catch {
    throw new MerganserError('DISCONNECTED', 'the client closed the connection before the end of its request');
  }
}
