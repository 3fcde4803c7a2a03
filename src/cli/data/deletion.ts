/** `merganser delete`: of a key or an element, or of all keys with a prefix. */
import { MerganserError } from '../../base/error.js';
import { checkWholePrefix, isWholePrefix } from '../../base/prefix.js';
import type { PrefixDeletionAnswer } from '../../protocol/prefix-deletion.js';
import { type DataFlags, remove as removeOne } from './data.js';
import { encodeName } from './data-request.js';

export interface DeletionFlags extends DataFlags {
  readonly prefix?: string;
  readonly yes?: boolean;
  readonly dryRun?: boolean;
}

/** The progress bar moves after each request. */
const REQUESTS = 50;
const MIN_KEYS_PER_REQUEST = 1000;

/** Errors: BAD_ARGUMENT, NOT_FOUND, and those of the deletion. */
export async function remove(
  key: string | undefined,
  element: string | undefined,
  flags: DeletionFlags,
): Promise<void> {
  if (key === undefined && flags.prefix !== undefined) return deletePrefix(flags.prefix, flags);
  if (key === undefined || flags.prefix !== undefined)
    throw new MerganserError('BAD_ARGUMENT', 'name either a key, or the beginning of keys with --prefix');
  if (flags.dryRun === true) throw new MerganserError('BAD_ARGUMENT', '--dry-run needs --prefix; nothing was deleted');
  const exists = element !== undefined || (await mayExist(key, flags));
  // A missing key is deleted too: a cache may only have evicted it here, and a refused debit leaves bounds behind.
  await (exists ? removeOne(key, element, flags) : deleteMissing(key, flags));
}

/** Errors: BAD_ARGUMENT, NOT_ALLOWED; MEMBER_DOWN, after the keys in reach are deleted. */
async function deletePrefix(prefix: string, flags: DeletionFlags): Promise<void> {
  const { yes, dryRun, terminal } = flags;
  const path = `/v1/keys?prefix=${encodeURIComponent(checkWholePrefix(prefix))}`;
  const send = async (query: string): Promise<PrefixDeletionAnswer> => {
    const answer = await terminal.send({ method: 'DELETE', path: `${path}&${query}` }, { isLong: true });
    return (await answer.json()) as PrefixDeletionAnswer;
  };
  const { deleted: count, unreachable } = await send('dry-run');
  const gap = unreachable.length > 0 ? ` ${unreachable.join(', ')} cannot be reached, and may have more.` : '';
  const found = `${count} keys begin with "${prefix}".${gap}`;
  if (dryRun === true) return terminal.write(`${found}\n`);
  if (count > 0 && yes !== true) {
    if (!terminal.input) throw new MerganserError('BAD_ARGUMENT', `${found} Confirm their deletion with --yes`);
    if (!(await terminal.input.confirm(`${found} They will be deleted in all regions.`, 'Delete them?'))) return;
  }
  const limit = Math.max(MIN_KEYS_PER_REQUEST, Math.ceil(count / REQUESTS));
  let [total, last] = [0, undefined as PrefixDeletionAnswer | undefined];
  try {
    while (last?.more !== false && !terminal.signal.aborted) {
      terminal.showProgress?.(total / Math.max(1, count), `${total} of ${count} keys`);
      // The last request takes all that is left, so that writers cannot keep the command running.
      last = await send(`limit=${total + limit < count ? limit : Number.MAX_SAFE_INTEGER}`);
      total += last.deleted;
    }
  } catch (error) {
    if (!(error instanceof MerganserError)) throw error;
    throw new MerganserError(
      error.code,
      error.message.replace(/after (\d+) keys/, (_, n: string) => `after ${total + Number(n)} keys`),
    );
  } finally {
    terminal.showProgress?.();
  }
  if (last?.more !== false) return terminal.write(`stopped after ${total} of ${count} keys\n`);
  const shared = last.shared > 0 ? `; ${last.shared} gauges stay until their writers end their shares` : '';
  terminal.write(`deleted ${total} keys${shared}\n`);
}

/** A token that may only delete cannot ask. */
async function mayExist(key: string, { terminal }: DeletionFlags): Promise<boolean> {
  // The key may be on its way from another region.
  const headers = { 'cache-control': 'no-cache' };
  try {
    await terminal.send({ method: 'GET', path: `/v1/keys/${encodeName(key)}` }, { headers });
    return true;
  } catch (error) {
    if (!(error instanceof MerganserError) || !['NOT_FOUND', 'NOT_ALLOWED'].includes(error.code)) throw error;
    return error.code === 'NOT_ALLOWED';
  }
}

/** Errors: NOT_FOUND if the name looks like a prefix, because the keys that the user means are still there. */
async function deleteMissing(key: string, { terminal }: DeletionFlags): Promise<void> {
  await terminal.send({ method: 'DELETE', path: `/v1/keys/${encodeName(key)}` });
  const prefix = key.replace(/\*$/, '');
  if (prefix === key && !isWholePrefix(key)) return terminal.write(`there is no key "${key}"\n`);
  const remedy = `to delete all keys that begin so, run merganser delete --prefix ${prefix}`;
  throw new MerganserError('NOT_FOUND', `there is no key "${key}"; ${remedy}`);
}
