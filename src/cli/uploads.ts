/** `merganser failed-uploads` and `discard-upload`: list and discard changes that a backing store does not accept. */
import { printable, quoted } from '../base/printable.js';
import type { FailedUpload } from '../objects/index.js';
import { confirm } from './confirm.js';
import { DEFAULT_ADDRESS, get, post } from './request.js';
import { table } from './table.js';

export interface UploadsFlags {
  readonly at?: string;
  readonly json?: boolean;
  readonly yes?: boolean;
}

export async function listFailed({ at = DEFAULT_ADDRESS, json = false }: UploadsFlags): Promise<void> {
  const failed = await get<readonly FailedUpload[]>(at, '/v1/admin/failed-uploads');
  const rows = failed.map(({ bucket, key, cause }) => [bucket, quoted(key), printable(cause)]);
  if (json) process.stdout.write(`${JSON.stringify(failed, null, 2)}\n`);
  else if (rows.length === 0) process.stdout.write('no upload of this node fails\n');
  else process.stdout.write(table(['bucket', 'key', 'cause'], rows));
}

export async function discard(bucket: string, key: string, { at = DEFAULT_ADDRESS, yes }: UploadsFlags): Promise<void> {
  const consequence = `The last write or deletion of ${quoted(key)} will be lost. Readers then see the backing store's version, if it has one.`;
  if (!(await confirm({ yes, consequence, question: 'Discard it?' }))) return;
  await post(at, '/v1/admin/discard', { bucket, key });
  process.stdout.write(`discarded: the change of ${quoted(key)} in ${bucket}\n`);
}
