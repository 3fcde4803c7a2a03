/**
 * Faults that the previous release has too, so that `npm run compare` cannot see them. test/release/comparison.test.ts
 * plays each story, and fails unless its key ends with the `wrong` result.
 */
import type { Story } from '../scripts/compare/stories.js';

interface ComparisonFailure {
  readonly issue: string;
  readonly description: string;
  /** The story is the shrunk program of this seed, as release 0.10 drew it. */
  readonly seed: number;
  readonly story: Story;
  readonly key: string;
  readonly right: string;
  readonly wrong: string;
}

export const COMPARISON_FAILURES: readonly ComparisonFailure[] = [
  {
    issue: 'CD',
    description: 'a deleted flag stays, if its write was resent to another region and persisted there',
    seed: 20270776,
    story: {
      steps: [
        "0: await cut('us')",
        '2: await loseAnswers(bob)',
        "4: bob.flag('a.flag').enable()",
        "4: await failOver(bob, 'us')",
        "10: await bob.persist('a.flag')",
        "20: await redis('eu', 'DEL a.flag')",
      ],
      end: 34,
    },
    key: 'a.flag',
    right: 'absent',
    wrong: 'flag true',
  },
  {
    issue: 'CD',
    description: 'a flag loses its expiry, if two clients enable it again after their failovers',
    seed: 20271934,
    story: {
      steps: [
        "0: await cut('us')",
        "22: await ann.flag('a.flag').enable({ ttl: '45s' })",
        "24: await failOver(ann, 'eu')",
        "26: await ann.flag('a.flag').enable()",
        "40: await failOver(bob, 'us')",
        "42: await bob.flag('a.flag').enable()",
      ],
      end: 66,
    },
    key: 'a.flag',
    right: 'flag true, until 67 s',
    wrong: 'flag true',
  },
];
