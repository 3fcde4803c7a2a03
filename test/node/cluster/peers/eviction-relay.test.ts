import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it } from 'vitest';
import type { AccessControl } from '../../../../src/node/access/access-control.js';
import { ClusterSecret, newSecret } from '../../../../src/node/access/secret.js';
import { OrderRequests } from '../../../../src/node/cluster/peers/eviction-relay.js';
import { atTheEnd } from '../../nodes.js';
import { provenAnswer } from '../../../../src/node/cluster/peers/admin-request.js';

const ordersAnswer = provenAnswer.bind(undefined, 'eviction orders');

const SECRET = newSecret();
const secret = new ClusterSecret([SECRET]);
const orders = { by: { node: 'us', incarnation: 1 }, evicted: [{ node: 'eu', incarnation: 2, key: 'key' }] };

/** Requests the orders from a server that sends them with the headers of `answer`. */
async function fetchFrom(answer: (authorization: string) => Response): Promise<unknown> {
  const server = createServer(({ headers }, response) => {
    response.writeHead(200, Object.fromEntries(answer(headers.authorization ?? '').headers));
    response.end(JSON.stringify(orders));
  });
  atTheEnd(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const seed = `ws://127.0.0.1:${(server.address() as AddressInfo).port}/peer`;
  return new OrderRequests().fetch(seed, { secret } as AccessControl);
}

it('a node accepts the orders of a seed that shares one of its secrets', async () => {
  const both = new ClusterSecret([newSecret(), SECRET]);
  expect(await fetchFrom((authorization) => ordersAnswer(orders, authorization, both))).toEqual(orders);
});

it.each<[string, (authorization: string) => Response]>([
  ['no proof', (sent) => ordersAnswer(orders, sent, undefined)],
  ['the proof of another secret', (sent) => ordersAnswer(orders, sent, new ClusterSecret([newSecret()]))],
  ['the proof for another request', () => ordersAnswer(orders, 'another request', secret)],
  ['the proof for other orders', (sent) => ordersAnswer({ ...orders, evicted: [] }, sent, secret)],
])('a node with a secret refuses orders with %s', async (_, answer) => {
  await expect(fetchFrom(answer)).rejects.toThrow('no proof of the secret');
});
