/**
 * Commands for the 16 numbered databases of Redis. They share one store, in which the keys of each database begin with
 * its own prefix, the *mark* (base/databases.ts).
 *
 * Moving a key to another database is therefore a rename: its content is copied, and the original is deleted. MOVE and
 * SWAPDB are generators, and other clients may run at each `yield`.
 *
 * In the command table, `effects` are the permissions that the client needs, and `mergeNote` is the text in
 * docs/build/redis.md about concurrent use in two regions.
 */
import { databaseOf, DATABASES, markOf } from '../../../../base/databases.js';
import { MAX_TRANSACTION_WRITES } from '../../../../base/limits.js';
import { LATER, type Steps } from '../../../../base/steps.js';
import { dataTypeOf } from '../../../../store/data-type.js';
import type { Engine } from '../../../../store/engine.js';
import type { PlainKey } from '../../../../store/export/key-format.js';
import { OtherWrites } from '../../../../store/export/other-writes.js';
import { isImportable } from '../../../../store/export/plain-key.js';
import { type Commands, type Context, ONE_KEY } from '../execution/command.js';
import { moveKey, notCopyable, prepareCopy, refuseKeyInImport, sourceOf } from '../keys/copy-key.js';
import { withoutRefusal } from '../execution/large-reads.js';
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
    // The target key is not among the arguments, so wait while another client has locked any key.
    mayWriteAnyKey: true,
    mergeNote: 'as RENAME; both may succeed',
    *run(context, request) {
      const { store, client, reply } = context;
      const database = databaseIn(context, request, 2);
      // `request.key` includes the mark of the selected database, and `request.name` does not.
      const [from, to] = [request.key(1), markOf(database) + request.name(1)];
      if (from === to) throw new RedisError(SAME_KEY);
      client.permissions.check('write', to);
      // Finish any half-done deletion of the two keys, so that the following check of their existence is reliable.
      yield* prepareCopy(store, [from, to]);
      const isPossible = store.type(from) !== undefined && store.type(to) === undefined;
      const replaces = false;
      const wasMoved = isPossible && (yield* moveKey(context, from, to, replaces));
      reply.oneOrZero(wasMoved);
    },
  },
  swapdb: {
    arity: 3,
    effects: ['read', 'write', 'delete'],
    mergeNote: 'exchanges the keys one by one, as RENAME does',
    *run(context, request) {
      // Redis reports a non-integer argument first, with a different error for each position.
      request.integer(1, 'ERR invalid first DB index');
      request.integer(2, 'ERR invalid second DB index');
      const marks = [markOf(databaseIn(context, request, 1)), markOf(databaseIn(context, request, 2))] as const;
      const { client, server } = context;
      const isInEitherDatabase = (key: string): boolean => marks.includes(markOf(databaseOf(key)));
      // Finish even if the client leaves, because stopping would leave the databases half exchanged.
      // Restore the flag afterwards instead of clearing it, because an enclosing EXEC has set it too.
      const mustFinishBefore = client.mustFinishCommand;
      client.mustFinishCommand = true;
      try {
        // `hold` locks the keys of both databases against other clients while the swap runs.
        if (marks[0] !== marks[1])
          yield* server.heldKeys.hold(client, isInEitherDatabase, swapDatabases(context, marks));
      } finally {
        client.mustFinishCommand = mustFinishBefore;
      }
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
export function* forEachKey(
  store: Engine,
  database: number,
  prefix: string,
  visit: (key: string) => Steps<void>,
): Steps<void> {
  for (let after = '', isMore = true; isMore;) {
    const page = yield* store.keysInSteps(prefix, after, PAGE_KEYS);
    for (const key of page) {
      // Database 0 has an empty mark, so its prefix can also match keys of other databases.
      if (databaseOf(key) === database) yield* visit(key);
      yield;
    }
    after = page.at(-1) ?? '';
    isMore = page.length === PAGE_KEYS;
  }
}

/**
 * Exchanges the keys of the databases with these two marks, name by name. Gauges and presences stay. Errors: ERR,
 * before the first write, if a key cannot be copied, is being imported, or would replace a gauge or presence.
 */
function* swapDatabases(context: Context, [first, second]: readonly [string, string]): Steps<void> {
  const { store } = context;
  // First collect and validate all names, without their marks. Only then begin to write.
  const names = new Set<string>();
  for (const mark of [first, second])
    yield* forEachKey(store, databaseOf(mark), mark, function* (key) {
      if (!hasOwnContent(store, key)) return;
      refuseKeyInImport(store, key);
      const name = key.slice(mark.length);
      for (const type of [store.type(first + name), store.type(second + name)])
        if (type !== undefined && !isImportable(type)) throw notCopyable(type);
      names.add(name);
      yield;
    });
  for (const name of names) {
    // Disable the check of free memory, because a refusal would leave the databases half exchanged.
    yield* withoutRefusal(context, swapKeys(context, [first + name, second + name]));
    yield;
  }
}

/** Exchanges the contents of two keys. Either key may be missing. */
function* swapKeys(context: Context, keys: readonly [string, string]): Steps<void> {
  if (yield* trySwap(context, keys)) return;
  // Another writer has interfered, and may do so in every pause. So small keys now pause only if they must wait.
  for (;;) {
    const isSmall = keys.every((key) => context.store.elementCount(key) <= MAX_TRANSACTION_WRITES);
    const attempt = trySwap(context, keys);
    if (yield* isSmall ? withoutOptionalPauses(attempt) : attempt) return;
    yield;
  }
}

function* withoutOptionalPauses(steps: Steps<boolean>): Steps<boolean> {
  try {
    for (;;) {
      const step = steps.next();
      if (step.done === true) return step.value;
      if (step.value === LATER) yield LATER;
    }
  } finally {
    steps.return(false);
  }
}

/** Returns false, and changes nothing, if the write of an SDK client or another region requires a new attempt. */
function* trySwap(context: Context, keys: readonly [string, string]): Steps<boolean> {
  const { store } = context;
  const [first, second] = keys;
  const replaces = false;
  // A large key is deleted in steps. Finish such a deletion, so that no half-deleted key is copied.
  yield* store.completeDeletions(keys);
  // A key that exists in only one database is written to the other before it is deleted, so it never vanishes.
  if (store.type(second) === undefined) return yield* moveKey(context, first, second, replaces);
  if (store.type(first) === undefined) return yield* moveKey(context, second, first, replaces);
  const watches = keys.map((key) => new OtherWrites(store, key));
  try {
    for (const others of watches) others.watch();
    const copies = [yield* checkedCopy(context, first, second), yield* checkedCopy(context, second, first)];
    if (copies.some((parts) => parts.length === 0)) return false;
    // A large key is not read again, because a busy writer would change it during each attempt.
    const isSmall = copies.every((parts) => parts.length === 1);
    if (isSmall && watches.some((others) => others.wereDetected())) return false;
    yield* store.replaceKeys(copies);
    return true;
  } finally {
    for (const others of watches) others.end();
  }
}

/** Returns the content of `from` under the name `to`, without writing it. Errors: those that its import would have. */
function* checkedCopy(context: Context, from: string, to: string): Steps<PlainKey[]> {
  const parts = (yield* sourceOf(context, from)).map((part) => ({ ...part, key: to }));
  const [replaces, isTrial] = [true, true];
  const trial = context.store.importKeys(replaces, isTrial);
  for (const part of parts) yield* trial.add(part);
  return parts;
}

/** Whether a key exists and owns its content. Gauges and presences do not: they consist of the shares of sessions. */
export function hasOwnContent(store: Engine, key: string): boolean {
  const type = store.type(key);
  return type !== undefined && dataTypeOf(type).share === undefined;
}
