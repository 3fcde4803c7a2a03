import { readFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { COMMANDS, FAMILIES, findCommand } from '../../../../src/node/frontends/redis/execution/command-table.js';
import type { Commands } from '../../../../src/node/frontends/redis/execution/command.js';
import { Request } from '../../../../src/node/frontends/redis/resp/request.js';

function requestNamed(name: string): Request {
  const request = new Request();
  request.bytes = Buffer.from(name);
  request.starts.push(0);
  request.ends.push(name.length);
  request.count = 1;
  return request;
}

it('each command is found by its name, in capitals or not', () => {
  for (const [name, command] of COMMANDS) {
    expect(findCommand(requestNamed(name))).toMatchObject({ name, command });
    expect(findCommand(requestNamed(name.toUpperCase()))?.command).toBe(command);
  }
  for (const name of ['gett', 'eval\x7Fro']) expect(findCommand(requestNamed(name))).toBeUndefined();
});

it('a command that changes keys says what happens in two regions', () => {
  const silent = [...COMMANDS].filter(
    ([, { effects = [], mergeNote }]) => mergeNote === undefined && effects.some((effect) => effect !== 'read'),
  );
  expect(silent.map(([name]) => name)).toEqual([]);
});

/** A row for each behaviour, with all commands that have it. */
function rowsOf(family: string, commands: Commands): string[] {
  const byBehaviour = new Map<string, string[]>();
  for (const [name, { mergeNote = '' }] of Object.entries(commands))
    byBehaviour.set(mergeNote, [...(byBehaviour.get(mergeNote) ?? []), `\`${name.toUpperCase()}\``]);
  const rows = [...byBehaviour].map(([mergeNote, names]) => `| ${names.join(' ')} | ${mergeNote} |`);
  return [`| **${family}** | |`, ...rows];
}

it('docs/build/redis.md lists all commands; `vitest -u` writes the list', async () => {
  const page = fileURLToPath(new URL('../../../../docs/build/redis.md', import.meta.url));
  const text = await readFile(page, 'utf8');
  const [before = '', after = ''] = text.split(/\| commands \| changes in two regions.*?(?=\n\n)/s);
  const rows = Object.entries(FAMILIES).flatMap(([family, commands]) => rowsOf(family, commands));
  const table = ['| commands | changes in two regions at the same time |', '|---|---|', ...rows].join('\n');
  await expect(before + table + after).toMatchFileSnapshot(page);
});
