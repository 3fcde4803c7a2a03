/** `merganser compact`: removes deleted data from the data folders of all members. Exit status 1: some of it waits. */
import { printable } from '../base/printable.js';
import type { CompactionResult } from '../node/storage/compaction.js';
import { ANY_TIME, withProgress } from './long-request.js';
import { DEFAULT_ADDRESS, post } from './request.js';

export interface CompactFlags {
  readonly at?: string;
  readonly json?: boolean;
}

export async function compact({ at = DEFAULT_ADDRESS, json = false }: CompactFlags): Promise<void> {
  const result = await withProgress(at, post<CompactionResult>(at, '/v1/admin/compact', {}, ANY_TIME));
  const { waiting } = result;
  const lines =
    waiting.length === 0
      ? ['the data folders of all members are rewritten, without the deleted data']
      : ['some deleted data is still on disk:', ...waiting.map((text) => `  ${printable(text)}`)];
  process.stdout.write(json ? `${JSON.stringify(result, null, 2)}\n` : `${lines.join('\n')}\n`);
  if (waiting.length > 0) process.exitCode = 1;
}
