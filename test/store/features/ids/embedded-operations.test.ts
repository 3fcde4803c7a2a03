/** An embedded transaction names its writes of documents and whole keys as the SDK does, whatever they find. */
import { expect, it } from 'vitest';
import { aClient, aNode, urlOf } from '../../../node/nodes.js';

it('counts each method on a document once under one id', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  const writes = [
    (tx) => void tx.collection('calls').set('7', { state: 'ringing' }),
    (tx) => void tx.collection('calls').update('7', { state: 'answered' }),
    (tx) => void tx.expire('calls:7', 60_000),
    (tx) => void tx.collection('calls').delete('7'),
  ];
  const embedded = (write) => node.store.transaction(write, { id: 7 }).duplicate;
  for (const write of writes)
    expect([embedded(write), embedded(write), (await db.transaction(write, { id: 7 })).duplicate]).toEqual([
      false,
      true,
      true,
    ]);
  expect(embedded((tx) => tx.delete('calls:7'))).toBe(true);
});
