import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { newSecret } from '../../../src/node/access/secret.js';
import { aNode, urlOf } from '../nodes.js';

const PROXIED = { 'x-forwarded-for': '203.0.113.7' };
const REMEDY = /through a proxy.*--secret-file.*--insecure/;
const SIGNED = { authorization: 'AWS4-HMAC-SHA256 Credential=a/20270101/us-east-1/s3/aws4_request' };

describe.each([PROXIED, { forwarded: 'for=203.0.113.7' }])('a node without a secret refuses %j', (marks) => {
  it.each([
    ['GET', '/v1/export', {}],
    ['GET', '/v1/backup', {}],
    ['GET', '/status', {}],
    ['DELETE', '/v1/keys/a', {}],
    ['POST', '/v1/blobs', {}],
    ['GET', '/box/a', SIGNED],
    ['GET', '/box/a?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Signature=1', {}],
  ])('in %s %s', async (method, path, headers) => {
    const node = await aNode({ allowHosts: ['*'] });
    node.store.register('a').set('private');
    const answer = await fetch(urlOf(node) + path, { method, headers: { ...headers, ...marks } });
    expect([answer.status, await answer.text()]).toEqual([403, expect.stringMatching(REMEDY)]);
    expect(node.store.register('a').get()).toBe('private');
  });
});

it.each(['/client', '/doc/notes'])('a node without a secret closes a proxied WebSocket at %s', async (path) => {
  const socket = new WebSocket(urlOf(await aNode()) + path, { headers: PROXIED });
  const [, reason] = await once(socket, 'close');
  expect(String(reason)).toContain('HOST_REFUSED');
});

it('a node without a secret accepts no link through a proxy', async () => {
  const socket = new WebSocket(`${urlOf(await aNode())}/peer`, { headers: PROXIED });
  expect(String(await once(socket, 'error'))).toContain('403');
});

it('a node with a secret or with insecure serves requests through a proxy', async () => {
  for (const options of [{ insecure: true }, { secret: newSecret(), tls: false }])
    expect((await fetch(`${urlOf(await aNode(options))}/readyz`, { headers: PROXIED })).status).toBe(200);
});
