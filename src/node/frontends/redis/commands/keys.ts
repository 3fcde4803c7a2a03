/**
 * Commands for keys of any type, except their expiry (expiry.ts).
 *
 * All Redis databases share one store, in which a prefix of the key (`markOf`) identifies the database. `request.key`
 * returns an argument with the client's prefix, and `request.name` without it. `store.type` is undefined for a missing
 * key.
 *
 * Each command in the table below is described by:
 *
 *   arity       the number of arguments, including the command name, which is argument 0
 *   keys        which arguments are keys
 *   effects     the permissions that the client needs for these keys
 *   mergeNote   text for docs/build/redis.md: the outcome if two regions run the command concurrently
 */
import { DATABASES, markOf } from '../../../../base/databases.js';
import { databaseIn, forEachKey, SAME_KEY } from './databases.js';
import type { FrontendStore } from '../../../../store/api/frontend-store.js';
import { KEY_POSITIONS } from '../../../../store/api/key-scan.js';
import { hasOwnContent } from '../../../../store/api/key-types.js';
import type { Client } from '../connections/client.js';
import { scanPartitions } from '../keys/scan-partitions.js';
import { ALL_KEYS, atLeast, type Commands, type Context, ONE_KEY, TWO_KEYS } from '../execution/command.js';
import { copyKey, moveKey } from '../keys/copy-key.js';
import { Glob } from '../keys/glob.js';
import { type Keyspace, sumOver } from '../keys/keyspace.js';
import { bytesOfName } from '../keys/names.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { checkKeys } from '../execution/request-keys.js';
import { FIRST_PAGE, NO_CURSOR, type Page, replyPage, scanKeys, scanOptions } from '../keys/scan.js';
import { redisTypeOf } from '../keys/types.js';

const REMOVAL_NOTE = 'removes the content that has arrived in this region; concurrent writes survive';
/** RANDOMKEY chooses among this many consecutive keys. The first range of a scan usually has them. */
const RANDOM_CANDIDATES = 10;
/** After so many consecutive pages without a key of any database, RANDOMKEY stops scanning. */
const MAX_EMPTY_PAGES = 4;
const ALL_DATABASES = Array.from({ length: DATABASES }, (_, i) => i);
const NO_KEY = 'ERR no such key';

export const KEYS: Commands = {
  del: {
    arity: atLeast(2),
    keys: ALL_KEYS,
    effects: ['delete'],
    mergeNote: REMOVAL_NOTE,
    run: remove,
  },
  unlink: {
    arity: atLeast(2),
    keys: ALL_KEYS,
    effects: ['delete'],
    mergeNote: REMOVAL_NOTE,
    run: remove,
  },
  exists: {
    arity: atLeast(2),
    keys: ALL_KEYS,
    effects: ['read'],
    isQuick: true,
    countsLookups: true,
    run: countExisting,
  },
  touch: {
    arity: atLeast(2),
    keys: ALL_KEYS,
    effects: ['read'],
    isQuick: true,
    countsLookups: true,
    run: countExisting,
  },
  type: {
    arity: 2,
    keys: ONE_KEY,
    effects: ['read'],
    run: ({ store, reply }, request) => reply.status(redisTypeOf(store.type(request.key(1)))),
  },
  keys: {
    coversAllKeys: true,
    arity: 2,
    run: listKeys,
  },
  scan: { coversAllKeys: true, arity: atLeast(2), run: scan },
  randomkey: { coversAllKeys: true, arity: 1, effects: ['read'], run: randomKey },
  dbsize: {
    coversAllKeys: true,
    arity: 1,
    effects: ['read'],
    run: (context) =>
      context.reply.integer(sumOver(keyspacesOf(context), ({ store }) => keyCountOf(store, context.client))),
  },
  rename: {
    arity: 3,
    keys: TWO_KEYS,
    effects: ['read', 'write', 'delete'],
    mergeNote: 'a copy and a removal: concurrent writes to the old key stay there',
    run(context, request) {
      move(context, request.key(1), request.key(2));
      context.reply.ok();
    },
  },
  renamenx: {
    arity: 3,
    keys: TWO_KEYS,
    effects: ['read', 'write', 'delete'],
    mergeNote: 'as RENAME; both may succeed',
    run(context, request) {
      const { store, reply } = context;
      const [from, to] = [request.key(1), request.key(2)];
      if (store.type(from) === undefined) throw new RedisError(NO_KEY);
      const isRenamed = store.type(to) === undefined;
      if (isRenamed) move(context, from, to);
      reply.oneOrZero(isRenamed);
    },
  },
  copy: {
    targetAt: 2,
    arity: atLeast(3),
    keys: TWO_KEYS,
    effects: ['read', 'write'],
    mergeNote: 'the copy is a new write',
    run: copy,
  },
  flushdb: {
    coversAllKeys: true,
    arity: atLeast(1),
    effects: ['delete'],
    mergeNote: REMOVAL_NOTE,
    run: (context, request) => flush(context, request, [context.client.database]),
  },
  flushall: {
    coversAllKeys: true,
    arity: atLeast(1),
    effects: ['delete'],
    mergeNote: REMOVAL_NOTE,
    run: (context, request) => flush(context, request, ALL_DATABASES),
  },
};

/** The keyspaces that a command for all keys covers. A cluster client sends it to each master. */
function keyspacesOf({ route, keyspace }: Context): Keyspace[] {
  return route === undefined ? [keyspace] : [...route.useMastered().values()];
}

function scan({ keyspace, route, reply, client }: Context, request: Request): void {
  const options = scanOptions(request, 1);
  // The client must be allowed to read all keys that begin with the literal prefix of the pattern.
  client.permissions.checkAll('read', options.pattern?.prefix ?? client.keyPrefix);
  function scanOne({ store }: Keyspace, cursor: number): Page {
    const isWanted = (cell: number): boolean =>
      isInDatabase(store, client, cell) &&
      (options.type === undefined || redisTypeOf(store.commands.typeOf(cell)) === options.type);
    const isEmpty = keyCountOf(store, client) === 0;
    return isEmpty ? { next: NO_CURSOR, names: [] } : scanKeys(store, { ...options, cursor }, isWanted);
  }
  const page =
    route === undefined
      ? scanOne(keyspace, options.cursor)
      : scanPartitions(route.useMastered(), options.cursor, scanOne);
  replyPage(reply, page);
}

/** Chooses a store, with a chance in proportion to its keys. Undefined if there are no keys. */
function randomStore(context: Context): FrontendStore | undefined {
  const keyspaces = keyspacesOf(context);
  const countOf = ({ store }: Keyspace): number => keyCountOf(store, context.client);
  let rest = Math.random() * sumOver(keyspaces, countOf);
  return keyspaces.find((keyspace) => (rest -= countOf(keyspace)) < 0)?.store;
}

/** The number of keys in the client's database. */
function keyCountOf(store: FrontendStore, { database }: Client): number {
  // Reading `size` first merges all pending data of other nodes, which `keyCounts` would not include yet.
  return store.size === 0 ? 0 : store.commands.keyCount(database);
}

/**
 * RANDOMKEY. Scans the hash index from a random cursor until a page has keys, and picks one of them. If the scan
 * reaches the end, it starts again from the beginning.
 *
 * The hash index also contains tombstones, so many pages can be empty. After `MAX_EMPTY_PAGES`, the key is
 * taken from the sorted index of live keys, `keyOrder`. That is only the fallback, because the first use of `keyOrder`
 * visits every cell.
 */
function randomKey(context: Context): void {
  const { reply, client } = context;
  const store = randomStore(context);
  if (store === undefined) return reply.null();
  let emptyPages = 0;
  const isWanted = (cell: number): boolean => {
    // `scanKeys` has found a live key, so this page is not empty, even if the key is in another database.
    emptyPages = 0;
    return isInDatabase(store, client, cell);
  };
  const randomCursor = Math.floor(Math.random() * KEY_POSITIONS);
  for (let cursor of [randomCursor, NO_CURSOR])
    do {
      if (emptyPages === MAX_EMPTY_PAGES) {
        const key = store.commands.keyAt(client.database, Math.random());
        return key === undefined ? reply.null() : reply.bulk(bytesOfName(key));
      }
      // Count the page as empty in advance. `isWanted` resets the count if the scan meets any key.
      emptyPages++;
      const { next, names } = scanKeys(store, { ...FIRST_PAGE, count: RANDOM_CANDIDATES, cursor }, isWanted);
      // Pick at random within the page. Taking the first key would favour a key that follows many deleted ones.
      const name = names[Math.floor(Math.random() * names.length)];
      if (name !== undefined) return reply.bulk(bytesOfName(name));
      cursor = next;
    } while (cursor !== NO_CURSOR);
  return reply.null();
}

/** COPY SOURCE TARGET [DB n] [REPLACE] */
function copy(context: Context, request: Request): void {
  const { store, reply, client } = context;
  let replaces = false;
  let targetPrefix = client.keyPrefix;
  for (let i = 3; i < request.count; i++) {
    if (request.word(i) === 'replace') replaces = true;
    else if (request.word(i) === 'db' && i + 1 < request.count)
      targetPrefix = markOf(databaseIn(context, request, ++i));
    else throw syntaxError();
  }
  const [from, to] = [request.key(1), targetPrefix + request.name(2)];
  if (from === to) throw new RedisError(SAME_KEY);
  client.permissions.check('write', to);
  if (replaces) client.permissions.check('delete', to);
  const isPossible = store.type(from) !== undefined && (replaces || store.type(to) === undefined);
  if (isPossible) copyKey(context, from, to);
  reply.oneOrZero(isPossible);
}

/** DEL and UNLINK. */
function remove({ client, store, strings, reply }: Context, request: Request): void {
  // With several keys, check their lengths first, so that the command cannot fail on a key after deleting others.
  if (request.count > 2) checkKeys(request);
  if (request.count > 2 && store.commands.hasAbsentMembers)
    for (let i = 1; i < request.count; i++) store.checkDeletion(request.key(i));
  let count = 0;
  for (let i = 1; i < request.count; i++) {
    if (!store.byteKeys.has(request.keySpan(i))) {
      // A value that was evicted here can still exist in other regions.
      if (store.commands.hasCaches) store.withoutMemoryCheck(() => store.delete(request.key(i)));
      continue;
    }
    count++;
    // Only a transaction or script can have read exactly what it deletes.
    if (client.isInExec || client.isInScript) store.ids.noteRemoval('take', request.key(i));
    if (!store.byteKeys.deleteRegister(request.keySpan(i))) strings.delete(request.key(i));
  }
  reply.integer(count);
}

function countExisting({ server, store, reply }: Context, request: Request): void {
  let count = 0;
  for (let i = 1; i < request.count; i++) {
    const isThere = store.byteKeys.has(request.keySpan(i));
    server.statistics.countLookup(isThere);
    if (isThere) count++;
  }
  reply.integer(count);
}

/** Errors: ERR if the source does not exist, KEY_IN_IMPORT. */
function move(context: Context, from: string, to: string): void {
  if (context.store.type(from) === undefined) throw new RedisError(NO_KEY);
  if (from !== to) moveKey(context, from, to);
}

/** FLUSHDB and FLUSHALL. Gauges and presences stay, because they belong to connected clients. */
function flush(context: Context, request: Request, databases: readonly number[]): void {
  if (!request.endsWithOptional(1, 'sync', 'async')) throw syntaxError();
  for (const { store } of keyspacesOf(context))
    for (const database of store.commands.hasAbsentMembers ? databases : [])
      forEachKey(store, database, markOf(database), (key) => store.checkDeletion(key));
  for (const { store, strings } of keyspacesOf(context))
    for (const database of databases) {
      forEachKey(store, database, markOf(database), (key) => {
        if (hasOwnContent(store, key)) strings.delete(key);
      });
      store.eviction.flushes.flush(database);
    }
  context.server.tracking.invalidateAll();
  context.reply.ok();
}

/**
 * Whether the key of a cell is in the client's database. The database is encoded in a prefix of the key, so this reads
 * only the first four bytes and creates no string.
 */
function isInDatabase({ commands }: FrontendStore, { database }: Client, cell: number): boolean {
  return commands.databaseOf(cell) === database;
}

/** KEYS PATTERN */
function listKeys(context: Context, request: Request): void {
  const { reply, client } = context;
  const pattern = new Glob(request.key(1));
  client.permissions.checkAll('read', pattern.prefix);
  const found: string[] = [];
  for (const { store } of keyspacesOf(context))
    forEachKey(store, client.database, pattern.prefix, (key) => {
      if (pattern.matches(key)) {
        found.push(key);
        context.store.commands.moment.hold(key.length);
      }
    });
  reply.bulks(found.map(bytesOfName));
}
