/**
 * DUMP and RESTORE, with which tools copy keys between servers.
 *
 * DUMP serialises a key into a *payload* in the binary format of Redis, and RESTORE creates a key from a payload.
 */
import { atLeast, type Commands, ONE_KEY } from '../execution/command.js';
import { refuseKeyInImport } from '../keys/copy-key.js';
import { plainPartsOf } from '../dump/content-import.js';
import { contentIn, payloadOf } from '../dump/payload.js';
import { readContent } from '../dump/stored-content.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';

const BUSY_KEY = 'BUSYKEY Target key name already exists.';

export const DUMP: Commands = {
  dump: {
    arity: 2,
    keys: ONE_KEY,
    effects: ['read'],
    run(context, request) {
      const { store, reply } = context;
      const key = request.key(1);
      refuseKeyInImport(store, key);
      const content = readContent(context, key);
      if (content === undefined) reply.null();
      else reply.bulk(payloadOf(content, (bytes) => reply.checkRoom(bytes)));
    },
  },
  restore: {
    arity: atLeast(4),
    keys: ONE_KEY,
    effects: ['write', 'delete'],
    mergeNote: 'the last write wins; elements of both regions remain',
    run(context, request) {
      const { store, strings, reply } = context;
      const key = request.key(1);
      const now = (): number => store.commands.nowForWrite();
      const { replaces, expireAt } = optionsIn(request, now);
      if (!replaces && store.type(key) !== undefined) throw new RedisError(BUSY_KEY);
      refuseKeyInImport(store, key);
      // Decode the payload, and convert it to the store's import format. Both stages count the memory that they take.
      const countBytes = store.commands.moment.hold;
      const content = contentIn(request.bytesAt(3), countBytes);
      const parts = plainPartsOf(key, content, countBytes);
      const expiringParts = expireAt === undefined ? parts : parts.map((part) => ({ ...part, expireAt }));
      const hasExpired = expireAt !== undefined && expireAt <= now();
      if (hasExpired) {
        // The new expiry is in the past, so only delete the old key. If the old key has expired too, leave it alone as
        // DEL does, because another region may have extended it.
        if (store.type(key) !== undefined) strings.delete(key);
      } else store.writeWholeKey(key, expiringParts);
      reply.ok();
    },
  },
};

/** Reads KEY TTL PAYLOAD [REPLACE] [ABSTTL] [IDLETIME s] [FREQ n]. Errors: ERR. */
function optionsIn(
  request: Request,
  now: () => number,
): { readonly replaces: boolean; readonly expireAt: number | undefined } {
  let [replaces, isAbsolute] = [false, false];
  for (let i = 4; i < request.count; i++) {
    const word = request.word(i);
    if (word === 'replace') replaces = true;
    else if (word === 'absttl') isAbsolute = true;
    // Checked, but without effect: these two concern Redis' eviction.
    else if ((word === 'idletime' || word === 'freq') && i + 1 < request.count) {
      if (request.integer(++i) < 0) throw new RedisError(`ERR Invalid ${word.toUpperCase()} value, must be >= 0`);
    } else throw syntaxError();
  }
  const ttl = request.integer(2);
  if (ttl < 0) throw new RedisError('ERR Invalid TTL value, must be >= 0');
  if (ttl === 0) return { replaces, expireAt: undefined };
  return { replaces, expireAt: isAbsolute ? ttl : now() + ttl };
}
