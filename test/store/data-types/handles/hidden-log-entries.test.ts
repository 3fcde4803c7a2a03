/** After concurrent appends, a log holds more entries than it shows (src/crdt/log/log.ts). */
import { afterEach, expect, it, vi } from 'vitest';
import { replicate } from '../../../../property-tests/store/exchange.js';
import { Entries } from '../../../../src/crdt/log/log-entries.js';
import { VersionVector } from '../../../../src/crdt/version-vector.js';
import { Engine } from '../../../../src/store/engine.js';
import type { Log } from '../../../../src/store/data-types/handles/log.js';

afterEach(() => void vi.restoreAllMocks());

/** Two stores with the same log. Each append is later than all before it. */
function twoLogs(cap: number): { us: Engine; eu: Engine; atUs: Log; atEu: Log } {
  let now = 1000;
  const start = (node: string): Engine => new Engine({ node, incarnation: 1, clock: () => now++ });
  const [us, eu] = [start('us'), start('eu')];
  return { us, eu, atUs: us.log('k', { cap }), atEu: eu.log('k', { cap }) };
}

function append(log: Log, count: number, value: unknown = 0): void {
  for (let i = 0; i < count; i++) log.append(value);
}

it('a reader learns that it has missed entries of a burst, although it has received a hidden entry', () => {
  const { us, eu, atUs, atEu } = twoLogs(3);
  append(atEu, 1);
  const { cursor } = atEu.since();
  append(atUs, 10);
  replicate(us, eu);
  expect(atEu.since(cursor)).toMatchObject({ entries: { length: 3 }, missed: true });
});

it('the size limit does not count the hidden entries that an append removes', () => {
  const { us, eu, atUs, atEu } = twoLogs(10);
  eu.host.maxCellBytes = 16_000;
  for (const log of [atUs, atEu]) append(log, 10, 'x'.repeat(900));
  replicate(us, eu);
  expect(() => atEu.append('x'.repeat(12_000))).toThrow(expect.objectContaining({ code: 'VALUE_TOO_LARGE' }));
  atEu.append('x'.repeat(6900));
  expect(atEu.size()).toBe(10);
});

it('neither a frame nor an append handles the hidden entries one by one', () => {
  const cap = 5000;
  const { us, eu, atUs, atEu } = twoLogs(cap);
  append(atEu, 1);
  replicate(eu, us);
  for (const log of [atEu, atUs]) append(log, cap);
  replicate(us, eu);
  eu.replica.finishMerging();
  append(atUs, 1);
  const dotLookups = vi.spyOn(VersionVector.prototype, 'get');
  replicate(us, eu);
  expect(dotLookups.mock.calls.length).toBeLessThan(cap / 4);
  dotLookups.mockRestore();
  const shifts = vi.spyOn(Entries.prototype, 'shift');
  append(atEu, 1);
  expect(shifts.mock.calls.length).toBeLessThan(cap / 4);
  expect(atEu.since().entries).toHaveLength(cap);
});
