import { expect, it } from 'vitest';
import { newIdentity } from '../../../src/node/peers/identity.js';

it('accepts only one spelling of a signature, because member tables are compared by their signatures', () => {
  const identity = newIdentity();
  const signature = identity.sign('text');
  const spellings = [signature, `${signature}==`, `~${signature}`];
  expect(spellings.map((spelling) => identity.verify(identity.key, 'text', spelling))).toEqual([true, false, false]);
});
