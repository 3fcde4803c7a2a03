/**
 * Runs public cases of commands with the replies of Redis (resp-cases.jsonl, from the project resp-compatibility by
 * Tair). `NOT_SUPPORTED` names those that fail; it may only become shorter.
 */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { compareUtf16 } from '../../../../src/base/text-order.js';
import { aNode, urlOf } from '../../nodes.js';
import { NOT_SUPPORTED } from './not-supported.js';
import { RawClient, type Reply } from './raw-client.js';

interface Case {
  readonly name: string;
  readonly commands: readonly string[];
  readonly results: readonly unknown[];
  /** Whether the commands contain escapes of bytes. */
  readonly isBinary?: true;
  /** Whether arrays in the replies have no order. */
  readonly isUnordered?: true;
}

const CASES = readFileSync(new URL('resp-cases.jsonl', import.meta.url), 'utf8')
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line) as Case);

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', a: '\u0007', b: '\b' };

/** The arguments of a command: separated by spaces, except between double quotes. */
function argumentsOf(text: string, isBinary = false): Uint8Array[] {
  const bytes = isBinary
    ? text.replaceAll(/\\(?:x([\da-f]{2})|(.))/gis, (_, code?: string, character = '') =>
        code === undefined ? (ESCAPES[character] ?? character) : String.fromCharCode(Number.parseInt(code, 16)),
      )
    : Buffer.from(text).toString('latin1');
  const parts = [''];
  let isQuoted = false;
  for (const character of bytes) {
    if (character === '"') isQuoted = !isQuoted;
    else if (character === ' ' && !isQuoted) parts.push('');
    else parts.push((parts.pop() as string) + character);
  }
  return parts.map((part) => Buffer.from(part, 'latin1'));
}

function inOrder(reply: unknown): unknown {
  if (!Array.isArray(reply)) return reply;
  return reply.some(Array.isArray) ? reply.map(inOrder) : (reply as unknown[]).map(String).toSorted(compareUtf16);
}

/** The first command whose reply differs from that of Redis, with both replies. */
async function difference(
  client: RawClient,
  { commands, results, isBinary, isUnordered }: Case,
): Promise<string | undefined> {
  const shown = (reply: unknown): string => JSON.stringify(isUnordered === true ? inOrder(reply) : reply);
  await client.call('FLUSHALL');
  for (const [i, command] of commands.entries()) {
    const reply: Reply = await client.call(...argumentsOf(command, isBinary));
    if (reply instanceof Error) return `${command}: ${reply.message}`;
    if (shown(reply) !== shown(results[i])) return `${command}: ${shown(reply)}, Redis: ${shown(results[i])}`;
  }
  return undefined;
}

it('commands have the replies of Redis', async () => {
  const url = urlOf(await aNode());
  const failed: Record<string, string> = {};
  for (const each of CASES) {
    // Some cases leave a connection in another state.
    const client = await RawClient.open(url);
    const found = await difference(client, each);
    client.socket.destroy();
    if (found !== undefined) failed[each.name] = found;
  }
  const unexpected = Object.entries(failed).filter(([name]) => !NOT_SUPPORTED.has(name));
  expect(unexpected, 'cases that fail').toEqual([]);
  const supported = [...NOT_SUPPORTED].filter((name) => failed[name] === undefined);
  expect(supported, 'cases that now pass: remove them from the list').toEqual([]);
});
