/**
 * When the journal calls `fsync` by itself: after every append, once a second, or never. Under every policy, it also
 * syncs checkpoints and the writes for which a client requests `durable: 'disk'`. journal.ts applies the policy.
 */
export const FSYNC_POLICIES = ['always', '1s', 'off'] as const;
export type FsyncPolicy = (typeof FSYNC_POLICIES)[number];
