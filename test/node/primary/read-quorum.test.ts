import { expect, it } from 'vitest';
import { isReadQuorum } from '../../../src/node/primary/read-quorum.js';

const NODES = { whole: ['heard', 'stopped'], half: ['heard', 'silent'], lost: ['silent', 'silent'] };
const worldsOf = (count) =>
  count === 0 ? [[]] : worldsOf(count - 1).flatMap((rest) => Object.keys(NODES).map((kind) => rest.concat(kind)));
const votersIn = (world) => world.flatMap((kind, i) => NODES[kind].map((state) => ({ region: `r${i}`, state })));

it.each([3, 4, 5, 6, 7])(
  'of %i regions, a read quorum meets every write quorum, unless all regions are reached',
  (count) => {
    const majority = Math.floor(count / 2) + 1;
    for (const world of worldsOf(count)) {
      const maySilentNodesHaveConfirmed = world.filter((kind) => kind !== 'whole').length >= majority;
      const hasWholeMajority = world.filter((kind) => kind === 'whole').length >= majority;
      const [early, late] = [false, true].map((hasAllAnswers) =>
        isReadQuorum(votersIn(world), majority, hasAllAnswers),
      );
      expect([world, early && maySilentNodesHaveConfirmed, early, late]).toEqual([
        world,
        false,
        hasWholeMajority,
        hasWholeMajority || !world.includes('lost'),
      ]);
    }
  },
);

it('regions that have stopped make no majority', () => {
  const voters = (['heard', 'stopped', 'stopped'] as const).map((state, i) => ({ region: `r${i}`, state }));
  expect(isReadQuorum(voters, 2, true)).toBe(false);
});
