/** The work that cliffs.ts gives to a cluster: the calls of the guides, each kind of subscription, an import and a backup. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Redis } from 'ioredis';
import type { Database } from '../src/client/index.js';
import { PROGRAM } from '../src/node/assembly/server-process.js';
import { scaled } from './options.js';
import { waitUntil } from './peer.js';

/** Two regions of one node each. */
export interface Site {
  readonly writer: Database;
  /** A client of the other region. */
  readonly viewer: Database;
  readonly urls: readonly [writer: string, viewer: string];
  readonly folder: string;
  /** The number of recorded calls. */
  calls: number;
}

export interface Work {
  readonly unit: string;
  /** Does some work, and returns its amount in units. It is called repeatedly. */
  run(): Promise<number>;
  close?(): unknown;
}

type Row = (site: Site) => Work | Promise<Work>;

const [ACCOUNTS, AGENTS] = [1000, 500];
const TURN_MS = 1500;
/** As at a busy call centre. At higher rates, subscriptions skip values, which would hide their cost. */
const WATCHED_PER_SECOND = 30;
const FIGURES = {
  level: { share: { wait: { lte: 20 } } },
  average: { avg: 'wait' },
  longest: { max: 'wait' },
  revenue: { sum: 'price' },
};
const TABLE = { by: ['agent'], values: FIGURES };
const TABLE_PATH = `totals/calls?by=agent&values=${encodeURIComponent(JSON.stringify(FIGURES))}`;

/** The transaction of docs/start/wallboard.md, tagged by account. */
export function record(site: Site): Promise<unknown> {
  const n = ++site.calls;
  const call = { id: randomUUID(), n, at: Date.now(), agent: `agent-${n % AGENTS}`, wait: n % 61, price: 0.35 };
  const tag = `{account-${n % 997}}`;
  return site.writer.transaction(
    (tx) => {
      tx.counter(`stats/calls/${tag}`).increment();
      tx.window(`stats/revenue/${tag}`, { scale: 2 }).add(call.price, { at: call.at });
      tx.log(`stats/latest/${tag}`, { cap: 5 }).append(call);
      tx.collection('calls').set(tag + call.id, call, { ttl: '2d' });
    },
    { id: call.id, scope: 'record' },
  );
}

async function wholeCall(site: Site): Promise<void> {
  const id = randomUUID();
  for (const state of ['ringing', 'answered', 'ended'])
    await site.writer.transaction(
      (tx) => {
        if (state === 'ended') tx.collection('active').delete(id);
        else tx.collection('active').set(id, { state });
      },
      { id: `${id}/${state}` },
    );
  await record(site);
}

/** Sleeps between the calls, because polling would add to the CPU time. */
async function paced(perSecond: number, call: () => Promise<unknown>): Promise<number> {
  const calls = Array.from({ length: scaled((TURN_MS * perSecond) / 1000) }, (_, i) =>
    pause((1000 * i) / perSecond).then(call),
  );
  return (await Promise.all(calls)).length;
}

export async function backlog(count: number, workers: number, call: (i: number) => Promise<unknown>): Promise<number> {
  let begun = 0;
  const work = async (): Promise<void> => {
    while (begun < count) await call(begun++);
  };
  await Promise.all(Array.from({ length: workers }, work));
  return count;
}

function writes(write: (db: Database, i: number) => Promise<unknown>): Row {
  return ({ writer }) => ({ unit: 'write', run: () => backlog(scaled(20_000), 250, (i) => write(writer, i)) });
}

/** Repeats a write at a steady rate, until the subscriber has shown the last one. */
function followed(write: () => Promise<unknown>, isShown: () => boolean, close: () => unknown): Work {
  const run = async (): Promise<number> => {
    const calls = await paced(WATCHED_PER_SECOND, write);
    await waitUntil(isShown);
    return calls;
  };
  return { unit: 'call', run, close };
}

/** @param open subscribes, and passes on the number of the latest call that is shown */
function watched(open: (site: Site, show: (calls: number | undefined) => void) => () => unknown): Row {
  return (site) => {
    let shown = 0;
    const close = open(site, (calls = 0) => (shown = Math.max(shown, calls)));
    return followed(
      () => record(site),
      () => shown === site.calls,
      close,
    );
  };
}

/** Follows an event stream at the viewer's node. */
function stream<T>({ urls }: Site, path: string, listener: (data: T) => void): () => void {
  const ended = new AbortController();
  const follow = async (): Promise<void> => {
    const { body } = await fetch(`${urls[1]}/v1/${path}`, { signal: ended.signal });
    let text = '';
    for await (const part of body!.pipeThrough(new TextDecoderStream())) {
      const events = (text + part).split('\n\n');
      text = events.pop()!;
      for (const event of events) if (!event.startsWith(':')) listener(JSON.parse(event.split('data: ')[1]!) as T);
    }
  };
  follow().catch((error: unknown) => assert(ended.signal.aborted, error as Error));
  return () => ended.abort();
}

/** Writes numbers to the keys of a new prefix. @param open subscribes, and passes on the numbers */
function numbered(open: (site: Site, prefix: string, show: (n: unknown) => void) => () => unknown, keys = 1): Row {
  return (site) => {
    const prefix = `${randomUUID()}/`;
    let [written, shown] = [0, 0];
    const close = open(site, prefix, (n) => (shown = Math.max(shown, Number(n) || 0)));
    const write = (): Promise<unknown> => site.writer.register(prefix + (++written % keys)).set(written);
    return followed(write, () => shown === written, close);
  };
}

function command(url: string, ...words: string[]): Promise<unknown> {
  return promisify(execFile)(process.execPath, [PROGRAM, ...words, '--at', url]);
}

const balanceKey = (i: number): string => `balance/{${i % ACCOUNTS}}`;

/** The transaction of docs/build/billing.md. */
async function charges({ writer }: Site): Promise<Work> {
  await backlog(ACCOUNTS, 100, (i) =>
    writer.bounded(balanceKey(i), { min: 0 }).increment(1e6, { id: randomUUID(), durable: 1 }),
  );
  const charge = (i: number): Promise<unknown> =>
    writer.transaction(
      (tx) => {
        tx.bounded(balanceKey(i), { min: 0 }).decrement(35);
        tx.counter(`unbilled/{${i % ACCOUNTS}}`).increment(35);
      },
      { id: randomUUID(), scope: 'charge', durable: 1, failFast: true },
    );
  return { unit: 'charge', run: () => backlog(scaled(ACCOUNTS), 20, charge) };
}

function invoices({ writer }: Site): Work {
  const invoice = async (i: number): Promise<void> => {
    const unbilled = writer.counter(`unbilled/{${i}}`);
    await writer.fresh();
    await unbilled.decrement(await unbilled.value(), { id: randomUUID(), durable: 1 });
  };
  return { unit: 'invoice', run: () => backlog(scaled(50), 1, invoice) };
}

async function messages({ urls }: Site): Promise<Work> {
  const [sender, receiver] = urls.map((url) => new Redis(Number(new URL(url).port), '127.0.0.1')) as [Redis, Redis];
  let missing = 0;
  await receiver.on('message', () => missing--).subscribe('rings');
  const close = (): void => [sender, receiver].forEach((client) => client.disconnect());
  return followed(
    () => sender.publish('rings', `${missing++}`),
    () => missing === 0,
    close,
  );
}

function imports({ folder, urls }: Site): Work {
  const [file, records] = [join(folder, 'calls.csv'), scaled(5000)];
  const lines = Array.from({ length: records }, (_, i) => `${i},agent-${i % AGENTS},${i % 61},0.35\n`);
  writeFileSync(file, `id,agent,wait,price\n${lines.join('')}`);
  const run = (): Promise<number> => command(urls[0], 'import', file, '--collection', randomUUID()).then(() => records);
  return { unit: 'record', run };
}

type Found = { readonly doc: { readonly n?: unknown } }[];
type Changes = { readonly changes: readonly { readonly value?: unknown }[] };
const latestIn = (found: Found): number => Math.max(0, ...found.map(({ doc }) => Number(doc.n)));
const table = ({ viewer }: Site) => viewer.collection('calls').totals({}, TABLE);

export const ROWS: Readonly<Record<string, Row>> = {
  backlog: (site) => ({ unit: 'call', run: () => backlog(scaled(3000), 250, () => record(site)) }),
  counters: writes((db, i) => db.counter(`counter/${i}`).increment()),
  registers: writes((db, i) => db.register(`register/${i}`).set('x'.repeat(100))),
  logs: writes((db, i) => db.log(`log/${i % 5000}`, { cap: 100 }).append('x'.repeat(100))),
  windows: writes((db, i) => db.window(`window/${i % 5000}`).add(1)),
  wallboard: (site) => ({ unit: 'call', run: () => paced(100, () => wholeCall(site)) }),
  charges,
  invoices,
  key: numbered(({ viewer }, prefix, show) => viewer.register(`${prefix}0`).subscribe(show)),
  total: watched(({ viewer }, show) => viewer.totals('stats/calls/').subscribe(({ sum }) => show(sum))),
  ranking: watched(({ viewer }, show) =>
    viewer
      .collection('calls')
      .totals({}, { by: 'agent', sum: 'price' })
      .subscribe(({ count }) => show(count)),
  ),
  table: watched((site, show) => table(site).subscribe(({ count }) => show(count))),
  'table-throttled': watched((site, show) => table(site).subscribe(({ count }) => show(count), { throttle: '1s' })),
  query: watched(({ viewer }, show) =>
    viewer
      .collection('calls', { indexes: ['n'] })
      .subscribe((found) => show(latestIn(found)), { order: '-n', limit: 100 }),
  ),
  changes: numbered(({ viewer }, prefix, show) => {
    const ended = new AbortController();
    const follow = async (): Promise<void> => {
      for await (const { changes } of viewer.changes(prefix, { signal: ended.signal }) as AsyncIterable<Changes>)
        for (const { value } of changes) show(value);
    };
    void follow();
    return () => ended.abort();
  }, ACCOUNTS),
  'http-key': numbered((site, prefix, show) => stream(site, `registers/${encodeURIComponent(prefix)}0?watch`, show)),
  'http-table': watched((site, show) =>
    stream(site, `${TABLE_PATH}&watch`, ({ count }: { count: number }) => show(count)),
  ),
  'http-query': watched((site, show) => {
    site.viewer.collection('calls', { indexes: ['n'] });
    return stream(site, 'collections/calls?order=-n&limit=100&watch', (found: Found) => show(latestIn(found)));
  }),
  'http-changes': numbered(
    (site, prefix, show) =>
      stream(site, `changes?prefix=${prefix}&watch`, ({ changes }: Changes) =>
        changes.forEach(({ value }) => show(value)),
      ),
    ACCOUNTS,
  ),
  messages,
  import: imports,
  backup: ({ folder, urls }) => ({
    unit: 'backup',
    run: () => command(urls[0], 'backup', join(folder, randomUUID())).then(() => 1),
  }),
};
