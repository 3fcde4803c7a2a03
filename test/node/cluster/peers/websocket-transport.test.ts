import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { describe, expect, it, vi } from 'vitest';
import { type VerifyClientCallbackAsync, WebSocket, WebSocketServer } from 'ws';
import { Listener, type ListenerHandlers } from '../../../../src/node/assembly/listener.js';
import { silentLog } from '../../../../src/node/runtime/log.js';
import { WebSocketTransport } from '../../../../src/node/cluster/peers/websocket-transport.js';
import { realTimers, type Timers } from '../../../../src/node/runtime/timers.js';
import { freePort } from '../../../processes/free-port.js';
import { openAccess } from '../../open-access.js';
import { atTheEnd } from '../../nodes.js';
import { TimedLoop } from '../../timed-loop.js';

const MESSAGES = 50;

/**
 * A transport, the messages that it has received in each turn of the event loop, and its end.
 * @param messageMs the time that each message takes by the transport's clock
 */
function aTransport(messageMs: number): {
  transport: WebSocketTransport;
  taken: number[];
  turns: number[];
  ended: Promise<void>;
} {
  const loop = new TimedLoop();
  const taken: number[] = [];
  const turns: number[] = [];
  let closed = (): void => undefined;
  const ended = new Promise<void>((resolve) => (closed = resolve));
  const events = {
    opened: () => undefined,
    writable: () => undefined,
    received: (_: number, [byte]: Uint8Array) => {
      taken.push(byte as number);
      turns.push(loop.turn);
      loop.now += messageMs;
    },
    closed,
  };
  const transport = new WebSocketTransport(events, realTimers, silentLog);
  atTheEnd(() => transport.stop(100));
  return { transport, taken, turns, ended };
}

/** Many messages and the end of the connection, which the reader receives in one piece. */
function sayAllAtOnce(socket: WebSocket): void {
  const { _socket } = socket as unknown as { readonly _socket: { cork(): void; uncork(): void } };
  _socket.cork();
  for (let i = 0; i < MESSAGES; i++) socket.send(Uint8Array.of(i));
  socket.close();
  _socket.uncork();
}

const IN_ORDER = Array.from({ length: MESSAGES }, (_, i) => i);

function outcome({ taken, turns }: ReturnType<typeof aTransport>): { taken: number[]; turns: number } {
  return { taken, turns: new Set(turns).size };
}

describe.each([
  { messageMs: 3, turns: MESSAGES },
  { messageMs: 0.01, turns: 1 },
])('messages of $messageMs ms from one read take $turns turns of the event loop', ({ messageMs, turns }) => {
  it('in order and before the end, from a peer that was dialled', async () => {
    const server = new WebSocketServer({ port: 0, host: '127.0.0.1' });
    atTheEnd(() => server.close());
    await once(server, 'listening');
    server.on('connection', sayAllAtOnce);
    const here = aTransport(messageMs);
    here.transport.dialler.dialSeed(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`);
    await here.ended;
    expect(outcome(here)).toEqual({ taken: IN_ORDER, turns });
  });

  it('in order and before the end, from a peer that dialled in', async () => {
    const here = aTransport(messageMs);
    const listener = await Listener.open({ host: '127.0.0.1', port: 0 });
    atTheEnd(() => listener.close());
    listener.serve({
      access: openAccess,
      connected: () => () => undefined,
      peerConnected: () => undefined,
      peer: (socket: WebSocket, from: string) => here.transport.accept(socket, from),
    } as Partial<ListenerHandlers> as ListenerHandlers);
    const there = new WebSocket(`${listener.url.replace('http', 'ws')}/peer`, { perMessageDeflate: false });
    await once(there, 'open');
    sayAllAtOnce(there);
    await here.ended;
    expect(outcome(here)).toEqual({ taken: IN_ORDER, turns });
  });
});

describe('a dialler whose connection was closed as a duplicate', () => {
  it('pauses until the other connection ends, regardless of the side that dialled it', async () => {
    const server = new WebSocketServer({ port: 0, host: '127.0.0.1' });
    atTheEnd(() => server.close());
    await once(server, 'listening');
    const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const waits: number[] = [];
    const timers: Timers = {
      after: (ms) => {
        waits.push(ms);
        return () => undefined;
      },
    };
    const happened: ((link: number) => void)[] = [];
    const next = (): Promise<number> => new Promise((resolve) => happened.push(resolve));
    const tell = (link: number): void => happened.shift()?.(link);
    const events = { opened: tell, closed: tell, writable: () => undefined, received: () => undefined };
    const transport = new WebSocketTransport(events, timers, silentLog);
    atTheEnd(() => transport.stop(100));
    const dial = async (path: string): Promise<number> => {
      const opened = next();
      transport.dialler.dialSeed(`${url}/${path}`);
      return opened;
    };
    transport.noteSynced(await dial('kept'));
    const spare = await dial('spare');
    const gone = next();
    transport.close(spare, 'DUPLICATE_LINK', '');
    await gone;
    expect([waits.length, (waits[0] as number) >= 300_000]).toEqual([1, true]);
    const lost = next();
    for (const client of server.clients) client.terminate();
    await lost;
    expect([waits.length, Math.max(...waits.slice(1)) <= 50]).toEqual([3, true]);
  });
});

describe('a connection that is given up', () => {
  it.each(['PEER_SILENT', 'CLOCK_SKEW'])('with %s is dialled again though the peer does not answer', async (code) => {
    const server = new WebSocketServer({ port: 0, host: '127.0.0.1' });
    atTheEnd(() => server.close());
    await once(server, 'listening');
    server.on('connection', (socket) => {
      socket.pause();
      atTheEnd(() => socket.terminate());
    });
    const links: number[] = [];
    const isDialledAgain = new Promise<void>((resolve) => {
      const opened = (link: number): void => {
        links.push(link);
        if (links.length === 2) resolve();
        else setImmediate(() => transport.close(link, code, 'given up'));
      };
      const events = { opened, closed: () => undefined, writable: () => undefined, received: () => undefined };
      const transport = new WebSocketTransport(events, realTimers, silentLog);
      atTheEnd(() => transport.stop(100));
      transport.dialler.dialSeed(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`);
    });
    await isDialledAgain;
    expect(links).toEqual([1, 2]);
  });
});

describe('a node that restarts without seeds is dialled within the second for which it waits', () => {
  /**
   * The pauses after so many attempts, which follow each other at once.
   * @param code with which the dialling side closes each connection
   */
  async function pausesAt(port: number, attempts: number, code = 'PEER_LEFT'): Promise<number[]> {
    const pauses: number[] = [];
    const opened = (link: number): void => transport.close(link, code, 'refused');
    const events = { opened, closed: vi.fn(), writable: vi.fn(), received: vi.fn() };
    const after: Timers['after'] = (ms, dial) => (pauses.push(ms) < attempts ? realTimers.after(0, dial) : vi.fn());
    const transport = new WebSocketTransport(events, { after }, silentLog);
    atTheEnd(() => transport.stop(100));
    transport.dialler.dialSeed(`ws://127.0.0.1:${port}`);
    await vi.waitFor(() => expect(pauses).toHaveLength(attempts));
    return pauses;
  }

  it('however long it was down', async () => {
    expect(Math.max(...(await pausesAt(await freePort(new Set()), 250)))).toBeLessThan(1000);
  });

  it('if it had a wrong name before', async () => {
    const server = new WebSocketServer({ port: 0, host: '127.0.0.1' });
    atTheEnd(() => server.close());
    await once(server, 'listening');
    expect(Math.max(...(await pausesAt((server.address() as AddressInfo).port, 5, 'NOT_A_MEMBER')))).toBeLessThan(1000);
  });

  it('if it refused the secret before', async () => {
    const server = new WebSocketServer({ port: 0, host: '127.0.0.1', verifyClient: () => false });
    atTheEnd(() => server.close());
    await once(server, 'listening');
    expect(Math.max(...(await pausesAt((server.address() as AddressInfo).port, 5)))).toBeLessThan(1000);
  });
});

describe('a transport that is stopped', () => {
  it('leaves no connection that it was about to make', async () => {
    let knock: (letIn: (yes: boolean) => void) => void = () => undefined;
    const knocks = new Promise<(yes: boolean) => void>((resolve) => (knock = resolve));
    const verifyClient: VerifyClientCallbackAsync = (_, letIn) => knock(letIn);
    const server = new WebSocketServer({ port: 0, host: '127.0.0.1', verifyClient });
    atTheEnd(() => server.close());
    await once(server, 'listening');
    const { transport } = aTransport(0);
    transport.dialler.dialSeed(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`);
    const letIn = await knocks;
    await transport.stop(100);
    letIn(true);
    // As soon as no peer is connected.
    const closed = new Promise((resolve) => {
      server.close(() => resolve('closed'));
    });
    await expect(closed).resolves.toBe('closed');
  });
});

describe('an address that the WebSocket library refuses', () => {
  it('is shown as the trouble of that seed, and others are dialled', () => {
    const { transport } = aTransport(0);
    transport.dialler.dialMembers(new Set(['ws://127.0.0.1:1/#eu', 'nonsense']));
    transport.dialler.dialSeed('ws://127.0.0.1:1/#eu');
    expect(transport.dialler.seeds()).toMatchObject([
      { state: 'waiting', trouble: expect.stringContaining('fragment') },
    ]);
  });
});
