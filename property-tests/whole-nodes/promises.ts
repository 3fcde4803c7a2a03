/** The promises that worlds put to the test. A campaign counts the trials of each, and fails if one has none. */

/** The situations that put a promise to the test. One counts only if no excuse has applied. */
export const TRIALS = [
  'durable',
  'service in a cut',
  'renewed in a cut',
  'unattended recovery',
  'long outage',
  'region lost for good',
  'kept in a crash',
  'blackout after a confirmation',
  'whole transaction',
  'write in a move',
  'delivered again',
  'delivered late',
  'retried by its client',
  'several chunks',
  'relayed chunks',
  'call stays up',
  'call ends',
  'dead switch',
  'concurrent renewals',
  'wallboard',
  'followed prefix',
  'exact total after a move',
  'gauge in a handover',
  'goodbye',
  'sold out',
  'sold out after a crash',
  'frozen rights',
  'contended debit',
  'presumed dead',
  'living node evicted',
  'grant after a fault',
  'grant after overlapping faults',
  'crash with automatic failover',
  'second term',
  'orderly end',
  'recovery of the global port',
  'recovery of a full node',
  'write at a full node',
  'take',
  'take of a closed session',
  'hang-up behind a debit',
  'followed table',
  'order of top',
  'part of a window',
  'expired bucket',
  'updated document',
  'expired document',
  'split',
  'debit in a split',
  'read from the own disk',
  'killed in a start',
  'lone node restarted twice',
  'all restarted twice',
  'long load',
  'long checkpoint',
  'long spool',
  'long transfer',
  'long stop',
] as const;

export type Trial = (typeof TRIALS)[number];
export type Trials = Map<Trial, number>;

/** A campaign of so many seeds has each trial several times. */
export const CAMPAIGN_SEEDS = 100;

export function addTrials(into: Trials, from: Trials): void {
  for (const [trial, count] of from) into.set(trial, (into.get(trial) ?? 0) + count);
}

export function describeTrials(trials: Trials): string {
  return TRIALS.map((trial) => `${trial} ${trials.get(trial) ?? 0}`).join(', ');
}

export function untried(trials: Trials): Trial[] {
  return TRIALS.filter((trial) => !trials.has(trial));
}
