import { expect, it } from 'vitest';
import { hashOfWrite } from '../../../../src/store/writes/id-hash.js';

it('the hash of an id keeps its bytes, because journals and backups store it', () => {
  const hash = hashOfWrite('acme', 'call-7', ['rate', 'calls', 'rate']);
  expect(Buffer.from(hash).toString('hex')).toBe('263f093d6c1a792637550566');
});
