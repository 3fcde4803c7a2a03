/** Tests the harm that clients can do to a node, by mistake or on purpose. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { describe, expect, it, vi } from 'vitest';
import { Target } from '../../../../src/node/service/target.js';
import { AnswerWriter, type NodeMessageHandler, readNodeMessage } from '../../../../src/protocol/answer.js';
import { joinBytes } from '../../../../src/base/byte-array.js';
import { MAX_ANSWER_BYTES } from '../../../../src/base/limits.js';
import { Op } from '../../../../src/protocol/methods.js';
import { aClient, aCluster, aNode, atTheEnd, urlOf } from '../../nodes.js';
import { operation, RawClient, SESSION } from '../../raw-client.js';
import { engineOf } from '../../../../src/store/engine.js';

const PLAIN = {} as const;

describe('a session that moves to another node and returns', () => {
  it('does not repeat writes that were done there', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const increment = (client: RawClient, seq: number): void =>
      client.send(seq, (batch) => {
        batch.define(0, 'counter', 'x', PLAIN);
        batch.write(operation(Op.counter.increment, 0, { n: 1 }));
      });
    const first = await RawClient.to(urlOf(us!));
    increment(first, 1);
    await first.hears('writesDone');
    await first.breaks();
    await vi.waitFor(() => expect(eu!.store.counter('x').value()).toBe(1));
    const second = await RawClient.to(urlOf(eu!), 1);
    increment(second, 2);
    await vi.waitFor(() => expect(us!.store.counter('x').value()).toBe(2));
    await second.breaks();
    const third = await RawClient.to(urlOf(us!), 1);
    expect(third.welcome).toMatchObject({ done: 2, isKnown: false });
    increment(third, 2);
    await third.hears('writesDone');
    expect(us!.store.counter('x').value()).toBe(2);
  });
});

describe('a node keeps serving after', () => {
  it('a client that sends more than one turn can process: others are served in between', async () => {
    const node = await aNode();
    const client = await RawClient.to(urlOf(node));
    const batches = 40;
    const members = 330;
    const room = node.store.presence('room');
    let before = 0;
    let largest = 0;
    let ended = false;
    atTheEnd(() => void (ended = true));
    const look = (): void => {
      const now = room.count();
      largest = Math.max(largest, now - before);
      before = now;
      if (!ended) setImmediate(look);
    };
    look();
    for (let i = 0; i < batches; i++) {
      client.send(1, (batch) => {
        if (i === 0) batch.define(0, 'presence', 'room', PLAIN);
        for (let n = 0; n < members; n++)
          batch.repeatShare(
            operation(Op.presence.join, 0, { name: `${i * members + n} ${'x'.repeat(200)}`, value: {} }),
          );
      });
    }
    await vi.waitFor(() => expect(room.count()).toBe(batches * members));
    expect(largest).toBeLessThan(5 * members);
  });

  it('a WebSocket request with an invalid address', async () => {
    const node = await aNode();
    const socket = connect(Number(new URL(urlOf(node)).port), '127.0.0.1');
    atTheEnd(() => void socket.destroy());
    const lines = ['GET // HTTP/1.1', 'Host: x', 'Connection: Upgrade', 'Upgrade: websocket'];
    socket.write(`${lines.join('\r\n')}\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZQ==\r\n\r\n`);
    const [answer] = (await once(socket, 'data')) as [Buffer];
    expect(String(answer)).toMatch(/^HTTP\/1\.1 400 /);
    expect(String(answer)).toContain('MALFORMED_MESSAGE');
  });

  it('a value that no register accepts, followed by a subscription', async () => {
    const node = await aNode();
    const client = await RawClient.to(urlOf(node));
    client.send(1, (batch) => {
      batch.define(0, 'register', 'r', PLAIN);
      batch.define(1, 'counter', 'c', PLAIN);
      batch.write(operation(Op.register.set, 0, { value: 10n }));
      batch.subscribe(1, operation(Op.counter.value, 1));
    });
    await client.hears('subscriptionValue');
    expect(client.of('writeFailed')).toMatchObject([['writeFailed', 1, 'BAD_VALUE', expect.any(String)]]);
  });

  it('the end of a session whose gauge has become another type', async () => {
    const us = await aNode({ region: 'us', graceMs: 1 });
    const eu = await aNode({ region: 'eu' });
    const [staying, leaving] = [await aClient(urlOf(us)), await RawClient.to(urlOf(us))];
    await staying.gauge('x').add(5);
    await staying.gauge('y').add(5);
    leaving.send(1, (batch) => {
      batch.define(0, 'gauge', 'x', PLAIN);
      batch.write(operation(Op.gauge.add, 0, { n: 2 }));
    });
    await leaving.hears('writesDone');
    eu.store.increment('x');
    await eu.join(urlOf(us));
    await vi.waitFor(() => expect(us.store.type('x')).toBe('counter'));
    await leaving.breaks();
    await staying.close();
    await vi.waitFor(() => expect(us.status().clients.sessions).toBe(0));
    expect(us.store.gauge('y').value()).toBe(0);
  });
});

describe('endless refused writes', () => {
  it('are stopped within a batch, before their record is full', async () => {
    const node = await aNode();
    node.store.register('taken').set(1);
    const client = await RawClient.to(urlOf(node));
    client.send(1, (batch) => {
      batch.define(0, 'counter', 'good', PLAIN);
      batch.define(1, 'counter', 'taken', PLAIN);
      for (let i = 0; i < 60_000; i += 1) batch.write(operation(Op.counter.increment, i % 2, { n: 1 }));
    });
    await client.hears('closingError');
    expect(client.of('closingError')[0]?.[1]).toBe('QUEUE_FULL');
    const again = await RawClient.to(urlOf(node));
    expect(again.welcome).toMatchObject({ done: 2 * node.store.counter('good').value() });
    expect(engineOf(node.store).reservedRegister(`session/${SESSION}`).get()).toMatchObject({
      done: again.welcome.done,
    });
  });

  it('count once each in the SDK, and so do the valid ones between them', async () => {
    const node = await aNode();
    node.store.register('taken').set(1);
    const db = await aClient(urlOf(node));
    const writes = Array.from({ length: 6_000 }, (_, i) => db.counter(i % 2 === 0 ? 'good' : 'taken').increment());
    const outcomes = await Promise.allSettled(writes);
    expect(outcomes.filter(({ status }) => status === 'rejected')).toHaveLength(3_000);
    expect(node.store.counter('good').value()).toBe(3_000);
  });
});

describe('many large reads', () => {
  it('are answered in messages of one value each, and the writes between them are done once and in order', async () => {
    const node = await aNode();
    node.store.register('r').set('x'.repeat(1_000_000));
    const client = await RawClient.to(urlOf(node));
    const reads = 40;
    const ask = (first: number): void =>
      client.send(first, (batch) => {
        if (first === 1) batch.define(0, 'register', 'r', PLAIN);
        if (first === 1) batch.define(1, 'counter', 'c', PLAIN);
        for (let i = 0; i < reads; i += 1) {
          batch.read(2 * (first + i), operation(Op.register.get, 0));
          batch.write(operation(Op.counter.increment, 1, { n: 1 }));
          batch.read(2 * (first + i) + 1, operation(Op.counter.value, 1));
        }
      });
    ask(1);
    ask(1 + reads);
    await client.hears('readDone', 4 * reads);
    const values = client.of('readDone').map(([, , value]) => value);
    expect(values.filter((value) => typeof value === 'number')).toEqual(
      Array.from({ length: 2 * reads }, (_, i) => i + 1),
    );
    expect(client.largest).toBeLessThan(1_200_000);
    client.send(2 * reads + 1, (batch) => batch.ping());
    await client.hears('pong');
    expect(client.of('writesDone').at(-1)?.[2]).toBe(2 * reads);
  });

  it('that exceed one message are refused, and earlier answers are kept', () => {
    const answers = new AnswerWriter();
    answers.writesDone(1, 5);
    const bytes = new Uint8Array(MAX_ANSWER_BYTES);
    expect(() => answers.readDone(1, bytes)).toThrow(expect.objectContaining({ code: 'VALUE_TOO_LARGE' }));
    answers.pong();
    const heard: unknown[] = [];
    const handler = new Proxy({} as NodeMessageHandler, { get: (_, kind) => () => heard.push(kind) });
    readNodeMessage(joinBytes(answers.take()), handler);
    expect(heard).toEqual(['writesDone', 'pong']);
  });
});

describe('a name that exceeds its limit', () => {
  it('is not stored', async () => {
    const node = await aNode();
    const slot = new Target('counter', 'k'.repeat(500_000), PLAIN);
    expect(slot.key).toBe('');
    expect(() => slot.handle(engineOf(node.store))).toThrow('the key has 500000 characters');
    expect(() => slot.delete(engineOf(node.store))).toThrow(expect.objectContaining({ code: 'KEY_TOO_LONG' }));
  });
});

describe('a node that joins', () => {
  it('has a unique start time even if others start at the same moment', async () => {
    const nodes = await Promise.all(['a', 'b', 'c', 'd'].map((region) => aNode({ region })));
    expect(new Set(nodes.map(({ incarnation }) => incarnation)).size).toBe(4);
  });
});
