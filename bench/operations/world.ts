/** A node with data of one size, and a client for each of its interfaces. A fixture is data under a key of its name. */
import type { Redis } from 'ioredis';
import { createNode, type MerganserNode } from 'merganser';
import { connect, type Database } from 'merganser/client';
import { clientOf } from '../redis.js';

export const SETTINGS = { log: { cap: 100_000 }, bounded: { min: 0, max: 1e9 }, window: { bucket: 1000 } };
/** An object takes far longer to write than an element. */
const ELEMENTS_PER_OBJECT = 10;

/** A node without a secret accepts any credentials and any signature. */
function s3Headers(): Record<string, string> {
  const time = new Date().toISOString().replaceAll(/[-:]|\.\d+/g, '');
  const credential = `dummy/${time.slice(0, 8)}/us-east-1/s3/aws4_request`;
  return {
    authorization: `AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=host, Signature=${'0'.repeat(64)}`,
    'x-amz-date': time,
    'x-amz-content-sha256': 'UNSIGNED-PAYLOAD',
  };
}

type Fill = (world: World, key: string) => unknown;

function each(add: (store: MerganserNode['store'], key: string, i: number) => unknown): Fill {
  return ({ store, size }, key) => {
    for (let i = 0; i < size; i++) add(store, key, i);
  };
}

const fillSet = each((store, key, i) => store.set(key).add(`m${i}`));
const fillSorted = each((store, key, i) => store.sorted(key).set(`m${i}`, i));

const FIXTURES: Readonly<Record<string, Fill>> = {
  out: () => undefined,
  counter: ({ store }, key) => store.counter(key).increment(),
  gauge: ({ store }, key) => store.gauge(key).set(1),
  flag: ({ store }, key) => store.flag(key).enable(),
  peak: ({ store }, key) => store.peak(key).report(1),
  bounded: ({ db }, key) => db.bounded(key, SETTINGS.bounded).increment(1000),
  register: ({ store, size }, key) => store.register(key).set('x'.repeat(size)),
  set: fillSet,
  set2: fillSet,
  sorted: fillSorted,
  sorted2: fillSorted,
  map: each((store, key, i) => store.map(key).set(`m${i}`, i)),
  list: each((store, key, i) => store.list(key).append(`m${i}`)),
  log: each((store, key, i) => store.log(key, SETTINGS.log).append(`m${i}`)),
  window: each((store, key, i) => store.window(key, SETTINGS.window).add(1, Date.now() - 1000 * i)),
  presence: each((store, key, i) => store.presence(key).join(`m${i}`)),
  unique: each((store, key, i) => store.unique(key).add(`m${i}`)),
  quantiles: each((store, key, i) => store.quantiles(key).add(i + 1)),
  top: each((store, key, i) => store.top(key).add(`m${i}`)),
  doc: ({ store, size }, key) => store.doc(key).transact((doc) => doc.getText('body').insert(0, 'x'.repeat(size))),
  key: each((store, key, i) => store.register(`${key}:${i}`).set(i)),
  async geo({ redis, size }, key) {
    const places = Array.from({ length: size }, (_, i) => [(i % 300) / 2, Math.floor(i / 300) / 4, `m${i}`]);
    for (let i = 0; i < size; i += 1000) await redis.call('GEOADD', key, ...places.slice(i, i + 1000).flat());
  },
  /** All entries are pending in the group `g`. */
  stream({ store, size }, key) {
    for (let i = 0; i < size; i++) store.stream(key).add({ i }, { id: `1-${i}` });
    store.stream(key).group('g').startAfter();
    store.stream(key).group('g').read('ann', size);
  },
  calls({ store, size }, key) {
    const calls = store.collection(key, { indexes: [['state', 'at']], unique: ['ticket'] });
    for (let i = 0; i < size; i++) calls.set(`m${i}`, { state: 'up', at: i, ticket: i });
    calls.buildIndexes();
  },
  async bucket(world, key) {
    await world.s3('PUT', `/${key}`);
    for (let i = 0; i < world.size / ELEMENTS_PER_OBJECT; i++) await world.s3('PUT', `/${key}/${i % 5}/${i}`, 'x');
  },
};

export class World {
  readonly size: number;
  readonly node: MerganserNode;
  readonly db: Database;
  readonly redis: Redis;
  readonly #url: string;
  /** The fixtures that no operation has changed since they were filled. */
  readonly #intact = new Set<string>();

  private constructor(size: number, node: MerganserNode, db: Database) {
    [this.size, this.node, this.db] = [size, node, db];
    const { port } = new URL(node.url as string);
    this.#url = `http://127.0.0.1:${port}`;
    this.redis = clientOf(Number(port));
  }

  static async open(size: number): Promise<World> {
    const node = await createNode({ listen: '127.0.0.1:0', settleMs: 0, stopMs: 0 });
    node.bootstrap();
    return new World(size, node, await connect(node.url as string, { timeout: 60_000 }));
  }

  get store(): MerganserNode['store'] {
    return this.node.store;
  }

  async prepare(fixtures: readonly string[]): Promise<void> {
    for (const name of fixtures.filter((one) => !this.#intact.has(one))) {
      // Shares cannot be deleted.
      if (name !== 'gauge' && name !== 'presence')
        for (const key of [name, ...this.store.keys(`${name}:`)]) this.store.delete(key);
      await FIXTURES[name](this, name);
      this.#intact.add(name);
    }
  }

  /** The bucket is too slow to fill again, so its rows leave its objects alone. */
  noteChanged(fixtures: readonly string[]): void {
    for (const name of fixtures) if (name !== 'bucket') this.#intact.delete(name);
    // These commands concern all keys.
    if (fixtures.includes('key')) for (const name of this.#intact) if (name !== 'bucket') this.#intact.delete(name);
  }

  /** Throws for an error, except for the status `expected`. */
  async http(method: string, path: string, body?: string, headers = {}, expected?: number): Promise<Response> {
    const response = await fetch(this.#url + path, { method, body, headers });
    const text = await response.text();
    if (!response.ok && response.status !== expected) throw new Error(`${method} ${path}: ${response.status} ${text}`);
    return new Response(text, { headers: response.headers });
  }

  s3(method: string, path: string, body?: string, headers = {}, expected?: number): Promise<Response> {
    return this.http(method, path, body, { ...s3Headers(), ...headers }, expected);
  }

  async close(): Promise<void> {
    this.redis.disconnect();
    await this.db.close();
    await this.node.close();
  }
}
