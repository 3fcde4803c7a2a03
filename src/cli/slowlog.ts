/** `merganser slowlog`: lists the last slow commands of clients. */
import { quoted } from '../base/printable.js';
import type { SlowCommand, SlowCommands } from '../node/service/slow-commands.js';
import { DEFAULT_ADDRESS, get } from './request.js';
import { table } from './table.js';

export interface SlowlogFlags {
  readonly at?: string;
  readonly json?: boolean;
}

export async function slowlog({ at = DEFAULT_ADDRESS, json = false }: SlowlogFlags): Promise<void> {
  const slow = await get<SlowCommands>(at, '/v1/admin/slowlog');
  const { thresholdMs, count, commands } = slow;
  if (json) process.stdout.write(`${JSON.stringify(slow, null, 2)}\n`);
  else if (count === 0) process.stdout.write(`no command has taken ${thresholdMs} ms or longer\n`);
  else {
    process.stdout.write(table(['began (UTC)', 'duration', 'command', 'key', 'client'], commands.map(row)));
    process.stdout.write(`commands of ${thresholdMs} ms or longer since the node started: ${count}\n`);
  }
}

/** Quotes the key, because it can contain control characters. */
function row({ at, durationMs, type, method, key, from }: SlowCommand): string[] {
  const began = new Date(at).toISOString().slice(0, 19).replace('T', ' ');
  return [began, `${durationMs.toFixed(1)} ms`, `${type}.${method}`, quoted(key), from];
}
