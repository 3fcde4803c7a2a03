import { expect, it } from 'vitest';
import { ClusterSecret, newSecret } from '../../../src/node/access/secret.js';
import { decryptSlice, encryptSlice } from '../../../src/node/access/slice-encryption.js';

it('only nodes with the secret read a slice, and none takes it for another one', () => {
  const [present, next] = [newSecret(), newSecret()];
  const bytes = Buffer.from('a private picture');
  const encrypted = Buffer.concat(
    encryptSlice(new ClusterSecret([present]), 'a.0', [bytes.subarray(0, 5), bytes.subarray(5)]),
  );
  expect(encrypted.includes('private')).toBe(false);
  expect(decryptSlice(new ClusterSecret([next, present]), 'a.0', encrypted)).toEqual(bytes);
  expect(decryptSlice(new ClusterSecret([present]), 'b.0', encrypted)).toBeUndefined();
  expect(decryptSlice(new ClusterSecret([next]), 'a.0', encrypted)).toBeUndefined();
  expect(decryptSlice(new ClusterSecret([present]), 'a.0', bytes)).toBeUndefined();
  expect(decryptSlice(new ClusterSecret([present]), 'a.0', Buffer.alloc(0))).toBeUndefined();
});
