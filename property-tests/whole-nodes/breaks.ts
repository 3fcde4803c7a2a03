/** Known bugs of whole nodes. The simulator edits them into the sources, to prove that its checks find them. */
import type { Edit } from './environment/program.js';
import { AMPLE_BYTES, CREDIT, LONE, type Plan, WINNERS } from './plan.js';

interface NodeBreak {
  readonly bug: string;
  /** The check that must find it. */
  readonly check: string;
  /** Settings with which the test finds it in fewer seeds. */
  readonly plan: Partial<Plan>;
  readonly edits: readonly Edit[];
}

const COPY = 'node/partitions/copy.ts';
const HELD = 'node/partitions/held-partition.ts';
const FOLDERS = 'node/partitions/copy-folders.ts';
const PARTITIONS = 'node/partitions/partitions.ts';
const MOVES: Partial<Plan> = { severity: 'any', partitions: 4, workloads: ['embedded'] };
const CALM: Partial<Plan> = { severity: 'handovers', partitions: 1, faults: [], workloads: [] };
const CALLS: Partial<Plan> = {
  ...CALM,
  regions: ['eu'],
  nodes: 1,
  skewMs: 0,
  faults: ['failover'],
  workloads: ['calls'],
};
const LIVES: Partial<Plan> = { severity: 'any', partitions: 1, nodes: 2, faults: ['isolation'], workloads: ['lives'] };

const CONTEST: Partial<Plan> = {
  ...WINNERS,
  severity: 'cuts',
  partitions: 1,
  regions: ['eu', 'us', 'ap'],
  nodes: 3,
  networkMs: 80,
  faults: ['region cut'],
};

export const NODE_BREAKS: Readonly<Record<string, NodeBreak>> = {
  'unconfirmed-drop': {
    bug: 'a copy is deleted although no other copy has confirmed its writes',
    check: 'lost',
    plan: { ...MOVES, hasDisks: true, copies: 1, regions: ['eu'], diskMs: 1, networkMs: 1, hasLargePartition: false },
    edits: [[HELD, /await peers\.requestSave\(.*?\)/, 'true']],
  },
  'serve-unsupplied': {
    bug: 'a new copy serves before it has received the data',
    check: 'empty',
    plan: MOVES,
    edits: [[COPY, /if \(!this\.isComplete\) return .*/, 'if (!this.isComplete) return undefined;']],
  },
  'recreate-lost': {
    bug: 'a lost partition is created again without an operator',
    check: 'empty',
    plan: MOVES,
    edits: [
      [
        PARTITIONS,
        "if (reports.isOn('created')) return;",
        "if (reports.isOn('created')) return void this.resetLost();",
      ],
    ],
  },
  'unsynced-folder': {
    bug: 'the entry of a new copy in its parent folder is not synced',
    check: 'settles',
    plan: MOVES,
    edits: [[FOLDERS, ', this.#root, dirname(this.#root)]', ']']],
  },
  'found-alone': {
    bug: 'a node that reaches no seed creates empty partitions',
    check: 'empty',
    plan: { ...MOVES, hasDisks: false, partitions: 2, nodes: 2, faults: ['halves', 'kill'] },
    edits: [[PARTITIONS, 'mayFound(this)', 'true']],
  },
  'found-together': {
    bug: 'restarted nodes without data that reach only each other create empty partitions',
    check: 'empty',
    plan: { ...MOVES, hasDisks: false, partitions: 2, nodes: 3, faults: ['halves', 'one left'] },
    edits: [
      ['node/partitions/founding.ts', 'isBootstrapped ||', 'isBootstrapped || linkedMachines(founder).length > 0 ||'],
    ],
  },
  'unfenced-drop': {
    bug: 'a dropped copy still accepts writes',
    check: 'dropped',
    plan: MOVES,
    edits: [['node/assembly/node-exit.ts', /engine\.(fenceForExit|refuseReads)\(.*/g, ';']],
  },
  'keep-ended-copies': {
    bug: 'a copy that a crash has taken stays a member of its partition',
    check: 'settles',
    plan: MOVES,
    edits: [[PARTITIONS, 'copy.evictEndedCopies();', '']],
  },
  'every-copy-serves': {
    bug: 'if each node of a region has all keys, every copy executes Redis commands',
    check: 'granted',
    plan: { severity: 'handovers', partitions: 2, regions: ['eu'], nodes: 2, copies: 2, workloads: ['queues'] },
    edits: [
      [
        'node/partitions/redis/master-changes.ts',
        'if (this.claimantOf(partition) === undefined) this.#standIns',
        'if (this.#partitions.map.ownRegion.length <= this.#partitions.map.settings.copies) return true; $&',
      ],
    ],
  },
  'dropped-goodbye': {
    bug: 'with partitions, `close` leaves the end of shares to a goodbye, which a stopping copy drops',
    check: 'goodbye',
    plan: { severity: 'handovers', partitions: 2, regions: ['eu'], networkMs: 80, workloads: ['visitors'] },
    edits: [['client/partitions/sessions.ts', 'this.parts().flatMap(endShares)', '[]']],
  },
  'last-dot-of-chunk': {
    bug: 'a transferred chunk of a window keeps its last dot instead of its highest',
    check: 'relayed',
    plan: { ...CALM, finale: 'relay' },
    edits: [['crdt/window/sum-chunk.ts', 'if (dot > maxDot) maxDot = dot;', 'maxDot = dot;']],
  },
  'latest-renewal': {
    bug: 'of concurrent renewals of a lease, the latest wins instead of the longest',
    check: 'presence',
    plan: { severity: 'handovers', partitions: 1, regions: ['eu'], nodes: 2, workloads: ['calls'] },
    edits: [
      [
        'store/data-types/shares/leases.ts',
        'this.#registerOf(name).values()',
        '[this.#registerOf(name).get()].filter(Boolean)',
      ],
    ],
  },
  'one-read-quorum': {
    bug: 'a second term as primary skips the read quorum',
    check: 'granted',
    plan: { ...CALM, regions: ['eu', 'us', 'ap'], failoverAfterMs: 4_000, finale: 'succession' },
    edits: [['node/primary/quorum.ts', 'this.#isCaughtUp = false;', '']],
  },
  'presumed-heir': {
    bug: 'an heir spends the rights of a node that is only presumed dead',
    check: 'oversold',
    plan: { ...CALM, finale: 'presumed dead' },
    edits: [['store/data-types/escrow/former-members.ts', "return state === 'off';", 'return true;']],
  },
  'mutual-refusal': {
    bug: 'nodes that each wait for most of a balance keep their rights',
    check: 'debit',
    plan: { ...CALM, regions: ['eu', 'us', 'ap'], nodes: 3, workloads: ['sellable'] },
    edits: [['store/data-types/escrow/rights-policy.ts', 'precedesGiver ? Math.min(lack, unused) : 0', '0']],
  },
  'unsaved-confirmation': {
    bug: 'a write with `durable: disk` is confirmed before the disk has it',
    check: 'lost',
    plan: { ...CALM, hasDisks: true, finale: 'blackout' },
    edits: [['node/cluster/durability.ts', 'copies.isOnDisk?.(dot) === true :', 'true :']],
  },
  'kept-share': {
    bug: 'an undone transaction does not restore the share of its client',
    check: 'gauge',
    plan: { severity: 'handovers', partitions: 1, regions: ['eu'], nodes: 2, workloads: ['gauges'] },
    edits: [
      ['node/service/shares.ts', 'share.guard.onRollback(', 'void ('],
      ['store/data-types/handles/gauge.ts', /[\w.]+\.onRollback\(/g, 'void ('],
    ],
  },
  'write-while-loading': {
    bug: 'if a node loads for longer than the grace period, it writes the half-read store over its first journal',
    check: 'lost',
    plan: { ...CALLS, ...LONE, roomBytes: AMPLE_BYTES, faults: [], graceMs: 200, diskRate: 10 },
    edits: [
      ['node/assembly/node-parts.ts', '...this.role.storageOptions(),', '$& graceMs: this.#options.graceMs,'],
      [
        'node/storage/stored-data.ts',
        'const recovered = await this.#recovery.run();',
        `const empty = { replica: store.replica, files: [], checkpointBytes: 0, lastNumber: 0, isAppendable: false };
        const cancel = realTimers.after(options.graceMs, async () => (await Journal.open(empty, options)).step());
        $& cancel();`,
      ],
      ['node/storage/disk.ts', 'if (present === undefined) return rename', 'return rename'],
    ],
  },
  'refusal-in-a-cut': {
    bug: "a node refuses the SDK's writes while a member is down",
    check: 'serves',
    plan: { severity: 'cuts', partitions: 1, faults: ['region cut'], workloads: ['service'] },
    edits: [
      [
        'node/frontends/sdk/writes.ts',
        'this.#refusedPolicies?.check(target.key, operation);',
        "$& if (store.replica.cluster.absent().length > 0) throw new MerganserError('NOT_READY', 'a member is down');",
      ],
    ],
  },
  'evicted-is-gone': {
    bug: 'cleanup does not wait for an evicted server',
    check: 'renewed',
    plan: { severity: 'cuts', partitions: 1, skewMs: 0, faults: ['eviction'], workloads: ['renewals'] },
    edits: [['store/writes/forgetting/frontier.ts', "scope === 'all' &&", 'false &&']],
  },
  'seeds-only': {
    bug: 'after `dropAfterMs`, a node dials only its seeds',
    check: 'settles',
    plan: {
      severity: 'cuts',
      partitions: 1,
      regions: ['eu', 'us', 'ap'],
      nodes: 5,
      hasDisks: true,
      hasLongOutage: true,
      hasOneSeed: true,
      options: { dropAfterMs: 2_000 },
      faults: ['leave'],
      workloads: [],
    },
    edits: [['node/cluster/peers/member-dialler.ts', 'now - this.#slowlyDialledAt >= SLOW_MS', 'false']],
  },
  'late-write-stays': {
    bug: "a client's earlier write at its former node outlives its later one",
    check: 'lives',
    plan: LIVES,
    edits: [['store/features/ids/repairs/supersession.ts', '...this.#overwritesOf(version), ', '']],
  },
  'twin-stays': {
    bug: 'the removal of one execution of a write leaves the other',
    check: 'lives',
    plan: LIVES,
    edits: [['store/features/ids/repairs/supersession.ts', ', ...this.#removedTwinsOf(version)', '']],
  },
  'take-keeps': {
    bug: '`take` leaves the amount in the counter',
    check: 'taken',
    plan: CALLS,
    edits: [['store/data-types/handles/counter.ts', 'else this.reset();', '']],
  },
  'unordered-top': {
    bug: 'keys with equal values are in the wrong order in `top`',
    check: 'totals',
    plan: CALLS,
    edits: [
      ['store/features/totals/group-sums.ts', 'compareKeys(key, other.key) < 0', 'compareKeys(key, other.key) > 0'],
    ],
  },
  'stale-row': {
    bug: 'a row of a followed table keeps the documents that have left it',
    check: 'tables',
    plan: CALLS,
    edits: [['store/features/totals/table.ts', 'this.#change(row, inputs, -1);', '']],
  },
  'endless-day': {
    bug: 'a followed table of today does not begin again at midnight',
    check: 'tables',
    plan: CALLS,
    edits: [['store/features/totals/totals-view.ts', 'this.#move(reach, span);', ';']],
  },
  'inclusive-end': {
    bug: 'the sum of a window includes the bucket that starts at its end',
    check: 'calls',
    plan: CALLS,
    edits: [['crdt/window/window.ts', 'sums.addTo(sum, from, to)', 'sums.addTo(sum, from, to + 1)']],
  },
  'early-drop': {
    bug: 'a window drops buckets that are younger than `keep`',
    check: 'buckets',
    plan: CALLS,
    edits: [['crdt/window/window.ts', 'own: ownWitness - keep', 'own: ownWitness + keep']],
  },
  'any-witnesses': {
    bug: 'a restarted node frees the rights of a durableOnly counter although other nodes have restarted too',
    check: 'oversold',
    plan: { ...CREDIT, severity: 'crashes', partitions: 1, fsync: '1s', faults: ['reboot', 'snapshot'] },
    edits: [['store/data-types/escrow/witnesses.ts', 'recorded === hash ? since : []', 'since']],
  },
  'overlapping-grants': {
    bug: 'the decider grants a write while an earlier one to the same key is open',
    check: 'winner',
    plan: CONTEST,
    edits: [['sync/decisions/decider.ts', 'held.blockerOf(claims)', 'undefined']],
  },
  'minority-decides': {
    bug: 'one voter of three is a majority',
    check: 'winner',
    plan: CONTEST,
    edits: [['sync/decisions/consensus.ts', '2 * nodes.filter(counts).length', '4 * nodes.filter(counts).length']],
  },
  'abandoned-grant': {
    bug: 'the decider gives the write of a lost node up, instead of executing it',
    check: 'winner',
    plan: CONTEST,
    edits: [['sync/decisions/decider.ts', 'host.takeOver(redo, until)', 'true']],
  },
  'update-persists': {
    bug: 'an update removes the expiry of a document',
    check: 'documents',
    plan: CALLS,
    edits: [
      [
        'store/features/collections/collection.ts',
        'requested ?? this.#expiryToRewrite(key, ttl)',
        'requested ?? Number.MAX_SAFE_INTEGER',
      ],
    ],
  },
};
