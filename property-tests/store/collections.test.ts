/**
 * Compares queries with a plain scan over all documents, on three regions that write concurrently. Documents change
 * through the collection and as maps; they expire, are rolled back, collide with keys of other types and are released
 * after their deletion. Indexes come and go meanwhile. Snapshots keep showing what they showed first. A unique index
 * refuses exactly the writes that the scan shows to add a duplicate.
 */
import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { listAll } from '../../src/base/steps.js';
import type { AnyDocument, Collection } from '../../src/store/features/collections/collection.js';
import type { CollectionPolicy } from '../../src/store/features/collections/policy.js';
import type { Query, Scalar } from '../../src/store/features/collections/query.js';
import type { SnapshotCollection } from '../../src/store/features/collections/snapshot-collection.js';
import { MerganserError } from '../../src/base/error.js';
import type { Engine } from '../../src/store/engine.js';
import { Random } from '../../src/testing/random.js';
import { code } from '../../test/error-code.js';
import { Lab, type LabNode } from '../../test/sync/lab.js';
import { extent, runs } from '../runs.js';

const IDS = ['a', 'b', 'c', 'a:b', 'd/1', 'd/2', 'ü', '𝄞'];
/** Indexes recognise a changed field by the first four bytes of its name, which two of these share. */
const FIELDS = ['state', 'status', 'at', 'tags', 'place'];
const VALUES = [0, 1, -2.5, 1e12, '', 'up', 'upper', 'uppermost', 'üp', '𝄞', '\uffee', true, false, null];
const INDEXES = [
  'state',
  'at',
  'tags[]',
  'place.city',
  ['state', 'at'],
  ['at', 'state'],
  ['status', 'state'],
  ['tags[]', 'at'],
  ['state', 'at', 'place.city'],
];

const UNIQUE = ['state', 'at', 'tags[]', 'place.city', ['status', 'state'], ['tags[]', 'at']];

type Test = (value: unknown) => boolean;

interface Found {
  readonly id: string;
  readonly doc: AnyDocument;
}

interface Live {
  readonly collection: Collection;
  readonly query: Query<AnyDocument>;
  readonly result: ReadonlyMap<string, unknown>;
}

/** Whether the result that follows from the reports of a live query is that of a new query. */
function isCurrent({ collection, query, result }: Live): boolean {
  const found = collection.find(query);
  if (found.length !== result.size) return false;
  if (query.limit === undefined) return found.every(({ id, doc }) => isDeepStrictEqual(doc, result.get(id)));
  // Of documents with the same value, a limit may choose any.
  return [...result].every(([id, doc]) => isDeepStrictEqual(doc, collection.get(id)));
}

class World {
  readonly #random: Random;
  readonly #lab = new Lab();
  readonly #nodes: LabNode[];
  /** Live queries, and the results that follow from their reports. */
  readonly #live: Live[] = [];
  /** Collections in snapshots, and their documents when the snapshots were taken. */
  readonly #snapshots: { readonly collection: SnapshotCollection; readonly documents: readonly Found[] }[] = [];
  /** Queries with a wrong result. */
  readonly #wrong: string[] = [];

  constructor(random: Random) {
    this.#random = random;
    this.#nodes = ['x', 'y', 'z'].map((name) => this.#lab.start(name));
    this.#nodes.forEach((node, i) => this.#nodes.slice(0, i).forEach((other) => this.#lab.link(node, other)));
    this.#lab.run(100);
    for (const { store } of this.#nodes)
      if (random.chance(80)) this.#change(() => store.collection('c').configure(this.#policy()));
  }

  /** Returns the queries with a wrong result. */
  run(): readonly string[] {
    const random = this.#random;
    for (let i = 0; i < 60; i++) {
      const { store } = random.pick(this.#nodes);
      this.#change(() => this.#act(store));
      if (random.chance(40)) this.#compare(random.pick(this.#nodes).store);
      if (random.chance(20)) this.#change(() => this.#watch(store));
      if (random.chance(5))
        this.#snapshots.push({ collection: store.snapshot().collection('c'), documents: scan(store) });
      for (const { collection, documents } of this.#snapshots)
        if (random.chance(10)) this.#check(collection, documents);
      if (random.chance(20)) this.#wait(random.pick([10, 20, 50, 600]));
    }
    this.#wait(1000);
    for (const { store } of this.#nodes) this.#compare(store);
    return this.#wrong;
  }

  /** Follows a query by its reports alone, or reads it again whenever its result may have changed. */
  #watch(store: Engine): void {
    const [condition] = this.#condition();
    const query = {
      [this.#random.pick(['state', 'at', 'tags[]', 'none'])]: condition,
      ...(this.#random.chance(30) && { order: 'at', limit: 2 }),
    };
    const result = new Map<string, unknown>();
    const collection = store.collection('c');
    this.#live.push({ collection, query, result });
    if (this.#random.chance(50)) {
      const read = (): void => {
        result.clear();
        for (const { id, doc } of listAll(collection.findInSteps(query, follower))) result.set(id, doc);
      };
      const follower = collection.follow(query, read);
      return read();
    }
    collection.watch(query, (changes) => {
      for (const { id, doc } of changes) {
        if (doc === undefined) result.delete(id);
        else result.set(id, doc);
      }
    });
    return undefined;
  }

  /** Lets time pass, and compares the results of live queries with those of new ones. */
  #wait(ms: number): void {
    this.#lab.run(ms);
    // Live queries notice within 0.2 seconds that a document has expired.
    if (!this.#live.every(isCurrent)) this.#lab.run(600);
    for (const live of this.#live) if (!isCurrent(live)) this.#wrong.push(`live ${JSON.stringify(live.query)}`);
  }

  /** Runs writes. They may be refused, for example because a field has another type. */
  #change(write: () => void): void {
    try {
      write();
    } catch (error) {
      if (!(error instanceof MerganserError)) throw error;
    }
  }

  #act(store: Engine): void {
    const random = this.#random;
    const collection = store.collection('c');
    const id = random.pick(IDS);
    const map = store.map(`c:${id}`);
    const actions: (() => unknown)[] = [
      () => collection.set(id, this.#document(), random.chance(30) ? { ttl: random.pick([10, 200]) } : {}),
      () => this.#write(store, 'set', id),
      () => this.#write(store, 'update', id),
      () => collection.update(id, { [random.pick(FIELDS)]: undefined }),
      () => collection.delete(id),
      () => map.increment(random.pick(FIELDS), random.pick([-2, -1, 0, 1, 2, 2 ** 33])),
      () => map.add('tags', random.pick(['up', 'a'])),
      () => map.remove('tags', 'up'),
      () => store.expire(`c:${id}`, random.pick([1, 100])),
      () => store.counter(`c:${id}`).increment(),
      () => store.delete(`c:${id}`),
      () => collection.configure(this.#policy()),
      () => this.#rollBack(store),
    ];
    random.pick(actions)();
  }

  /**
   * Writes a random document, and compares the verdict of the unique indexes with a scan. Random values seldom collide,
   * so some come from another document, which this one may duplicate already.
   */
  #write(store: Engine, method: 'set' | 'update', id: string): void {
    const collection = store.collection('c');
    const other = this.#random.pick([{ doc: {} }, ...scan(store)]).doc;
    const copied = (): AnyDocument => Object.fromEntries(Object.entries(other).filter(() => this.#random.chance(70)));
    if (this.#random.chance(30)) this.#change(() => store.map(`c:${id}`).assign(copied()));
    const fields = { ...this.#document(), ...copied() };
    const documents = scan(store);
    const before = documents.find((found) => found.id === id)?.doc;
    const after = method === 'set' ? fields : before && { ...before, ...fields };
    const isDuplicate = (collection.policy().unique ?? []).some((index) =>
      keysOf(after, index).some(
        (key) => !keysOf(before, index).includes(key) && documents.some(({ doc }) => keysOf(doc, index).includes(key)),
      ),
    );
    const result = code(() => collection[method](id, fields));
    const isWritten = result === undefined;
    const isRight = isWritten ? !isDuplicate : result !== 'UNIQUE_VIOLATION' || isDuplicate;
    if (!isRight || (!isWritten && !isDeepStrictEqual(scan(store), documents)))
      this.#wrong.push(`${method} ${id} ${JSON.stringify(fields)}: ${result}`);
  }

  /** Looks up the values of a random document in each unique index. */
  #checkUnique(store: Engine, documents: readonly Found[]): void {
    const collection = store.collection('c');
    for (const index of collection.policy().unique ?? []) {
      const [key] = keysOf(this.#random.pick([...documents.map(({ doc }) => doc), this.#document()]), index);
      if (key === undefined) continue;
      const values = Object.fromEntries((JSON.parse(key) as Scalar[]).map((value, i) => [index[i] as string, value]));
      const owners = documents.filter(({ doc }) => keysOf(doc, index).includes(key));
      const [first] = owners.sort((a, b) => compare(a.id, b.id));
      if (!isDeepStrictEqual(collection.findUnique(values), first))
        this.#wrong.push(`findUnique ${JSON.stringify(values)}`);
    }
  }

  /** A transaction that queries what it writes, and fails. */
  #rollBack(store: Engine): void {
    store.transaction((tx) => {
      this.#change(() => this.#act(tx as Engine));
      this.#compare(tx as Engine);
      throw new MerganserError('BAD_ARGUMENT', 'to roll back');
    });
  }

  #policy(): CollectionPolicy {
    const unique = UNIQUE.filter(() => this.#random.chance(20));
    return { indexes: INDEXES.filter(() => this.#random.chance(40)), unique };
  }

  #document(): AnyDocument {
    const random = this.#random;
    const fields = FIELDS.filter(() => random.chance(60)).map((name) => {
      if (name === 'tags') return [name, random.pick([['up'], ['up', 'a', 1], [], ['up', 'up'], 'up'])];
      if (name === 'place') return [name, random.pick([{ city: random.pick(VALUES) }, { city: { name: 1 } }, 5])];
      return [name, random.pick(VALUES)];
    });
    return Object.fromEntries([['n', 0], ...fields]) as AnyDocument;
  }

  #compare(store: Engine): void {
    const documents = scan(store);
    this.#check(store.collection('c'), documents, JSON.stringify(store.collection('c').policy()));
    this.#checkUnique(store, documents);
  }

  /** Compares a random query with a search in all documents. */
  #check(collection: Pick<Collection, 'count' | 'find'>, documents: readonly Found[], where = 'a snapshot'): void {
    const random = this.#random;
    const names = ['state', 'status', 'at', 'tags[]', 'place.city', 'none'].filter(() => random.chance(40));
    const conditions = names.map((name): [string, unknown, Test] => [name, ...this.#condition()]);
    const order = random.chance(50) ? random.pick(['state', 'at', 'place.city', 'none']) : undefined;
    const isDescending = random.chance(50);
    const limit = random.chance(40) ? random.below(5) : undefined;
    const filter = Object.fromEntries(conditions);
    const expected = documents.filter(({ doc }) =>
      conditions.every(([name, , test]) =>
        name === 'tags[]' ? Array.isArray(doc['tags']) && doc['tags'].some(test) : test(valueAt(doc, name)),
      ),
    );
    const query = {
      ...filter,
      ...(order !== undefined && { order: `${isDescending ? '-' : ''}${order}` }),
      ...(limit !== undefined && { limit }),
    } as Query<AnyDocument>;
    const isRight =
      collection.count(filter as Query<AnyDocument>) === expected.length &&
      isResult(collection.find(query), expected, order, isDescending, limit);
    if (!isRight) this.#wrong.push(`${JSON.stringify(query)} with ${where}`);
  }

  /** A condition, and the same as a function. */
  #condition(): [condition: unknown, test: Test] {
    const random = this.#random;
    const value = random.pick(VALUES);
    const equals =
      (wanted: unknown): Test =>
      (found) =>
        found === wanted || (wanted === null && found === undefined);
    if (random.chance(50)) return [value, equals(value)];
    if (random.chance(30)) {
      const others = [value, random.pick(VALUES)];
      return [{ in: others }, (found) => others.some((wanted) => equals(wanted)(found))];
    }
    const start = random.pick(['', 'u', 'up', '𝄞']);
    if (random.chance(20))
      return [{ startsWith: start }, (found) => typeof found === 'string' && found.startsWith(start)];
    const low = random.pick<string | number>([-3, 0, 1, 5, '', 'u', 'up', 'ü', '\uffee']);
    const isSame: Test = (found) => typeof found === typeof low;
    return random.pick<[unknown, Test]>([
      [{ gt: low }, (found) => isSame(found) && compare(found, low) > 0],
      [{ gte: low }, (found) => isSame(found) && compare(found, low) >= 0],
      [{ lt: low }, (found) => isSame(found) && compare(found, low) < 0],
      [{ lte: low }, (found) => isSame(found) && compare(found, low) <= 0],
    ]);
  }
}

function scan(store: Engine): Found[] {
  const keys = store.keys('c:').filter((key) => store.type(key) === 'map');
  return keys.map((key) => ({ id: key.slice(2), doc: store.map(key).value() as AnyDocument }));
}

function valueAt(doc: AnyDocument, name: string): unknown {
  const [field, within] = name.split('.') as [string, string?];
  const value = doc[field];
  if (within === undefined) return value;
  return (value as Record<string, unknown> | null | undefined)?.[within];
}

/** The combinations of values that a document has in a unique index, as JSON. */
function keysOf(doc: AnyDocument | undefined, index: readonly string[]): string[] {
  let keys: unknown[][] = doc === undefined ? [] : [[]];
  for (const name of index) {
    const value = valueAt(doc ?? {}, name.replace('[]', ''));
    const values = name.endsWith('[]') ? (Array.isArray(value) ? value : []) : [value];
    const scalars = values.filter((each) => each !== undefined && typeof each !== 'object');
    keys = keys.flatMap((key) => scalars.map((each) => [...key, each]));
  }
  return keys.map((key) => JSON.stringify(key));
}

/** The order that the documentation describes. */
function compare(a: unknown, b: unknown): number {
  const place = (value: unknown): number => {
    if (typeof value === 'number') return 4;
    if (typeof value === 'string') return 5;
    return typeof value === 'object' && value !== null ? 6 : [undefined, null, false, true].indexOf(value as null);
  };
  if (place(a) !== place(b)) return place(a) - place(b);
  if (typeof a === 'number') return a - (b as number);
  return typeof a === 'string' ? Buffer.compare(Buffer.from(a), Buffer.from(b as string)) : 0;
}

/** Whether the documents that were found are right. Those with an equal value may come in any order. */
function isResult(
  found: readonly Found[],
  expected: readonly Found[],
  order: string | undefined,
  isDescending: boolean,
  limit = Number.POSITIVE_INFINITY,
): boolean {
  const byId = new Map(expected.map(({ id, doc }) => [id, doc]));
  if (found.length !== Math.min(limit, expected.length) || new Set(found.map(({ id }) => id)).size < found.length)
    return false;
  if (!found.every(({ id, doc }) => isDeepStrictEqual(doc, byId.get(id)))) return false;
  if (order === undefined) return true;
  const valueOf = ({ doc }: Found): unknown => valueAt(doc, order);
  // Sorts documents, because `sort` moves undefined to the end.
  const sorted = expected.toSorted((a, b) =>
    isDescending ? compare(valueOf(b), valueOf(a)) : compare(valueOf(a), valueOf(b)),
  );
  return found.every((entry, i) => compare(valueOf(entry), valueOf(sorted[i] as Found)) === 0);
}

test('queries find what a scan over all documents finds', async () => {
  expect.hasAssertions();
  await fc.assert(
    fc.property(fc.integer(), (seed) => {
      expect(new World(Random.seeded(seed)).run()).toEqual([]);
    }),
    runs(extent(4, 60)),
  );
});
