/** Programs for web services that keep their data in Redis, unchanged, in two regions whose link is cut. */
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { createAdapter } from '@socket.io/redis-adapter';
import { RedisStore } from 'connect-redis';
import { Redis } from 'ioredis';
import { RateLimiterRedis } from 'rate-limiter-flexible';
import { createClient } from 'redis';
import { Server } from 'socket.io';
import { io, type Socket } from 'socket.io-client';
import { beforeEach, expect, it } from 'vitest';
import type { MerganserNode } from '../../../../src/node/index.js';
import { atTheEnd, urlOf } from '../../nodes.js';
import { type TwoRegions, twoRegions } from './regions.js';

// These packages have no types.
interface Lock {
  readonly value: string;
  extend(ms: number): Promise<Lock>;
  unlock(): Promise<void>;
}
interface SessionRequest {
  readonly session: { visits?: number };
}
type Middleware = (...parameters: [...Parameters<RequestListener>, next: () => void]) => void;
const require = createRequire(import.meta.url);
const Redlock = require('redlock') as new (
  clients: readonly Redis[],
  options: { readonly retryCount: number },
) => { lock(name: string, ms: number): Promise<Lock> };
const session = require('express-session') as (options: object) => Middleware;

let regions: TwoRegions;

beforeEach(async () => {
  regions = await twoRegions();
});

function clientOf(node: MerganserNode): Redis {
  const redis = new Redis(urlOf(node).replace('http', 'redis'));
  atTheEnd(() => redis.disconnect());
  return redis;
}

/** Returns the address of an HTTP server. */
async function serve(listener?: RequestListener): Promise<{ server: ReturnType<typeof createServer>; url: string }> {
  const server = createServer(listener);
  atTheEnd(() => void server.close());
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return { server, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

it('rate-limiter-flexible counts the requests of both regions', async () => {
  const { us, eu, link, synchronised } = regions;
  const limiters = [us, eu].map(
    (node) => new RateLimiterRedis({ storeClient: clientOf(node), points: 5, duration: 60 }),
  );
  const [inUs, inEu] = limiters as [RateLimiterRedis, RateLimiterRedis];
  expect(await inUs.consume('caller')).toMatchObject({ remainingPoints: 4, isFirstInDuration: true });
  await synchronised();
  link.cut();
  expect(await inUs.consume('caller', 2)).toMatchObject({ remainingPoints: 2 });
  expect(await inEu.consume('caller')).toMatchObject({ remainingPoints: 3 });
  link.heal();
  await synchronised();
  expect(await inEu.consume('caller')).toMatchObject({ remainingPoints: 0, consumedPoints: 5 });
  await expect(inEu.consume('caller')).rejects.toMatchObject({ remainingPoints: 0, consumedPoints: 6 });
});

it('redlock gives a lock to one client at a time, in each region', async () => {
  const { us, eu, link, synchronised } = regions;
  const locks = new Redlock([clientOf(us)], { retryCount: 0 });
  const elsewhere = new Redlock([clientOf(eu)], { retryCount: 0 });
  const lock = await locks.lock('account', 60_000);
  await expect(locks.lock('account', 60_000)).rejects.toThrow('Exceeded');
  await synchronised();
  await expect(elsewhere.lock('account', 60_000)).rejects.toThrow('Exceeded');
  link.cut();
  await lock.extend(120_000);
  await lock.unlock();
  await expect(elsewhere.lock('account', 60_000)).rejects.toThrow('Exceeded');
  link.heal();
  await synchronised();
  await (await elsewhere.lock('account', 60_000)).unlock();
});

it('connect-redis keeps a session in both regions', async () => {
  const { us, eu, link, synchronised } = regions;
  let cookie = '';
  const visitsIn = async (node: MerganserNode): Promise<() => Promise<number>> => {
    const client = createClient({ url: urlOf(node).replace('http', 'redis') });
    atTheEnd(() => client.destroy());
    await client.connect();
    const options = { secret: 'kept', resave: false, saveUninitialized: false };
    const restore = session({ ...options, store: new RedisStore({ client }) });
    const { url } = await serve((request, response) => {
      restore(request, response, () => {
        const { session: visitor } = request as unknown as SessionRequest;
        visitor.visits = (visitor.visits ?? 0) + 1;
        response.end(`${visitor.visits}`);
      });
    });
    return async () => {
      const response = await fetch(url, { headers: { cookie } });
      cookie = response.headers.get('set-cookie')?.split(';')[0] ?? cookie;
      return Number(await response.text());
    };
  };
  const [visitUs, visitEu] = [await visitsIn(us), await visitsIn(eu)];
  expect(await visitUs()).toBe(1);
  await synchronised();
  expect(await visitEu()).toBe(2);
  await synchronised();
  link.cut();
  expect([await visitUs(), await visitEu(), await visitEu()]).toEqual([3, 3, 4]);
  link.heal();
  await synchronised();
  expect(await visitUs()).toBe(5);
});

it("Socket.IO's adapter sends events to the browsers of both regions, also after a cut", async () => {
  const { us, eu, link } = regions;
  const browserOf = async (node: MerganserNode): Promise<{ readonly server: Server; readonly browser: Socket }> => {
    const { server: http, url } = await serve();
    const [publisher, subscriber] = [clientOf(node), clientOf(node)];
    const server = new Server(http, { adapter: createAdapter(publisher, subscriber) });
    atTheEnd(() => server.close());
    const browser = io(url, { transports: ['websocket'] });
    atTheEnd(() => void browser.close());
    await once(browser as never, 'connect');
    // The adapter has subscribed before.
    await subscriber.ping();
    return { server, browser };
  };
  const [inUs, inEu] = [await browserOf(us), await browserOf(eu)];
  await regions.synchronised();
  const first = once(inEu.browser as never, 'call');
  inUs.server.emit('call', 'ringing');
  expect(await first).toEqual(['ringing']);
  link.cut();
  const [here, there] = [once(inUs.browser as never, 'ended'), once(inEu.browser as never, 'ended')];
  inUs.server.emit('ended', 'busy');
  expect(await here).toEqual(['busy']);
  link.heal();
  expect(await there).toEqual(['busy']);
});
