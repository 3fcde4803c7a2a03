/** Tests that work on a key with one large cell does not read all of it in one step. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Writer } from '../../../src/base/bytes.js';
import { finish } from '../../../src/base/steps.js';
import { utf8 } from '../../../src/base/text.js';
import { cellDigest, cellDigestInSteps } from '../../../src/store/replica/digests/digest.js';
import type { Engine } from '../../../src/store/engine.js';
import { encodeForRepair } from '../../../src/sync/scrub/cell-repair.js';
import { store } from '../a-store.js';

const WRITES = 300;
const textOf = (i: number): string => `${i}`.padEnd(4000);

/** Counts the numbers that all writers encode during the work. Each item of a cell has at least one. */
function numbersEncodedBy(work: () => unknown): number {
  const uint = vi.spyOn(Writer.prototype, 'uint');
  onTestFinished(() => uint.mockRestore());
  uint.mockClear();
  work();
  return uint.mock.calls.length;
}

describe.each<[string, (db: Engine, i: number) => void]>([
  ['log', (db, i) => db.log('key', { cap: 1000 }).append(textOf(i))],
  ['top', (db, i) => db.top('key').add(textOf(i))],
  ['doc', (db, i) => db.docCopies.open('key').transact((page) => page.getMap('m').set(`${i}`, textOf(i)))],
])('a large %s', (_, write) => {
  const db = store();
  for (let i = 0; i < WRITES; i++) write(db, i);
  const { replica } = db;
  const cell = replica.cells.cellsOfKey('key')[0] as number;

  it('is not read for its version, which changes with each write', () => {
    const before = db.version('key');
    write(db, 0);
    expect(db.version('key')).not.toBe(before);
    expect(numbersEncodedBy(() => db.version('key'))).toBeLessThan(20);
  });

  it('is not read to find that it is too large for a repair', () => {
    const path = { tag: replica.type(cell).tag, key: utf8('key'), parent: undefined };
    expect(numbersEncodedBy(() => expect(encodeForRepair(replica, path)).toBeUndefined())).toBe(0);
  });

  it('is read in steps for its digest, as it was at the first one', () => {
    const { high, low } = cellDigest(replica, cell);
    const steps = cellDigestInSteps(replica, cell)!;
    expect(steps.next().done).toBe(false);
    write(db, WRITES - 1);
    expect(finish(steps)).toMatchObject({ high, low });
  });
});
