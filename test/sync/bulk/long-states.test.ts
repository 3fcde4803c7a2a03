/** Transfers of many logs and windows of some kilobytes each. */
import { expect, it } from 'vitest';
import { Reader, Writer } from '../../../src/base/bytes.js';
import { Slots } from '../../../src/crdt/memory/slots.js';
import { VersionVector } from '../../../src/crdt/version-vector.js';
import { window } from '../../../src/crdt/window/window.js';
import { canonical } from '../../../src/store/replica/digests/repair-join.js';
import { BulkSend } from '../../../src/sync/bulk/bulk-send.js';
import { CellBitSet } from '../../../src/sync/wire/cell-bit-set.js';
import { itAtSize } from '../../at-size.js';
import { EPOCH_MS, Lab } from '../lab.js';

function aDay(accounts: number) {
  const lab = new Lab();
  const a = lab.start('a');
  for (let account = 0; account < accounts; account++) {
    for (let i = 0; i < 100; i++) a.store.log(`last/${account}`).append(`${i}`.padEnd(80));
    for (let i = 300; i > 0; i--) a.store.window(`rate/${account}`).add(i, EPOCH_MS - 60_000 * i);
  }
  return { lab, a, replica: a.store.replica };
}

it('the last step is short, and a log that has changed meanwhile is not sent whole again', () => {
  const { a, replica } = aDay(100);
  const stream = { full: true, feedPosition: 0, definedCells: new CellBitSet(), eagerActors: () => () => true };
  const transfer = new BulkSend(replica, 1, stream, 0);
  const send = (bytes: number) =>
    transfer.encodeChunk({ epoch: 1, seq: 0, confirmedDefinitions: 0 }, new VersionVector(), bytes, 2000)?.length;
  while (!transfer.prepareLastStep(2000, 24_000)) send(24_000);
  expect(send(Infinity)).toBeLessThan(600_000);
  a.store.log('last/0').append('new');
  expect(send(Infinity)).toBeLessThan(200);
});

itAtSize('a node that joins during writes gets all of them', () => {
  const { lab, a } = aDay(100);
  const b = lab.start('b');
  let calls = 0;
  lab.onMessage = () => {
    if (++calls > 300) return;
    a.store.log(`last/${calls % 100}`).append(calls);
    a.store.window(`rate/${calls % 100}`).add(1);
  };
  lab.link(a, b);
  lab.run(4000);
  expect([b.store.keys('last/').length, b.store.digest()]).toEqual([100, a.store.digest()]);
});

it('only a transfer between nodes carries the chunks of a window, and damaged ones are refused or valid', () => {
  const { slots, cells, vv } = aDay(1).replica;
  const head = cells.head(cells.findKey(window.tag, 'rate/0'));
  const encode = (protocol?: number, from = slots, state = head) => {
    const w = new Writer();
    window.write(from, state, w, vv, undefined, protocol);
    return w.finish();
  };
  const staging = new Slots(slots.actors);
  const decode = (bytes: Uint8Array) => window.read(staging, new Reader(bytes), { actor: () => 0, top: vv });
  expect(encode(8).length).toBeLessThan(encode().length / 3);
  expect(canonical(window, staging, decode(encode(8)))).toEqual(canonical(window, slots, head));
  const outcomes = new Set();
  for (let at = 0; at < 80; at++)
    for (const byte of [0, 63, 64, 127, 255])
      try {
        encode(undefined, staging, decode(encode(8).with(at, byte)));
        outcomes.add('valid');
      } catch (error) {
        outcomes.add((error as { code: string }).code);
      }
  expect(outcomes).toEqual(new Set(['valid', 'MALFORMED_MESSAGE']));
});
