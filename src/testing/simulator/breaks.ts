/**
 * Known bugs that are reintroduced to prove that the simulator finds them; most are mistakes of naive replication
 * (H1 to H10 in docs/internals/replication.md). Each replaces methods of a simulated process from outside, so the code under test
 * contains no switches for them. In an entry, `introduce` patches a process, `bias` selects the kind of simulated
 * cluster that exposes the bug, and `from` is the first seed to try.
 *
 * An entry with `sameIncarnation` needs no patch: the simulator itself restarts nodes under their old identity.
 *
 * A *frame* is a batch of replicated changes, a *dot* identifies one write, and a *ghost* is a tombstone. The *ghost
 * floor* is a version vector that covers all dropped ghosts. A *full frame* has all cells of its sender, and so removes
 * the cells that it omits. In `merge`, each side has a state (`slots`, `head`) and a *context*, the version vector of
 * the writes that it has seen.
 */
import { Writer } from '../../base/bytes.js';
import { rowsOf } from '../../crdt/bounded/bounded.js';
import type { Crdt } from '../../crdt/crdt.js';
import { withGift, type Row, SIDES } from '../../crdt/bounded/escrow.js';
import { NO_SLOT } from '../../crdt/memory/slots.js';
import { VersionVector } from '../../crdt/version-vector.js';
import type { DecodedFrame } from '../../store/replica/frames/decoded-frame.js';
import type { Break } from './break.js';
import { EXCHANGE_BREAKS } from './exchange-breaks.js';
import type { Process } from './process.js';
import { TYPE_BREAKS } from './type-breaks.js';
import { PresenceIndex } from '../../store/data-types/shares/presence-index.js';

/** Returns an `introduce` function that passes each received frame through `change` before the replica applies it. */
function changingFrames(change: (frame: DecodedFrame) => DecodedFrame): (process: Process) => void {
  return ({ store: { replica } }) => {
    const apply = replica.apply.bind(replica);
    replica.apply = (frames) => apply(frames.map(change));
  };
}

/**
 * Returns an `introduce` function that overrides functions of the data type `name` (`*` for all types). The overrides
 * are active only while received frames are merged, so local writes use the correct code.
 */
function changingType(name: string, change: (type: Crdt) => Partial<Crdt>): (process: Process) => void {
  return ({ store: { replica } }) => {
    const apply = replica.apply.bind(replica);
    const typeOf = replica.type.bind(replica);
    const changedType = (cell: number): Crdt => {
      const type = typeOf(cell);
      return name === '*' || type.name === name ? { ...type, ...change(type) } : type;
    };
    replica.apply = (frames) => {
      replica.type = changedType;
      apply(frames);
      // Large frames are normally merged later. Merge them now, while the overrides are active.
      replica.finishMerging();
      replica.type = typeOf;
    };
  };
}

const OUTAGE = {
  faults: ['long absence'],
  shape: 'mesh',
  steps: 300,
  writePercent: 8,
  faultPercent: 3,
  times: { heartbeatMs: 30, maxGhosts: 0, scrubMs: Infinity },
} as const;

/** Without scrubs that would hide a bug, and without slices that only slow a world down. */
const PLAIN_TIMES = { scrubMs: Infinity, fragmentBytes: 10_000, sliceCells: 2000 } as const;

export const BREAKS: Readonly<Record<string, Break>> = {
  ...EXCHANGE_BREAKS,
  ...TYPE_BREAKS,
  'reuse-actor': {
    hole: 'H7',
    bug: 'a restarted node without data continues as the same incarnation, so dots identify two operations',
    sameIncarnation: true,
    introduce: () => {},
  },
  'reuse-actor-at-once': {
    hole: 'H7',
    bug: 'a restarted node reuses its earlier actor without asking the other nodes how many of its dots they have',
    bias: { types: ['counter'], faults: ['crash', 'old disk', 'stop'], shape: 'mesh' },
    from: 655,
    introduce: ({ replicator, store: { replica } }) => {
      replicator.actorReuse.tick = () => {
        const { actors, node, vv } = replica;
        // Find an earlier actor of this node that has writes. Skip actor 0, which this process created itself.
        const earlier = vv.dots.findIndex((dot, actor) => actor > 0 && dot > 0 && actors.get(actor).node === node);
        if (earlier > 0 && replica.hasNoWrites && replicator.membership.own.state === 'joining')
          replica.reuseActor(earlier);
      };
    },
  },
  'reuse-snapshot': {
    hole: 'H7',
    bug: 'a node restored from an old snapshot continues as the same incarnation, and issues dots again',
    sameIncarnation: true,
    bias: { types: ['counter', 'set', 'register'], faults: ['crash', 'stale snapshot'], shape: 'mesh' },
    introduce: () => {},
  },
  'drop-ghost-floor': {
    hole: 'H8',
    bug: 'the receiver of a full frame does not adopt its ghost floor, so it cannot forward the removals below it',
    bias: {
      types: ['set'],
      faults: ['cut'],
      shape: 'line',
      faultPercent: 5,
      writePercent: 15,
      steps: 200,
      times: { ...PLAIN_TIMES, heartbeatMs: 10, maxGhosts: 0, keepMs: 50 },
    },
    from: 24,
    introduce: changingFrames((frame) => ({ ...frame, ghostFloor: new VersionVector() })),
  },
  'full-as-delta': {
    hole: 'H8',
    bug: 'cells that a full frame omits are kept, so removed data returns',
    bias: { types: ['set', 'register'], faults: ['crash', 'cut', 'break'], shape: 'mesh' },
    from: 650,
    introduce: changingFrames((frame) => ({ ...frame, removesOmitted: false })),
  },
  'forward-visible-changes': {
    hole: 'H1',
    bug: 'a cell is forwarded only if its visible value changed, so removals of elements that never arrived stop here',
    bias: {
      types: ['set'],
      faults: ['slow link', 'pause'],
      shape: 'ring',
      nodes: 4,
      faultPercent: 10,
      writePercent: 40,
      steps: 100,
      times: PLAIN_TIMES,
    },
    from: 14,
    introduce: changingType('*', (type) => ({
      merge(slots, head, localContext, otherSlots, otherHead, otherContext) {
        const before = new Writer();
        type.canonical(slots, head, before);
        const merged = type.merge(slots, head, localContext, otherSlots, otherHead, otherContext);
        const after = new Writer();
        type.canonical(slots, merged, after);
        // The store forwards a merged cell to other peers only if `hasNewDots` is set.
        slots.hasNewDots = String(before.finish()) !== String(after.finish());
        return merged;
      },
    })),
  },
  'keep-deleted-objects': {
    bug: 'a log or sketch keeps what the other side has deleted, if that side has dropped the ghost and used the name again',
    bias: {
      types: ['log', 'unique', 'top', 'quantiles'],
      faults: ['cut', 'break'],
      shape: 'mesh',
      isBusy: true,
    },
    from: 196,
    introduce: changingType('*', (type) => ({
      // With an empty context, the sender seems to have seen no writes, so data that it lacks is never removed.
      merge: (slots, head, localContext, otherSlots, otherHead) =>
        type.merge(slots, head, localContext, otherSlots, otherHead, new VersionVector()),
    })),
  },
  'revive-dropped-docs': {
    bug: 'a node that has dropped the ghost of a doc accepts the deleted updates again',
    bias: {
      types: ['doc'],
      faults: ['cut', 'break'],
      shape: 'mesh',
      nodes: 2,
      writePercent: 15,
      faultPercent: 8,
      times: { maxGhosts: 0, heartbeatMs: 1 },
    },
    introduce: changingType('doc', (type) => ({
      // If there is no local state, pretend to have seen no writes, so that the deleted updates look new.
      merge: (slots, head, localContext, ...other) =>
        type.merge(slots, head, head === NO_SLOT ? new VersionVector() : localContext, ...other),
    })),
  },
  'split-frames': {
    hole: 'H6',
    bug: 'the cells of a frame are applied one by one, each under the version vector of the whole frame',
    introduce: ({ store: { replica } }) => {
      const apply = replica.apply.bind(replica);
      replica.apply = (frames) => {
        for (const frame of frames) {
          if (frame.removesOmitted || frame.cells.length < 2) apply([frame]);
          else
            frame.cells.forEach((cell, i) => apply([{ ...frame, cells: [cell], heads: [frame.heads[i] as number] }]));
        }
      };
    },
  },
  'collect-at-once': {
    hole: 'H9',
    bug: 'removals are dropped before the other members have them',
    from: 91,
    introduce: ({ store: { replica } }) => {
      const { ghosts, vv } = replica;
      const collect = ghosts.collect.bind(ghosts);
      // Pass the local version vector for both arguments, as if all members had every local removal.
      ghosts.collect = () => collect(vv, vv);
    },
  },
  'collect-in-transfer': {
    bug: 'a ghost is dropped although a bulk transfer has sent its cell, whose old state then undoes a later write',
    bias: {
      types: ['map'],
      faults: ['stall in a transfer'],
      shape: 'mesh',
      nodes: 4,
      steps: 300,
      writePercent: 30,
      faultPercent: 20,
      times: {
        sliceCells: 1,
        lightCells: 1,
        fragmentBytes: 10_000,
        lateAfterMs: 20,
        heartbeatMs: 10,
        maxInFlight: 256,
        scrubMs: Infinity,
      },
    },
    from: 53,
    introduce: ({ store: { host } }) => {
      host.transfers = { ...host.transfers, isInTransfer: () => false };
    },
  },
  'collect-unstable': {
    bug: 'the base of a counter reset is dropped once the connected peers have it, although other members lack it',
    bias: {
      types: ['counter'],
      faults: ['cut'],
      shape: 'mesh',
      faultPercent: 15,
      writePercent: 25,
      steps: 150,
      times: { ...PLAIN_TIMES, heartbeatMs: 10, maxGhosts: 0 },
    },
    from: 6,
    introduce: ({ store: { replica } }) => {
      const { ghosts } = replica;
      const collect = ghosts.collect.bind(ghosts);
      // The second argument should be the stricter vector `stable`: the removals that all members have.
      ghosts.collect = (seen) => collect(seen, seen);
    },
  },
  'expire-known-keys': {
    bug: 'an expired key is removed without waiting for an absent member that knows it',
    bias: { ...OUTAGE, types: ['counter', 'expiry'] },
    introduce: ({ store: { replica } }) => {
      replica.keyBirths.periodOf = () => Number.MAX_SAFE_INTEGER;
    },
  },
  'ignore-third-nodes': {
    bug: 'a key counts as unknown to an absent member, although a third node has passed it on',
    bias: { ...OUTAGE, types: ['counter', 'expiry'], faults: ['long absence', 'cut'], writePercent: 4 },
    from: 40,
    introduce: ({ store: { replica } }) => {
      const { keyBirths } = replica;
      const begin = keyBirths.beginPeriod.bind(keyBirths);
      keyBirths.beginPeriod = () => Math.min(begin(), 1);
    },
  },
  'drop-sums-of-absent': {
    bug: 'the reset of a sum is dropped although an absent member has contributed to the sum',
    bias: { ...OUTAGE, types: ['counter', 'sorted'] },
    from: 41,
    introduce: ({ store: { replica } }) => {
      const { ghosts, vv } = replica;
      const collect = ghosts.collect.bind(ghosts);
      ghosts.collect = (seen, stable, limit, exemptions) =>
        collect(seen, stable, limit, { ...exemptions, settled: new Map(vv.dots.map((_, actor) => [actor, vv])) });
    },
  },
  'keep-only-winner': {
    bug: 'a register keeps only the winner of concurrent writes, so removing the winner also removes the others',
    from: 9,
    introduce: changingType('register', (type) => ({
      merge(slots, head, localContext, otherSlots, otherHead, otherContext) {
        const merged = type.merge(slots, head, localContext, otherSlots, otherHead, otherContext);
        // Keep the first live write in the chain of slots, and remove the others by setting their value to 0.
        let hasWinner = false;
        for (let slot = merged; slot !== NO_SLOT; slot = slots.next(slot)) {
          if (slots.value(slot) === 0) continue;
          if (hasWinner) slots.setValue(slot, 0);
          hasWinner = true;
        }
        return merged;
      },
    })),
  },
  'additive-merge': {
    bug: 'the sums of a counter are added instead of replaced, so repeated frames count twice',
    from: 39,
    introduce: changingType('counter', (type) => ({
      merge(slots, head, localContext, otherSlots, otherHead, otherContext) {
        const merged = type.merge(slots, head, localContext, otherSlots, otherHead, otherContext);
        for (let slot = otherHead; slot !== NO_SLOT; slot = otherSlots.next(slot)) {
          const mine = slots.find(head, otherSlots.actor(slot));
          if (mine !== NO_SLOT && slots.dot(mine) === otherSlots.dot(slot))
            slots.setValue(mine, slots.value(mine) + otherSlots.value(slot));
        }
        return merged;
      },
    })),
  },
  'add-rights-twice': {
    bug: 'rights received from a node are added to the earlier ones, although the frame contains their total',
    bias: { types: ['bounded'], faults: ['cut', 'slow link'], shape: 'mesh', isBusy: true },
    from: 3,
    introduce: changingType('bounded', (type) => ({
      merge(slots, head, localContext, otherSlots, otherHead, otherContext) {
        const before = new Map(rowsOf(slots, head));
        const merged = type.merge(slots, head, localContext, otherSlots, otherHead, otherContext);
        const rows = rowsOf(slots, merged) as Map<number, Row>;
        for (const [actor, row] of rows) {
          const known = before.get(actor);
          if (known === undefined || known === row) continue;
          // The merge has replaced this actor's row. Add rights that the old row had given away a second time.
          for (const side of SIDES)
            for (const [to, n] of known[side].given) rows.set(actor, withGift(row, side, to, n, /* ownRights */ n));
        }
        return merged;
      },
    })),
  },
  'ghosts-for-ever': {
    bug: 'presence members of ended incarnations are hidden but never removed',
    bias: { types: ['presence'], faults: ['crash', 'cut', 'slow link'], shape: 'mesh' },
    from: 4,
    introduce: ({ store: { replica } }) => {
      // No node considers itself responsible for the cleanup after an ended incarnation.
      replica.cluster.isSelfOrHeirOf = () => false;
    },
  },
  'count-hidden-members': {
    bug: 'presence members of a node that is down are still counted',
    bias: { types: ['presence'], faults: ['cut', 'pause'], shape: 'mesh' },
    introduce: ({ store: { replica } }) => {
      // Make the cached list of visible members always look up to date, so that it is never recomputed.
      replica.parts.of(PresenceIndex).seenAt.get = () => replica.actors.visibilityVersion;
    },
  },
  'ignore-leaving': {
    bug: 'the announcement that a node leaves does not refute a suspicion, so nodes without a connection to it count it as down',
    bias: { types: ['counter'], faults: ['leave'], shape: 'line', writePercent: 5, faultPercent: 15 },
    from: 487,
    introduce: ({ replicator: { membership } }) => {
      const { members } = membership;
      const update = members.update.bind(members);
      members.update = (row, now) =>
        row.state === 'leaving' && members.get(row.node)?.incarnation === row.incarnation
          ? undefined
          : update(row, now);
    },
  },
  'no-rollback': {
    bug: 'the writes of a transaction that throws are kept',
    from: 7,
    introduce: ({ store }) => {
      store.transaction = (work) => work(store) as never;
    },
  },
};

/** Finds a bug by its name. For the number of a hole, such as `H7`, returns the first bug with that `hole`. */
export function breakNamed(name: string): Break | undefined {
  return BREAKS[name] ?? Object.values(BREAKS).find(({ hole }) => hole === name.toUpperCase());
}
