/** Requests from one node to another, and to its copies. */
import { json } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { newSecret } from '../../../src/node/access/secret.js';
import { aKeyAt, aRegion, partitionsOf } from './region.js';

test.each([{}, { secret: newSecret() }])('a node reaches the copies of another one (%#)', async (options) => {
  const [a, b] = await aRegion(['a', 'b'], options);
  const { requests } = partitionsOf(a);
  const key = aKeyAt(b);
  const target = { partition: partitionsOf(a).of(key), path: `/v1/registers/${key}` };
  expect((await requests.send('b', { ...target, method: 'PUT', body: '7' })).resume().statusCode).toBe(204);
  expect(await json(await requests.send('b', target))).toBe(7);
  expect(await json(await requests.send('b', { path: '/status' }))).toMatchObject({ node: 'b' });
  expect(await json(await requests.send('a', target))).toMatchObject({ code: 'WRONG_NODE' });
  await expect(requests.send('c', target)).rejects.toMatchObject({ wasSent: false });
});
