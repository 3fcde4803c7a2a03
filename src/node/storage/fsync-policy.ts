/**
 * When the journal calls `fsync` by itself: after every run, once a second, or never. Checkpoints and `requestSync`
 * call it under every policy.
 */
export const FSYNC_POLICIES = ['always', '1s', 'off'] as const;
export type FsyncPolicy = (typeof FSYNC_POLICIES)[number];
