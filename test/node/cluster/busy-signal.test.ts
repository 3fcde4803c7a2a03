import { expect, it, onTestFinished, vi } from 'vitest';
import { Heartbeats } from '../../../src/sync/membership/heartbeats.js';
import { DEFAULTS } from '../../../src/sync/options.js';
import { engineOf } from '../../../src/store/engine.js';
import { aCluster, urlOf } from '../nodes.js';
import { RawClient } from '../frontends/redis/raw-client.js';

it('a peer tolerates the silence of a node during a long command, and only then', async () => {
  const [us] = await aCluster('us', 'eu');
  const client = await RawClient.open(urlOf(us!));
  for (let i = 0; i < 10_000; i++) us!.store.set('set').add(`${i}`);
  await client.call('WAIT', '1', '0');
  onTestFinished(() => void vi.restoreAllMocks());
  const realNow = performance.now.bind(performance);
  const began = engineOf(us!.store).dot;
  // Each removed element takes 0.2 ms.
  vi.spyOn(performance, 'now').mockImplementation(() => realNow() + (engineOf(us!.store).dot - began) / 5);
  const toleratesTenSeconds: boolean[] = [];
  const noteBusy = Reflect.get(Heartbeats.prototype, 'noteBusy');
  vi.spyOn(Heartbeats.prototype, 'noteBusy').mockImplementation(function (this: Heartbeats, link, isBusy, now) {
    noteBusy.call(this, link, isBusy, now);
    if (link.member?.region === 'us') toleratesTenSeconds.push(this.silentMs(link, now + 10_000) <= DEFAULTS.silenceMs);
  });
  await client.call('DEL', 'set');
  await vi.waitFor(() => expect(toleratesTenSeconds.slice(-2)).toEqual([true, false]));
});
