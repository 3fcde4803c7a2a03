import { mkdtemp, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { InvitationCode, Invitations } from '../../../src/node/access/invitations.js';
import { newSecret } from '../../../src/node/access/secret.js';
import { realTimers } from '../../../src/node/runtime/timers.js';
import { aNode, atTheEnd, urlOf } from '../nodes.js';
import { aClosedNode, administer, ask, aToken, SECRET } from './credentials.js';

const ACCESS = { cluster: 'shop', secrets: ['the secret of the cluster'], join: ['wss://10.0.0.2:7400/peer'] };
const USED = 'unknown, expired or used';

it('an invitation gives its holder access to the cluster, once and in time', () => {
  let now = 0;
  const invitations = new Invitations(() => now);
  const [first, second] = [1, 2].map(() => new InvitationCode(invitations.create(1000))) as [
    InvitationCode,
    InvitationCode,
  ];
  now = 999;
  const answer = invitations.accept(first.request, ACCESS);
  expect(first.open(answer)).toEqual(ACCESS);
  expect(() => invitations.accept(first.request, ACCESS)).toThrow(USED);
  now = 1000;
  expect(() => invitations.accept(second.request, ACCESS)).toThrow(USED);
});

it('a used invitation does not open recorded messages', () => {
  const invitations = new Invitations(() => 0);
  const code = invitations.create(1000);
  const answer = invitations.accept(new InvitationCode(code).request, ACCESS);
  expect(() => new InvitationCode(code).open(answer)).toThrow('does not come from the node');
});

it('an invitation cannot be accepted with the key of a man in the middle', () => {
  const invitations = new Invitations(() => 0);
  const [holder, stranger] = [1, 2].map(() => new InvitationCode(invitations.create(1000)).request.split('.'));
  const [fingerprint, , proof] = holder as string[];
  expect(() => invitations.accept([fingerprint, stranger?.[1], proof].join('.'), ACCESS)).toThrow(USED);
  expect(invitations.accept((holder as string[]).join('.'), ACCESS)).toMatch(/^[\w-]+$/);
});

it('an eavesdropper learns no secret, and only the inviting node can answer', () => {
  const invitations = new Invitations(() => 0);
  const code = invitations.create(1000);
  const holder = new InvitationCode(code);
  const answer = invitations.accept(holder.request, ACCESS);
  expect(Buffer.from(answer, 'base64url').toString('latin1')).not.toContain('secret');
  const stranger = new InvitationCode(invitations.create(1000));
  expect(() => stranger.open(answer)).toThrow('does not come from the node');
  const changed = Buffer.from(answer, 'base64url');
  changed[changed.length - 1]! ^= 1;
  for (const wrong of ['', 'abc', changed.toString('base64url')])
    expect(() => holder.open(wrong)).toThrow('does not come from the node');
  for (const wrong of ['', code.slice(0, -2), code.slice(4)])
    expect(() => new InvitationCode(wrong)).toThrow('copy the whole line');
});

it('an invitation does not give a new secret to a thief of the old one, or of a revoked token', async () => {
  const secretFile = join(await mkdtemp(join(tmpdir(), 'merganser-')), 'secret');
  await writeFile(secretFile, SECRET);
  const node = await aNode({ secretFile });
  const admin = await aToken(node, 'ops', ['admin']);
  const invite = async (): Promise<string> => {
    const { body } = await ask(`${urlOf(node)}/v1/admin/invitations`, {
      method: 'POST',
      headers: { authorization: `Bearer ${admin}` },
      body: '{"ttl":60000}',
    });
    return String(body['code']);
  };
  const accept = async (code: string): Promise<object> =>
    ask(`${urlOf(node)}/v1/join/${new InvitationCode(code).request}`, { method: 'POST' });
  const refusal = { status: 400, body: { code: 'BAD_INVITATION' } };
  const [used, beforeBoth, beforeNext] = [await invite(), await invite(), await invite()];
  expect(await accept(used)).toMatchObject({ status: 200 });

  const next = newSecret();
  await writeFile(secretFile, `${next}\n${SECRET}`);
  await node.reloadCredentials();
  expect(await accept(beforeBoth)).toMatchObject(refusal);
  expect(await administer(node, '/v1/admin/invitations', { ttl: 60_000 })).toMatchObject(refusal);
  await writeFile(secretFile, next);
  await node.reloadCredentials();
  expect(await accept(beforeNext)).toMatchObject(refusal);

  const beforeRevocation = [await invite(), await invite()] as const;
  expect(await accept(beforeRevocation[0])).toMatchObject({ status: 200 });
  await administer(node, '/v1/admin/tokens/revoke', { name: 'ops' }, next);
  expect(await accept(beforeRevocation[1])).toMatchObject(refusal);
});

it('wrong invitations are answered later and later', async () => {
  const node = await aClosedNode();
  const after = vi.spyOn(realTimers, 'after');
  atTheEnd(() => after.mockRestore());
  for (let i = 0; i < 5; i++)
    expect((await ask(`${urlOf(node)}/v1/join/guess`, { method: 'POST' })).body.code).toBe('BAD_INVITATION');
  expect(after.mock.calls.map(([ms]) => ms)).toEqual(expect.arrayContaining([100, 200]));
});
