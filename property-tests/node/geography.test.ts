import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  distance,
  type Position,
  positionOf,
  scoreOf,
  scoresAround,
} from '../../src/node/frontends/redis/containers/geography.js';
import { runs } from '../runs.js';

const MAX_LATITUDE = 85.05112878;
const between = (min: number, max: number): fc.Arbitrary<number> =>
  fc.oneof(
    fc.nat(2 ** 30).map((n) => min + ((max - min) * n) / 2 ** 30),
    fc.constantFrom(min, max, (min + max) / 2),
  );
/** From centimetres to the whole earth. */
const offset = fc.tuple(between(-1, 1), fc.integer({ min: -8, max: 2 })).map(([n, power]) => 1.8 * n * 10 ** power);

it('a search examines the members at the very edge of its circle or box, each of them once', async () => {
  const centres = fc.record({ longitude: between(-180, 180), latitude: between(-MAX_LATITUDE, MAX_LATITUDE) });
  const property = fc.property(centres, offset, offset, (centre, east, north) => {
    const score = scoreOf({
      longitude: ((centre.longitude + east + 540) % 360) - 180,
      latitude: Math.max(-MAX_LATITUDE, Math.min(MAX_LATITUDE, centre.latitude + north)),
    });
    const member = positionOf(score);
    const corner: Position = { longitude: centre.longitude, latitude: member.latitude };
    const diameter = 2 * distance(centre, member);
    const circle = scoresAround(centre, diameter, diameter);
    const box = scoresAround(centre, 2 * distance(corner, member), 2 * distance(centre, corner));
    for (const ranges of [circle, box]) {
      expect(ranges.filter(([from, to]) => from <= score && score <= to)).toHaveLength(1);
      expect(ranges.length).toBeLessThanOrEqual(25);
    }
  });
  await fc.assert(property, runs(2000));
});
