import { expect, it } from 'vitest';
import { peak } from '../../src/crdt/scalars/peak.js';
import * as kit from '../../src/protocol/type-kit.js';
import { aClient, aNode } from '../node/nodes.js';

class Latest extends kit.Handle {
  put(n) {
    const { slots, self } = this.access.replica;
    this.access.mutate(this.writableCell(), (head, dot) => kit.overwrite(slots, head, self, dot, n, kit.NUMBERS));
  }

  value() {
    return this.head === 0 ? 0 : this.access.replica.slots.value(this.head);
  }
}

function register(name, tag, code) {
  kit.registerType({
    crdt: { ...peak, name, tag },
    open: (access, key) => new Latest(access, key, tag),
    remove: (handle) => handle.put(0),
    writes: { put: { code, takes: 'integer' } },
    reads: { value: { code: code + 1 } },
    format: { read: (handle) => ({ value: handle.value() }), write: (handle, { value }) => handle.put(value) },
  });
}

it.each(['peak', 'list', 'stream', 'expiry'])('a custom type cannot be called %s', (name) => {
  expect(() => register(name, 64, 208)).toThrow(
    expect.objectContaining({ code: 'TYPE_TAKEN', message: expect.stringContaining('another name, and keep its tag') }),
  );
});

it('a type that is registered as own:peak imports the exports that call it so', async () => {
  register('own:peak', 64, 208);
  const { store, url } = await aNode();
  const body = '{"key":"own","type":"own:peak","value":4}\n{"key":"most","type":"peak","value":9}\n';
  const answer = await fetch(`${url.replace('ws', 'http')}/v1/import`, { method: 'POST', body });
  expect([answer.status, await answer.text()]).toEqual([200, expect.any(String)]);
  const db = await aClient(url);
  expect([await db.open('own:peak', 'own').value(), store.peak('most').value()]).toEqual([4, 9]);
});
