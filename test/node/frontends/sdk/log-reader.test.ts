/** Tests that a reader of a log receives each entry once, even if it reconnects to another node. */
import { describe, expect, it, vi } from 'vitest';
import type { Database, LogPage } from '../../../../src/client/index.js';
import { SubscriptionTable } from '../../../../src/client/subscriptions.js';
import { itAtSize } from '../../../at-size.js';
import { Cluster } from '../../../processes/cluster.js';
import { waitUntilLinked, waitUntilEqual } from '../../../processes/status.js';
import { aClientAt, Wire } from '../../../client/wire.js';
import { aClient, aCluster, atTheEnd, urlOf } from '../../nodes.js';

interface Followed {
  readonly values: string[];
  readonly pages: LogPage<string>[];
  end(): void;
}

function follow(db: Database, cursor?: string): Followed {
  const values: string[] = [];
  const pages: LogPage<string>[] = [];
  const end = db.log<string>('calls', { cap: 1000 }).subscribeSince((page) => {
    pages.push(page);
    values.push(...page.entries.map(({ value }) => value));
  }, cursor);
  return { values, pages, end };
}

describe('a reader of a log', () => {
  it('receives the existing entries, then new ones in order, until it unsubscribes', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const log = us!.store.log('calls', { cap: 1000 });
    log.append('a');
    const reader = follow(await aClient(urlOf(us!)));
    await vi.waitFor(() => expect(reader.values).toEqual(['a']));
    log.append('b', { at: 1 });
    await vi.waitFor(() => expect(reader.values).toEqual(['a', 'b']));
    eu!.store.log('calls').append('late', { at: 0 });
    await vi.waitFor(() => expect(reader.values).toEqual(['a', 'b', 'late']));
    reader.end();
    log.append('unread');
    const rest = follow(await aClient(urlOf(eu!)), reader.pages.at(-1)?.cursor);
    await vi.waitFor(() => expect(rest.values).toEqual(['unread']));
    expect(reader.values).toEqual(['a', 'b', 'late']);
  });

  it('continues after a lost connection, and learns that entries were cut meanwhile', async () => {
    const [us] = await aCluster('us');
    const log = us!.store.log('calls', { cap: 3 });
    const wire = await Wire.to(urlOf(us!));
    const reader = follow(await aClient(wire.url));
    log.append('a');
    await vi.waitFor(() => expect(reader.values).toEqual(['a']));
    wire.refusing = true;
    wire.cut();
    for (const value of ['b', 'c', 'd', 'e']) log.append(value);
    wire.refusing = false;
    await vi.waitFor(() => expect(reader.values).toEqual(['a', 'c', 'd', 'e']));
    expect(reader.pages.map(({ missed }) => missed)).toEqual([false, true]);
  });

  it('has a timeout only for its first page, and keeps its signal', async () => {
    const [us] = await aCluster('us');
    us!.store.log('calls').append('a');
    const db = await aClient(urlOf(us!));
    const limit = vi.spyOn(SubscriptionTable.prototype, 'limit');
    atTheEnd(() => limit.mockRestore());
    const options = { timeout: 60_000, signal: new AbortController().signal };
    await new Promise((resolve) => void db.log('calls').subscribeSince(resolve, undefined, options));
    expect(limit.mock.calls.map(([, limits]) => limits)).toMatchObject([options, { ...options, timeout: undefined }]);
  });

  itAtSize('receives a large backlog in pages, also over HTTP', async () => {
    const [us] = await aCluster('us');
    const log = us!.store.log('calls', { cap: 1000 });
    for (let i = 0; i < 17; i++) log.append('x'.repeat(1_000_000));
    log.append('!');
    const reader = follow(await aClient(urlOf(us!)));
    await vi.waitFor(() => expect(reader.values.length).toBe(18));
    expect(reader.pages.map(({ more }) => more)).toEqual([true, undefined]);
    expect(log.since().entries.length).toBe(18);
    const { body } = await fetch(`${urlOf(us!).replace('ws', 'http')}/v1/logs/calls?since&watch`);
    // The last entry arrives without a further change of the log.
    let hasLast = false;
    for await (const chunk of body!) if ((hasLast = Buffer.from(chunk).includes('!'))) break;
    expect(hasLast).toBe(true);
  });

  it('is refused with an invalid cursor', async () => {
    const [us] = await aCluster('us');
    const db = await aClient(urlOf(us!));
    await expect(db.log('calls').since('nonsense')).rejects.toMatchObject({ code: 'BAD_CURSOR' });
  });

  it('moves to another region when its own is killed', async () => {
    const cluster = await Cluster.start({
      name: `reader-${process.pid}`,
      regions: ['a', 'b'] as const,
      oneWayMs: () => 2,
      died: (reason) => {
        throw reason;
      },
    });
    atTheEnd(() => cluster.stop());
    await waitUntilLinked(cluster);
    const urls = { a: cluster.region('a').clientUrl, b: cluster.region('b').clientUrl };
    const there = (await aClient(urls.b)).log<string>('calls', { cap: 1000 });
    const here = (await aClient(urls.a)).log<string>('calls', { cap: 1000 });
    const reader = follow(await aClientAt(urls.a, urls.b));
    const all: string[] = [];
    const append = async (log: typeof here, durable: number): Promise<void> => {
      const values = Array.from({ length: 50 }, (_, i) => `${all.length + i}`);
      all.push(...values);
      await Promise.all(values.map((value) => log.append(value, { durable })));
    };
    await Promise.all([append(here, 1), append(there, 1)]);
    await vi.waitFor(() => expect(reader.values.length).toBeGreaterThan(50));
    await cluster.region('a').kill();
    await append(there, 0);
    await vi.waitFor(() => expect(reader.values.length).toBe(150));
    await cluster.region('a').start();
    await waitUntilLinked(cluster);
    await append(here, 1);
    await waitUntilEqual(cluster);
    await vi.waitFor(() => expect(reader.values.length).toBe(200));
    expect(reader.values.toSorted()).toEqual(all.toSorted());
    expect(reader.pages.some(({ missed }) => missed)).toBe(false);
  }, 60_000);
});
