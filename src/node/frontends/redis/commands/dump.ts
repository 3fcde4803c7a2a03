/**
 * DUMP and RESTORE, with which tools copy keys between servers.
 *
 * DUMP serialises a key into a *payload* in the binary format of Redis, and RESTORE creates a key from a payload. Both
 * are generators: other clients run at each `yield`, and may change the key meanwhile.
 */
import { atLeast, type Commands, ONE_KEY } from '../execution/command.js';
import { refuseKeyInImport, writeContent } from '../keys/copy-key.js';
import { plainPartsOf } from '../dump/content-import.js';
import { contentIn, payloadOf } from '../dump/payload.js';
import { readContent } from '../dump/stored-content.js';
import { payloadCounter } from '../execution/large-reads.js';
import { replyPieces } from '../execution/long-replies.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { readAnyType } from '../keys/types.js';

const BUSY_KEY = 'BUSYKEY Target key name already exists.';

export const DUMP: Commands = {
  dump: {
    arity: 2,
    keys: ONE_KEY,
    effects: ['read'],
    *run(context, request) {
      const { store, reply } = context;
      const key = request.key(1);
      // `readAnyType` repeats the read if another client deletes the key or changes its type during a pause.
      const content = yield* readAnyType(store, key, () => {
        // Fail if an import is still writing the key. Waiting could take arbitrarily long.
        refuseKeyInImport(store, key);
        return readContent(context, key);
      });
      if (content === undefined) reply.null();
      else yield* replyPieces(reply, yield* payloadOf(content, (bytes) => reply.checkRoom(bytes)));
    },
  },
  restore: {
    arity: atLeast(4),
    keys: ONE_KEY,
    effects: ['write', 'delete'],
    // RESTORE locks its key. This flag makes it wait until no other client has such a lock.
    mayWriteAnyKey: true,
    mergeNote: 'the last write wins; elements of both regions remain',
    *run(context, request) {
      const { store, strings, reply, server, client } = context;
      const key = request.key(1);
      const now = (): number => store.replica.expiryIndex.nowForWrite();
      const { replaces, expireAt } = optionsIn(request, now);
      const checkMayWrite = (): void => {
        if (!replaces && store.type(key) !== undefined) throw new RedisError(BUSY_KEY);
        refuseKeyInImport(store, key);
      };
      checkMayWrite();
      // Decode the payload, and convert it to the store's import format. Both stages count the memory that they take.
      const countBytes = payloadCounter(context);
      const content = yield* contentIn(request.bytesAt(3), countBytes);
      const parts = yield* plainPartsOf(key, content, countBytes);
      // Finish any paused deletion of the key, which would otherwise remove restored elements when it resumes.
      yield* store.completeDeletions([key]);
      // Another client may have created the key while the payload was read.
      checkMayWrite();
      const expiringParts = expireAt === undefined ? parts : parts.map((part) => ({ ...part, expireAt }));
      const hasExpired = expireAt !== undefined && expireAt <= now();
      if (hasExpired) {
        // The new expiry is in the past, so only delete the old key. If the old key has expired too, leave it alone as
        // DEL does, because another region may have extended it.
        if (store.type(key) !== undefined) yield* strings.deleteInSteps(key);
      } else {
        // Lock the key while the steps of `write` run. They return false if the key exists and must not be replaced.
        const write = writeContent(store, key, expiringParts, replaces);
        const isWritten = yield* server.heldKeys.hold(client, (held) => held === key, write);
        if (!isWritten) throw new RedisError(BUSY_KEY);
      }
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
