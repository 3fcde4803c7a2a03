/**
 * Reads the IDs of stream entries, and ranges of IDs, from requests. An ID is a time in milliseconds and a sequence
 * number, such as `1700000000000-3`.
 */
import { FIRST_ID, isId, LAST_ID } from '../../../../crdt/containers/stream-id.js';
import type { Stream } from '../../../../store/api/handles.js';
import { RedisError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';

const INVALID_ID = 'ERR Invalid stream ID specified as stream command argument';
const LAST_SEQUENCE = LAST_ID.split('-')[1] as string;
const LEADING_ZEROS = /\b0+(?=\d)/g;

/** Like `parseId`, but `-` and `+` stand for the smallest and the largest ID. */
export function parseIdOrEnd(text: string, defaultSequence?: string): string {
  if (text === '-') return FIRST_ID;
  return text === '+' ? LAST_ID : parseId(text, defaultSequence);
}

/**
 * Parses an ID. Errors: ERR.
 * @param defaultSequence completes an ID that has only a time
 */
export function parseId(text: string, defaultSequence = '0'): string {
  if (isId(text)) return text;
  const plain = text.replaceAll(LEADING_ZEROS, '');
  const id = plain.includes('-') ? plain : `${plain}-${defaultSequence}`;
  if (!isId(id)) throw new RedisError(INVALID_ID);
  return id;
}

/** The arguments in [from, to) as IDs. Errors: ERR. */
export function idsIn(request: Request, from: number, to: number = request.count): string[] {
  const ids: string[] = [];
  for (let i = from; i < to; i++) ids.push(parseId(request.text(i)));
  return ids;
}

/** One end of a range of IDs. The range includes `id`, unless the argument begins with `(`. */
export interface Bound {
  readonly id: string;
  readonly isExcluded: boolean;
}

/** Parses the start of a range. A time without a sequence number stands for the first ID of that time. Errors: ERR. */
export function lowerBound(text: string): Bound {
  const bound = parseBound(text, '0');
  if (bound.isExcluded && bound.id === LAST_ID) throw new RedisError('ERR invalid start ID for the interval');
  return bound;
}

/** Parses the end of a range. A time without a sequence number stands for the last ID of that time. Errors: ERR. */
export function upperBound(text: string): Bound {
  const bound = parseBound(text, LAST_SEQUENCE);
  if (bound.isExcluded && bound.id === FIRST_ID) throw new RedisError('ERR invalid end ID for the interval');
  return bound;
}

function parseBound(text: string, defaultSequence: string): Bound {
  const isExcluded = text.startsWith('(');
  return { id: isExcluded ? parseId(text.slice(1), defaultSequence) : parseIdOrEnd(text, defaultSequence), isExcluded };
}

/** Number of entries with a smaller or the same ID. */
export function countUpTo(stream: Stream, id: string): number {
  return stream.rankOf(id, /* orEqual */ true);
}
