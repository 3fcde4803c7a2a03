import { expect, it, vi } from 'vitest';
import { OwnAddresses } from '../../../../src/node/cluster/peers/own-addresses.js';

const hosts = vi.hoisted(() => [1, 2, 3]);

vi.mock('node:dns', () => ({
  lookup: (_name: string, _options: object, done: (error: null, found: object[]) => void) =>
    done(
      null,
      hosts.map((n) => ({ address: `10.0.0.${n}`, family: 4 })),
    ),
}));

it('successive attempts begin with different nodes behind one name, and never with this one', () => {
  const addresses = new OwnAddresses();
  addresses.add('10.0.0.2');
  const tried: unknown[] = [];
  for (let i = 0; i < 3; i++) addresses.lookup('service', {}, (_, address) => tried.push(address));
  expect(tried).toEqual(['10.0.0.1', '10.0.0.3', '10.0.0.1']);
});

it('each node gets an attempt although the name server rotates its answers', () => {
  const addresses = new OwnAddresses();
  const tried = new Set<unknown>();
  for (let i = 0; i < 3; i++) {
    addresses.lookup('service', {}, (_, address) => tried.add(address));
    hosts.unshift(hosts.pop()!);
  }
  expect(tried.size).toBe(3);
});
