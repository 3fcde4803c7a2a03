import { zstdCompressSync } from 'node:zlib';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Driver } from '../../../src/node/cluster/driver.js';
import { Urgency } from '../../../src/sync/replication/urgency.js';
import { FRAME } from '../../../src/sync/wire/message.js';
import { Zstandard } from '../../../src/node/cluster/peers/zstandard.js';
import { pack } from '../../../src/sync/wire/compressed-message.js';
import { Lab, pair } from '../../sync/lab.js';
import { Redis } from 'ioredis';
import { aNode, atTheEnd, urlOf } from '../nodes.js';

it('a link is urgent until both ends say otherwise, and for a while after a wait at either', () => {
  const { lab, a, b } = pair();
  const update = (isAwaitedAtB: boolean, now: number) => {
    b.replicator.urgency.update(isAwaitedAtB, now);
    lab.run(20);
    a.replicator.urgency.update(false, now);
    return a.replicator.urgency.isUrgent;
  };
  a.replicator.urgency.update(false, 0);
  expect(a.replicator.urgency.isUrgent).toBe(true);
  expect([update(false, 0), update(true, 1), update(false, 9000), update(false, 11_000)]).toEqual([
    false,
    true,
    true,
    false,
  ]);
});

it.each([
  ['plain', (frame: Uint8Array) => frame, false],
  ['watched', (frame: Uint8Array) => frame, true],
  ['compressed', (frame: Uint8Array) => pack(frame, zstdCompressSync), false],
])(
  'a %s frame that no peer awaits is acknowledged late, without delaying a local write after it',
  (_, encode, isWatched) => {
    const lab = new Lab();
    const [a, b] = [lab.start('a'), lab.start('b', { compression: new Zstandard(false) })];
    lab.link(a, b);
    lab.run(100);
    for (const node of [a, b, a]) {
      node.replicator.urgency.update(isWatched && node === b, 0);
      lab.run(20);
    }
    lab.hold(a, b, true);
    a.store.increment('calls');
    lab.run(20);
    const { store, replicator } = b;
    const driver = new Driver({ store, replicator, flushMs: 12, isAwaited: () => isWatched, finishStep() {} } as never);
    const wake = vi.spyOn(driver, 'wake').mockReturnValue();
    const notifySoon = vi.spyOn(driver, 'notifySoon');
    driver.start();
    onTestFinished(() => driver.stop());
    const frame = encode(lab.waiting(a, b).find(([kind]) => kind === FRAME)!);
    const receive = () => driver.received(replicator.membership.members.get('a')!.linkId!, frame);
    receive();
    expect(notifySoon).toHaveBeenCalledOnce();
    store.increment('calls');
    expect([store.counter('calls').value(), wake.mock.calls]).toEqual([2, [[48], []]]);
    vi.spyOn(replicator, 'hasDueFrame', 'get').mockReturnValue(false);
    for (let i = 1; i < 64; i++) receive();
    expect(wake.mock.calls.slice(-2)).toEqual([[48], [0]]);
  },
);

it('a subscriber of a Redis channel makes its node urgent', async () => {
  const update = vi.spyOn(Urgency.prototype, 'update');
  onTestFinished(() => update.mockRestore());
  const redis = new Redis(
    Number(new URL(urlOf(await aNode({ listen: { host: '127.0.0.1', port: 0 } }))).port),
    '127.0.0.1',
  );
  atTheEnd(() => redis.disconnect());
  await redis.subscribe('calls');
  await expect.poll(() => update.mock.lastCall?.[0]).toBe(true);
  await redis.unsubscribe();
  await expect.poll(() => update.mock.lastCall?.[0]).toBe(false);
});
