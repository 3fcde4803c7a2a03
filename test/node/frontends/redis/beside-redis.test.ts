/** Sends the same random commands to a node and to `redis-server`, and compares all replies and the final data. */
import { expect, it } from 'vitest';
import { seeds } from '../../../../property-tests/runs.js';
import { aNode, urlOf } from '../../nodes.js';
import { LUA_ARGUMENTS, LUA_CASES } from './lua-cases.js';
import { randomCommands } from './random-commands.js';
import { RawClient, type Reply, requestOf } from './raw-client.js';
import { aRedis } from './redis-server.js';

/** Removes what Redis leaves open: the order of sets and hashes, and the wording of errors. */
function comparable([name = '']: readonly string[], reply: Reply): unknown {
  if (reply instanceof Error) return `error ${reply.message.split(' ')[0]}`;
  if (!Array.isArray(reply)) return reply;
  const items = reply.map((item: Reply) => JSON.stringify(comparable([], item)));
  if (name === 'HGETALL') return items.flatMap((item, i) => (i % 2 === 0 ? `${item} ${items[i + 1]}` : [])).sort();
  return /^(?:SMEMBERS|SUNION|SINTER|SDIFF|HKEYS|HVALS|KEYS)$/.test(name)
    ? items.sort()
    : reply.map((item: Reply) => comparable([], item));
}

it('Redis has the results that the tests of scripts expect', async () => {
  const redis = await aRedis();
  for (const [script, result] of LUA_CASES)
    expect([script, await redis.call('EVAL', script, '0', ...LUA_ARGUMENTS)]).toEqual([script, result]);
});

it.each([
  ['small', 4, 60],
  ['large', 1500, 6],
])(
  '%s keys give the same replies as in Redis',
  async (_, size, count) => {
    const [redis, node] = [await aRedis(), await RawClient.open(urlOf(await aNode()))];
    const differences: string[] = [];
    for (const seed of seeds(count)) {
      const commands = await randomCommands(seed, size, 400);
      for (const client of [redis, node]) client.send(Buffer.concat(commands.map((command) => requestOf(command))));
      const found: string[] = [];
      for (const [i, command] of commands.entries()) {
        const [expected, actual] = [await redis.reply(), await node.reply()].map((reply) =>
          JSON.stringify(comparable(command, reply)),
        );
        const texts = [command.join(' '), `Redis ${expected}`, `node ${actual}`].map((text) => text.slice(0, 100));
        if (actual !== expected) found.push(`SEED=${seed}, command ${i}: ${texts.join('; ')}`);
      }
      // Later differences may follow from the first.
      differences.push(...found.slice(0, 1));
    }
    expect(differences).toEqual([]);
  },
  120_000,
);
