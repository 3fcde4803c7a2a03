/**
 * The known faults of the product, each with the issue that mends it. A test fails if one of these cases passes, or
 * fails in another way. The lists are empty in a release.
 */
import type { Story } from '../scripts/compare/stories.js';
import type { Plan } from './whole-nodes/plan.js';

export interface HistoryFailure {
  readonly issue: string;
  readonly description: string;
  /** By alphabet (histories/alphabets.ts): the wrong histories that contain no shorter wrong one, without its start. */
  readonly histories: Readonly<Record<string, readonly string[]>>;
}

/** `npm run histories` prints what differs from this list. */
export const HISTORY_FAILURES: readonly HistoryFailure[] = [
  {
    issue: 'CG',
    description: 'after duplicates of two writes in opposite orders, a document lacks a field or its deadline',
    histories: {
      calls: [
        'ann sets ringing for an hour with an id. ann sets held for an hour with an id. ann fails over to eu. ann sets held for an hour with an id. ann sets ringing for an hour with an id: [sales held, an hour] instead of [on sales held, an hour]',
        'ann sets ringing for an hour with an id. ann fails over to eu. ann sets held for an hour with an id. ann sets ringing for an hour with an id. ann fails over to us. ann sets held for an hour with an id: [sales held, an hour] instead of [on sales held, an hour]',
        'ann sets held for an hour with an id. ann sets ringing for an hour with an id. ann updates to answered with an id. ann fails over to eu. ann increments. ann sets held for an hour with an id: [sales answered, an hour] instead of [on sales answered, an hour]',
        'ann sets held for an hour with an id. ann sets ringing for an hour with an id. ann increments. ann fails over to eu. ann increments. ann sets held for an hour with an id: [1 sales ringing, an hour] instead of [1 on sales ringing, an hour]',
        'ann increments. ann updates to answered with an id. ann sets held for an hour with an id. ann fails over to eu. ann sets ringing for an hour with an id. ann updates to answered with an id: [sales held, an hour] instead of [on sales held, an hour]',
      ],
      redeliveries: [
        'ann sets ringing for an hour with an id. ann sets held with an id. bob sets held with an id. bob sets ringing for an hour with an id: [sales held, never] instead of [on sales held, never]',
        'ann sets ringing for an hour with an id. ann sets held with an id. bob sets held with an id. ann fails over to eu. ann sets ringing for an hour with an id: [sales held, never] instead of [on sales held, never]',
        'ann sets ringing for an hour with an id. ann sets held with an id. ann fails over to eu. ann sets held with an id. ann sets ringing for an hour with an id: [sales held, never] instead of [on sales held, never]',
        'ann sets ringing for an hour with an id. ann sets held with an id. ann fails over to eu. ann sets held with an id. bob sets ringing for an hour with an id: [sales held, never] instead of [on sales held, never]',
        'ann sets ringing for an hour with an id. bob sets held with an id. bob sets ringing for an hour with an id. ann deletes. ann sets held with an id: [sales held, never] instead of [on sales held, never]',
        'bob sets held with an id. bob sets ringing for an hour with an id. ann deletes. ann sets ringing for an hour with an id. ann sets held with an id: [sales held, never] instead of [sales ringing, an hour]',
        'ann sets ringing for an hour with an id. bob sets held with an id. ann deletes. ann sets held with an id. bob increments. bob sets ringing for an hour with an id: [sales held, never] instead of [on sales held, never]',
        'ann sets ringing for an hour with an id. bob sets held with an id. ann deletes. ann sets held with an id. ann fails over to eu. ann sets ringing for an hour with an id: [sales held, never] instead of [on sales held, never]',
        'ann sets held with an id. ann deletes. ann sets ringing for an hour with an id. ann fails over to eu. ann sets ringing for an hour with an id. ann sets held with an id: [sales ringing, never] instead of [sales ringing, an hour]',
        'ann sets held with an id. ann deletes. ann sets ringing for an hour with an id. ann fails over to eu. ann sets ringing for an hour with an id. bob sets held with an id: [sales ringing, never] instead of [sales ringing, an hour]',
        'bob sets held with an id. ann deletes. ann sets ringing for an hour with an id. ann sets held with an id. bob increments. bob sets ringing for an hour with an id: [sales held, never] instead of [sales ringing, an hour]',
        'bob sets held with an id. ann deletes. ann sets ringing for an hour with an id. ann sets held with an id. ann fails over to eu. ann sets ringing for an hour with an id: [sales held, never] instead of [sales ringing, an hour]',
      ],
    },
  },
  {
    issue: 'CG',
    description: 'the duplicate of an earlier deletion removes a later `set` at its node',
    histories: {
      calls: [
        'ann deletes with an id. ann sets ringing for an hour with an id. ann fails over to eu. ann sets held for an hour with an id. ann updates to answered with an id. ann deletes with an id: [nothing] instead of [sales, an hour]',
        'ann deletes with an id. ann sets ringing for an hour with an id. ann fails over to eu. ann sets held for an hour with an id. ann increments. ann deletes with an id: [nothing] instead of [sales ringing, an hour]',
        'ann deletes with an id. ann sets held for an hour with an id. ann fails over to eu. ann sets ringing for an hour with an id. ann updates to answered with an id. ann deletes with an id: [nothing] instead of [on sales, an hour]',
        'ann deletes with an id. ann sets held for an hour with an id. ann fails over to eu. ann sets ringing for an hour with an id. ann increments. ann deletes with an id: [nothing] instead of [on sales held, an hour]',
      ],
    },
  },
  {
    issue: 'CD',
    description: 'a `persist` of a key without a deadline does not say "never"',
    histories: {
      'crossing deadlines': [
        'ann persists. bob shortens: [sales in, seconds] instead of [sales in, never]',
        'bob shortens. seconds pass. ann persists: [nothing] instead of [sales in, never]',
      ],
    },
  },
  {
    issue: 'CD',
    description: 'a new key ends at the deadline of a deleted one',
    histories: {
      'crossing deadlines': [
        'ann deletes. ann increments. bob shortens: [1, seconds] instead of [1, never]',
        'ann deletes. bob shortens. seconds pass. ann increments: [nothing] instead of [1, never]',
        'bob shortens. seconds pass. ann deletes. ann increments: [nothing] instead of [1, never]',
      ],
    },
  },
  {
    issue: 'CD',
    description: 'a `set` without a ttl does not say "never" if the key has no deadline at its node',
    histories: {
      redeliveries: [
        'bob increments. us meets eu. ann sets ringing for an hour with an id. bob sets held with an id: [on sales ringing, an hour] instead of [on sales ringing, never]',
        'bob increments. us meets eu. bob sets ringing for an hour with an id. ann sets held with an id: [on sales held, an hour] instead of [on sales held, never]',
        'bob increments. us meets eu. ann sets held with an id. bob increments. bob sets ringing for an hour with an id: [on sales held, an hour] instead of [on sales held, never]',
        'bob increments. us meets eu. bob sets held with an id. ann deletes. ann sets ringing for an hour with an id: [on sales ringing, an hour] instead of [on sales ringing, never]',
      ],
      'deletions and expiries': [
        'bob sets held. us meets eu. bob sets held. ann sets ringing for an hour: [on sales ringing, an hour] instead of [on sales ringing, never]',
        'bob sets held. us meets eu. ann sets ringing for an hour. seconds pass. bob sets held: [on sales held, an hour] instead of [on sales held, never]',
        'seconds pass. bob increments. us meets eu. bob sets held. ann sets ringing for an hour: [on sales ringing, an hour] instead of [on sales ringing, never]',
      ],
      'crossing deadlines': [
        'ann sets held. bob shortens: [on sales held, seconds] instead of [on sales held, never]',
        'bob shortens. seconds pass. ann sets held: [nothing] instead of [on sales held, never]',
      ],
    },
  },
  {
    issue: 'CD',
    description: 'an update survives a concurrent deletion beside an increment, a failover or a duplicate',
    histories: {
      calls: [
        'ann sets ringing for an hour with an id. ann fails over to eu. ann updates to answered with an id. ann deletes with an id. ann fails over to us. ann updates to answered with an id: [answered, never] instead of [nothing]',
        'ann sets held for an hour with an id. ann fails over to eu. ann updates to answered with an id. ann deletes with an id. ann fails over to us. ann updates to answered with an id: [answered, never] instead of [nothing]',
        'ann updates to answered with an id. ann sets ringing for an hour with an id. ann deletes with an id. ann fails over to eu. ann sets ringing for an hour with an id. ann updates to answered with an id: [answered, never] instead of [nothing]',
        'ann updates to answered with an id. ann sets held for an hour with an id. ann deletes with an id. ann fails over to eu. ann sets held for an hour with an id. ann updates to answered with an id: [answered, never] instead of [nothing]',
      ],
      deletions: [
        'ann deletes. ann increments. bob updates to answered: [1 answered, never] instead of [1, never]',
        'ann deletes. bob updates to answered. ann persists. ann increments: [1 answered, never] instead of [1, never]',
        'ann deletes. bob updates to answered. us hears eu. ann increments: [1 answered, an hour] instead of [1, an hour]',
        'bob updates to answered. ann persists. ann deletes. ann increments: [1 answered, never] instead of [1, never]',
        'bob deletes. ann increments. eu hears us. ann deletes. bob updates to answered: [answered, never] instead of [nothing]',
        'bob deletes. ann increments. eu hears us. bob updates to answered. ann persists. ann deletes: [answered, never] instead of [nothing]',
        'ann increments. bob updates to answered. bob deletes. eu hears us. ann deletes. bob updates to answered: [answered, never] instead of [nothing]',
      ],
      'updates beside deletions': [
        'ann sets ringing. bob updates to answered. ann fails over to eu. ann deletes. ap hears us: [answered, never] instead of [nothing]',
        'ann sets ringing. bob updates to answered. ap hears us. ann sets ringing. ann fails over to eu. ann deletes: [answered, never] instead of [nothing]',
        'ann sets ringing. bob updates to answered. ap hears us. ann updates to parked. ann fails over to eu. ann deletes: [answered, never] instead of [nothing]',
        'ann sets ringing. bob updates to answered. ap hears us. ann mutes. ann fails over to eu. ann deletes: [answered, never] instead of [nothing]',
        'ann sets ringing. ap hears us. ann deletes. bob updates to answered. ann fails over to eu. ann sets ringing: [sales answered, never] instead of [sales ringing, never]',
        'ann mutes. bob updates to answered. ap hears us. ann sets ringing. ann fails over to eu. ann deletes: [answered, never] instead of [nothing]',
        'ann mutes. ann fails over to eu. ann deletes. ann sets ringing. ap hears us. bob updates to answered: [sales answered, never] instead of [sales ringing, never]',
        'ann mutes. ap hears us. ann deletes. bob updates to answered. ann fails over to eu. ann sets ringing: [sales answered, never] instead of [sales ringing, never]',
        'ann mutes. ap hears us. ann sets ringing. bob updates to answered. ann fails over to eu. ann deletes: [answered, never] instead of [nothing]',
      ],
    },
  },
  {
    issue: 'CD',
    description: 'a survivor loses its deadline, or gets that of another life',
    histories: {
      calls: [
        'ann sets ringing for an hour with an id. ann increments. ann fails over to eu. ann increments. ann deletes with an id: [1, never] instead of [1, an hour]',
        'ann sets held for an hour with an id. ann increments. ann fails over to eu. ann increments. ann deletes with an id: [1, never] instead of [1, an hour]',
        'ann increments. ann fails over to eu. ann sets ringing for an hour with an id. ann increments. ann fails over to us. ann deletes with an id: [1, never] instead of [1, an hour]',
        'ann increments. ann fails over to eu. ann sets held for an hour with an id. ann increments. ann fails over to us. ann deletes with an id: [1, never] instead of [1, an hour]',
      ],
      redeliveries: [
        'ann sets ringing for an hour with an id. bob sets ringing for an hour with an id. ann sets held with an id. ann deletes. bob increments: [1, an hour] instead of [1, never]',
        'ann sets ringing for an hour with an id. ann deletes. ann fails over to eu. ann sets ringing for an hour with an id. bob increments: [1, never] instead of [1, an hour]',
        'ann sets held with an id. us meets eu. ann sets ringing for an hour with an id. ann deletes. bob increments: [1, never] instead of [1, an hour]',
        'bob sets held with an id. us meets eu. ann sets ringing for an hour with an id. ann deletes. bob increments: [1, never] instead of [1, an hour]',
        'bob increments. us meets eu. ann sets ringing for an hour with an id. ann deletes. bob increments: [1, never] instead of [1, an hour]',
        'ann sets ringing for an hour with an id. ann sets held with an id. ann fails over to eu. ann deletes. ann sets ringing for an hour with an id. bob increments: [1, an hour] instead of [1, never]',
        'ann sets ringing for an hour with an id. ann sets held with an id. ann fails over to eu. ann deletes. bob sets ringing for an hour with an id. bob increments: [1, an hour] instead of [1, never]',
        'ann sets ringing for an hour with an id. ann deletes. ann fails over to eu. ann sets held with an id. bob sets ringing for an hour with an id. bob increments: [1, never] instead of [1, an hour]',
        'ann sets ringing for an hour with an id. ann deletes. ann fails over to eu. ann deletes. bob sets ringing for an hour with an id. bob increments: [1, never] instead of [1, an hour]',
        'ann sets ringing for an hour with an id. ann fails over to eu. ann deletes. bob increments. us meets eu. bob increments: [2, never] instead of [2, an hour]',
        'ann sets ringing for an hour with an id. us meets eu. ann deletes. ann sets held with an id. ann deletes. bob increments: [1, never] instead of [1, an hour]',
        'bob sets ringing for an hour with an id. ann deletes. ann sets ringing for an hour with an id. ann sets held with an id. ann deletes. bob increments: [1, an hour] instead of [1, never]',
        'bob sets ringing for an hour with an id. us meets eu. ann deletes. ann sets held with an id. ann deletes. bob increments: [1, never] instead of [1, an hour]',
        'ann sets held with an id. ann deletes. ann sets ringing for an hour with an id. bob increments. bob sets ringing for an hour with an id. bob sets held with an id: [sales ringing, never] instead of [sales ringing, an hour]',
      ],
      deletions: [
        'bob deletes. ann increments. bob sets held. bob deletes: [1, never] instead of [1, an hour]',
        'ann increments. bob updates to answered. bob deletes. bob sets held. bob deletes: [1, never] instead of [1, an hour]',
        'ann increments. bob updates to answered. eu hears us. ann deletes. us hears eu. ann increments: [1, never] instead of [1, an hour]',
      ],
      'deletions and expiries': [
        'ann deletes. bob increments. ann sets ringing for an hour. ann deletes: [1, an hour] instead of [1, seconds]',
        'bob increments. seconds pass. ann sets ringing for an hour. ann deletes: [1, an hour] instead of [nothing]',
        'bob sets held. us meets eu. bob increments. ann sets ringing for an hour. ann deletes: [1, never] instead of [1, an hour]',
        'ann deletes. bob sets held. ann sets ringing for an hour. us meets eu. ann deletes. bob increments: [1, never] instead of [1, an hour]',
        'ann deletes. us meets eu. bob increments. us meets eu. bob sets held. ann sets ringing for an hour: [on sales ringing, an hour] instead of [on sales ringing, never]',
        'bob sets held. seconds pass. ann sets ringing for an hour. us meets eu. ann deletes. bob increments: [1, never] instead of [1, an hour]',
        'bob sets held. us meets eu. ann sets ringing for an hour. ann deletes. seconds pass. bob increments: [1, never] instead of [1, an hour]',
        'bob sets held. us meets eu. ann sets ringing for an hour. seconds pass. ann deletes. bob increments: [1, never] instead of [1, an hour]',
        'seconds pass. bob increments. us meets eu. bob increments. ann sets ringing for an hour. ann deletes: [1, never] instead of [1, an hour]',
      ],
      'new lives': [
        'ann deletes. ann increments. ann deletes. bob increments: [1, never] instead of [1, an hour]',
        'ann deletes. bob increments. ann fails over to eu. ann deletes: [1, never] instead of [1, an hour]',
        'ann deletes. ann increments. bob increments. ap hears us. ann deletes: [1, never] instead of [1, an hour]',
        'ann deletes. ann increments. bob increments. eu hears us. ann deletes: [1, never] instead of [1, an hour]',
        'ann deletes. bob increments. eu hears us. ann increments. ann deletes: [1, never] instead of [1, an hour]',
        'ann increments. ann fails over to eu. ann deletes. ann increments. ann deletes: [1, never] instead of [1, an hour]',
        'bob increments. ann fails over to eu. ann deletes. ann increments. ann deletes: [1, never] instead of [1, an hour]',
        'ann increments. bob increments. ap hears us. ann deletes. ann increments. ann deletes: [1, never] instead of [1, an hour]',
        'ann increments. bob increments. ap hears us. ann deletes. ann fails over to eu. ann deletes: [1, never] instead of [1, an hour]',
        'ann increments. bob increments. eu hears us. ann deletes. ann increments. ann deletes: [1, never] instead of [1, an hour]',
        'ann increments. bob increments. eu hears us. ann deletes. ann fails over to eu. ann deletes: [1, never] instead of [1, an hour]',
        'ann fails over to eu. ann increments. ann fails over to us. ann deletes. ann increments. ann deletes: [1, never] instead of [1, an hour]',
      ],
      amounts: [
        'bob deletes. ann increments, resent to eu. bob deletes: [1, never] instead of [1, an hour]',
        'ann increments with an id. bob deletes. bob increments with an id. bob deletes: [0, never] instead of [0, an hour]',
        'ann increments with an id. bob deletes. bob increments. bob deletes: [1, never] instead of [1, an hour]',
        'ann increments, resent to eu. bob deletes. ann increments with an id. bob deletes: [1, never] instead of [1, an hour]',
        'ann increments, resent to eu. bob deletes. bob increments with an id. bob deletes: [1, never] instead of [1, an hour]',
        'ann increments, resent to eu. bob deletes. bob increments. bob deletes: [1, never] instead of [1, an hour]',
      ],
    },
  },
  {
    issue: 'CD',
    description: 'a client that deletes a document, sets it, fails over and updates it loses the updated field',
    histories: {
      'updates beside deletions': [
        'ann deletes. ann sets ringing. ann fails over to eu. ann updates to parked: [sales, never] instead of [sales parked, never]',
      ],
    },
  },
];

/** By alphabet and greatest length: the number of all wrong histories, and a hash of their steps and results. */
export const WRONG_HISTORIES: Readonly<Record<string, Readonly<Record<number, string>>>> = {
  calls: { 4: '0 e3b0c442', 5: '3 205512cd', 6: '62 cdbff64e' },
  redeliveries: { 4: '3 d9741b50', 5: '40 92c07522', 6: '297 7250f3ae' },
  deletions: { 4: '12 e649f294', 5: '93 60158f26', 6: '577 95a20877' },
  'updates beside deletions': { 4: '1 d4b3a63c', 5: '15 51f59512', 6: '143 1084171e' },
  'deletions and expiries': { 4: '3 b3777f81', 5: '36 1f5b111d', 6: '290 2c7291eb' },
  'new lives': { 4: '2 846c928e', 5: '25 6bc16585', 6: '171 2d8438a4' },
  amounts: { 4: '17 f9000ca0', 5: '145 08b89836', 6: '882 d882a218' },
  'crossing deadlines': { 4: '148 249bb192', 5: '814 9970ab09', 6: '4064 acd81307' },
};

/** For each fault of src/testing/models/register-faults.ts, a seed of store/register-histories.ts that shows it. */
export const REGISTER_FAILURES = [
  { issue: 'CD', seed: 1819, description: 'a touch takes writes of the same timestamp for one' },
  { issue: 'CD', seed: 1594, description: 'a touch takes all registers that increments have created for one' },
  { issue: 'CD', seed: 1725, description: 'an edit of one of two concurrent values drops the deadline of the other' },
  {
    issue: 'CD',
    seed: 265,
    description: 'a touch beside its node’s surviving edit misses a key that edits have created',
  },
  { issue: 'CD', seed: 2290, description: 'a touch is lost with the earlier increments of its node' },
] as const;

interface NodeFailure {
  /** The letters of the issue that mends it. */
  readonly issue: string;
  readonly description: string;
  readonly seed: number;
  readonly plan: Partial<Plan>;
  /** A part of the failure's message. */
  readonly message: string;
}

/** Worlds of the simulator of whole nodes. */
export const NODE_FAILURES: readonly NodeFailure[] = [];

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

/** The previous release has these faults too, so `npm run compare` cannot see them. */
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
