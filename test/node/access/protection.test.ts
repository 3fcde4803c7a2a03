import { chmod, mkdtemp, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { FailedAttempts } from '../../../src/node/access/failed-attempts.js';
import { Permissions } from '../../../src/node/access/permissions.js';
import { ClusterSecret, newSecret } from '../../../src/node/access/secret.js';
import { Tokens } from '../../../src/node/access/tokens.js';
import { createNode } from '../../../src/node/index.js';
import { silentLog } from '../../../src/node/runtime/log.js';
import { Engine } from '../../../src/store/engine.js';
import { replicate } from '../../../property-tests/store/exchange.js';
import { aNode } from '../nodes.js';

describe('an address that other machines can reach', () => {
  it.each(['0.0.0.0:0', '[::]:0', { host: '127.example.com', port: 0 }])('%j needs a secret', async (listen) => {
    const error = await createNode({ listen }).catch((refusal: unknown) => refusal as Error);
    expect(error).toMatchObject({ code: 'NO_CREDENTIALS' });
    expect((error as Error).message).toContain('merganser secret > merganser.secret');
    expect((error as Error).message).toContain('--secret-file merganser.secret');
  });

  it('can be opened with a secret, or expressly without one', async () => {
    for (const options of [{ secret: newSecret() }, { insecure: true }])
      expect((await aNode({ listen: '0.0.0.0:0', ...options })).isReady).toBe(true);
  });
});

describe('a secret', () => {
  it('is refused if it is missing or short, with an error that does not contain it', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'merganser-'));
    const file = join(folder, 'secret');
    await expect(createNode({ secretFile: file })).rejects.toMatchObject({ code: 'BAD_CONFIG' });
    for (const content of ['', '\n \n', 'hunter2', `${newSecret()}\nhunter2`]) {
      await writeFile(file, content);
      await chmod(file, 0o600);
      const error = await createNode({ secretFile: file }).catch((refusal: unknown) => refusal as Error);
      expect(error).toMatchObject({
        code: 'BAD_CONFIG',
        message: expect.stringContaining('merganser secret') as string,
      });
      expect((error as Error).message).not.toContain('hunter2');
    }
    const wrong = await createNode({ secret: { text: 'hunter2' } as never }).catch(
      (refusal: unknown) => refusal as Error,
    );
    expect(wrong).toMatchObject({ code: 'BAD_ARGUMENT' });
    expect((wrong as Error).message).not.toContain('hunter2');
  });

  it('makes proofs that hold for one purpose, one content and one secret', () => {
    const secret = new ClusterSecret([newSecret(), newSecret()]);
    const [first = '', second = ''] = secret.fingerprints;
    const proof = secret.prove('dialling node', ['a', 'b'], first);
    expect(secret.isProof(proof, 'dialling node', ['a', 'b'], first)).toBe(true);
    expect(secret.isProof(proof, 'answering node', ['a', 'b'], first)).toBe(false);
    expect(secret.isProof(proof, 'dialling node', ['ab', ''], first)).toBe(false);
    expect(secret.isProof(proof, 'dialling node', ['a', 'b'], second)).toBe(false);
    expect(secret.isProof('', 'dialling node', ['a', 'b'], first)).toBe(false);
    expect(secret.isProof(proof, 'dialling node', ['a', 'b'], '')).toBe(false);
  });
});

it('a revocation wins over a concurrent rotation', () => {
  const [us, eu] = ['us', 'eu'].map((node) => new Engine({ node, incarnation: 1, clock: Date.now })) as [
    Engine,
    Engine,
  ];
  const secret = new ClusterSecret([newSecret()]);
  const [here, there] = [us, eu].map((store) => new Tokens(store, Date.now, secret)) as [Tokens, Tokens];
  const sync = (): void => {
    replicate(us, eu);
    replicate(eu, us);
  };
  const text = here.create('web', ['read:*']);
  sync();
  expect(there.find(text)).toBeDefined();
  const rotated = there.rotate('web', 60_000);
  here.revoke('web');
  sync();
  for (const tokens of [here, there]) for (const one of [text, rotated]) expect(tokens.find(one)).toBeUndefined();
  const again = here.create('web', ['read:*']);
  expect(here.find(again)).toBeDefined();
  expect(here.find(text)).toBeUndefined();
});

it('permissions cover keys and beginnings, and nothing else', () => {
  const web = new Permissions('web', ['read:cart', 'write:cart/*']);
  const allowed = (effect: 'read' | 'write' | 'delete', key: string): boolean => {
    try {
      web.check(effect, key);
      return true;
    } catch {
      return false;
    }
  };
  expect([allowed('read', 'cart'), allowed('read', 'cart/1'), allowed('read', 'carts')]).toEqual([true, false, false]);
  expect([allowed('write', 'cart/1'), allowed('write', 'cart'), allowed('delete', 'cart/1')]).toEqual([
    true,
    false,
    false,
  ]);
  expect(() => web.checkAll('read', 'cart')).toThrow('read:cart*');
  expect(() => web.checkAdmin()).toThrow('admin');
});

it('wrong attempts from a network are answered later and later, and logged less and less often', () => {
  let now = 0;
  const lines: unknown[] = [];
  const attempts = new FailedAttempts({ ...silentLog, warn: (fields) => void lines.push(fields) }, () => now);
  const delays = Array.from({ length: 12 }, () => attempts.noteFailure('10.0.0.1', 'NOT_AUTHENTICATED'));
  expect(delays).toEqual([0, 0, 0, 100, 200, 400, 800, 1600, 3000, 3000, 3000, 3000]);
  expect(lines).toEqual([1, 10].map((count) => ({ code: 'NOT_AUTHENTICATED', from: '10.0.0.1', count })));
  expect(attempts.noteFailure('10.0.0.2', 'NOT_AUTHENTICATED')).toBe(0);
  const [, , , last] = ['1', '2', '3', '4'].map((host) =>
    attempts.noteFailure(`2001:db8:0:1::${host}`, 'NOT_AUTHENTICATED'),
  );
  expect(last).toBe(100);
  now = 61_000;
  expect(attempts.noteFailure('10.0.0.1', 'NOT_AUTHENTICATED')).toBe(0);
  expect(lines).toHaveLength(5);
  for (let i = 0; i < 2; i++) attempts.noteFailure('10.0.0.1', 'WRONG_SECRET');
  expect(lines.slice(5)).toEqual([{ code: 'WRONG_SECRET', from: '10.0.0.1', count: 2 }]);
});

it('wrong attempts from many networks cannot fill the log, nor silence it for more than a minute', () => {
  let now = 0;
  const lines: unknown[] = [];
  const attempts = new FailedAttempts({ ...silentLog, warn: (_, message) => void lines.push(message) }, () => now);
  for (let i = 0; i < 1000; i++) attempts.noteFailure(`2001:db8:0:${i}::1`, 'NOT_AUTHENTICATED');
  expect(lines).toHaveLength(100);
  expect(lines.at(-1)).toContain('further ones are not logged');
  now = 60_000;
  attempts.noteFailure('10.0.0.1', 'NOT_AUTHENTICATED');
  expect(lines).toHaveLength(101);
});

it('counts the wrong attempts of an IPv6 network together, however its addresses are abbreviated', () => {
  const attempts = new FailedAttempts(silentLog, () => 0);
  const addresses = ['2001:db8::1', '2001:db8::2', '2001:db8::7:3', '2001:db8:0:0:1:2:3:4', '2001:db8:0:1::1'];
  expect(addresses.map((address) => attempts.noteFailure(address, 'NOT_AUTHENTICATED'))).toEqual([0, 0, 0, 100, 0]);
});
