/** The leases of the primary region, among simulated regions whose links delay, break and heal. */
import { expect, it } from 'vitest';
import { extent } from '../../../../property-tests/runs.js';
import { Random } from '../../../../src/testing/random.js';
import { Lease } from '../../../../src/node/primary/lease.js';
import type { LeaseReport } from '../../../../src/node/primary/relay-message.js';

const AFTER_MS = 2000;
const STEP_MS = 100;

function simulate(seed: number, names: readonly string[]) {
  const random = Random.seeded(seed);
  const regions = names.map((name) => ({
    name,
    lease: new Lease(name),
    clock: random.below(1e6),
    order: { at: 0, to: 'us' },
    pausedUntil: 0,
    peers: new Map(names.map((other) => [other, { clockOffset: Number.NEGATIVE_INFINITY }])),
  }));
  type Message = { dueAt: number; report: LeaseReport; order: { at: number; to: string } };
  const links = regions.flatMap((from) =>
    regions.flatMap((to) => (from === to ? [] : { from, to, delayMs: 0, queue: [] as Message[] })),
  );
  const seen = { mostServing: 0, failovers: 0, servingAtEnd: 0 };
  for (let time = 1; time < 90_000; time += STEP_MS) {
    const isCalm = time > 60_000;
    if (random.chance(3)) {
      const victim = regions[random.below(regions.length)];
      if (victim && !isCalm && random.chance(20)) victim.pausedUntil = time + random.below(3 * AFTER_MS);
      for (const link of links) {
        const isHit = link.from === victim || link.to === victim || random.chance(20);
        link.delayMs = isHit && random.chance(85) ? random.below(5 * AFTER_MS) : 0;
      }
    }
    for (const { from, to, queue } of links)
      while (time >= to.pausedUntil && queue[0] !== undefined && queue[0].dueAt <= time) {
        const { report, order } = queue.shift() as Message;
        to.lease.receive(to.peers.get(from.name) as { clockOffset: number }, report, to.clock + time);
        if (order.at > to.order.at) to.order = order;
      }
    let serving = 0;
    for (const [i, region] of regions.entries()) {
      const { lease, name, order } = region;
      const now = region.clock + time;
      if (order.to === name && now < lease.endsAt(names) && time > 1) serving++;
      if (time < region.pausedUntil) continue;
      lease.update({ afterMs: AFTER_MS, primaryRegion: order.to, releasedBy: undefined, isServing: true }, now);
      // Orders without votes show that safety does not depend on them.
      if (lease.voters(names, now)[0] === name || (!isCalm && random.below(2000) === 0)) {
        region.order = { at: time + i / 10, to: name };
        lease.update({ afterMs: AFTER_MS, primaryRegion: name, releasedBy: undefined, isServing: true }, now);
        seen.failovers++;
      }
      for (const { from, to, delayMs, queue } of links) {
        if (from !== region) continue;
        const report = lease.reportFor(region.peers.get(to.name) as { clockOffset: number }, AFTER_MS, now);
        queue.push({ dueAt: time + (isCalm ? 0 : delayMs), report, order: region.order });
      }
    }
    seen.mostServing = Math.max(seen.mostServing, serving);
    seen.servingAtEnd = serving;
  }
  return seen;
}

it.each([[['us', 'eu', 'ap']], [['us', 'eu', 'ap', 'sa']], [['us', 'eu', 'ap', 'sa', 'af']]])(
  'one of %j serves at most, and one in the end',
  (names) => {
    const worlds = extent(4, 15);
    let failovers = 0;
    for (let seed = 1; seed <= worlds; seed++) {
      const seen = simulate(seed, names);
      expect(seen, `seed ${seed}`).toMatchObject({ mostServing: 1, servingAtEnd: 1 });
      failovers += seen.failovers;
    }
    expect(failovers).toBeGreaterThan(worlds);
  },
);
