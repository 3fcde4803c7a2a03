import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, vi } from 'vitest';
import type { AccessControl } from '../../../src/node/access/access-control.js';
import { ClusterSecret, newSecret } from '../../../src/node/access/secret.js';
import { SILENCE_MS, SliceExchange, SLICES_PATH } from '../../../src/node/http/slice-exchange.js';
import { Copies } from '../../../src/objects/blobs/copies.js';
import { seal } from '../../../src/objects/slices/slice.js';
import { aNode, atTheEnd, urlOf } from '../nodes.js';

const NAME = `${'0'.repeat(32)}.0`;

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  atTheEnd(() => server.close().closeAllConnections());
  return `ws://127.0.0.1:${(server.address() as AddressInfo).port}/peer`;
}

it.each(['read', 'send'] as const)('each sign of progress restarts the timeout of a %s', async (method) => {
  const server = createServer();
  const address = await listen(server);
  const addressesOf = (): string[] => [address];
  const exchange = new SliceExchange({ self: 'a', others: () => [], addressesOf, access: {} as AccessControl });
  const timers = vi.spyOn(globalThis, 'setTimeout');
  const result =
    method === 'read'
      ? exchange.read('b', NAME, new AbortController().signal)
      : exchange.send('b', NAME, seal(NAME, Buffer.alloc(10)));
  const restart = vi.spyOn(timers.mock.results[0]?.value as NodeJS.Timeout, 'refresh');
  timers.mockRestore();
  const [, response] = (await once(server, 'request')) as [IncomingMessage, ServerResponse];
  for (let signs = 1; signs <= 3; signs++) {
    if (method === 'read') response.write('x');
    else response.writeProcessing();
    await vi.waitFor(() => expect(restart).toHaveBeenCalledTimes(signs));
  }
  response.end();
  expect(String(await result)).toBe(method === 'read' ? 'xxx' : 'true');
});

it('a node reports its progress while a slice arrives slowly', async () => {
  const upload = request(urlOf(await aNode()) + SLICES_PATH + NAME, {
    method: 'PUT',
    headers: { 'content-length': 4e6 },
  });
  const interim = vi.fn();
  upload.on('information', interim).on('error', () => undefined);
  atTheEnd(() => void upload.destroy());
  await vi.waitFor(() => {
    upload.write(Buffer.alloc(1000));
    expect(interim).toHaveBeenCalledWith(expect.objectContaining({ statusCode: 102 }));
  });
});

it.each([
  ['address', (silent: string, good: string) => ({ b: [silent, good] })],
  ['node', (silent: string, good: string) => ({ b: [silent], c: [good] })],
])('a silent %s delays only the first slice', async (_, addressesWith) => {
  const timers = vi.spyOn(globalThis, 'setTimeout');
  atTheEnd(() => timers.mockRestore());
  let delays = 0;
  const silent = createServer(({ method }) => {
    if (method === 'PUT') delays++;
    timers.mock.calls.findLast(([, ms]) => ms === SILENCE_MS)?.[0]();
  });
  const good = createServer((_request, response) => response.end());
  const addresses: Record<string, string[]> = addressesWith(await listen(silent), await listen(good));
  const exchange = new SliceExchange({
    self: 'a',
    others: () => Object.keys(addresses).map((name) => ({ name, isNear: true })),
    addressesOf: (node) => addresses[node] ?? [],
    access: {} as AccessControl,
  });
  const copies = new Copies(exchange, 2, () => Promise.resolve());
  for (let i = 0; i < 3; i++) expect(await copies.send({ id: '0', size: 1, node: 'b' }, NAME, Buffer.alloc(1))).toBe(1);
  expect(delays).toBe(1);
});

const [OLD, NEW] = [newSecret(), newSecret()];

/** An exchange with the node `b`, and the failures that it has reported. */
async function withSecrets(own: string[], theirs: string[]): Promise<[SliceExchange, string[]]> {
  const keeper = await aNode({ node: 'b', secret: theirs, tls: false });
  const failures: string[] = [];
  const exchange = new SliceExchange({
    self: 'a',
    others: () => [],
    addressesOf: () => [`${urlOf(keeper).replace('http', 'ws')}/peer`],
    access: { secret: new ClusterSecret(own) } as AccessControl,
    onFailure: (_address, cause) => failures.push(cause),
  });
  return [exchange, failures];
}

it.each([
  { state: 'only the sender has the new secret', own: [NEW, OLD], theirs: [OLD] },
  { state: 'only the receiver has the new secret', own: [OLD], theirs: [NEW, OLD] },
  { state: 'only the sender has the old secret', own: [NEW, OLD], theirs: [NEW] },
  { state: 'only the receiver has the old secret', own: [NEW], theirs: [NEW, OLD] },
])('nodes exchange slices while $state', async ({ own, theirs }) => {
  const [exchange, failures] = await withSecrets(own, theirs);
  const sealed = seal(NAME, Buffer.alloc(10));
  expect(await exchange.send('b', NAME, sealed)).toBe(true);
  expect(await exchange.keep('b', [NAME])).toEqual([NAME]);
  expect(await exchange.read('b', NAME, new AbortController().signal)).toEqual(Buffer.concat(sealed));
  expect(failures).toEqual([]);
});

it('reports once why a node refuses its requests', async () => {
  const [exchange, failures] = await withSecrets([NEW], [OLD]);
  for (let i = 0; i < 2; i++) expect(await exchange.send('b', NAME, seal(NAME, Buffer.alloc(10)))).toBe(false);
  expect(failures).toEqual([expect.stringContaining('NOT_AUTHENTICATED')]);
});
