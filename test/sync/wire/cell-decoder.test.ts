import { expect, it } from 'vitest';
import { Reader, Writer } from '../../../src/base/bytes.js';
import { Slots } from '../../../src/crdt/memory/slots.js';
import { SpilledBytes } from '../../../src/crdt/memory/spilled-bytes.js';
import { ActorNumbers } from '../../../src/sync/wire/actor-numbers.js';
import { stageCells } from '../../../src/sync/wire/cell-decoder.js';
import { CellEncoder } from '../../../src/sync/wire/cell-encoder.js';
import { CellBitSet } from '../../../src/sync/wire/cell-bit-set.js';
import { CellNumbers } from '../../../src/sync/wire/cell-numbers.js';
import { MemoryFile } from '../../crdt/memory-file.js';
import { code } from '../../error-code.js';
import { store } from '../../store/a-store.js';

it('a message that cannot be used leaves no values on disk', () => {
  const [a, b] = [store('a'), store('b')];
  const disk = new SpilledBytes(new MemoryFile());
  disk.isMemoryShort = true;
  b.useDisk(disk);
  for (let i = 0; i < 10; i++) a.register(`r${i}`).set('x'.repeat(1000));
  const w = new Writer();
  const encoder = new CellEncoder(a.replica, w, new CellBitSet());
  a.replica.cells.forEach((cell) => encoder.write(cell, undefined));
  const actors = new ActorNumbers(b.replica);
  actors.toLocal = (remote) => remote;
  const stage = (message: Uint8Array): unknown => {
    const numbers = { actors, cells: new CellNumbers() };
    return stageCells(b.replica, numbers, new Reader(message), a.replica.vv, b.replica.merger.openStagingArea().slots);
  };
  expect(code(() => stage(w.finish().slice(0, -1)))).toBe('MALFORMED_MESSAGE');
  expect(b.replica.diskBytes).toBe(0);
  stage(w.finish());
  expect(b.replica.diskBytes).toBeGreaterThan(10_000);
});

it('a message that has a cell twice is refused, and the next one may have its cells in any order', () => {
  const [a, b] = [store('a'), store('b')];
  const cells = ['x', 'y'].map((key) => (a.increment(key), a.replica.cells.cellsOfKey(key)[0]!));
  const actors = new ActorNumbers(b.replica);
  actors.toLocal = (remote) => remote;
  const known = new CellNumbers();
  const stage = (...order: readonly number[]): number | undefined => {
    const w = new Writer();
    const encoder = new CellEncoder(a.replica, w, new CellBitSet());
    for (const i of order) encoder.write(cells[i]!, undefined);
    const numbers = { actors, cells: known };
    return stageCells(b.replica, numbers, new Reader(w.finish()), a.replica.vv, new Slots(b.replica.actors))?.cells
      .length;
  };
  const before = stage(0, 1);
  expect(() => stage(1, 0, 1)).toThrow('appears twice');
  expect([before, stage(1, 0)]).toEqual([2, 2]);
});
