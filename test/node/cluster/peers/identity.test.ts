import { generateKeyPairSync, type KeyObject } from 'node:crypto';
import { expect, it, onTestFinished, vi } from 'vitest';
import { newIdentity } from '../../../../src/node/cluster/peers/identity.js';

it('does not export its new key as a JWK, which can block the process forever', () => {
  const exports = vi.spyOn(Object.getPrototypeOf(generateKeyPairSync('ed25519').publicKey) as KeyObject, 'export');
  onTestFinished(() => exports.mockRestore());
  newIdentity();
  expect(exports).toHaveBeenCalledExactlyOnceWith({ type: 'spki', format: 'der' });
});

it('accepts only one spelling of a signature, because member tables are compared by their signatures', () => {
  const identity = newIdentity();
  const signature = identity.sign('text');
  const spellings = [signature, `${signature}==`, `~${signature}`];
  expect(spellings.map((spelling) => identity.verify(identity.key, 'text', spelling))).toEqual([true, false, false]);
});
