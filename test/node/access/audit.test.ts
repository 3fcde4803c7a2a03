import { Redis } from 'ioredis';
import { expect, it, onTestFinished, vi } from 'vitest';
import { processLog } from '../../../src/cli/process-log.js';
import { silentLog } from '../../../src/node/runtime/log.js';
import { urlOf } from '../nodes.js';
import { aClosedNode, ask, aToken } from './credentials.js';

async function anAuditedNode(trustProxies: string[]) {
  const lines: object[] = [];
  const node = await aClosedNode({
    trustProxies,
    log: { ...silentLog, info: (line) => 'audit' in line && lines.push(line) },
  });
  return { lines, node, token: await aToken(node, 'ops', ['admin']) };
}

it('writes audit lines at every level', () => {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  const log = processLog(true, 'error', () => undefined);
  log.info({ audit: 'backup' }, 'audited');
  log.warn({}, 'ordinary');
  expect(write.mock.calls.map(([line]) => JSON.parse(String(line)).msg)).toEqual(['audited']);
});

it.each([
  [[], '127.0.0.1'],
  [['127.0.0.1'], '10.0.0.7'],
  [['127.0.0.1', '10.0.0.0/8'], '192.0.2.2'],
])('believes only the proxies %j', async (proxies, from) => {
  const { lines, node, token } = await anAuditedNode(proxies);
  const headers = { authorization: `Bearer ${token}`, 'x-forwarded-for': '192.0.2.1, 192.0.2.2:4711, 10.0.0.7' };
  await ask(`${urlOf(node)}/v1/export?prefix=cart/`, { headers });
  expect(lines.at(-1)).toEqual({ audit: 'export', by: 'the token ops', from, subject: 'cart/' });
});

it('names the subject of a Redis command', async () => {
  const { lines, node, token } = await anAuditedNode([]);
  const redis = new Redis({ port: Number(new URL(urlOf(node)).port), host: '127.0.0.1', password: token });
  onTestFinished(() => redis.disconnect());
  await redis.config('SET', 'lua-time-limit', '100');
  await redis.function('LOAD', "#!lua name=shop\nredis.register_function('one', function() return 1 end)");
  expect(lines.slice(-2)).toMatchObject([{ subject: 'lua-time-limit' }, { subject: 'shop' }]);
});
