/** Sends the deletion of a prefix (protocol/prefix-deletion.ts). */
import { checkKnown } from '../base/known-options.js';
import { checkWholePrefix } from '../base/prefix.js';
import { Op } from '../protocol/methods.js';
import { checkPrefixDeletion, type PrefixDeletion, type PrefixDeletionAnswer } from '../protocol/prefix-deletion.js';
import type { CallOptions } from './call-options.js';
import type { Calls } from './calls.js';

export interface DeletePrefixOptions extends CallOptions {
  /** Only counts the keys. */
  readonly dryRun?: boolean;
}

const DEFAULT_MS = 3_600_000;

export function deletePrefix(calls: Calls, prefix: string, options: DeletePrefixOptions = {}): Promise<PrefixDeletion> {
  return calls.promised(async () => {
    const { dryRun = false, ...call } = checkKnown(options, { dryRun: true, timeout: true, signal: true });
    const limits = { ...call, timeout: call.timeout ?? DEFAULT_MS };
    const answer = await calls.read<PrefixDeletionAnswer>(Op.store.deletePrefix, limits, {
      prefix: checkWholePrefix(prefix),
      dryRun,
    });
    if (!dryRun) checkPrefixDeletion(answer);
    return { deleted: answer.deleted, shared: answer.shared };
  });
}
