import { once } from 'node:events';
import { createServer, type RequestListener, type ServerResponse } from 'node:http';
import { type AddressInfo, createServer as createSocketServer } from 'node:net';
import { Redis } from 'ioredis';
import { describe, expect, it, vi } from 'vitest';
import { terminalAt } from '../../src/cli/data/process-terminal.js';
import { keysAfter } from '../../src/cli/data/data.js';
import { copyFromRedis } from '../../src/cli/redis/copy.js';
import { KeyCopier } from '../../src/cli/redis/key-copier.js';
import { post, requestStream } from '../../src/cli/request.js';
import { behindAnother } from '../common-name.js';
import { aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { run } from './run.js';

const NO_ANSWER = { code: 'CONNECT_FAILED', message: expect.stringContaining('within 5000 ms') as string };

it.each([
  'status --digest',
  'get key',
  'watch key --type counter',
  'evict eu-1 --yes',
  'save calls',
  'export',
  'import redis://ADDRESS',
])('merganser %s gives up a node that accepts connections and never answers', async (line) => {
  const server = createSocketServer((socket) => socket.on('error', () => undefined).resume()).listen(0, '127.0.0.1');
  atTheEnd(() => void server.close());
  await once(server, 'listening');
  const at = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { code, err } = await run([...line.replace('ADDRESS', at).split(' '), '--at', at, '--timeout', '100ms']);
  expect([code, err]).toEqual([2, expect.stringMatching(/^CONNECT_FAILED .* within 100 ms; .* --timeout/)]);
});

it('a command names an access token that no request can carry', async () => {
  const { err } = await run(['members', '--at', '127.0.0.1:9'], { MERGANSER_TOKEN: 'abc\ndef' });
  expect(err).toMatch(/^BAD_CONFIG.*MERGANSER_TOKEN/);
});

describe('a request', () => {
  /** Starts a server, and lets only the test advance the checks of requests. */
  async function aServer(listener: RequestListener): Promise<string> {
    const server = createServer(listener).listen(0, '127.0.0.1');
    await once(server, 'listening');
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    atTheEnd(() => {
      vi.useRealTimers();
      server.close().closeAllConnections();
    });
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  it('goes to the node that answers if the first one behind its name is frozen, and so does the next one', async () => {
    const paths: unknown[] = [];
    const { url, sockets } = await behindAnother(
      await aServer((request, response) => {
        paths.push(request.url);
        response.end('{}');
      }),
    );
    for (const path of ['/first', '/second']) await post(url, path, {}, 60_000);
    expect([paths, sockets.length]).toEqual([['/livez', '/first', '/second'], 1]);
  });

  it('continues while its answer arrives, and ends when that stalls', async () => {
    let answer: ServerResponse | undefined;
    const at = await aServer((request, response) => {
      if (request.url !== '/livez') (answer = response).flushHeaders();
    });
    const reader = (await requestStream(at, '/v1/export')).getReader();
    for (let part = 0; part < 20; part++) {
      answer?.write('x');
      expect((await reader.read()).value).toHaveLength(1);
      vi.advanceTimersByTime(4000);
    }
    vi.advanceTimersByTime(1000);
    await expect(reader.read()).rejects.toMatchObject(NO_ANSWER);
  });

  it.each(['answers', 'hangs'])('waits for a node that gives signs of life, until it %s', async (end) => {
    let answer: ServerResponse | undefined;
    let [isHanging, signs] = [false, 0];
    const at = await aServer((request, response) => {
      if (request.url !== '/livez') answer = response;
      else if (!isHanging) {
        // The command closes the connection when it has seen the answer.
        response.once('close', () => signs++).flushHeaders();
      }
    });
    const keys = keysAfter('', '', 10, terminalAt(at));
    await vi.waitUntil(() => answer, { interval: 0 });
    for (let round = 1; round <= 5; round++) {
      vi.advanceTimersByTime(3000);
      await vi.waitUntil(() => signs === round, { interval: 0 });
    }
    isHanging = end === 'hangs';
    if (isHanging) vi.advanceTimersByTime(5000);
    else answer?.end('["key"]');
    expect(await keys.catch((error: unknown) => error)).toMatchObject(isHanging ? NO_ANSWER : ['key']);
  });
});

it.each(['source', 'target'])('import --once gives up when its %s has been away for a minute', async (side) => {
  const at = urlOf(await aNode());
  const { title } = process;
  atTheEnd(() => {
    vi.useRealTimers();
    vi.restoreAllMocks();
    Object.assign(process, { title, exitCode: undefined });
  });
  const connect = vi.spyOn(Redis.prototype, 'connect');
  const copyAll = vi.spyOn(KeyCopier.prototype, 'copyAll').mockReturnValue(new Promise(() => undefined));
  vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const errors = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const copy = copyFromRedis(at.replace('http', 'redis'), { at, once: true });
  const copier = (await vi.waitUntil(() => copyAll.mock.contexts[0], { interval: 0 })) as KeyCopier;
  const abandon = vi.spyOn(copier, 'abandon');
  const redis = connect.mock.contexts[side === 'source' ? 0 : 1] as Redis;
  vi.useFakeTimers({ toFake: ['performance'] });
  const failAfter = (ms: number): void => {
    vi.advanceTimersByTime(ms);
    redis.emit('reconnecting');
  };
  // Each outage has the whole time.
  for (let outage = 0; outage < 2; outage++) {
    redis.emit('ready');
    for (const ms of [1, 500, 59_500]) failAfter(ms);
  }
  expect(abandon).not.toHaveBeenCalled();
  failAfter(1);
  expect(abandon).toHaveBeenCalled();
  await copy;
  expect([process.exitCode, errors.mock.lastCall]).toEqual([1, [expect.stringContaining('the copy is incomplete')]]);
});
