/**
 * Known faults of the product. A test fails if one of these cases passes, or fails in another way.
 * `npm run histories` prints what differs from this list.
 */

export interface HistoryFailure {
  readonly issue: string;
  readonly description: string;
  /** By alphabet (histories/alphabets.ts): the wrong histories that contain no shorter wrong one, without its start. */
  readonly histories: Readonly<Record<string, readonly string[]>>;
}

export const HISTORY_FAILURES: readonly HistoryFailure[] = [
  {
    issue: 'BY',
    description: 'repairs judge each field alone, so a duplicate of a `set` can win without one of its fields',
    histories: {
      calls: [
        'ann sets ringing for an hour with an id. ann sets held for an hour with an id. ann fails over to eu. ann sets held for an hour with an id. ann sets ringing for an hour with an id: [sales held, an hour] instead of [on sales held, an hour]',
      ],
      'slow links': [
        'ann sets ringing, resent to eu. ann sets held with an id. ann fails over to us. ann sets ringing. ann sets held with an id: [sales held, never] instead of [on sales held, never]',
      ],
      redeliveries: [
        'ann sets ringing for an hour with an id. ann sets held with an id. bob sets held with an id. bob sets ringing for an hour with an id: [sales held, never] instead of [on sales held, never]',
        'ann sets held with an id. ann fails over to eu. ann sets ringing for an hour with an id. bob sets held with an id: [sales held, never] instead of [on sales held, never]',
        'ann sets ringing for an hour with an id. ann sets held with an id. bob sets held with an id. ann fails over to eu. ann sets ringing for an hour with an id: [sales held, never] instead of [on sales held, never]',
        'ann sets ringing for an hour with an id. ann sets held with an id. ann fails over to eu. ann sets held with an id. ann sets ringing for an hour with an id: [sales held, never] instead of [on sales held, never]',
        'ann sets ringing for an hour with an id. ann sets held with an id. ann fails over to eu. ann sets held with an id. bob sets ringing for an hour with an id: [sales held, never] instead of [on sales held, never]',
        'ann sets ringing for an hour with an id. bob sets held with an id. bob sets ringing for an hour with an id. ann deletes. ann sets held with an id: [sales held, never] instead of [on sales held, never]',
        'bob sets held with an id. bob sets ringing for an hour with an id. ann deletes. ann sets ringing for an hour with an id. ann sets held with an id: [sales held, never] instead of [sales ringing, an hour]',
      ],
      'three nodes': [
        'ann sets held for seconds with an id. ann fails over to ap. ann sets ringing for an hour, resent to eu. ann fails over to ap. ann sets held for seconds with an id: [sales held, an hour] instead of [sales ringing, an hour]',
      ],
    },
  },
  {
    issue: 'BY',
    description: 'a retried update that had found no document is lost, and an overwritten `set` returns',
    histories: {
      calls: [
        'ann updates to answered with an id. ann sets ringing for an hour with an id. ann fails over to eu. ann sets held for an hour with an id. ann updates to answered with an id: [on sales ringing, an hour] instead of [on sales answered, an hour]',
        'ann updates to answered with an id. ann sets held for an hour with an id. ann fails over to eu. ann sets ringing for an hour with an id. ann updates to answered with an id: [sales held, an hour] instead of [sales answered, an hour]',
      ],
    },
  },
  {
    issue: 'BY',
    description: 'the duplicate of an earlier deletion removes both executions of a later `set`',
    histories: {
      retries: [
        'ann deletes with an id. ann sets the time with an id. ann fails over to eu. ann sets the time with an id. ann deletes with an id: [nothing] instead of [time 1, never]',
        'ann deletes with an id. ann sets free with an id. ann fails over to eu. ann sets free with an id. ann deletes with an id: [nothing] instead of [free, never]',
      ],
      calls: [
        'ann deletes with an id. ann sets ringing for an hour with an id. ann fails over to eu. ann sets ringing for an hour with an id. ann deletes with an id: [nothing] instead of [sales ringing, an hour]',
        'ann deletes with an id. ann sets held for an hour with an id. ann fails over to eu. ann sets held for an hour with an id. ann deletes with an id: [nothing] instead of [on sales held, an hour]',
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
    description: 'an update survives a concurrent deletion, beside an increment or after a failover',
    histories: {
      'updates beside deletions': [
        'ann sets ringing. bob updates to answered. ann fails over to eu. ann deletes. ap hears us: [answered, never] instead of [nothing]',
      ],
      deletions: [
        'ann deletes. ann increments. bob updates to answered: [1 answered, never] instead of [1, never]',
        'ann deletes. bob updates to answered. ann persists. ann increments: [1 answered, never] instead of [1, never]',
        'ann deletes. bob updates to answered. us hears eu. ann increments: [1 answered, an hour] instead of [1, an hour]',
        'bob updates to answered. ann persists. ann deletes. ann increments: [1 answered, never] instead of [1, never]',
        'bob deletes. ann increments. eu hears us. ann deletes. bob updates to answered: [answered, never] instead of [nothing]',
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
      ],
      redeliveries: [
        'ann sets ringing for an hour with an id. bob sets ringing for an hour with an id. ann sets held with an id. ann deletes. bob increments: [1, an hour] instead of [1, never]',
        'ann sets ringing for an hour with an id. ann deletes. ann fails over to eu. ann sets ringing for an hour with an id. bob increments: [1, never] instead of [1, an hour]',
        'ann sets held with an id. us meets eu. ann sets ringing for an hour with an id. ann deletes. bob increments: [1, never] instead of [1, an hour]',
        'bob sets held with an id. us meets eu. ann sets ringing for an hour with an id. ann deletes. bob increments: [1, never] instead of [1, an hour]',
        'bob increments. us meets eu. ann sets ringing for an hour with an id. ann deletes. bob increments: [1, never] instead of [1, an hour]',
      ],
      deletions: [
        'bob deletes. ann increments. bob sets held. bob deletes: [1, never] instead of [1, an hour]',
        'ann increments. bob updates to answered. bob deletes. bob sets held. bob deletes: [1, never] instead of [1, an hour]',
      ],
      'deletions and expiries': [
        'ann deletes. bob increments. ann sets ringing for an hour. ann deletes: [1, an hour] instead of [1, seconds]',
        'bob increments. seconds pass. ann sets ringing for an hour. ann deletes: [1, an hour] instead of [nothing]',
        'bob sets held. us meets eu. bob increments. ann sets ringing for an hour. ann deletes: [1, never] instead of [1, an hour]',
      ],
      'new lives': [
        'ann deletes. ann increments. ann deletes. bob increments: [1, never] instead of [1, an hour]',
        'ann deletes. bob increments. ann fails over to eu. ann deletes: [1, never] instead of [1, an hour]',
        'ann deletes. ann increments. bob increments. ap hears us. ann deletes: [1, never] instead of [1, an hour]',
        'ann deletes. ann increments. bob increments. eu hears us. ann deletes: [1, never] instead of [1, an hour]',
        'ann deletes. bob increments. eu hears us. ann increments. ann deletes: [1, never] instead of [1, an hour]',
        'ann increments. ann fails over to eu. ann deletes. ann increments. ann deletes: [1, never] instead of [1, an hour]',
        'bob increments. ann fails over to eu. ann deletes. ann increments. ann deletes: [1, never] instead of [1, an hour]',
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
  retries: { '4': '0 e3b0c442', '5': '2 40e4889b' },
  calls: { '4': '0 e3b0c442', '5': '7 12c3e8f0' },
  'slow links': { '4': '0 e3b0c442', '5': '1 dba9919e' },
  redeliveries: { '4': '4 02b5cc4f', '5': '50 2b5f3535' },
  deletions: { '4': '12 e649f294', '5': '93 60158f26' },
  'updates beside deletions': { '4': '1 d4b3a63c', '5': '15 51f59512' },
  'deletions and expiries': { '4': '3 b3777f81', '5': '36 1f5b111d' },
  'new lives': { '4': '2 846c928e', '5': '25 6bc16585' },
  amounts: { '4': '17 f9000ca0', '5': '145 08b89836' },
  'crossing deadlines': { '4': '148 249bb192', '5': '814 9970ab09' },
  'three nodes': { '4': '0 e3b0c442', '5': '1 ee56c0a8' },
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
