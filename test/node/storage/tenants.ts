/** A tenant with keys of every stored type, and ways to look for its texts. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import * as Y from 'yjs';
import type { Database } from '../../../src/client/index.js';
import type { MerganserNode } from '../../../src/node/index.js';
import { urlOf } from '../nodes.js';

export const ADDRESS = 'ann@tenant.example';
const KEEP = { bucket: 86_400_000, keep: 30 * 86_400_000 };

interface Kind {
  /** Records `n` events. */
  write: (db: Database, key: string, n: number, name: string) => unknown;
  /** The number of events, or of their different names. */
  count: (db: Database, key: string) => Promise<number>;
}

const times = (n: number, write: (i: number) => unknown) => Array.from({ length: n }, (_, i) => write(i));

function textUpdate(text: string): Uint8Array {
  const doc = new Y.Doc();
  doc.getText('text').insert(0, text);
  return Y.encodeStateAsUpdate(doc);
}

/** The types that count each event. */
export const AMOUNTS: Record<string, Kind> = {
  counter: { write: (db, key, n) => db.counter(key).increment(n), count: (db, key) => db.counter(key).value() },
  money: {
    write: (db, key, n) => db.counter(key, { scale: 2 }).increment(n, { ttl: 86_400_000 }),
    count: (db, key) => db.counter(key, { scale: 2 }).value(),
  },
  window: {
    write: (db, key, n) => db.window(key, KEEP).add(n),
    count: (db, key) => db.window(key, KEEP).sum(0, 2 * Date.now()),
  },
  map: {
    write: (db, key, n, name) => [db.map(key).increment('calls', n), db.map(key).set(name, ADDRESS)],
    count: async (db, key) => (await db.map(key).get('calls')) as number,
  },
  sorted: {
    write: (db, key, n) => db.sorted(key).increment(ADDRESS, n),
    count: async (db, key) => (await db.sorted(key).score(ADDRESS)) as number,
  },
  log: {
    write: (db, key, n) => times(n, () => db.log(key).append(ADDRESS)),
    count: (db, key) => db.log(key).size(),
  },
  list: {
    write: (db, key, n, name) => times(n, () => db.list(key).append(`${name} ${ADDRESS}`)),
    count: (db, key) => db.list(key).size(),
  },
  stream: {
    write: (db, key, n) => times(n, () => db.stream(key).append(ADDRESS)),
    count: (db, key) => db.stream(key).size(),
  },
  quantiles: {
    write: (db, key, n) => times(n, () => db.quantiles(key).add(8)),
    count: async (db, key) => (await db.quantiles(key).summary())?.count as number,
  },
  top: {
    write: (db, key, n) => db.top(key).add(ADDRESS, n),
    count: async (db, key) => (await db.top(key).largest(1))[0]?.count as number,
  },
  bounded: {
    write: (db, key, n) => db.bounded(key, { min: 0 }).increment(n),
    count: (db, key) => db.bounded(key, { min: 0 }).value(),
  },
  set: {
    write: (db, key, n, name) => times(n, (i) => db.set(key).add(`${name} ${i} ${ADDRESS}`)),
    count: (db, key) => db.set(key).size(),
  },
  unique: {
    write: (db, key, n, name) => times(n, (i) => db.unique(key).add(`${name} ${i}`)),
    count: (db, key) => db.unique(key).count(),
  },
  doc: {
    write: (db, key, n) => db.doc(key).apply(textUpdate(ADDRESS.repeat(n))),
    count: async (db, key) => String((await db.doc(key).json()).text).length / ADDRESS.length,
  },
};

/** The types whose value no later event adds to. */
export const VALUES: Record<string, Kind> = {
  register: {
    write: (db, key) => db.register(key).set(ADDRESS),
    count: async (db, key) => Number((await db.register(key).get()) === ADDRESS),
  },
  flag: { write: (db, key) => db.flag(key).enable(), count: async (db, key) => Number(await db.flag(key).enabled()) },
  peak: {
    write: (db, key) => db.peak(key).report(1),
    count: (db, key) => db.peak(key).value(),
  },
  'calls:1': {
    write: (db, key) => db.map(key).assign({ from: ADDRESS }),
    count: (db, key) => db.map(key).size(),
  },
};

export const KINDS: Record<string, Kind> = { ...AMOUNTS, ...VALUES };

/** Records `n` events in a key of each type. Each write has an id, so that records of ids name the keys too. */
export async function record(db: Database, prefix: string, n: number, name: string): Promise<void> {
  await Promise.all(
    Object.entries(KINDS).map(([type, { write }]) =>
      type === 'doc'
        ? write(db, prefix + type, n, name)
        : db.transaction((tx) => void write(tx as never, prefix + type, n, name), { id: `${name} ${prefix}${type}` }),
    ),
  );
}

export async function countsOf(db: Database, prefix: string): Promise<Record<string, number>> {
  const counts = Object.entries(KINDS).map(async ([type, { count }]) => [type, await count(db, prefix + type)]);
  return Object.fromEntries(await Promise.all(counts));
}

/** What `countsOf` returns after `n` events. */
export function countsAfter(n: number): Record<string, number> {
  return Object.fromEntries(Object.keys(KINDS).map((type) => [type, type in AMOUNTS ? n : 1]));
}

/** The files below these folders that have one of the texts, each with the bytes around it. */
export async function filesWith(folders: readonly string[], ...texts: readonly string[]): Promise<string[]> {
  const found: string[] = [];
  for (const folder of folders)
    for (const name of await readdir(folder, { recursive: true })) {
      const bytes = await readFile(join(folder, name)).catch(() => Buffer.alloc(0));
      found.push(...placesOf(bytes, ...texts).map((place) => `${join(folder, name)}: ${place}`));
    }
  return found;
}

export function placesOf(bytes: Buffer, ...texts: readonly string[]): string[] {
  const places = texts.map((text) => bytes.indexOf(text)).filter((at) => at >= 0);
  return places.map((at) => JSON.stringify(bytes.toString('latin1', Math.max(0, at - 30), at + 40)));
}

export async function post(node: MerganserNode, path: string, body: Buffer | string): Promise<Record<string, unknown>> {
  return (await fetch(`${urlOf(node)}/v1/${path}`, { method: 'POST', body })).json();
}

export function backupOf(node: MerganserNode): Promise<Buffer> {
  return buffer(node.backup());
}

export async function exportOf(node: MerganserNode, prefix: string): Promise<string> {
  return (await fetch(`${urlOf(node)}/v1/export?prefix=${prefix}`)).text();
}
