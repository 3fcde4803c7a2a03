import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { checkLaws } from '../src/testing/laws.js';
import { expirySubject } from '../src/testing/models/expiry.js';
import { detectByLaws, MUTANTS } from './mutants/known-bugs.js';
import { withMergeBug } from './mutants/mutant.js';
import { Random } from '../src/testing/random.js';
import { SUBJECTS } from '../src/testing/subjects.js';
import { extent, runs } from './runs.js';

// A failure prints fast-check's seed and path, and the smallest failing list of choices.
const choices = fc.array(fc.nat({ max: 1_000_000_007 }), { minLength: 40, maxLength: 600, size: 'max' });
const steps = fc.integer({ min: 3, max: 60 });
/** The types with the slowest scenarios. Known bugs of some other types need more than 50 of them. */
const SLOW = new Set(['doc', 'unique']);

describe.each(Object.entries({ ...SUBJECTS, 'key’s expiry': expirySubject }))('a %s', (name, subject) => {
  it('obeys the laws in every generated scenario', async () => {
    const obeys = fc.property(choices, steps, (list, count) => {
      checkLaws(subject, Random.chosen(list), { steps: count });
    });
    await expect(
      fc.assert(obeys, runs(SLOW.has(name) ? extent(10, 200, 50) : extent(30, 200, 200))),
    ).resolves.toBeUndefined();
  });
});

// `npm run --silent mutants` also tests the bugs that the simulator must detect.
describe('the laws detect', () => {
  it.each(Object.entries(MUTANTS))('%s', (_name, { subject }) => {
    expect(detectByLaws(subject)).toBeDefined();
  });

  it('no bug in a type that throws an unrelated exception', () => {
    const typo = withMergeBug(SUBJECTS.counter, () => {
      throw new TypeError('a typo');
    });
    expect(() => detectByLaws(typo)).toThrow(new TypeError('a typo'));
  });
});
