import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { expect, it, vi } from 'vitest';
import { createNode, type MerganserNode } from '../../../../src/node/index.js';
import { engineOf } from '../../../../src/store/engine.js';
import { Bounded } from '../../../../src/store/data-types/handles/bounded.js';
import { httpTo } from '../rest/http.js';
import { aNode, atTheEnd, urlOf } from '../../nodes.js';
import { RawClient, type Reply } from './raw-client.js';
import { twoRegions } from './regions.js';
import { SessionShares } from '../../../../src/store/data-types/shares/session-shares.js';

/** A program that counts its three calls, announces its agent, and then waits. */
const PROGRAM = `
  const { Redis } = require(${JSON.stringify(createRequire(import.meta.url).resolve('ioredis'))});
  const redis = new Redis(Number(process.argv[1]), '127.0.0.1');
  redis.call('MG.PRESENCE.JOIN', 'agents', 'Ann')
    .then(() => redis.call('MG.GAUGE.INCR', 'calls', 3))
    .then((calls) => console.log(calls));`;

it.each<[name: string, steps: readonly (readonly [request: string, reply: Reply])[]]>([
  [
    'a gauge',
    [
      ['MG.GAUGE.INCR calls 3', 3],
      ['MG.GAUGE.INCR calls', 4],
      ['MG.GAUGE.DECR calls 2', 2],
      ['MG.GAUGE.GET calls', 2],
      ['MG.GAUGE.INCR calls many', new Error('ERR value is not an integer or out of range')],
      ['MG.GAUGE.INCR calls 1 2', new Error('ERR syntax error')],
      ['RESET', 'RESET'],
      ['MG.GAUGE.GET calls', 0],
    ],
  ],
  [
    'a gauge that is deleted while a client has a share',
    [
      ['MG.GAUGE.INCR calls 3', 3],
      ['DEL calls', 1],
      ['MG.GAUGE.GET calls', 3],
      ['RESET', 'RESET'],
      ['MG.GAUGE.GET calls', 0],
    ],
  ],
  [
    'a presence',
    [
      ['MG.PRESENCE.JOIN agents Ann', 1],
      ['MG.PRESENCE.JOIN agents Bob busy', 2],
      ['MG.PRESENCE.COUNT agents', 2],
      ['MG.PRESENCE.MEMBERS agents', ['Ann', '{}', 'Bob', 'busy']],
      ['MG.PRESENCE.MEMBERS agents AFTER Ann COUNT 5', ['Bob', 'busy']],
      ['MG.PRESENCE.LEAVE agents Ann', 1],
      ['MG.PRESENCE.MEMBERS agents COUNT', new Error('ERR syntax error')],
    ],
  ],
  [
    'a bounded counter',
    [
      ['MG.BOUNDED.DECR seats 2 MIN 0 INITIAL 5', 3],
      ['MG.BOUNDED.INCR seats', 4],
      ['MG.BOUNDED.GET seats', 4],
      ['MG.BOUNDED.AVAILABLE seats', 4],
      ['MG.BOUNDED.DECR seats MIN', new Error('ERR syntax error')],
    ],
  ],
  [
    'a window',
    [
      ['MG.WINDOW.ADD requests 2 BUCKET 1000 KEEP 60000', 'OK'],
      ['MG.WINDOW.ADD requests', 'OK'],
      ['MG.WINDOW.SUM requests 3600000', 3],
    ],
  ],
])('%s can be used through Redis', async (_name, steps) => {
  const node = await aNode();
  const client = await RawClient.open(urlOf(node));
  for (const [request, reply] of steps)
    expect([request, await client.call(...request.split(' '))]).toEqual([request, reply]);
});

it.each<[before: string, undone: string, read: string, count: number]>([
  ['PING', 'MG.GAUGE.INCR k; MG.GAUGE.INCR k', 'MG.GAUGE.GET k', 0],
  ['MG.GAUGE.INCR k 2', 'MG.GAUGE.DECR k 2; MG.GAUGE.INCR k 5', 'MG.GAUGE.GET k', 2],
  ['MG.PRESENCE.JOIN k Ann', 'MG.PRESENCE.LEAVE k Ann; MG.PRESENCE.JOIN k Bob', 'MG.PRESENCE.COUNT k', 1],
])('an undone transaction restores the share of its client: %s; %s', async (before, undone, read, count) => {
  const node = await aNode();
  node.store.set('big').add('x'.repeat(4000));
  const client = await RawClient.open(urlOf(node));
  const call = async (commands: string): Promise<Reply> => {
    let reply: Reply = null;
    for (const command of commands.split('; ')) reply = await client.call(...command.split(' '));
    return reply;
  };
  expect(String(await call(`${before}; MULTI; ${undone}; SRANDMEMBER big -100000; EXEC`))).toMatch('EXECABORT');
  expect(await call(read)).toBe(count);
  expect(await call(`RESET; ${read}`)).toBe(0);
  expect(engineOf(node.store).replica.parts.of(SessionShares).byKey.size).toBe(0);
});

it.each<[protocol: string, decrement: (url: string) => Promise<unknown>, answer: number]>([
  ['Redis', async (url) => (await RawClient.open(url)).call(...'MG.BOUNDED.DECR seats MIN 0 INITIAL 5'.split(' ')), 4],
  ['HTTP', async (url) => (await httpTo(url)('POST /v1/bounded/seats?min=0&initial=5', '{"decrement":1}')).status, 204],
])('a bounded counter waits for the rights of a new cluster: %s', async (_, decrement, answer) => {
  const node = await createNode({ listen: '127.0.0.1:0', settleMs: 0 });
  atTheEnd(() => node.close());
  const attempts = vi.spyOn(Bounded.prototype, 'decrement').mockImplementationOnce(function (this: Bounded, n) {
    node.bootstrap();
    this.decrement(n);
  });
  atTheEnd(() => attempts.mockRestore());
  expect(await decrement(urlOf(node))).toBe(answer);
  expect([attempts.mock.results[0]?.type, node.store.bounded('seats').value()]).toEqual(['throw', 4]);
});

it('a bounded counter does not wait for rights in a transaction, or if its value is too low', async () => {
  const node = await createNode({ listen: '127.0.0.1:0', settleMs: 0 });
  atTheEnd(() => node.close());
  const client = await RawClient.open(urlOf(node));
  const refusal = { message: expect.stringContaining('INSUFFICIENT_RIGHTS') as unknown };
  await client.call('MULTI');
  await client.call(...'MG.BOUNDED.DECR seats MIN 0 INITIAL 5'.split(' '));
  expect(await client.call('EXEC')).toMatchObject([refusal]);
  const attempts = vi.spyOn(Bounded.prototype, 'decrement');
  atTheEnd(() => attempts.mockRestore());
  expect(await client.call(...'MG.BOUNDED.DECR seats 6 MIN 0 INITIAL 5'.split(' '))).toMatchObject(refusal);
  expect(attempts).toHaveBeenCalledOnce();
});

it('a bounded counter refuses to leave its bounds', async () => {
  const node = await aNode();
  node.bootstrap();
  const client = await RawClient.open(urlOf(node));
  await client.call('MG.BOUNDED.INCR', 'credit', '5', 'MIN', '0');
  expect(await client.call('MG.BOUNDED.DECR', 'credit', '6')).toMatchObject({
    message: expect.stringMatching(/^ERR INSUFFICIENT_RIGHTS /),
  });
});

it('what a killed client has added to a gauge and a presence ends in all regions', async () => {
  const { us, eu, synchronised } = await twoRegions();
  const other = await RawClient.open(urlOf(eu));
  await other.call('MG.GAUGE.INCR', 'calls', '2');
  await synchronised();
  const program = spawn(process.execPath, ['-e', PROGRAM, new URL(urlOf(us)).port], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  atTheEnd(() => void program.kill('SIGKILL'));
  const [output] = (await once(program.stdout, 'data')) as [Buffer];
  expect(output.toString()).toBe('5\n');
  await synchronised();
  expect([eu.store.gauge('calls').value(), eu.store.presence('agents').count()]).toEqual([5, 1]);

  const ended = Promise.all([us, eu].map((node) => untilAlone(node)));
  program.kill('SIGKILL');
  await ended;
});

it('CLIENT KILL ends the shares and subscriptions of a client that does not close its connection', async () => {
  const url = urlOf(await aNode());
  const [operator, hanging] = [await RawClient.open(url), await RawClient.open(url)];
  hanging.socket.allowHalfOpen = true;
  await hanging.call('MG.GAUGE.INCR', 'calls');
  await hanging.call('SUBSCRIBE', 'news');
  expect(await operator.call('CLIENT', 'KILL', 'TYPE', 'pubsub')).toBe(1);
  expect([await operator.call('MG.GAUGE.GET', 'calls'), await operator.call('PUBLISH', 'news', 'x')]).toEqual([0, 0]);
});

/** Resolves when the killed client is no longer counted. */
async function untilAlone({ store }: MerganserNode): Promise<void> {
  const [gauge, presence] = [store.gauge('calls'), store.presence('agents')];
  const isAlone = (): boolean => gauge.value() === 2 && presence.count() === 0;
  await new Promise<void>((resolve) => {
    const check = (): void => (isAlone() ? resolve() : undefined);
    atTheEnd(store.watch('gauge', 'calls', check));
    atTheEnd(store.watch('presence', 'agents', check));
  });
}
