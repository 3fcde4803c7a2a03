/** Restarts add no actors to the cluster store, unless writes of the previous run may exist somewhere. */
import { expect, it, vi } from 'vitest';
import { INITIAL_ACTOR } from '../../../src/base/actor.js';
import { aFolder, withoutFailureDetection } from '../nodes.js';
import { aHolder, aRegion, partitionsOf, settled } from './region.js';

const OPTIONS = { partitions: 2, copies: 2 };

it.each([false, true])('orderly restarts add no actors; with a disk: %s', async (hasDisk) => {
  withoutFailureDetection();
  const options = { ...OPTIONS, ...(hasDisk && { data: await aFolder() }) };
  const a = await aHolder('a', undefined, OPTIONS);
  for (let run = 0; run < 3; run++) {
    const b = await aHolder('b', a, options);
    await settled([a, b]);
    await b.close();
  }
  expect(partitionsOf(a).host.engine.replica.actors.size).toBe(2);
});

it('a node writes as a new actor if the last write of its previous run is unknown', async () => {
  withoutFailureDetection();
  const [a, b] = await aRegion(['a', 'b'], OPTIONS);
  await b.close();
  const crashing = await aHolder('b', a, OPTIONS);
  vi.spyOn(partitionsOf(crashing).reports, 'publishLastWrite').mockReturnValue();
  await crashing.close();
  expect(partitionsOf(await aHolder('b', a, OPTIONS)).host.engine.replica.self).toBe(INITIAL_ACTOR);
});
