/**
 * Known bugs of the replication protocol, which the simulator reintroduces to prove that its checks find them. In an
 * entry, `introduce` patches a process, `bias` selects the kind of simulated cluster that exposes the bug, and `from`
 * is the first seed to try. `hole` numbers the mistake in docs/internals/replication.md. Bugs of merging are in breaks.ts.
 *
 * A *frame* is a batch of changes that brings its receiver from the version vector `base` to `top`. It is *parked* in a
 * queue per peer until the receiver has the writes up to `base`. `selectJoint` returns how many frames of each queue
 * can be applied together; several bugs replace this function.
 */
import { Reader } from '../../base/bytes.js';
import { VersionVector } from '../../crdt/version-vector.js';
import type { Output } from '../../sync/events.js';
import { FRAME, NACK, readWant, WANT, writeWant } from '../../sync/wire/message.js';
import type { Break } from './break.js';
import type { Bias } from './plan.js';
import type { Process } from './process.js';
import type { Release } from './release.js';

/** Four nodes with some slow links, so that frames often arrive before the writes that they build on. */
const SLOW_LINKS: Bias = {
  types: ['set', 'register', 'counter'],
  faults: ['slow link', 'pause'],
  shape: 'mesh',
  nodes: 4,
};

/** Nodes that restart with old snapshots and write little, so that removals are dropped as early as possible. */
const RESTARTING = {
  faults: ['crash', 'stale snapshot'],
  shape: 'mesh',
  isBusy: true,
  writePercent: 10,
  faultPercent: 8,
  times: { maxGhosts: 1000, maxInFlight: 256, lateAfterMs: 200, parkMs: 200 },
} as const satisfies Partial<Bias>;

/** Returns an `introduce` function that rewrites each outgoing message. `change` returns undefined to drop it. */
function changingMessages(change: (bytes: Uint8Array) => Uint8Array | undefined): (process: Process) => void {
  return ({ replicator }) => {
    const outputs = replicator.outputs.bind(replicator);
    replicator.outputs = () =>
      outputs().flatMap((output): Output[] => {
        if (output.kind !== 'send') return [output];
        const bytes = change(output.bytes);
        return bytes === undefined ? [] : [{ ...output, bytes }];
      });
  };
}

/** Carries a peer's acknowledgements over its restarts, although the restarted peer may have lost those writes. */
function joinVectorsOfIncarnations({ replicator }: Process): void {
  const { members } = replicator.membership;
  const acknowledgedByNode = new Map<string, VersionVector>();
  const receive = replicator.receive.bind(replicator);
  replicator.receive = (link, bytes, now) => {
    receive(link, bytes, now);
    for (const { node, acknowledged } of members.others()) {
      const remembered = acknowledgedByNode.get(node) ?? new VersionVector();
      remembered.join(acknowledged);
      acknowledged.join(remembered);
      acknowledgedByNode.set(node, remembered);
    }
  };
}

/**
 * Drops tombstones (ghosts) before the journal has their removals. Two safeguards keep the journal from missing a
 * removal. Either is sufficient alone, so both must be disabled.
 */
function dropBeforeDisk(process: Process): void {
  const { replicator, release } = process;
  // 1. Garbage collection normally waits for the journal. Omit the argument that reports the journal's progress.
  const collect = replicator.collectGhosts.bind(replicator);
  replicator.collectGhosts = (now) => collect(now);
  // 2. The journal normally rewrites all cells if it has missed a removal. It detects that from `ghostFloor`, the
  // version vector of the dropped ghosts. Show it an empty `ghostFloor` once its checkpoint is complete.
  const journalWriter: Release['journalWriter'] = (store, options) => {
    const writer = release.journalWriter(store, options);
    const next = writer.next.bind(writer);
    writer.next = (now) => {
      const { ghostFloor } = store.replica;
      if (writer.isComplete) Object.assign(store.replica, { ghostFloor: new VersionVector() });
      const message = next(now);
      Object.assign(store.replica, { ghostFloor });
      return message;
    };
    return writer;
  };
  Object.assign(process, { release: { ...release, journalWriter } });
}

export const EXCHANGE_BREAKS: Readonly<Record<string, Break>> = {
  'drop-before-disk': {
    bug: 'removals are dropped from memory before the journal has them: a restart brings back what was removed',
    bias: { types: ['set', 'register'], faults: ['crash', 'old disk'], shape: 'mesh', isBusy: true },
    from: 15,
    introduce: dropBeforeDisk,
  },
  'forward-everything': {
    hole: 'H2',
    bug: 'every node requests all changes from every peer, so each change crosses the mesh several times',
    bias: { types: ['counter', 'window'], faults: [], shape: 'mesh', nodes: 5 },
    from: 3,
    introduce: changingMessages((bytes) => {
      if (bytes[0] !== WANT) return bytes;
      const r = new Reader(bytes);
      r.byte(); // Skip the type of the message.
      // A WANT message requests a peer to hold back all changes (`hold`) or some (`lazy`). Clear both requests.
      return writeWant({ version: readWant(r).version, hold: false, lazy: new Set() });
    }),
  },
  'never-apply-jointly': {
    hole: 'H3',
    bug: 'frames that wait for each other are neither applied together nor refused, so they wait for ever',
    bias: SLOW_LINKS,
    introduce(process) {
      process.replicator.receiver.applier.selectJoint = (queues) => queues.map(() => 0);
      // Also drop each NACK, with which a receiver would refuse a frame that was parked for too long.
      changingMessages((bytes) => (bytes[0] === NACK ? undefined : bytes))(process);
    },
  },
  'ignore-base': {
    hole: 'H3',
    bug: 'a frame is applied although the replica does not cover its base',
    bias: SLOW_LINKS,
    introduce({ replicator }) {
      replicator.receiver.applier.selectJoint = (queues) => queues.map((queue) => queue.length);
    },
  },
  'merge-one-by-one': {
    hole: 'H4',
    bug: 'frames that wait for each other are applied one after the other, so cells of the later ones count as removed',
    bias: SLOW_LINKS,
    from: 51,
    introduce({ store: { replica } }) {
      const apply = replica.apply.bind(replica);
      replica.apply = (frames) => {
        for (const frame of frames) apply([frame]);
      };
    },
  },
  'self-covering-frames': {
    hole: 'H5',
    bug: 'the changes that a parked frame contains count as covered, although changes before them are missing',
    bias: SLOW_LINKS,
    introduce({ replicator }) {
      // Begins with all frames, and drops each frame with an uncovered base, until no such frame is left. The bug is
      // that `cover` includes the top of each frame, so a frame can cover its own base.
      replicator.receiver.applier.selectJoint = (queues, vv) => {
        const taken = queues.map((queue) => queue.length);
        for (let isTruncated = true; isTruncated;) {
          isTruncated = false;
          const cover = vv.clone();
          const frames = queues.map((queue, i) => queue.slice(0, taken[i]));
          for (const { entries } of frames.flat()) for (const { actor, top } of entries) cover.raise(actor, top);
          for (const [i, queue] of frames.entries()) {
            const stuck = queue.findIndex(({ entries }) => entries.some(({ actor, base }) => base > cover.get(actor)));
            if (stuck === -1) continue;
            taken[i] = stuck;
            isTruncated = true;
          }
        }
        return taken;
      };
    },
  },
  'vector-of-ended-incarnation': {
    hole: 'H9',
    bug: 'the version vector of an ended incarnation counts for the next incarnation of the node',
    bias: { ...RESTARTING, types: ['set'], faultPercent: 3, isCongested: true },
    introduce: joinVectorsOfIncarnations,
  },
  'answer-with-empty-frames': {
    hole: 'H10',
    bug: 'every frame is answered with a frame, even without changes, so two nodes answer each other for ever',
    bias: { types: ['counter'], faults: [], shape: 'mesh' },
    from: 3,
    introduce({ replicator }) {
      const lastFrameByLink = new Map<number, Uint8Array>();
      const linksToAnswer = new Set<number>();
      const receive = replicator.receive.bind(replicator);
      replicator.receive = (link, bytes, now) => {
        receive(link, bytes, now);
        if (bytes[0] === FRAME) linksToAnswer.add(link);
      };
      const outputs = replicator.outputs.bind(replicator);
      replicator.outputs = () => {
        const all = outputs();
        for (const output of all)
          if (output.kind === 'send' && output.bytes[0] === FRAME) lastFrameByLink.set(output.link, output.bytes);
        for (const link of linksToAnswer) {
          const bytes = lastFrameByLink.get(link);
          if (bytes !== undefined) all.push({ kind: 'send', link, bytes });
        }
        linksToAnswer.clear();
        return all;
      };
    },
  },
};
