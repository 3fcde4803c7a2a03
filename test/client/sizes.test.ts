/** A request or an answer that is too large for a message fails without affecting the others. */
import { describe, expect, it, vi } from 'vitest';
import { joinBytes } from '../../src/base/byte-array.js';
import { MAX_ANSWER_BYTES, MAX_OPERAND_BYTES, MAX_ERROR_BYTES } from '../../src/base/limits.js';
import type { Database } from '../../src/client/index.js';
import { AnswerWriter, type NodeMessageHandler, readNodeMessage } from '../../src/protocol/answer.js';
import { ValueEncoder } from '../../src/protocol/value-encoder.js';
import { aClient, aNode, atTheEnd, urlOf } from '../node/nodes.js';

const LONG = 'x'.repeat(5_000_000);
const BYTES = new Uint8Array(5_000_000);

/** The same connection serves afterwards. */
async function goesOn(db: Database, lost: () => number): Promise<void> {
  expect(await db.counter('c').value()).toBe(0);
  expect([db.status().state, lost()]).toEqual(['connected', 0]);
}

async function aWatchedClient(): Promise<{
  db: Database;
  lost: () => number;
  node: Awaited<ReturnType<typeof aNode>>;
}> {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  let lost = 0;
  db.on('disconnected', () => (lost += 1));
  return { db, node, lost: () => lost };
}

describe('an operation that is too large for a message', () => {
  it.each<[string, (db: Database) => unknown]>([
    ['a cursor', (db) => db.log('k').since(LONG)],
    ['a time zone', (db) => db.window('k').today(LONG)],
    ['a prefix', (db) => db.keys(LONG)],
    ['a text that is shorter than its bytes', (db) => db.keys('ä'.repeat(MAX_OPERAND_BYTES / 2 + 1))],
    ['an update', (db) => db.doc('k').apply(BYTES)],
    ['a state vector', (db) => db.doc('k').update(BYTES)],
    ['a cursor to go on from', async (db) => db.log('k').subscribeSince(() => undefined, LONG)],
    ['a day to be followed', async (db) => db.window('k').subscribeToday(() => undefined, LONG)],
  ])('by %s fails alone, before it is sent', async (_, act) => {
    const { db, lost, node } = await aWatchedClient();
    await expect(act(db)).rejects.toMatchObject({ code: 'MESSAGE_TOO_LARGE' });
    expect([db.status().queued, db.status().subscriptions]).toEqual([0, 0]);
    await goesOn(db, lost);
    expect(node.store.keys()).toEqual([]);
  });

  it('names the remedy for a large update of a document', async () => {
    const { db } = await aWatchedClient();
    await expect(db.doc('k').apply(BYTES)).rejects.toThrow(/send smaller updates, or connect a Yjs provider/);
  });

  it('leaves room in a message for a value of the maximum size, regardless of the preceding calls', async () => {
    const { db, lost } = await aWatchedClient();
    const small = Array.from({ length: 4 }, (_, i) => db.register(`r${i}`).set('x'.repeat(255_000)));
    const large = [db.keys('x'.repeat(MAX_OPERAND_BYTES)), db.register('k').set('x'.repeat(1_048_000))];
    expect(await Promise.all([...small, ...large])).toHaveLength(6);
    await goesOn(db, lost);
  });
});

it('a read whose answer is too large fails once, and is not repeated', async () => {
  const { db, lost, node } = await aWatchedClient();
  node.store.set('orders').add('first');
  // The encoder reports a false size, which saves the time for encoding 64 MB.
  const size = vi.spyOn(ValueEncoder.prototype, 'size', 'get').mockReturnValue(MAX_ANSWER_BYTES + 1);
  const encode = vi.spyOn(ValueEncoder.prototype, 'encode');
  for (const spy of [size, encode]) atTheEnd(() => spy.mockRestore());
  await expect(db.set('orders').values()).rejects.toMatchObject({ code: 'VALUE_TOO_LARGE' });
  size.mockRestore();
  await goesOn(db, lost);
  expect([encode.mock.calls.length, db.status().queued]).toEqual([1, 0]);
});

describe('an error with a very long message', () => {
  it('is read by a client', async () => {
    const { db, lost } = await aWatchedClient();
    const shares = Array.from({ length: 2_000 }, () => 0.5);
    await expect(db.quantiles('q').quantiles(shares)).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
    await expect(db.quantiles('q').quantiles([shares as never])).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
    await goesOn(db, lost);
  });

  it.each(['writeFailed', 'readFailed', 'subscriptionRefused', 'closingError'] as const)(
    'as an answer of the kind %s as well',
    (kind) => {
      const answers = new AnswerWriter();
      const said = '€'.repeat(10_000);
      if (kind === 'closingError') answers.closingError('BAD_VALUE', said);
      else answers[kind](1, 'BAD_VALUE', said);
      const heard: string[] = [];
      const handler = new Proxy({} as NodeMessageHandler, {
        get:
          () =>
          (...rest: readonly unknown[]) =>
            void heard.push(String(rest.at(-1))),
      });
      readNodeMessage(joinBytes(answers.take()), handler);
      expect(heard).toEqual([`${'€'.repeat((MAX_ERROR_BYTES - 4) / 3)}…`]);
    },
  );
});
