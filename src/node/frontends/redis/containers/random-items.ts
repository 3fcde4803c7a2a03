/** Replies with random fields, elements or members, for HRANDFIELD, SRANDMEMBER and ZRANDMEMBER. */
import type { ContainerHandle } from '../../../../store/api/handles.js';
import { bytesOfName } from '../keys/names.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import type { Request } from '../resp/request.js';
import type { Text } from '../strings/stored-text.js';

/** The most items of a reply with repetitions. */
const MAX_REPEATED_ITEMS = 1 << 20;

/** The option that adds values to the reply: WITHVALUES or WITHSCORES. */
interface ValueOption {
  readonly option: string;
  /** Returns the value of a hash field as a text, or the score of a member as a number. */
  of(name: string): Text | number;
}

/**
 * Executes KEY [COUNT [option]]. Without a count, the reply is one item. A negative count allows repetitions.
 * @param valueOption undefined for sets, whose elements have no values
 */
export function randomItems(
  request: Request,
  reply: ReplyWriter,
  container: ContainerHandle,
  valueOption?: ValueOption,
): void {
  // The words of the request are: the command (0), KEY (1), COUNT (2), and the option (3).
  const hasCount = request.count > 2;
  const hasOption = request.count > 3;
  const count = hasCount ? Number(request.bigint(2)) : 1;
  if (request.count > 4 || (hasOption && request.word(3) !== valueOption?.option)) throw syntaxError();
  if (-count > MAX_REPEATED_ITEMS) throw new RedisError('ERR value is out of range');
  const mayRepeat = count < 0;
  const names = container.sample(Math.abs(count), mayRepeat, Math.random);
  const [first] = names;
  if (!hasCount) return reply.bulk(first === undefined ? undefined : bytesOfName(first));
  const withValues = hasOption ? valueOption : undefined;
  // With values, RESP 3 has a list of pairs, and RESP 2 a flat list of names and values.
  reply.array(withValues !== undefined && reply.respVersion === 2 ? 2 * names.length : names.length);
  for (const name of names) {
    if (withValues !== undefined && reply.respVersion === 3) reply.array(2);
    reply.bulk(bytesOfName(name));
    const value = withValues?.of(name);
    if (typeof value === 'number') reply.double(value);
    else if (value !== undefined) reply.bulk(value);
  }
}
