/** The rules of following a prefix, for the SDK, embedded nodes and event streams alike. */
import { checkString } from '../base/argument.js';
import { checkKnown } from '../base/known-options.js';

export interface FollowOptions<Signal> {
  /** That of the last page that the program has handled. */
  readonly cursor?: string | undefined;
  /** Ends the iteration, also while it waits. */
  readonly signal?: Signal | undefined;
}

/** Errors: BAD_ARGUMENT. */
export function checkChangesOptions<Signal>(
  prefix: string,
  options: FollowOptions<Signal>,
): FollowOptions<Signal> & { readonly cursor: string } {
  checkString('the prefix', prefix);
  const { cursor = '', signal } = checkKnown(options, { cursor: true, signal: true });
  return { cursor: checkString('cursor', cursor), signal };
}
