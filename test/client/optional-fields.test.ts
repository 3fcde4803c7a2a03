import { expect, it } from 'vitest';
import { aClient, aNode, urlOf } from '../node/nodes.js';

const given = { id: 1, agent: undefined, legs: [{ to: undefined, bytes: Uint8Array.of(1) }] };
const stored = { id: 1, legs: [{ bytes: Uint8Array.of(1) }] };

it.each(['the SDK', 'a store'])('%s leaves out undefined fields at any depth', async (kind) => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  const writer = kind === 'a store' ? (node.store as unknown as typeof db) : db;
  await writer.register('r').set(given);
  await writer.map('m').assign(given);
  await writer.log('l').append(given);
  await writer.list('li').append(given);
  await writer.presence('p').join('ann', given);
  await writer.collection<typeof given>('c').set('1', given);
  for (const value of [
    await db.register('r').get(),
    await db.map('m').value(),
    (await db.log('l').last())[0]?.value,
    (await db.list('li').values())[0],
    await db.presence('p').get('ann'),
    await db.collection('c').get('1'),
  ])
    expect(value).toStrictEqual(stored);
  for (const refused of [
    async () => writer.register('r').set([undefined]),
    async () => writer.collection('c').find({ agent: undefined }),
    async () =>
      writer
        .collection('c')
        .totals({}, { values: { n: { share: { agent: undefined } } } })
        .value(),
  ])
    await expect(refused()).rejects.toThrow('undefined');
});

it('types the values of a transaction, and the result of a write with an id', async () => {
  const db = await aClient(urlOf(await aNode()));
  await db.transaction((tx) => {
    tx.log<typeof given>('l').append(given);
    tx.map<typeof given>('m').set('id', 1);
    // @ts-expect-error The value has another type.
    tx.register<string>('r').set(1);
  });
  for (const duplicate of [false, true]) {
    expect((await db.register('r').set(1, { id: 1 })).duplicate).toBe(duplicate);
    expect((await db.map<typeof given>('m').set('id', 1, { id: 1 })).duplicate).toBe(duplicate);
    expect((await db.set('s').add('a', { id: 1 })).duplicate).toBe(duplicate);
    expect((await db.collection<typeof given>('c').set('1', given, { id: 1 })).duplicate).toBe(duplicate);
  }
  await (db.register('r').set(1, { id: 1 }) satisfies Promise<void>);
});
