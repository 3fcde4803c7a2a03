/** What XREAD and XREADGROUP share: their arguments and their replies. */
import type { StreamEntry } from '../../../../store/api/handles.js';
import type { Context } from '../execution/command.js';
import { bytesOfName } from '../keys/names.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import { checkKeyCount, checkOpenedKeys } from '../execution/request-limits.js';
import type { Request } from '../resp/request.js';
import { writeEntries } from './stream-entries.js';
/** The most repeated keys in one read. Each repetition keeps the entries of its stream in memory once more. */
const MAX_REPEATED_KEYS = 10;

/** The keys of XREAD and XREADGROUP, and how they are read. */
export interface ReadOptions {
  readonly keys: readonly string[];
  /** For each key an ID, or a special ID such as `$` or `>`. */
  readonly ids: readonly string[];
  /** The most entries of each key. */
  readonly limit: number;
  /** The argument of BLOCK, in milliseconds; undefined if the read does not block. */
  readonly timeoutMs: number | undefined;
  readonly needsNoAcknowledgement: boolean;
}

/**
 * Reads [COUNT n] [BLOCK ms] [NOACK] STREAMS KEY … ID …. Errors: ERR.
 * @param newEntriesSign `$` or `>`, which requests new entries in this command. Only an error text uses it
 */
export function readOptions(request: Request, from: number, newEntriesSign: string): ReadOptions {
  const name = request.word(0);
  let limit = Number.MAX_SAFE_INTEGER;
  let timeoutMs: number | undefined;
  let needsNoAcknowledgement = false;
  let i = from;
  for (; i < request.count && request.word(i) !== 'streams'; i++) {
    const word = request.word(i);
    const lacksValue = i + 1 === request.count;
    if (word === 'noack' && name === 'xreadgroup') needsNoAcknowledgement = true;
    else if (lacksValue) throw syntaxError();
    else if (word === 'count') {
      const count = request.clamped(++i);
      limit = count > 0 ? count : Number.MAX_SAFE_INTEGER;
    } else if (word === 'block') {
      timeoutMs = request.integer(++i, 'ERR timeout is not an integer or out of range');
      if (timeoutMs < 0) throw new RedisError('ERR timeout is negative');
    } else throw syntaxError();
  }
  const { keys, ids } = keysAndIdsIn(request, i + 1, newEntriesSign);
  return { keys, ids, limit, timeoutMs, needsNoAcknowledgement };
}

/** Reads KEY … ID …, the arguments after STREAMS. Errors: ERR. */
function keysAndIdsIn(request: Request, from: number, newEntriesSign: string): Pick<ReadOptions, 'keys' | 'ids'> {
  const lacksStreams = from > request.count;
  if (lacksStreams) throw syntaxError();
  const keyCount = (request.count - from) / 2;
  if (keyCount === 0 || !Number.isInteger(keyCount)) {
    const message = `for each stream key an ID or '${newEntriesSign}' must be specified.`;
    throw new RedisError(`ERR Unbalanced '${request.word(0)}' list of streams: ${message}`);
  }
  checkKeyCount('this command', keyCount);
  const firstId = from + keyCount;
  const keys = request.keys(from, firstId);
  const ids = keys.map((_, i) => request.text(firstId + i));
  checkOpenedKeys(keys);
  if (keys.length > MAX_REPEATED_KEYS && keys.length - new Set(keys).size > MAX_REPEATED_KEYS)
    throw new RedisError(`ERR the request names streams more than ${MAX_REPEATED_KEYS} times again; name each once`);
  return { keys, ids };
}

/** The entries of one key in the reply to XREAD or XREADGROUP. */
export interface Found {
  readonly key: string;
  /** The value is undefined for an entry that was removed. */
  readonly entries: readonly StreamEntry[];
  /** Whether a group has recorded these entries as delivered. The reply must then reach the client. */
  readonly isDelivered?: true;
  /** Is called when the reply is complete, and can no longer fail. */
  readonly noteSent?: () => void;
}

/** Replies with the entries, or with null if there are none. */
export function replyFound({ reply }: Context, found: readonly Found[]): void {
  // Entries that a group has recorded as delivered must reach the client.
  if (found.some(({ isDelivered }) => isDelivered)) reply.withoutLimit(() => writeStreams(reply, found));
  else writeStreams(reply, found);
  for (const { noteSent } of found) noteSent?.();
}

/** One attempt of a blocking read. Returns whether it has replied. */
export function replyIfFound(context: Context, found: readonly Found[]): boolean {
  if (found.length > 0) replyFound(context, found);
  return found.length > 0;
}

function writeStreams(reply: ReplyWriter, found: readonly Found[]): void {
  if (found.length === 0) return reply.nullArray();
  // RESP3 has a map, RESP2 a list of pairs.
  if (reply.respVersion === 3) reply.map(found.length);
  else reply.array(found.length);
  for (const { key, entries } of found) {
    if (reply.respVersion === 2) reply.array(2);
    reply.bulk(bytesOfName(key));
    writeEntries(reply, entries);
  }
}
