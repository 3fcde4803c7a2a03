/** Tests a session at moments that are hard to hit with real nodes. The test plays the nodes. */
import { describe, expect, it } from 'vitest';
import { Session, type SessionOptions } from '../../src/client/session.js';
import { newTarget, STORE_TARGET } from '../../src/client/target.js';
import { MerganserError } from '../../src/base/error.js';
import { FEATURE_LEVEL } from '../../src/protocol/answer.js';
import { Op } from '../../src/protocol/methods.js';
import { operationOf } from '../../src/protocol/operation-codec.js';
import { type ClientMessageHandler, readClientMessage } from '../../src/protocol/request.js';
import { atTheEnd } from '../node/nodes.js';
import { nextTurn } from '../next-turn.js';

const DURABLE = { durable: 1 };

class Client {
  readonly session: Session;
  /** The messages that the current node has received. */
  items: string[] = [];
  /** The `acked` of the last batch. */
  acked = 0;
  lastRead = 0;

  constructor(options: Partial<SessionOptions> = {}) {
    const limits = { timeout: Infinity, durableTimeout: Infinity, maxQueued: 100 };
    const ignore = (): void => undefined;
    this.session = new Session(
      { ...limits, session: undefined, durable: 0, read: 'local', exactlyOnce: false, ...options },
      {
        welcomed: ignore,
        closingError: ignore,
        problem: ignore,
        flushSoon: () => queueMicrotask(() => this.session.flush()),
        flushWhenRoom: ignore,
        connectionProblem: () => '',
      },
    );
    atTheEnd(() => this.session.close(new MerganserError('DISCONNECTED', 'the test has ended')));
  }

  async connect(node: string, done = 0, isKnown = false): Promise<void> {
    const note = (item: string): void => void this.items.push(item);
    const handler: Partial<ClientMessageHandler> = {
      hello: () => undefined,
      define: () => undefined,
      batch: (_first, acked) => void (this.acked = acked),
      write: ({ code }) => note(`write ${code}`),
      read: (id, { code }) => {
        if (code === Op.store.unreceived) return queueMicrotask(() => this.session.readDone(id, undefined));
        this.lastRead = id;
        note(`read ${code}`);
      },
      repeatShare: ({ n }) => note(`share ${n}`),
      finishItem: () => true,
    };
    this.items = [];
    this.session.detach();
    this.session.attach({ send: (bytes) => void readClientMessage(bytes, handler as never), buffered: 0 });
    this.session.features(FEATURE_LEVEL);
    this.session.welcome({ node, region: node, incarnation: 1, done, isKnown, failures: [] });
    await nextTurn();
  }

  /** Resolves with the result of the write, or its error. */
  write(type: 'register' | 'counter' | 'gauge', code: number, options = {}): Promise<unknown> {
    const written = this.session.write(newTarget(type, 'k'), operationOf(code, [1]), options);
    return written.catch((error: unknown) => error);
  }
}

describe('a write that waits for another region, while a later one is answered', () => {
  async function overtaken(...write: Parameters<Client['write']>): Promise<[Client, Promise<unknown>]> {
    const client = new Client();
    await client.connect('a');
    const outcome = client.write(...write);
    void client.write('register', Op.register.set);
    await nextTurn();
    client.session.writesDone(2, 2);
    return [client, outcome];
  }

  it('does not overwrite the later one at another node', async () => {
    const [client, outcome] = await overtaken('register', Op.register.set, DURABLE);
    await client.connect('b');
    expect(client.items).toEqual([]);
    expect(await outcome).toMatchObject({ code: 'DISCONNECTED', mayBeDone: true });
  });

  it('ends the wait for all answers when it is rejected', async () => {
    const [client] = await overtaken('register', Op.register.set, DURABLE);
    const idle = client.session.whenIdle().then(() => 'idle');
    await client.connect('b');
    expect(await Promise.race([idle, nextTurn()])).toBe('idle');
  });

  it('counts once in a share at another node', async () => {
    const [client] = await overtaken('gauge', Op.gauge.add, DURABLE);
    await client.connect('b');
    expect(client.items).toEqual(['share 1']);
  });

  it('is repeated at another node if it increments a counter', async () => {
    const [client] = await overtaken('counter', Op.counter.increment, DURABLE);
    await client.connect('b');
    expect(client.items).toEqual([`write ${Op.counter.increment}`]);
  });

  it('lets the node forget the errors of later writes', async () => {
    const [client] = await overtaken('counter', Op.counter.increment, DURABLE);
    void client.write('register', Op.register.set);
    await nextTurn();
    expect(client.acked).toBe(2);
  });

  it('takes no room in the queue after it was aborted', async () => {
    const abort = new AbortController();
    const [client] = await overtaken('counter', Op.counter.increment, { ...DURABLE, signal: abort.signal });
    abort.abort();
    expect(client.session.queuedCount).toBe(0);
  });
});

it('a repeated take does not resolve with the document of a node that has lost it', async () => {
  const client = new Client();
  await client.connect('a');
  const taken = client.session.write(STORE_TARGET, operationOf(Op.store.take, [{ name: 'jobs' }]), DURABLE);
  await nextTurn();
  client.session.writeResult(1, { id: 'j1' });
  await client.connect('b');
  client.session.writesDone(1, 1);
  expect(await taken).toBeUndefined();
});

it('a write that is aborted between a welcome and its repetition is neither pending nor a share', async () => {
  const client = new Client();
  const abort = new AbortController();
  await client.connect('a');
  void client.write('gauge', Op.gauge.add, { signal: abort.signal });
  await nextTurn();
  const connected = client.connect('b');
  abort.abort();
  const idle = client.session.whenIdle().then(() => 'idle');
  await connected;
  expect(await Promise.race([idle, nextTurn()])).toBe('idle');
  void client.write('register', Op.register.set);
  await nextTurn();
  client.session.writesDone(2, 2);
  await client.connect('c', 2);
  expect(client.items).toEqual([]);
});

it('shares are sent again after each reconnect, because the node may have dropped their repetition', async () => {
  const client = new Client();
  await client.connect('a');
  void client.write('gauge', Op.gauge.add);
  await nextTurn();
  client.session.writesDone(1, 1);
  await client.connect('b', 1);
  await client.connect('b', 1, true);
  expect(client.items).toEqual(['share 1']);
  client.session.pong();
  await client.connect('b', 1, true);
  expect(client.items).toEqual(['share 1']);
});

it.each(['TIMEOUT', 'SHUTTING_DOWN'])("with read: 'session', the wait for a node continues after %s", async (code) => {
  const client = new Client({ read: 'session' });
  await client.connect('a');
  client.session.sessionToken('token');
  await client.connect('b');
  client.session.readFailed(client.lastRead, code, '');
  await nextTurn();
  expect(client.items.filter((item) => item === `read ${Op.store.waitFor}`)).toHaveLength(2);
});

it("with read: 'session', the token of a node that has not accepted the session is ignored", async () => {
  const client = new Client({ read: 'session' });
  await client.connect('a');
  client.session.detach();
  client.session.sessionToken('token');
  await client.connect('b');
  expect(client.items).toEqual([]);
});

it('the token for a move is requested after the answers to all calls that were sent', async () => {
  const client = new Client();
  await client.connect('a');
  void client.session.read(STORE_TARGET, operationOf(Op.store.fresh, []), undefined);
  await nextTurn();
  const token = client.session.prepareMove(true);
  void client.write('register', Op.register.set);
  await nextTurn();
  expect(client.items).toEqual([`read ${Op.store.fresh}`]);
  client.session.readDone(client.lastRead, {});
  await nextTurn();
  expect(client.items).toEqual([`read ${Op.store.fresh}`, `read ${Op.store.token}`]);
  client.session.readDone(client.lastRead, 'token');
  expect(await token).toBe('token');
});

it.each([false, true])('a move that was given up does not make reads wait later (late token: %s)', async (isLate) => {
  const client = new Client();
  await client.connect('a');
  const paused = client.session.prepareMove(true);
  await nextTurn();
  if (isLate) client.session.unpause();
  client.session.readDone(client.lastRead, 'token');
  await paused;
  if (!isLate) client.session.unpause();
  await client.connect('b');
  expect(client.items).toEqual([]);
});
