/** Tests which address a client uses if some of them hang, refuse connections or fall silent. */
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { WebSocket as NodeSocket, WebSocketServer } from 'ws';
import { backoffMs } from '../../src/client/backoff.js';
import type { Settings } from '../../src/client/connect-options.js';
import { Dial } from '../../src/client/dial.js';
import { Heartbeat } from '../../src/client/heartbeat.js';
import { connect } from '../../src/client/index.js';
import { joinBytes } from '../../src/base/byte-array.js';
import { AnswerWriter } from '../../src/protocol/answer.js';
import { aClient, aCluster, aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { RawClient } from '../node/raw-client.js';
import { aClientAt, Wire } from './wire.js';

vi.mock('../../src/client/real-time.js', async (original) =>
  (await import('../global-timers.js')).withGlobalTimers(await original()),
);

/** Accepts connections but never answers, like a suspended process. */
async function aHangingAddress(): Promise<string> {
  const sockets: Socket[] = [];
  const server = createServer((socket) => sockets.push(socket));
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  atTheEnd(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return `ws://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Accepts WebSockets but sends nothing after the first message, if any, like a proxy without its node. */
async function aSilentProxy(first?: Uint8Array): Promise<string> {
  const server = new WebSocketServer({ port: 0, host: '127.0.0.1' });
  if (first !== undefined) server.on('connection', (socket) => socket.send(first));
  await once(server, 'listening');
  atTheEnd(() => {
    for (const client of server.clients) client.terminate();
    server.close();
  });
  return `ws://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const REFUSING = 'ws://127.0.0.1:9';

describe('a client with several addresses', () => {
  it('connects to the one that answers although others hang, are silent or refuse', async () => {
    const node = await aNode();
    const hanging = [await aHangingAddress(), await aSilentProxy(), REFUSING, await aHangingAddress()];
    const db = await aClient([...hanging, urlOf(node)], { connectTimeout: 5_000 });
    await db.counter('c').increment();
    expect(node.store.counter('c').value()).toBe(1);
  });

  it('tries an address again while another one hangs', async () => {
    const wire = await Wire.to(urlOf(await aNode()));
    wire.statuses.push(503, 503);
    const db = await aClient([wire.url, await aHangingAddress()], { connectTimeout: Number.POSITIVE_INFINITY });
    expect(db.status().connected?.url).toContain(wire.url);
  });

  it('names the reason for each address if it cannot connect', async () => {
    const addresses = [REFUSING, await aHangingAddress(), await aSilentProxy()];
    const error = await connect(addresses, { connectTimeout: 1_000 }).catch((refusal: Error) => refusal.message);
    expect(error).toContain('no node could be reached within 1000 ms');
    for (const address of addresses) expect(error).toContain(address);
    expect(error).toContain('ECONNREFUSED');
  });

  it('says so if a node greets it, but does not accept its session', async () => {
    const answers = new AnswerWriter();
    answers.ready();
    const address = await aSilentProxy(joinBytes(answers.take()));
    const message = expect.stringContaining(`${address}/client has not accepted the session yet`) as string;
    const refusal = { code: 'CONNECT_FAILED', message };
    // On a busy machine, an attempt may end before the greeting.
    await vi.waitFor(() => expect(connect(address, { connectTimeout: 1_000 })).rejects.toMatchObject(refusal));
  });

  it('moves to another node when its own falls silent, and its calls are answered there', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const wire = await Wire.to(urlOf(us!));
    const db = await aClientAt(wire.url, urlOf(eu!), { heartbeat: 100 });
    await db.counter('c').increment(1, { durable: 1 });
    wire.deaf = true;
    await db.register('r').set('answered');
    expect(db.status().connected?.region).toBe('eu');
    expect(eu!.store.register('r').get()).toBe('answered');
  });
});

describe('a node that does not answer', () => {
  afterEach(() => void vi.useRealTimers());

  it('gets 30 seconds for an attempt, even without a connectTimeout', async () => {
    const url = await aHangingAddress();
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const events = { found: vi.fn(), failed: vi.fn() };
    const dial = new Dial([url], { connectTimeout: Number.POSITIVE_INFINITY } as Settings, undefined, events);
    atTheEnd(() => dial.stop());
    vi.advanceTimersByTime(29_999);
    expect(events.failed).not.toHaveBeenCalled();
    vi.advanceTimersByTime(1);
    expect(events.failed.mock.calls).toMatchObject([[[{ message: `${url}: no answer within 30000 ms` }]]]);
  });

  it('gets two seconds to confirm a close', async () => {
    const wire = await Wire.to(urlOf(await aNode()));
    const db = await aClient(wire.url);
    wire.deaf = true;
    const close = vi.spyOn(NodeSocket.prototype, 'close');
    atTheEnd(() => close.mockRestore());
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    await db.close();
    const { _socket: socket } = close.mock.contexts[0] as { _socket: Socket };
    vi.advanceTimersByTime(1_999);
    expect(socket.destroyed).toBe(false);
    vi.advanceTimersByTime(1);
    expect(socket.destroyed).toBe(true);
  });
});

describe('an address that can never work', () => {
  it.each([
    ['7400', 'has no host'],
    ['ws://7400', 'has no host'],
    ['ws://127.0.0.1:7400/#eu', 'has a fragment'],
  ])('%s is refused at once, because it %s', async (address, cause) => {
    await expect(connect(address)).rejects.toMatchObject({
      code: 'BAD_ARGUMENT',
      message: expect.stringContaining(cause) as string,
    });
  });
});

it.each([
  'redis://ann:hunter2@127.0.0.1',
  'ws://ann:hunter2/x@127.0.0.1',
  'ws://127.0.0.1?token=hunter2#eu',
  'ws://ann:hunter2@127.0.0.1:1',
])('the error for %s does not repeat the password', async (address) => {
  const message = await connect(address, { connectTimeout: 20 }).then(() => '', String);
  expect(message).toContain('***');
  expect(message).not.toContain('hunter2');
});

describe('a server that is no node', () => {
  /** Returns the address of a server that sends this text to each connection that sent a request. */
  async function aServerThatSends(text: string): Promise<string> {
    const server = createServer((socket) => {
      socket.on('error', () => undefined);
      socket.on('data', () => socket.end(text));
    });
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    atTheEnd(() => void server.close());
    return `ws://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  async function aChatServer(message: string | Buffer): Promise<string> {
    const server = new WebSocketServer({ port: 0, host: '127.0.0.1' });
    await once(server, 'listening');
    server.on('connection', (socket) => socket.send(message));
    atTheEnd(() => server.close());
    return `ws://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  const OK = 'HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n';
  const UPGRADED = 'HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: other\r\n\r\n';

  it.each([
    ['a web server', () => aServerThatSends(OK), 'HTTP status 200'],
    ['Redis', () => aServerThatSends("-ERR wrong number of arguments for 'get' command\r\n"), 'does not speak HTTP'],
    ['a server for another protocol over HTTP', () => aServerThatSends(UPGRADED), 'does not accept WebSockets'],
    ['a chat server with texts', () => aChatServer('{"welcome":true}'), 'the client protocol'],
    ['a chat server with bytes', () => aChatServer(Buffer.from([77, 1])), 'the client protocol'],
    ['a node at another path', async () => `${urlOf(await aNode())}/status`, 'HTTP status 404'],
    ['a node at the address for peers', async () => `${urlOf(await aNode())}/peer`, 'the client protocol'],
    ['a node without TLS', async () => urlOf(await aNode()).replace('http', 'wss'), 'begin its address with ws://'],
  ])('is reported without another attempt: %s', async (_, start, reason) => {
    await expect(connect(await start(), { connectTimeout: Number.POSITIVE_INFINITY })).rejects.toMatchObject({
      code: 'NOT_A_NODE',
      message: expect.stringContaining(reason) as string,
    });
  });

  it('does not keep the client from another address, whose node is still starting', async () => {
    const wire = await Wire.to(urlOf(await aNode()));
    wire.statuses.push(503, 503);
    const db = await aClient([await aServerThatSends(OK), wire.url]);
    expect(db.status().connected?.url).toContain(wire.url);
  });

  it('does not end a client that has been connected, because a proxy can answer for a while', async () => {
    const wire = await Wire.to(urlOf(await aNode()));
    const db = await aClient(wire.url);
    wire.statuses.push(404, 404);
    wire.cut();
    await db.counter('c').increment();
    expect(wire.statuses).toEqual([]);
  });
});

describe('a page whose origin is not allowed', () => {
  afterEach(() => void vi.unstubAllGlobals());

  it('is refused at once, with the option that allows it', async () => {
    const { WebSocket } = await import('ws');
    // Browsers send the origin of a page.
    class PageSocket extends WebSocket {
      constructor(url: string, protocols: string[]) {
        super(url, protocols, { headers: { origin: 'https://shop.example' } });
      }
    }
    // Bundlers give pages a `process` without the version of Node.js.
    vi.stubGlobal('process', Object.create(process, { versions: { value: {} } }));
    vi.stubGlobal('WebSocket', PageSocket);
    const url = urlOf(await aNode());
    await expect(connect(url, { connectTimeout: 60_000 })).rejects.toMatchObject({
      code: 'ORIGIN_REFUSED',
      message: expect.stringContaining('--allow-origin https://shop.example') as string,
    });
  });
});

describe('a test environment that adds the globals of a page to Node.js, such as jsdom', () => {
  afterEach(() => void vi.unstubAllGlobals());

  it('connects with the WebSocket of Node.js', async () => {
    vi.stubGlobal('document', {});
    vi.stubGlobal('WebSocket', () => {
      throw new TypeError('the client used the WebSocket of the page');
    });
    const db = await aClient(urlOf(await aNode()));
    expect(await db.counter('c').value()).toBe(0);
  });
});

describe('the heartbeat', () => {
  afterEach(() => void vi.useRealTimers());

  /** Returns the events of a heartbeat of ten seconds, with the second in which each occurred. */
  function beating(): { heartbeat: Heartbeat; events: string[]; state: { busy: boolean; buffered: number } } {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'performance'] });
    const events: string[] = [];
    const state = { busy: false, buffered: 0 };
    const second = (): number => Math.floor(performance.now() / 1000);
    const heartbeat = new Heartbeat(10_000, {
      ping: () => events.push(`asked at ${second()}`),
      silent: () => events.push(`silent at ${second()}`),
      isBusy: () => state.busy,
      buffered: () => state.buffered,
    });
    heartbeat.start();
    vi.advanceTimersByTime(1);
    heartbeat.noteReceived();
    return { heartbeat, events, state };
  }

  it('pings an idle connection rarely, and one with pending calls soon', () => {
    const idle = beating();
    vi.advanceTimersByTime(16_000);
    expect(idle.events).toEqual(['asked at 10', 'silent at 15']);
    const busy = beating();
    busy.state.busy = true;
    vi.advanceTimersByTime(7_000);
    expect(busy.events).toEqual(['asked at 1', 'silent at 6']);
  });

  it('is as quick as at first after a connection that has answered everything', () => {
    const { heartbeat, events } = beating();
    vi.advanceTimersByTime(16_000);
    heartbeat.start();
    heartbeat.noteIdle();
    vi.advanceTimersByTime(6000);
    expect(events.slice(1)).toEqual(['silent at 15', 'silent at 21']);
  });

  it('waits while the node reads what is sent, and longer after each connection that it gave up', () => {
    const { heartbeat, events, state } = beating();
    state.busy = true;
    for (let left = 20; left > 0; left--) {
      state.buffered = left * 1_000_000;
      vi.advanceTimersByTime(1_000);
    }
    expect(events.filter((event) => event.startsWith('silent'))).toEqual([]);
    vi.advanceTimersByTime(10_000);
    events.length = 0;
    heartbeat.start();
    const began = Math.floor(performance.now() / 1000);
    vi.advanceTimersByTime(12_000);
    expect(events).toEqual([`silent at ${began + 10}`]);
  });

  it.each([
    ['keeps the longer timeout after the handshake', 1, 10],
    ['returns to the usual timeout once the connection has lasted', 120, 5],
  ])('%s', (_, messages, timeout) => {
    const { heartbeat, events } = beating();
    vi.advanceTimersByTime(16_000);
    heartbeat.start();
    for (let i = 0; i < messages; i++) {
      vi.advanceTimersByTime(100);
      heartbeat.noteReceived();
    }
    vi.advanceTimersByTime(30_000);
    const [askedAt = 0, silentAt = 0] = events.slice(2).map((event) => Number(event.split(' ')[2]));
    expect(silentAt - askedAt).toBe(timeout);
  });
});

it('the pauses between attempts to connect grow, and differ between clients', () => {
  const longest = [0, 1, 2, 3, 4, 5, 6, 20].map((attempt) => backoffMs(attempt, () => 1));
  expect(longest).toEqual([50, 100, 200, 400, 800, 1600, 2000, 2000]);
  expect(backoffMs(20, () => 0)).toBe(1000);
});

describe('a client that reconnects', () => {
  it('stays closed if a listener closes it before the next attempt', async () => {
    const wire = await Wire.to(urlOf(await aNode()));
    const db = await aClient(wire.url);
    const closed = new Promise((resolve) => db.on('reconnecting', () => resolve(db.close())));
    const timers = vi.spyOn(globalThis, 'setTimeout');
    const cleared = vi.spyOn(globalThis, 'clearTimeout');
    atTheEnd(() => void vi.restoreAllMocks());
    let delay = 0;
    db.on('reconnecting', ({ delayMs }) => (delay = delayMs));
    wire.cut();
    await closed;
    const retry = timers.mock.calls.findIndex(([, ms]) => ms === delay);
    expect(cleared).toHaveBeenCalledWith(timers.mock.results[retry]?.value);
  });

  it('continues if the HELLO of a connection that it has abandoned arrives late', async () => {
    const node = await aNode();
    const wire = await Wire.to(urlOf(node));
    let tokens = 0;
    // The second connection ends before its welcome.
    const token = (): string => {
      if (++tokens === 2) wire.cut();
      return '';
    };
    const db = await aClient(wire.url, { token });
    wire.cut();
    await expect.poll(() => tokens > 2 && db.status().state).toBe('connected');
    await RawClient.to(urlOf(node), 0, db.status().session);
    await expect.poll(() => tokens).toBeGreaterThan(3);
    await expect(db.counter('calls').increment()).resolves.toBeUndefined();
  });
});
