/** Bounded counters that are created while a region is down. */
import { expect, it, vi } from 'vitest';
import type { Database } from '../../../src/client/index.js';
import { aClient } from '../nodes.js';
import { threeRegions } from '../regions.js';

const SEATS = { max: 90 };

/** Sells seats in all regions until none has any. Returns their number. */
async function sell(regions: readonly Database[]): Promise<number> {
  let sold = 0;
  for (const db of regions) {
    for (;;) {
      const refused = await db
        .bounded('seats', SEATS)
        .increment(1, { timeoutMs: 1000 })
        .then(
          () => undefined,
          (error: { code: string }) => error.code,
        );
      if (refused === undefined) sold++;
      else if (refused === 'INSUFFICIENT_RIGHTS') break;
      else throw new Error(refused);
    }
  }
  return sold;
}

it('a new bounded counter is sold at once while a region is down, and the rest when it returns', async () => {
  const regions = await threeRegions();
  const [us, , ap] = regions;
  await Promise.all(regions.map((region) => region.start()));
  await us.bootstrap();
  const [atUs, atEu, atAp] = await Promise.all(regions.map(({ clientUrl }) => aClient(clientUrl)));
  const open = [atUs, atEu] as Database[];
  for (const db of [...open, atAp as Database])
    await vi.waitFor(async () => expect(await db.bounded('any', SEATS).availableUp()).toBe(8));

  await ap.kill();
  await (atUs as Database).bounded('seats', SEATS).increment();
  const sold = 1 + (await sell(open));
  expect(sold).toBe(60);

  await ap.start();
  // The region may have sold a quarter of its seats before the crash.
  const rest = 22;
  const all = [...open, await aClient(ap.clientUrl)];
  let more = 0;
  await vi.waitFor(async () => {
    more += await sell(all);
    expect(more).toBe(rest);
  });
  expect(await (atEu as Database).bounded('seats').value()).toBe(sold + rest);
}, 120_000);
