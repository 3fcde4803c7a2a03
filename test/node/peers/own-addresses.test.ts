import { expect, it, vi } from 'vitest';
import { OwnAddresses } from '../../../src/node/peers/own-addresses.js';

vi.mock('node:dns', () => ({
  lookup: (_name: string, _options: object, done: (error: null, found: object[]) => void) =>
    done(
      null,
      [1, 2, 3].map((n) => ({ address: `10.0.0.${n}`, family: 4 })),
    ),
}));

it('successive attempts begin with different nodes behind one name, and never with this one', () => {
  const addresses = new OwnAddresses();
  addresses.add('10.0.0.2');
  const tried: unknown[] = [];
  for (let i = 0; i < 3; i++) addresses.lookup('service', {}, (_, address) => tried.push(address));
  expect(tried).toEqual(['10.0.0.1', '10.0.0.3', '10.0.0.1']);
});
