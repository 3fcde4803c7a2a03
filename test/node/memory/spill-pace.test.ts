import { expect, it, vi } from 'vitest';
import { MemoryLimit } from '../../../src/node/memory/memory-limit.js';
import { Spill } from '../../../src/node/memory/spill.js';
import { spillStoreIn } from '../../../src/node/memory/spill-store.js';
import { performance } from '../../../src/node/runtime/real-time.js';
import { store } from '../../store/a-store.js';
import { aFolder, atTheEnd } from '../nodes.js';

const LIMIT_BYTES = 100e6;

/** A node that has just found itself full, with 17 MB of values beside this share of other memory. */
async function fullNode(otherShare: number) {
  const db = store();
  let otherBytes = 0;
  const inUse = () => otherBytes + db.replica.slots.arena.bytes;
  const measure = () => ({ kind: 'maxMemory', usedBytes: inUse(), limitBytes: LIMIT_BYTES, roomBytes: 0 });
  const source = { inUse, measure, measureHeap: measure, measureProcess: measure, collectGarbage() {} };
  const limit = new MemoryLimit({ source, now: () => 0, fullMember() {}, onChange() {} });
  const spill = new Spill(db, limit, spillStoreIn(await aFolder(), 'file'));
  atTheEnd(() => spill.close());
  for (let i = 0; i < 170; i++) db.register(`document/${i}`).set(new Uint8Array(100_000).fill(i));
  otherBytes = otherShare * LIMIT_BYTES;
  expect(limit.isFullNow()).toBe(true);
  return { db, limit, spill };
}

it('a full node moves its values before it refuses a write, also if each slice of time ends at once', async () => {
  const { db, limit, spill } = await fullNode(0.6);
  // As on a busy machine, which runs other processes between any two readings of the clock.
  let now = performance.now();
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now++);
  spill.admit();
  clock.mockRestore();
  expect(() => limit.admit()).not.toThrow();
  expect(db.register('document/7').get()).toEqual(new Uint8Array(100_000).fill(7));
});

it('accepts the write if moving them has brought it below 75 %, and else refuses it', async () => {
  const [relieved, full] = [await fullNode(0.72), await fullNode(0.76)];
  for (const { spill } of [relieved, full]) spill.admit();
  expect(() => relieved.limit.admit()).not.toThrow();
  expect(() => full.limit.admit()).toThrow('delete data');
});
