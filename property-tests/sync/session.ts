/**
 * Records all messages that one node sends to another during a session which contains every kind of message. Tests replay the
 * recording, unchanged or damaged, to a node in the same initial state as the receiver.
 */
import { cellDigest } from '../../src/store/replica/digests/digest.js';
import type { Engine } from '../../src/store/engine.js';
import { Zstandard } from '../../src/node/cluster/peers/zstandard.js';
import { testIdentity } from '../../src/testing/identity.js';
import type { Random } from '../../src/testing/random.js';
import type { ReplicatorOptions } from '../../src/sync/options.js';
import { Corruption } from '../../test/sync/corruption.js';
import { Lab, type LabNode } from '../../test/sync/lab.js';

/** One step of ten milliseconds. */
export interface Moment {
  /** A new link is opened. */
  readonly links: boolean;
  /** The receiver makes writes of its own. */
  readonly writes: boolean;
  readonly messages: readonly Uint8Array[];
}

export interface Session {
  readonly options: Partial<ReplicatorOptions>;
  readonly moments: readonly Moment[];
  readonly sender: string;
  /** For each dot of the sender, the contents of a store that has received everything up to it (`contentsOf`). */
  readonly contents: ReadonlyMap<number, string>;
}

export interface Drawn {
  /** The node with the smaller name starts comparisons. */
  readonly sender: 'a' | 'z';
  readonly sliceCells: number;
  readonly fragmentBytes: number;
  /** The link breaks in the middle of the session and returns. */
  readonly lost: boolean;
  /** The receiver loses a cell from memory, which the next comparison finds. */
  readonly corrupt: boolean;
}

const MOMENTS = 40;
export const STEP_MS = 10;
/** Start of the session. */
export const BEGIN_MS = 100;

/** Returns the receiver in its state before the first link. */
export function newReceiver(lab: Lab, options: Partial<ReplicatorOptions>): LabNode {
  lab.now = 0;
  // With a constant challenge, a recorded proof of identity is valid for each new receiver.
  const identity = { ...testIdentity('receiver'), challenge: () => 'always the same' };
  const node = lab.start('receiver', { ...options, identity });
  const { store } = node;
  store.increment('calls', 5);
  store.set('agents').add('ann');
  store.set('agents').add('bob');
  store.register('mood').set('good');
  store.log('events', { cap: 3 }).append('begun');
  // The speaker has received all of this from the process whose place this one takes.
  store.replica.sentDot = store.dot;
  return node;
}

/** Runs a session with random writes and returns its recording. */
export function recordSession(
  random: Random,
  { sender: name, sliceCells, fragmentBytes, lost, corrupt }: Drawn,
): Session {
  const options: Partial<ReplicatorOptions> = {
    sliceCells,
    fragmentBytes,
    lateAfterMs: 40,
    parkMs: 60,
    heartbeatMs: 20,
    scrubMs: 30,
    compression: new Zstandard(true),
  };
  const lab = new Lab();
  const before = newReceiver(lab, options);
  const sender = lab.start(name, options);
  // The sender gets all initial data of the receiver, so that the recording contains only its own writes.
  lab.link(sender, before);
  lab.run(BEGIN_MS);
  lab.kill(before);
  const receiver = newReceiver(lab, options);
  lab.now = BEGIN_MS;
  const contents = new Map([[0, contentsOf(sender.store)]]);
  const moments: { links: boolean; writes: boolean; messages: Uint8Array[] }[] = [];
  lab.onMessage = (to, bytes) => to === receiver && void moments.at(-1)?.messages.push(bytes.slice());
  for (let i = 0; i < MOMENTS; i++) {
    const links = i === 0 || (lost && i === MOMENTS / 2);
    const writes = i === 14 || i === 16 || i === 19;
    moments.push({ links, writes, messages: [] });
    if (links) {
      lab.cut(sender, receiver);
      lab.link(sender, receiver);
    }
    for (let n = i < 30 ? random.below(4) : 0; n > 0; n--) {
      write(random, sender.store);
      contents.set(sender.store.dot, contentsOf(sender.store));
    }
    if (i % 10 === 5) sender.replicator.barriers.begin();
    if (i === 12) receiver.replicator.barriers.begin();
    // Messages of the receiver are lost, so the sender refuses the following ones.
    if (i === 14 || i === 15) lab.hold(receiver, sender, i === 14);
    if (writes) writeOwn(receiver.store);
    if (corrupt && i === 32) {
      const memory = new Corruption(receiver.store);
      memory.dropState(memory.cell('register', 'mood'));
    }
    if (i === MOMENTS - 1) sender.replicator.stop(lab.now);
    lab.run(STEP_MS);
    if (i === 14) lab.waiting(receiver, sender).length = 0;
  }
  return { options, moments, sender: name, contents };
}

const OWN = 'own ';

/** Makes the receiver's own writes, enough for a frame in slices. */
export function writeOwn(store: Engine): void {
  for (let i = 0; i < 12; i++) store.increment(`${OWN}${i}`);
}

/** Returns a digest of all cells except those of `writeOwn`. */
export function contentsOf({ replica }: Engine): string {
  const { cells } = replica;
  const sum = { high: 0, low: 0 };
  cells.forEach((cell) => {
    if (cells.name(cell).startsWith(OWN)) return;
    const { high, low } = cellDigest(replica, cell);
    sum.high ^= high;
    sum.low ^= low;
  });
  return `${sum.high} ${sum.low}`;
}

function write(random: Random, store: Engine): void {
  const element = `e${random.below(4)}`;
  switch (random.below(8)) {
    case 0:
      return store.increment('calls', random.between(-3, 9));
    case 1:
      return store.counter(`c${random.below(20)}`).reset();
    case 2:
      return store.set('agents').add(element);
    case 3:
      return store.set('agents').delete(element);
    case 4:
      return store.register(`r${random.below(3)}`).set({ text: 'x'.repeat(random.below(700)), element });
    case 5:
      return store.log('events', { cap: 3 }).append(element);
    case 6:
      return store.window('calls per second', { bucket: 1000 }).add(random.between(1, 5));
    default:
      return store.transaction(() => {
        for (let i = random.between(1, 12); i > 0; i--) store.increment(`c${random.below(20)}`);
        store.gauge('busy').set(random.below(9));
      });
  }
}
