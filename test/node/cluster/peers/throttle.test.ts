import { randomBytes } from 'node:crypto';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Throttle } from '../../../../src/node/cluster/peers/throttle.js';
import type { Timers } from '../../../../src/node/runtime/timers.js';
import { aFolder, aNode, urlOf } from '../../nodes.js';
import type { Objects } from '../../../../src/objects/objects.js';
import { engineOf } from '../../../../src/store/engine.js';

/** Time that the test advances. */
class VirtualTime implements Timers {
  now = 0;
  readonly #tasks = new Set<{ readonly due: number; readonly task: () => void }>();

  after(ms: number, task: () => void): () => void {
    const entry = { due: this.now + ms, task };
    this.#tasks.add(entry);
    return () => this.#tasks.delete(entry);
  }

  pass(ms: number): void {
    for (const end = this.now + ms; this.now < end;) {
      this.now += 1;
      for (const entry of this.#tasks) if (entry.due <= this.now && this.#tasks.delete(entry)) entry.task();
    }
  }
}

/** Returns a link with a limit of 100 bytes per millisecond, and its notifications. */
function aLink(): { time: VirtualTime; throttle: Throttle; told: boolean[] } {
  const time = new VirtualTime();
  const told: boolean[] = [];
  const throttle = new Throttle(
    100_000,
    time,
    () => time.now,
    (open) => told.push(open),
  );
  return { time, throttle, told };
}

describe('a bounded link', () => {
  it('is writable until a burst was sent, and again when half of a burst is available', () => {
    const { time, throttle, told } = aLink();
    throttle.spend(9_999);
    expect(told).toEqual([]);
    throttle.spend(1);
    expect(told).toEqual([false]);
    time.pass(49);
    expect(told).toEqual([false]);
    time.pass(1);
    expect(told).toEqual([false, true]);
  });

  it('compensates for bytes beyond the burst, also while it is closed', () => {
    const { time, throttle, told } = aLink();
    throttle.spend(110_000);
    throttle.spend(10_000);
    expect(told).toEqual([false]);
    time.pass(1_149);
    expect(told).toEqual([false]);
    time.pass(1);
    expect(told).toEqual([false, true]);
  });

  it('accumulates no more than one burst during idle time', () => {
    const { time, throttle, told } = aLink();
    time.pass(60_000);
    throttle.spend(10_000);
    expect(told).toEqual([false]);
  });

  it('sends at most its rate plus a burst and a frame in any period', () => {
    const { time, throttle, told } = aLink();
    const frame = 1_700;
    let sent = 0;
    for (let ms = 1; ms <= 2_000; ms++) {
      time.pass(1);
      // Heartbeats pass even if it is not writable.
      if (ms % 100 === 0) {
        throttle.spend(20);
        sent += 20;
      }
      for (let i = 0; i < 5 && told.at(-1) !== false; i++) {
        throttle.spend(frame);
        sent += frame;
      }
      expect(sent).toBeLessThanOrEqual(100 * ms + 10_000 + frame);
    }
    expect(sent).toBeGreaterThan(100 * 2_000 - frame);
  });

  it('sends no notifications after it was removed', () => {
    const { time, throttle, told } = aLink();
    throttle.spend(50_000);
    throttle.stop();
    time.pass(10_000);
    expect(told).toEqual([false]);
  });
});

describe('a node with a bandwidth limit', () => {
  it('respects the limit under constant writes, and its peer receives everything in the end', async () => {
    const [rate, keys, size] = [200_000, 40, 1_000];
    const us = await aNode({ region: 'us', maxBandwidth: rate });
    const eu = await aNode({ region: 'eu', join: [urlOf(us)] });
    expect([us.status().maxBandwidth, eu.status().maxBandwidth]).toEqual([rate, undefined]);
    await vi.waitFor(() => expect(us.status().peers[0]?.state).toBe('live'));
    const sent = (): number => us.status().peers[0]!.sentBytes;
    const [begin, before] = [performance.now(), sent()];
    const burst = rate / 10;
    // The text of a value, and its share of the frame's metadata.
    const frame = keys * (size + 100);
    while (sent() - before < 300_000) {
      for (let i = 0; i < keys; i++) us.store.register(`r${i}`).set(randomBytes(size / 2).toString('hex'));
      await new Promise((resolve) => setImmediate(resolve));
      const carried = sent() - before;
      expect(carried).toBeLessThanOrEqual((rate * (performance.now() - begin)) / 1000 + burst + frame);
    }
    await vi.waitFor(() => expect(engineOf(eu.store).digest()).toBe(engineOf(us.store).digest()));
  });

  it('hands over a frame of large values when it stops, although the limit would need longer', async () => {
    const us = await aNode({ region: 'us', maxBandwidth: 100_000 });
    const eu = await aNode({ region: 'eu', join: [urlOf(us)] });
    await vi.waitFor(() => expect(us.status().peers[0]?.state).toBe('live'));
    for (let i = 0; i < 200; i++) us.store.register(`r${i}`).set(randomBytes(20_000));
    await us.close();
    await vi.waitFor(() => expect(eu.store.keys().length).toBe(200));
  });

  it.each(['stops', 'stops with a disk', 'leaves'])(
    'hands over writes that wait for the limit when it %s',
    async (end) => {
      const us = await aNode({ region: 'us', maxBandwidth: 10_000, ...(end !== 'stops' && { data: await aFolder() }) });
      const eu = await aNode({ region: 'eu', join: [urlOf(us)] });
      await vi.waitFor(() => expect(us.status().peers[0]?.state).toBe('live'));
      // This value uses up the limit for more than a minute.
      us.store.register('large').set(randomBytes(900_000));
      await vi.waitFor(() => expect(eu.store.size).toBe(1));
      us.store.register('last').set('write');
      await (end === 'leaves' ? us.leave({ timeoutMs: 0, force: true }) : us.close());
      expect(eu.store.register('last').get()).toBe('write');
    },
  );

  it.each(['succeeds', 'fails'])('lifts the limit only during a drain that %s', async (outcome) => {
    const us = await aNode({ region: 'us', maxBandwidth: 10_000 });
    const eu = await aNode({ region: 'eu', join: [urlOf(us)] });
    await vi.waitUntil(() => us.members().every(({ state }) => state === 'alive'));
    us.store.register('large').set(randomBytes(900_000));
    await vi.waitFor(() => expect(eu.store.size).toBe(1));
    us.store.register('last').set('write');
    if (outcome === 'fails') vi.spyOn(us.objects as Objects, 'copyToOthers').mockResolvedValueOnce(1);
    expect(
      await us.drain().then(
        () => 'succeeds',
        () => 'fails',
      ),
    ).toBe(outcome);
    expect(eu.store.register('last').get()).toBe('write');
    const spend = vi.spyOn(Throttle.prototype, 'spend');
    onTestFinished(() => spend.mockRestore());
    eu.store.increment('calls');
    await eu.durable(1);
    expect(spend).toHaveBeenCalled();
  });

  it('refuses a limit that is too low for heartbeats', async () => {
    await expect(aNode({ maxBandwidth: 100 })).rejects.toMatchObject({ code: 'BAD_CONFIG' });
    await expect(aNode({ maxBandwidth: Number.NaN })).rejects.toMatchObject({ code: 'BAD_CONFIG' });
  });
});
