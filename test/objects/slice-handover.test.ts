/** Tests when the handover of slices ends, and which slices it counts as safe. */
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { ALONE, type Cluster, Copies, type OtherNode } from '../../src/objects/blobs/copies.js';
import {
  type HandoverOptions,
  NAMES_AT_ONCE,
  type OwnSlice,
  SliceHandover,
} from '../../src/objects/blobs/slice-handover.js';
import { Slices } from '../../src/objects/slices/slices.js';

const BATCHES = 4;
const TIMEOUT_MS = 3_600_000;
const OWN = Array.from({ length: BATCHES * NAMES_AT_ONCE }, (_, i): OwnSlice => [{ id: `${i}`, size: 1 }, `${i}.0`]);

let now: number;
let others: OtherNode[];

beforeEach(() => {
  now = 0;
  others = [{ name: 'b', incarnation: 1, isNear: true }];
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now);
  return () => clock.mockRestore();
});

/** Hands all slices to a node that has them already. @param onRequest receives the number of each request, from 1 */
function handOver(onRequest: (request: number) => unknown, options: Partial<HandoverOptions> = {}): Promise<number> {
  let requests = 0;
  const keep: Cluster['keep'] = (_node, names) => {
    onRequest(++requests);
    return Promise.resolve(names);
  };
  const cluster = { ...ALONE, others: () => others, hasAddress: () => true, keep };
  const copies = new Copies(cluster, 2, () => Promise.resolve());
  const slices = new Slices({ disk: undefined, memoryBytes: 0, maxCached: 0 });
  return new SliceHandover({ cluster, copies, slices }, { timeoutMs: TIMEOUT_MS, ...options }).run(OWN);
}

const takeLong = (): number => (now += 0.4 * TIMEOUT_MS);

it('a handover continues beyond its timeout while it makes progress', async () => {
  expect(await handOver(takeLong)).toBe(0);
});

it('a handover ends after its longest time', async () => {
  expect(await handOver(takeLong, { longestMs: TIMEOUT_MS })).toBe(NAMES_AT_ONCE);
});

it('a handover ends when it is aborted', async () => {
  const closed = new AbortController();
  expect(await handOver(() => closed.abort(), { signal: closed.signal })).toBe(OWN.length - NAMES_AT_ONCE);
});

it.each([
  ['has ended', []],
  ['has restarted', [{ name: 'b', incarnation: 2, isNear: true }]],
])('slices are not safe at a node that %s during the handover', async (_name, after) => {
  expect(await handOver((request) => request === BATCHES && (others = after))).toBe(OWN.length);
});

it('a handover ends if the disk never returns a slice', async () => {
  const read = vi.spyOn(Slices.prototype, 'read').mockImplementation(() => {
    takeLong();
    return new Promise(() => undefined);
  });
  onTestFinished(() => read.mockRestore());
  const cluster = { ...ALONE, others: () => others, hasAddress: () => true, keep: () => Promise.resolve([]) };
  const copies = new Copies(cluster, 2, () => Promise.resolve());
  const slices = new Slices({ disk: undefined, memoryBytes: 0, maxCached: 0 });
  expect(await new SliceHandover({ cluster, copies, slices }, { timeoutMs: 1 }).run(OWN)).toBe(OWN.length);
  expect(read).toHaveBeenCalled();
});
