/** The memory that partitions take besides their data. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { MAX_TARGETS } from '../../../src/base/limits.js';
import { connect } from '../../../src/client/index.js';
import { Targets } from '../../../src/node/service/target.js';
import { RecentReads } from '../../../src/node/frontends/rest/recent-reads.js';
import { NodeParts } from '../../../src/node/assembly/node-parts.js';
import { aHolder, partitionsOf, settled, storesOf } from './region.js';

it.each(['key', '{one partition}'])('the sessions of a client share its targets: %s', async (prefix) => {
  const node = await aHolder('a');
  const db = await connect(node.url as string);
  const define = vi.spyOn(Targets.prototype, 'define');
  onTestFinished(() => define.mockRestore());
  const counters = Array.from({ length: 3 * MAX_TARGETS }, (_, i) => db.counter(prefix + i));
  for (let i = 0; i < counters.length; i += 256)
    await Promise.all(counters.slice(i, i + 256).map((counter) => counter.increment()));
  const { calls, contexts } = define.mock;
  const numbers = new Set(calls.map(([number], i) => `${contexts.indexOf(contexts[i])} ${number}`));
  expect(numbers.size).toBeLessThan(1.5 * MAX_TARGETS);

  await Promise.all(counters.slice(-MAX_TARGETS).map((counter) => counter.increment()));
  expect(calls.length).toBe(counters.length);
  await Promise.all(counters.slice(0, -MAX_TARGETS).map((counter) => counter.increment()));
  await db.close();
  const values = counters.map((_, i) =>
    storesOf([node], prefix + i)[0]!
      .counter(prefix + i)
      .value(),
  );
  expect(new Set(values)).toEqual(new Set([2]));
});

it('the threshold for rows counts the documents of all copies', async () => {
  const node = await aHolder('a');
  await settled([node]);
  for (let i = 0; i < 1100; i++) node.storeOf(`calls:${i}`).collection('calls').set(`${i}`, { a: i, b: 2, c: 3, d: 4 });
  const cells = partitionsOf(node)
    .copies()
    .reduce((sum, { parts }) => sum + parts.engine.replica.cells.count, 0);
  expect(cells).toBeLessThan(1100 + 100);
});

it('a serving copy creates no object storage', async () => {
  const objects = vi.spyOn(NodeParts.prototype, 'objects', 'get');
  onTestFinished(() => objects.mockRestore());
  const node = await aHolder('a');
  await settled([node]);
  node.status();
  expect(
    partitionsOf(node)
      .copies()
      .some(({ parts }) => objects.mock.contexts.includes(parts)),
  ).toBe(false);
});

it('the copies of a node share the limit for cached HTTP reads, but not the entries', async () => {
  const node = await aHolder('a');
  const at = vi.spyOn(RecentReads.prototype, 'at');
  onTestFinished(() => at.mockRestore());
  for (const key of 'abcd') await (await fetch(`${node.url}/v1/counters/${key}`)).text();
  const [one, other] = new Set(at.mock.contexts as RecentReads[]);
  const url = '/v1/counters/first';
  const first = one!.at(url);
  expect(other!.at(url)).not.toBe(first);
  for (let i = 2; i < 1000; i++) other!.at(url + i);
  expect(one!.at(url)).toBe(first);
  other!.at('/v1/counters/last');
  expect(one!.at(url)).not.toBe(first);
});
