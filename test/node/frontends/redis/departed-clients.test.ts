/** Clients that write a pipeline, and close without reading its replies. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { GuestSocket } from '../../../../src/node/frontends/redis/relay/guest-socket.js';
import { aNode, urlOf } from '../../nodes.js';
import { RawClient } from './raw-client.js';

const SLOW_INCREMENT = `EVAL "for i=1,3e5 do end return redis.call('incr','n')" 0\r\n`;

async function sendAndLeave(url: string, requests: string): Promise<void> {
  const client = await RawClient.open(url);
  await client.call('CLIENT', 'SETNAME', 'departed');
  await client.call('DEL', 'n');
  client.socket.write(requests, () => client.socket.destroy());
}

const untilForgotten = (observer: RawClient): Promise<void> =>
  vi.waitFor(async () => expect(await observer.call('CLIENT', 'LIST')).not.toContain('name=departed'));

it.each([
  ['scripts', SLOW_INCREMENT, false],
  ['relayed scripts', SLOW_INCREMENT, true],
  ['commands with long replies', 'GET long\r\nINCR n\r\n', false],
])('a pipeline of %s is executed to its end', async (_, requests, isRelayed) => {
  const primary = await aNode({ node: 'us-1', region: 'us', redisPrimary: true });
  const observer = await RawClient.open(urlOf(primary));
  await observer.call('SET', 'long', 'x'.repeat(50_000));
  const home = isRelayed
    ? await aNode({ node: 'us-2', region: 'us', redisPrimary: true, join: [urlOf(primary)] })
    : primary;
  await sendAndLeave(urlOf(home), requests.repeat(100));
  await untilForgotten(observer);
  expect(await observer.call('GET', 'n')).toBe('100');
});

it('the pipeline ends at a command that blocks, and leaves no share behind', async () => {
  const url = urlOf(await aNode());
  const observer = await RawClient.open(url);
  await sendAndLeave(url, `${SLOW_INCREMENT.repeat(50)}MG.GAUGE.INCR calls\r\nBLPOP jobs 0\r\nINCR n\r\n`);
  await untilForgotten(observer);
  await observer.call('RPUSH', 'jobs', 'job');
  expect(await observer.call('LLEN', 'jobs')).toBe(1);
  expect(await observer.call('GET', 'n')).toBe('50');
  expect(await observer.call('MG.GAUGE.INCR', 'calls')).toBe(1);
});

it('CLIENT KILL ends the pipeline', async () => {
  const url = urlOf(await aNode());
  const observer = await RawClient.open(url);
  await sendAndLeave(url, SLOW_INCREMENT.repeat(900));
  while (Number(await observer.call('GET', 'n')) < 20)
    expect(await observer.call('CLIENT', 'LIST')).toContain('name=departed');
  expect(await observer.call('CLIENT', 'KILL', 'TYPE', 'normal')).toBe(1);
  await untilForgotten(observer);
  expect(Number(await observer.call('GET', 'n'))).toBeLessThan(900);
});

it('a broken tunnel ends the pipeline, which could otherwise overtake the next connection of its client', async () => {
  const primary = await aNode({ node: 'us-1', region: 'us', redisPrimary: true });
  const observer = await RawClient.open(urlOf(primary));
  await observer.call('DEL', 'n');
  const home = await aNode({ node: 'us-2', region: 'us', redisPrimary: true, join: [urlOf(primary)] });
  const client = await RawClient.open(urlOf(home));
  await client.call('CLIENT', 'SETNAME', 'departed');
  await client.call('DEL', 'n');
  const write = vi.spyOn(GuestSocket.prototype, 'write').mockImplementation(function () {
    this.closed(false);
  });
  onTestFinished(() => write.mockRestore());
  client.socket.write(SLOW_INCREMENT.repeat(100));
  await untilForgotten(observer);
  expect(write).toHaveBeenCalled();
  expect(Number(await observer.call('GET', 'n'))).toBeLessThan(100);
});
