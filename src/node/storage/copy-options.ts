/** The options that restores and imports share. */
import { checkString } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { checkWholePrefix, refuseFinalStar } from '../../base/prefix.js';
import type { RestoreOptions } from './backup-summary.js';

export interface CopyOptions {
  /** Adds amounts and merges members into the keys that exist. Under their own names, only those that were deleted. */
  readonly add?: boolean;
  /** Replaces the keys that exist. */
  readonly replace?: boolean;
  /** Also copies and changes bounded counters, which creates their rights anew. */
  readonly bounded?: boolean;
  /** Changes nothing, and reports what would change. */
  readonly dryRun?: boolean;
  /** Only the keys that begin with this text. */
  readonly prefix?: string | undefined;
  /** The keys get this beginning in place of `prefix`. */
  readonly to?: string | undefined;
}

/** Errors: BAD_ARGUMENT. */
export function checkCopyOptions({ add, replace, prefix, to }: CopyOptions): void {
  if (add === true && replace === true)
    throw new MerganserError('BAD_ARGUMENT', 'give either add or replace, not both');
  if (prefix !== undefined) refuseFinalStar(checkString('a prefix', prefix));
  if (prefix !== undefined && (add === true || replace === true)) checkWholePrefix(prefix);
  if (to === undefined) return;
  if (prefix === undefined) throw new MerganserError('BAD_ARGUMENT', 'the option to needs the prefix that it replaces');
  if (checkWholePrefix(to).startsWith(checkWholePrefix(prefix)))
    throw new MerganserError(
      'BAD_ARGUMENT',
      'the new prefix lies within the old one, and would be erased with it; choose another',
    );
}

/** The options of a copy concern `undelete`. With `to` or `dryRun`, nothing is merged. */
export type RestoreRequest = RestoreOptions & CopyOptions;

/** Sets `undelete` if another option implies it. Errors: BAD_ARGUMENT. */
export function checkRestoreRequest(options: RestoreRequest): RestoreRequest {
  checkCopyOptions(options);
  const { undelete, add, replace, bounded, dryRun, prefix, to } = options;
  if ([undelete, add, replace, bounded].includes(true) || to !== undefined) return { ...options, undelete: true };
  if (prefix === undefined && dryRun !== true) return options;
  const cause = `a ${dryRun === true ? 'dry run' : 'prefix'} needs the option undelete, add, replace or to`;
  throw new MerganserError('BAD_ARGUMENT', `${cause}, because a merge covers all keys`);
}

/** Returns a line under its new name, with the old one in `from`; undefined if it lacks the prefix. */
export function renamed<Line extends { readonly key: string }>(
  line: Line,
  { prefix = '', to }: CopyOptions,
): Line | undefined {
  if (!line.key.startsWith(prefix)) return undefined;
  return to === undefined ? line : { ...line, key: to + line.key.slice(prefix.length), from: line.key };
}
