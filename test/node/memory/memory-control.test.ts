import { Readable } from 'node:stream';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { NodeLog } from '../../../src/node/runtime/log.js';
import { MemoryControl } from '../../../src/node/memory/memory-control.js';
import { exportKeys, importKeys } from '../../../src/node/storage/export.js';
import type { Engine } from '../../../src/store/engine.js';
import { itAtSize } from '../../at-size.js';
import { store } from '../../store/a-store.js';
import { finish } from '../../../src/base/steps.js';

const LOG = { info: () => undefined, warn: () => undefined, error: () => undefined } as unknown as NodeLog;

/** Gives the store a limit that this process exceeds anyway. */
function withoutMemory(db: Engine): MemoryControl {
  return new MemoryControl(db, { maxBytes: 32 << 20, folder: undefined, log: LOG, fullMember: () => undefined });
}

it('a full node exports small keys, and refuses to copy a large one', async () => {
  const db = store();
  for (let i = 0; i < 100; i++) db.register(`small/${i}`).set('x'.repeat(2000));
  for (let i = 0; i < 1000; i++) db.set('large').add(`${i}`.padEnd(4000));
  const memory = withoutMemory(db);
  await expect(exportKeys(db, 'large').next()).rejects.toMatchObject({ code: 'OUT_OF_MEMORY' });
  let lines = 0;
  for await (const chunk of exportKeys(db, 'small/')) {
    memory.check();
    lines += chunk.filter((byte) => byte === 0x0a).length;
  }
  expect([memory.limit.isFull, lines, db.snapshotCopies.bytes]).toEqual([true, 100, 0]);
});

it('a node pauses between the garbage collections that a copy in use requires', () => {
  const db = store();
  const memory = withoutMemory(db);
  let now = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now);
  onTestFinished(() => clock.mockRestore());
  const makeRoom = vi.spyOn(db.snapshotCopies, 'makeRoom').mockImplementation(() => void (now += 10));
  for (; now < 300; now += 10) memory.check();
  expect(makeRoom).toHaveBeenCalledTimes(2);
});

it('an import does not parse a line that does not fit', async () => {
  const db = store();
  withoutMemory(db);
  const line = `{"key":"k","type":"list","value":[${'{},'.repeat(50_000)}{}]}`;
  const parse = vi.spyOn(JSON, 'parse');
  onTestFinished(() => parse.mockRestore());
  const chunks = Readable.from([new TextEncoder().encode(line)]);
  await expect(importKeys(db, chunks, { replace: false, dryRun: true })).rejects.toThrow(/line 1: about 8 MB/);
  expect(parse.mock.calls.some(([text]) => text === line)).toBe(false);
});

itAtSize('a node without room releases a large view, builds no other, and still reads totals', () => {
  const db = store();
  for (let i = 0; i < 8000; i++) db.increment(`p/${i}`);
  const [large, small, late] = ['p/', 'p/77', 'p'].map((prefix) =>
    db.openTotals.follow({ prefix, options: {} }, () => undefined),
  );
  for (const reader of [large, small]) finish(reader.read());
  const memory = withoutMemory(db);
  memory.limit.measureAfterRelease();
  memory.check();
  for (const reader of [large, late]) expect(() => finish(reader.read())).toThrow('keeps for writes');
  expect([finish(small.read()).sum, db.totals('p/').value().sum]).toEqual([111, 8000]);
});
