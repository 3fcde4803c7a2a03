/** A reader that follows a stream's cursor receives each entry once, however late it arrives. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { StreamCells } from '../../src/store/data-types/handles/stream-cells.js';
import { createTestCluster } from '../../src/testing/index.js';

const valuesOf = ({ entries }) => entries.map(({ value }) => value);
const numbers = (from: number, count: number) => Array.from({ length: count }, (_, i) => from + i);

async function separated() {
  const cluster = await createTestCluster({ regions: ['us', 'eu'] });
  onTestFinished(() => cluster.close());
  cluster.cut('eu');
  const [us, eu] = [cluster.client('us').stream('orders'), cluster.client('eu').stream('orders')];
  return { cluster, us, eu };
}

it.each([3, 600])('after %i entries, at any node', async (count) => {
  const { cluster, us, eu } = await separated();
  await eu.append('late');
  cluster.clock.advance(1000);
  await Promise.all(numbers(0, count).map((n) => us.append(n)));
  const first = await us.since();
  expect(valuesOf(first)).toEqual(numbers(0, count));
  expect(await us.since(first.cursor)).toEqual({ entries: [], cursor: first.cursor });
  cluster.heal();
  await us.append('last');
  await cluster.converged();
  for (const stream of [us, eu, us]) {
    const page = await stream.since(first.cursor);
    expect([valuesOf(page), valuesOf(await us.since(page.cursor))]).toEqual([['late', 'last'], []]);
  }
  await expect(cluster.client('us').stream('other').since(first.cursor)).rejects.toMatchObject({ code: 'BAD_CURSOR' });
});

it('a reader can begin after an identifier, and follow live', async () => {
  const { cluster, us, eu } = await separated();
  await us.append('old');
  const [{ id }] = await us.last(1);
  cluster.clock.advance(1000);
  await eu.append('late');
  cluster.clock.advance(1000);
  await us.append('new');
  const received: unknown[] = [];
  us.subscribeSince((page) => received.push(...valuesOf(page)), id);
  await expect.poll(() => received).toEqual(['new']);
  cluster.heal();
  await expect.poll(() => received).toEqual(['new', 'late']);
  const answer = await fetch(`${cluster.url('us').replace('ws', 'http')}/v1/streams/orders?since=${id}`);
  expect(await answer.text()).toMatch(/"late".*"new"/);
});

it('a slow reader examines few old entries beside a quick one', async () => {
  const { cluster } = await separated();
  const stream = cluster.node('us').store.stream('orders');
  const cursors: (string | undefined)[] = [undefined];
  for (const round of numbers(0, 200)) {
    for (const n of numbers(100 * round, 100)) stream.append(n);
    cursors.push(stream.since(cursors.at(-1)).cursor);
  }
  const examine = vi.spyOn(StreamCells.prototype as never, 'nextEntries');
  const firstRanks = [];
  examine.mockImplementationOnce(function (this: never, ...given) {
    firstRanks.push(given[0].rank);
    return this.nextEntries(...given);
  });
  expect(valuesOf(stream.since(cursors[150]))).toEqual(numbers(15_000, 5000));
  examine.mockRestore();
  expect(firstRanks[0]).toBeGreaterThan(10_000);
});

it('pages that are full lose no entry', async () => {
  const { cluster, us, eu } = await separated();
  for (const n of numbers(0, 20)) await (n % 2 ? us : eu).append(n);
  cluster.heal();
  await cluster.converged();
  const stream = cluster.node('us').store.stream('orders');
  const pages = [stream.lazySince(undefined, 300)];
  while (pages.at(-1)!.more) pages.push(stream.lazySince(pages.at(-1)!.cursor, 300));
  expect(pages.length).toBeGreaterThan(3);
  expect(pages.flatMap(valuesOf)).toEqual(stream.last(20).map(({ value }) => value));
});
