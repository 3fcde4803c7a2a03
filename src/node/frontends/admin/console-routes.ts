/**
 * What the console cannot get from the SDK. These routes are no public API. Apart from `/activity`, every valid token
 * reaches them (endpoint-access.ts), so each checks the same permission as its counterpart in S3 or
 * the SDK. Only administrators reach a POST.
 */
import type { HttpBindings } from '@hono/node-server';
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response';
import { Hono } from 'hono';
import { checkCollectionName, documentPrefix } from '../../../base/collection-name.js';
import { MerganserError } from '../../../base/error.js';
import type { ObjectStore } from '../../../objects/index.js';
import type { AccessControl } from '../../access/access-control.js';
import { permissionKey } from '../../access/permission-key.js';
import type { Permissions, Readable } from '../../access/permissions.js';
import { safeHeaders, sendObject } from '../../http/objects/object-answer.js';
import { problem, statusOf } from '../../http/problem.js';
import type { Activity } from '../../service/activity.js';
import type { NodeStatus } from '../../cluster/status.js';
import type { Coverage } from '../../../sync/replication/coverage.js';
import { sameOrigin } from './admin.js';

export interface ConsoleSource {
  readonly node: string;
  readonly access: AccessControl;
  readonly objectStore: ObjectStore;
  /** The order of the columns in the files from which a collection was imported. */
  columnOrder(collection: string): { get(): readonly string[] | undefined; set(names: readonly string[]): void };
  /** The HTTP addresses that the members advertise, including this node. */
  memberUrls(): readonly string[];
  /** The regions and nodes whose latest writes this node lacks. */
  missingWriters(peers: NodeStatus['peers']): string[];
  /** The same for the other nodes whose partitions this node's clients read. */
  missingAtHolders(): Promise<readonly string[]>;
  readonly waits: { unmetSeeds(): readonly string[] };
  status(): NodeStatus;
  activity(): Activity;
  /** The reason why no client can be served now. */
  unavailable(): MerganserError | undefined;
  reportError(error: unknown): MerganserError;
}

/** Each wall asks for the coverage, and a status is costly. */
const COVERAGE_MS = 500;
const PAGE_OBJECTS = 50;
const MAX_COLUMNS = 1000;
const MAX_COLUMN_BYTES = 256 << 10;

type Listing = Pick<Awaited<ReturnType<ObjectStore['list']>>, 'prefixes' | 'objects'>;

/** Errors: BAD_ARGUMENT. */
async function namesIn(body: AsyncIterable<Buffer>): Promise<{ text: string; list: string[] }> {
  const refusal = new MerganserError(
    'BAD_ARGUMENT',
    `the body must be a JSON array of names, of at most ${MAX_COLUMN_BYTES} bytes`,
  );
  let bytes = Buffer.alloc(0);
  for await (const chunk of body) if ((bytes = Buffer.concat([bytes, chunk])).length > MAX_COLUMN_BYTES) throw refusal;
  const list: unknown = await new Response(bytes).json().catch(() => undefined);
  if (!Array.isArray(list) || !list.every((name) => typeof name === 'string')) throw refusal;
  return { text: bytes.toString(), list };
}

function coverageOf(source: ConsoleSource): Coverage {
  const { ready, peers, partitions } = source.status();
  // Without a data folder, a restarted node knows of its cluster only by the addresses that it was told to join.
  const isAlone = peers.length === 0 && source.waits.unmetSeeds().length > 0;
  return {
    missing: source.missingWriters(peers),
    unserved: partitions === undefined ? 0 : partitions.lost.length + partitions.unavailable.length,
    isStarting: !ready || isAlone,
  };
}

/** Shares a result among the calls of `COVERAGE_MS`. */
function shared<T>(compute: () => T): () => T {
  let known: { readonly at: number; readonly value: T } | undefined;
  return () => {
    if (known === undefined || performance.now() - known.at > COVERAGE_MS)
      known = { at: performance.now(), value: compute() };
    return known.value;
  };
}

/** The folders and objects below a prefix that the permissions cover only in parts. */
async function readableParts(store: ObjectStore, bucket: string, { prefixes, keys }: Readable): Promise<Listing> {
  const nameOf = (key: string): string => key.slice(permissionKey(bucket, '').length);
  const firsts = keys.map(nameOf).map(async (name) => {
    const { objects } = await store.list(bucket, { prefix: name, after: '', delimiter: '/', limit: 1 });
    return objects.filter(({ key }) => key === name);
  });
  return { prefixes: prefixes.map(nameOf), objects: (await Promise.all(firsts)).flat() };
}

export function consoleRoutes(source: ConsoleSource): Hono<{ Bindings: HttpBindings }> {
  const app = new Hono<{ Bindings: HttpBindings }>();
  const permissionsOf = ({ incoming }: HttpBindings): Permissions => source.access.identifyRequest(incoming);
  const store = (): ObjectStore => {
    const refusal = source.unavailable();
    if (refusal !== undefined) throw refusal;
    return source.objectStore;
  };
  app.get('/permissions', (c) => c.json(permissionsOf(c.env).granted));
  const [ownCoverage, missingAtHolders] = [shared(() => coverageOf(source)), shared(() => source.missingAtHolders())];
  app.get('/cluster', async (c) => {
    // Other nodes ask with `own`.
    const elsewhere = c.req.query('own') === undefined ? await missingAtHolders() : [];
    const own = ownCoverage();
    const coverage = { ...own, missing: [...new Set([...own.missing, ...elsewhere])] };
    const cluster = { now: Date.now(), node: source.node, members: source.memberUrls(), coverage };
    return c.json(cluster, 200, { 'cache-control': 'no-store' });
  });
  app.get('/activity', (c) => c.json(source.activity()));
  app.get('/columns', (c) => {
    const name = checkCollectionName(c.req.query('collection') ?? '');
    permissionsOf(c.env).checkAll('read', documentPrefix(name));
    return c.json(source.columnOrder(name).get() ?? []);
  });
  app.post('/columns', sameOrigin, async (c) => {
    const order = source.columnOrder(checkCollectionName(c.req.query('collection') ?? ''));
    const names = await namesIn(c.env.incoming);
    source.access.recheckRequest(c.env.incoming, names.text);
    store();
    order.set([...new Set([...names.list, ...(order.get() ?? [])])].slice(0, MAX_COLUMNS));
    return c.json({});
  });
  app.get('/buckets', async (c) => {
    const permissions = permissionsOf(c.env);
    const names = (await store().buckets.list()).map(({ name }) => name);
    return c.json(names.filter((name) => permissions.readableIn(permissionKey(name, '')) !== undefined));
  });
  app.get('/objects', async (c) => {
    const { bucket = '', prefix = '', after = '' } = c.req.query();
    const [permissions, folder] = [permissionsOf(c.env), permissionKey(bucket, prefix)];
    const parts = permissions.allowsAll('read', folder) ? undefined : permissions.readableIn(folder);
    if (parts === undefined) permissions.checkAll('read', folder);
    const page = await (parts === undefined
      ? store().list(bucket, { prefix, after, delimiter: '/', limit: PAGE_OBJECTS }, c.req.raw.signal)
      : readableParts(store(), bucket, parts));
    return c.json({ ...page, objects: page.objects.map(({ key, size, modified }) => ({ key, size, modified })) });
  });
  app.get('/object', async (c) => {
    const { bucket = '', key = '' } = c.req.query();
    permissionsOf(c.env).check('read', permissionKey(bucket, key));
    const reader = await store().open(bucket, key, 'send');
    if (reader === undefined) throw new MerganserError('NOT_FOUND', `there is no object ${key}`);
    // Not the stored type, so that a browser never runs an object as a page of the console's origin.
    await sendObject(
      c.env.outgoing,
      reader,
      safeHeaders({ 'content-type': 'application/octet-stream', 'cache-control': 'no-store' }),
    );
    return RESPONSE_ALREADY_SENT;
  });
  app.onError((error, { env: { outgoing } }) => {
    if (outgoing.headersSent) {
      outgoing.destroy();
      return RESPONSE_ALREADY_SENT;
    }
    const { code, message } = source.reportError(error);
    return problem(code, statusOf(code), message);
  });
  return app;
}
