/** The option `id`, with which a write counts once. */
import { wrongArgument } from './argument.js';
import { MAX_WRITE_ID_CHARACTERS } from './limits.js';
import { MerganserError } from './error.js';

export type WriteId = string | number;

export interface IdOption {
  /** Names the event, such as a call. Writes with the same id to the same keys count once, in all regions together. */
  readonly id?: WriteId | undefined;
}

export interface WriteOutcome {
  /** Whether the node knew the id, and skipped the write. */
  readonly duplicate: boolean;
}

/** An empty text, as from an unset variable, would make separate writes count as one. Errors: BAD_ARGUMENT. */
export function checkWriteId(id: unknown): string {
  if (Number.isSafeInteger(id)) return `${id as number}`;
  if (typeof id === 'string' && id !== '' && id.length <= MAX_WRITE_ID_CHARACTERS) return id;
  throw wrongArgument(`id must be an integer, or a text of 1 to ${MAX_WRITE_ID_CHARACTERS} characters`, id);
}

export function addWithId(): MerganserError {
  return new MerganserError(
    'BAD_ARGUMENT',
    'add makes a new key each time, so an id cannot find its duplicate; use set',
  );
}
