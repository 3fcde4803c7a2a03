/** The option `id`, with which a write counts once. */
import { wrongArgument } from './argument.js';
import { MAX_WRITE_ID_CHARACTERS } from './limits.js';
import { MerganserError } from './error.js';

export type WriteId = string | number;

export interface IdOption {
  /** Names the event, such as a call. Writes with the same id that share an operation count once, in all regions together. */
  readonly id?: WriteId | undefined;
  /** Stands in for the operations: writes with the same id in the same scope count once, whatever they write. */
  readonly scope?: WriteId | undefined;
}

/** An id as nodes get it. */
export interface ScopedId {
  readonly id: string;
  readonly scope?: string | undefined;
}

/** What happens to an HTTP request that repeats an operation under one `Idempotency-Key`, with other operands. */
export type IdReuse = 'refuse' | 'execute';
export const ID_REUSES: readonly IdReuse[] = ['refuse', 'execute'];

export interface WriteOutcome {
  /** Whether the node knew the id, and skipped the write. */
  readonly duplicate: boolean;
}

/** An empty text, as from an unset variable, would make separate writes count as one. Errors: BAD_ARGUMENT. */
export function checkWriteId(id: unknown, name = 'id'): string {
  if (Number.isSafeInteger(id)) return `${id as number}`;
  if (typeof id === 'string' && id !== '' && id.length <= MAX_WRITE_ID_CHARACTERS) return id;
  throw wrongArgument(`${name} must be an integer, or a text of 1 to ${MAX_WRITE_ID_CHARACTERS} characters`, id);
}

/** Returns undefined without an id. Errors: BAD_ARGUMENT, also for a scope alone. */
export function checkIdOption({ id, scope }: IdOption): ScopedId | undefined {
  if (scope !== undefined) return { id: checkWriteId(id), scope: checkWriteId(scope, 'scope') };
  return id === undefined ? id : { id: checkWriteId(id) };
}

export function addWithId(): MerganserError {
  return new MerganserError('BAD_ARGUMENT', 'add makes a new key, so it takes no id; use set');
}
