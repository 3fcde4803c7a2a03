/** Plans in which a rare trial is likely. With them, a short campaign needs no luck to try every promise. */
import { AMPLE_BYTES, LONE, type Plan, SCARCE_BYTES, SPLIT } from './plan.js';
import type { Trial } from './promises.js';

const PAIR: Partial<Plan> = {
  severity: 'any',
  partitions: 1,
  regions: ['eu', 'us'],
  nodes: 2,
  hasDisks: true,
  roomBytes: AMPLE_BYTES,
  workloads: ['calls'],
};
const CALM: Partial<Plan> = { ...PAIR, faults: [], workloads: [] };
const QUORUM: Partial<Plan> = { regions: ['eu', 'us', 'ap'], nodes: 3, failoverAfterMs: 4_000 };
const SLOW: Partial<Plan> = {
  ...PAIR,
  severity: 'crashes',
  faults: ['stop', 'region cut'],
  graceMs: 200,
  idRetentionMs: 800,
  leaseMs: 900,
  replication: { sliceCells: 10, fragmentBytes: 1_000 },
  checkpointBytes: 1_000,
  spoolBytes: 0,
  syncMs: 600,
  diskRate: 10,
  linkRate: 5,
};

export const AIMED_PLANS: Partial<Record<Trial, Partial<Plan>>> = {
  'blackout after a confirmation': { ...CALM, finale: 'blackout' },
  'service in a cut': { ...PAIR, severity: 'cuts', workloads: ['service'] },
  'renewed in a cut': { ...PAIR, severity: 'cuts', skewMs: 0, workloads: ['renewals'] },
  'unattended recovery': { ...PAIR, isUnattended: true, workloads: ['service'] },
  'long outage': { ...CALM, severity: 'cuts', isUnattended: true, hasLongOutage: true },
  'region lost for good': { ...CALM, finale: 'region lost' },
  'relayed chunks': { ...CALM, finale: 'relay' },
  'presumed dead': { ...CALM, finale: 'presumed dead' },
  'second term': { ...CALM, ...QUORUM, finale: 'succession' },
  'exact total after a move': { ...PAIR, severity: 'crashes', workloads: ['totals'] },
  'gauge in a handover': { ...PAIR, severity: 'handovers', workloads: ['gauges'] },
  'sold out': { ...PAIR, severity: 'handovers', workloads: ['stock'] },
  'sold out after a crash': { ...PAIR, severity: 'crashes', workloads: ['stock'] },
  'frozen rights': { ...PAIR, severity: 'crashes', workloads: ['sellable'] },
  'contended debit': { ...CALM, workloads: ['sellable'] },
  'living node evicted': { ...PAIR, severity: 'cuts', faults: ['eviction'] },
  'grant after a fault': { ...PAIR, severity: 'handovers', workloads: ['queues'] },
  'grant after overlapping faults': { ...PAIR, workloads: ['queues'] },
  'crash with automatic failover': { ...PAIR, ...QUORUM, severity: 'crashes', workloads: ['queues'] },
  'recovery of a full node': {
    ...PAIR,
    faults: ['reset'],
    hasDisks: false,
    roomBytes: SCARCE_BYTES,
    workloads: ['filler'],
  },
  'write at a full node': { ...PAIR, faults: ['ballast'] },
  take: { ...PAIR, faults: ['cut'] },
  'take of a closed session': { ...PAIR, severity: 'cuts', workloads: ['billing'] },
  'hang-up behind a debit': { ...PAIR, severity: 'cuts', workloads: ['admissions'] },
  split: SPLIT,
  'debit in a split': SPLIT,
  'killed in a start': { ...PAIR, ...LONE, faults: ['killed in a start'] },
  'lone node restarted twice': { ...PAIR, ...LONE },
  'all restarted twice': { ...PAIR, restarts: 2 },
  'long load': SLOW,
  'long checkpoint': SLOW,
  'long spool': SLOW,
  'long transfer': SLOW,
  'long stop': SLOW,
};
