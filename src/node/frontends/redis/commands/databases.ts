/**
 * Commands for the 16 numbered databases of Redis. They share one store, in which the keys of each database begin with
 * its own prefix, the *mark* (base/databases.ts).
 *
 * Moving a key to another database is therefore a rename: its content is copied, and the original is deleted.
 *
 * In the command table, `effects` are the permissions that the client needs, and `mergeNote` is the text in
 * docs/build/redis.md about concurrent use in two regions.
 */
import { databaseOf, DATABASES, markOf } from '../../../../base/databases.js';
import type { FrontendStore } from '../../../../store/api/frontend-store.js';
import { hasOwnContent } from '../../../../store/api/key-types.js';
import { type Commands, type Context, ONE_KEY } from '../execution/command.js';
import { copyKey, moveKey, sourceOf } from '../keys/copy-key.js';
import { RedisError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';

/** The number of keys that `forEachKey` lists at a time. */
const PAGE_KEYS = 1000;
export const SAME_KEY = 'ERR source and destination objects are the same';

export const DATABASE_COMMANDS: Commands = {
  select: {
    arity: 2,
    run(context, request) {
      context.client.select(databaseIn(context, request, 1, 'ERR invalid DB index'));
      context.reply.ok();
    },
  },
  move: {
    arity: 3,
    keys: ONE_KEY,
    effects: ['read', 'write', 'delete'],
    mergeNote: 'as RENAME; both may succeed',
    run(context, request) {
      const { store, client, reply } = context;
      const database = databaseIn(context, request, 2);
      // `request.key` includes the mark of the selected database, and `request.name` does not.
      const [from, to] = [request.key(1), markOf(database) + request.name(1)];
      if (from === to) throw new RedisError(SAME_KEY);
      client.permissions.check('write', to);
      const isPossible = store.type(from) !== undefined && store.type(to) === undefined;
      if (isPossible) moveKey(context, from, to);
      reply.oneOrZero(isPossible);
    },
  },
  swapdb: {
    arity: 3,
    effects: ['read', 'write', 'delete'],
    mergeNote: 'exchanges the keys one by one, as RENAME does',
    run(context, request) {
      // Redis reports a non-integer argument first, with a different error for each position.
      request.integer(1, 'ERR invalid first DB index');
      request.integer(2, 'ERR invalid second DB index');
      const marks = [markOf(databaseIn(context, request, 1)), markOf(databaseIn(context, request, 2))] as const;
      if (marks[0] !== marks[1]) swapDatabases(context, marks);
      context.reply.ok();
    },
  },
};

/** Parses argument `i` as a database number. Errors: `error` for a non-integer, ERR for a number out of range. */
export function databaseIn({ route }: Context, request: Request, i: number, error?: string): number {
  const database = request.integer(i, error);
  if (database < 0 || database >= DATABASES) throw new RedisError('ERR DB index is out of range');
  if (database !== 0 && route !== undefined)
    throw new RedisError(`ERR ${request.word(0).toUpperCase()} is not allowed in cluster mode: use only database 0`);
  return database;
}

/** Calls `visit` with the keys of one database that begin with `prefix`, which includes its mark. */
export function forEachKey(store: FrontendStore, database: number, prefix: string, visit: (key: string) => void): void {
  // The store would take a final `*` for a pattern.
  let end = prefix.length;
  while (prefix[end - 1] === '*') end--;
  for (let after = '', isMore = true; isMore;) {
    const page = store.keys(prefix.slice(0, end), { after, limit: PAGE_KEYS });
    for (const key of page) {
      // Database 0 has an empty mark, so its prefix can also match keys of other databases.
      if (databaseOf(key) === database && key.startsWith(prefix)) visit(key);
    }
    after = page.at(-1) ?? '';
    isMore = page.length === PAGE_KEYS;
  }
}

/** Exchanges all keys of the databases with these two marks, or none. Gauges and presences stay. */
function swapDatabases(context: Context, [first, second]: readonly [string, string]): void {
  const { store } = context;
  const names = new Set<string>();
  for (const mark of [first, second])
    forEachKey(store, databaseOf(mark), mark, (key) => {
      if (hasOwnContent(store, key)) names.add(key.slice(mark.length));
    });
  store.atomically(() => {
    for (const name of names) {
      // One of the two goes from cell to cell. The other, which is often absent, must be held meanwhile.
      const [from, to] = store.type(first + name) === undefined ? [second, first] : [first, second];
      const replaced = sourceOf(store, to + name);
      copyKey(context, from + name, to + name);
      store.writeWholeKey(from + name, replaced);
    }
  });
}
