/** The kinds of records that cleanup keeps for a node that may return, and what is at stake without them (frontier.ts). */

export type Kind = 'ids' | 'marks' | 'sessions' | 'leases' | 'expiry' | 'resets';

interface Declaration {
  /** What was not kept. */
  readonly records: string;
  /** What can be wrong once the server returns. */
  readonly harm: string;
  /** Its rank: how long memory must be short before the kind is given up. Without it, the kind has a budget of its own. */
  readonly patienceMs?: number;
  /** Whether even a few of them can fill a node. */
  readonly mayBeLarge?: true;
  /** Whether each node drops them without a write, and so gives up only for itself. */
  readonly isLocal?: true;
}

export const KINDS: Readonly<Record<Kind, Declaration>> = {
  ids: { records: 'all ids of writes', harm: 'events that both sides have executed can count twice' },
  marks: { records: 'all leaves from presences', harm: 'members that have left meanwhile can be present again' },
  sessions: {
    records: 'the sums of closed exactlyOnce sessions',
    harm: 'the increments of clients that moved away from it can count twice',
    patienceMs: 1000,
  },
  leases: {
    records: 'lapsed leases',
    harm: 'the leases that only it has renewed can lack their members',
    patienceMs: 1000,
    mayBeLarge: true,
  },
  expiry: {
    records: 'expired keys',
    harm: 'the keys whose ttl only it has renewed can lack their earlier content',
    patienceMs: 1000,
    mayBeLarge: true,
  },
  resets: {
    records: 'the resets of counters',
    harm: 'amounts that were taken or reset meanwhile can count again',
    patienceMs: 5000,
    isLocal: true,
  },
};

export const ALL_KINDS: readonly Kind[] = Object.keys(KINDS) as Kind[];
