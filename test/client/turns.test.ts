import { describe, expect, it } from 'vitest';
import { Session } from '../../src/client/session.js';
import { Target } from '../../src/client/target.js';
import { FEATURE_LEVEL } from '../../src/protocol/answer.js';
import { type ClientMessageHandler, readClientMessage } from '../../src/protocol/request.js';
import { Op } from '../../src/protocol/methods.js';
import { operation } from '../node/raw-client.js';

const WELCOME = { node: 'n', region: 'r', incarnation: 1, done: 0, isKnown: false, failures: [] };

/** A session whose connection records the written values of each message. */
function session(): { session: Session; connect: () => void; sent: unknown[][] } {
  const sent: unknown[][] = [];
  const nothing = (): void => {};
  const handler = (values: unknown[]): ClientMessageHandler => ({
    hello: nothing,
    batch: nothing,
    define: nothing,
    write: ({ value }) => values.push(value),
    read: nothing,
    subscribe: nothing,
    unsubscribe: nothing,
    confirm: nothing,
    repeatShare: nothing,
    ping: nothing,
    bye: nothing,
    finishItem: () => true,
  });
  const session = new Session(
    {
      session: undefined,
      read: 'local',
      exactlyOnce: false,
      durable: 0,
      timeout: Infinity,
      durableTimeout: Infinity,
      maxQueued: 100_000,
    },
    {
      welcomed: nothing,
      closingError: nothing,
      problem: nothing,
      flushSoon: () => process.nextTick(() => session.flush()),
      flushWhenRoom: nothing,
      connectionProblem: () => '',
    },
  );
  const send = (bytes: Uint8Array): void => {
    const values: unknown[] = [];
    readClientMessage(bytes, handler(values));
    if (values.length > 0) sent.push(values);
  };
  return {
    session,
    sent,
    connect: () => {
      session.attach({ send, buffered: 0 });
      session.features(FEATURE_LEVEL);
      session.welcome(WELCOME);
    },
  };
}

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
const register = new Target('register', 'k', {});

function write(to: Session, value: string): void {
  void to.write(register, operation(Op.register.set, 0, { value }), undefined);
}

describe('a write that waits for other regions', () => {
  it.each([
    ['names the lost connection when its node is gone', false, 'the connection to the node is lost'],
    ['names the regions when its node is there', true, 'the write still waits for other regions'],
  ])('%s', async (_, isConnected, cause) => {
    const { session: asking, connect } = session();
    connect();
    const options = { durable: 1, timeout: 1 };
    const answer = asking.write(register, operation(Op.register.set, 0, { value: 'x' }), options);
    asking.flush();
    if (!isConnected) asking.detach();
    await expect(answer).rejects.toThrow(`after 1 ms ${cause}`);
  });
});

describe('the calls of one turn', () => {
  it('leaves in one message, however much waited for the connection', async () => {
    const { session: waiting, connect, sent } = session();
    for (let n = 0; n < 200; n += 1) {
      write(waiting, `${n} ${'x'.repeat(700)}`);
      write(waiting, `${n} ${'y'.repeat(700)}`);
      await turn();
    }
    connect();
    await turn();
    expect(sent.length).toBeGreaterThan(1);
    for (const values of sent) {
      const turns = values.map((value) => String(value).split(' ')[0]);
      expect(turns.filter((of) => turns.indexOf(of) === turns.lastIndexOf(of))).toEqual([]);
    }
  });

  it('leaves in one message though it is longer than a message usually is', async () => {
    const { session: connected, connect, sent } = session();
    connect();
    for (let n = 0; n < 200; n += 1) write(connected, 'z'.repeat(1_000));
    await turn();
    expect(sent.map((values) => values.length)).toEqual([200]);
  });

  it('is cut when no node would take it in one', async () => {
    const { session: connected, connect, sent } = session();
    connect();
    for (let n = 0; n < 50; n += 1) write(connected, 'z'.repeat(100_000));
    await turn();
    expect(sent.length).toBeGreaterThan(3);
    expect(sent.flat()).toHaveLength(50);
  });
});

it('a read that cost the node its connection is refused, and not sent again', async () => {
  const { session: client, connect } = session();
  connect();
  const read = client.read(new Target('log', 'large', {}), operation(Op.log.last, 0, { n: 1000 }), {});
  client.flush();
  client.closingError('OVER_BUDGET', 'the node held 60 MB for this connection');
  await expect(read).rejects.toMatchObject({ code: 'OVER_BUDGET' });
});
