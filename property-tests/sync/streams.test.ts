/**
 * Replays recorded messages with changes to the node that received them.
 *
 * If messages are lost, repeated, delayed or reordered, the node must have exactly the state that its version vector claims. If
 * messages are also damaged, their content is arbitrary. The node must then stay consistent, use no more memory than the messages
 * justify, close links only with a code, and still converge with a correct peer.
 *
 * STREAMS sets the number of streams, SEED the first one; a failure names the values that repeat it.
 */
import { zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { Reader, Writer } from '../../src/base/bytes.js';
import { isErrorCode } from '../../src/base/error.js';
import { joinDotsInto } from '../../src/crdt/merge/chain.js';
import { MAX_DOT } from '../../src/base/limits.js';
import { VersionVector } from '../../src/crdt/version-vector.js';
import type { Engine } from '../../src/store/engine.js';
import * as wire from '../../src/sync/wire/message.js';
import { Random } from '../../src/testing/random.js';
import { Lab, type LabNode } from '../../test/sync/lab.js';
import { extent, SOAK } from '../runs.js';
import {
  BEGIN_MS,
  contentsOf,
  type Moment,
  newReceiver,
  recordSession,
  type Session,
  STEP_MS,
  writeOwn,
} from './session.js';

const STREAMS = Number(process.env['STREAMS'] ?? extent(30, 500) * SOAK);
const FIRST = Number(process.env['SEED'] ?? 1);

const SESSIONS = Array.from({ length: 24 }, (_, i): Session => {
  const random = Random.seeded(i);
  return recordSession(random, {
    sender: random.pick(['a', 'z']),
    sliceCells: random.pick([3, 2000]),
    fragmentBytes: random.pick([100, 10_000]),
    lost: random.chance(50),
    corrupt: random.chance(50),
  });
});
const EVERYTHING = SESSIONS.flatMap(({ moments }) => moments.flatMap(({ messages }) => messages));

/** The messages of each moment. */
type Stream = Uint8Array[][];

/** Loses, repeats, delays or reorders one message, within the same connection. */
function disorder(random: Random, { moments }: Session, stream: Stream): void {
  const at = random.below(stream.length);
  const next = moments.findIndex(({ links }, i) => links && i > at);
  const last = next === -1 ? stream.length - 1 : next - 1;
  const here = stream[at] as Uint8Array[];
  const i = random.below(Math.max(1, here.length));
  const message = here[i];
  if (message === undefined) return;
  switch (random.below(5)) {
    case 0:
      here.splice(i, 1);
      return;
    case 1:
      here.splice(i, 0, message);
      return;
    case 2:
      stream[random.between(at, last)]?.push(message);
      return;
    case 3:
      here.splice(i, 1);
      here.splice(random.below(here.length + 1), 0, message);
      return;
    default:
      here.splice(i, 1);
      stream[random.between(at, Math.min(last, at + 4))]?.push(message);
  }
}

/** Damages or replaces one message. */
function damage(random: Random, stream: Stream): void {
  const here = stream[random.below(stream.length)] as Uint8Array[];
  const i = random.below(Math.max(1, here.length));
  here.splice(i, random.below(2), damaged(random, here[i] ?? random.pick(EVERYTHING)));
}

function damaged(random: Random, message: Uint8Array): Uint8Array {
  const inner = random.chance(80) ? inflated(message) : undefined;
  if (inner !== undefined) return compressed(random, damaged(random, inner));
  const bytes = [...message];
  const at = random.below(Math.max(1, bytes.length));
  switch (random.below(9)) {
    case 7:
    case 8:
      return withExtreme(random, message, at);
    case 0:
      bytes[at] = (bytes[at] ?? 0) ^ (1 << random.below(8));
      break;
    case 1:
      bytes.length = at;
      break;
    case 2:
      bytes[at] = random.pick([0, 1, 127, 128, 255]);
      break;
    case 3:
      bytes.splice(at, random.below(4), ...Array.from({ length: random.below(4) }, () => random.below(256)));
      break;
    case 4:
      bytes.splice(at, bytes.length, ...random.pick(EVERYTHING).slice(at));
      break;
    case 5:
      return compressed(random, message);
    default:
      return Uint8Array.from({ length: random.below(60) }, () => random.below(256));
  }
  return Uint8Array.from(bytes);
}

const EXTREMES = [0, 1, 127, 128, 2 ** 20, 2 ** 31, 2 ** 32, MAX_DOT, MAX_DOT + 1, Number.MAX_SAFE_INTEGER];

/** Replaces the number that contains the byte at this position by an extreme one. */
function withExtreme(random: Random, message: Uint8Array, at: number): Uint8Array {
  let begin = Math.max(1, at);
  while (begin > 1 && (message[begin - 1] ?? 0) >= 128) begin--;
  let end = begin;
  while ((message[end] ?? 0) >= 128) end++;
  const w = new Writer();
  w.rest(message.subarray(0, begin));
  w.uint(random.pick(EXTREMES));
  w.rest(message.subarray(end + 1));
  return w.finish();
}

/** Returns the content of a compressed message, if it can be inflated. */
function inflated(message: Uint8Array): Uint8Array | undefined {
  if (message[0] !== wire.ZSTD) return undefined;
  try {
    const r = new Reader(message);
    r.byte();
    r.uint();
    return zstdDecompressSync(r.rest());
  } catch {
    return undefined;
  }
}

function compressed(random: Random, message: Uint8Array): Uint8Array {
  const w = new Writer();
  w.byte(wire.ZSTD);
  w.uint(random.chance(90) ? message.length : random.below(2 * message.length + 1));
  w.rest(zstdCompressSync(message));
  return w.finish();
}

/** The receiver, and a replay of the sender's side. */
class Replay {
  readonly lab = new Lab();
  readonly node: LabNode;
  readonly #session: Session;
  readonly #sender: number;
  #link = 1000;
  #open = false;
  #seen = -1;
  received = 0;

  constructor(session: Session) {
    this.#session = session;
    this.node = newReceiver(this.lab, session.options);
    this.lab.now = BEGIN_MS;
    this.#sender = this.node.store.replica.actors.intern(session.sender, 1);
  }

  /** @param intact whether no message was damaged, whatever the order */
  run(stream: Stream, intact: boolean): void {
    const { lab, node } = this;
    for (const [i, { links, writes }] of this.#session.moments.entries()) {
      if (links) this.#relink();
      if (writes) writeOwn(node.store);
      lab.now += STEP_MS;
      node.replicator.tick(lab.now);
      this.#processOutputs();
      for (const bytes of stream[i] as Uint8Array[]) this.#receive(bytes, intact);
      node.store.replica.runDeferredWork(5);
      node.replicator.advance(lab.now);
      node.store.notifyWatchers();
      node.replicator.collectGhosts(lab.now);
      if (intact) this.#checkContents();
    }
  }

  #receive(bytes: Uint8Array, intact: boolean): void {
    if (!this.#open && intact) return;
    // A sender whose link was closed dials again and continues.
    if (!this.#open && bytes[0] !== wire.HELLO) {
      this.#relink();
      for (const message of (this.#session.moments[0] as Moment).messages.slice(0, 2))
        this.node.replicator.receive(this.#link, message, this.lab.now);
    }
    this.received += bytes.length;
    const own = this.node.store.dot;
    this.node.replicator.receive(this.#link, bytes, this.lab.now);
    if (this.node.store.dot !== own) throw new Error('a message caused a write of the receiver');
    if (intact) this.#checkContents();
    this.#processOutputs();
  }

  #relink(): void {
    const { node, lab } = this;
    if (this.#open) node.replicator.closed(this.#link, lab.now);
    this.#open = true;
    node.replicator.open(++this.#link, false, lab.now);
  }

  #processOutputs(): void {
    for (const output of this.node.replicator.outputs()) {
      if (output.kind !== 'close') continue;
      if (output.code === 'INTERNAL_ERROR') throw new Error(output.message);
      if (!isErrorCode(output.code)) throw new Error(`closed without a code: ${output.message}`);
      if (output.link === this.#link) this.#open = false;
    }
  }

  /** Checks that the state matches the version vector. */
  #checkContents(): void {
    const { replica } = this.node.store;
    const dot = replica.vv.get(this.#sender);
    if (dot === this.#seen) return;
    this.#seen = dot;
    replica.finishMerging();
    const expected = this.#session.contents.get(dot);
    if (expected === undefined) throw new Error(`the version vector is at ${dot}, inside a transaction`);
    if (expected !== contentsOf(this.node.store)) throw new Error(`the version vector is at ${dot}, the state is not`);
  }

  /** Checks that the store is consistent, and not larger than the messages justify. */
  checkConsistency(before: number): void {
    const { store } = this.node;
    const { replica } = store;
    replica.finishMerging();
    const mods = new VersionVector();
    replica.cells.forEach((cell) => joinDotsInto(replica.slots, replica.cells.head(cell), mods));
    if (!replica.vv.covers(mods)) throw new Error('a cell has a dot above the version vector');
    if (store.keys().length !== store.size) throw new Error(`${store.keys().length} keys, counted as ${store.size}`);
    if (!/^[0-9a-f]+$/.test(store.digest())) throw new Error('the digest is not a number');
    if (replica.cells.end > 100 + this.received / 3) throw new Error(`too many cells: ${replica.cells.end}`);
    if (replica.actors.size > 10 + this.received / 3) throw new Error(`too many actors: ${replica.actors.size}`);
    if (store.bytes > before + 100 * this.received + (1 << 20))
      throw new Error(`too much memory: ${store.bytes} bytes`);
  }

  /** Checks that the node converges with a correct peer, unless a message has ended its incarnation. */
  checkConvergence(): void {
    const { node, lab } = this;
    const { membership } = node.replicator;
    if (membership.own.state !== 'alive' || membership.rejection !== undefined) return;
    const correct = lab.start('correct', this.#session.options);
    correct.store.increment('correct');
    lab.link(correct, node);
    lab.run(400);
    if (this.node.store.counter('correct').value() !== 1) throw new Error('the write of a correct node did not arrive');
    if (correct.store.digest() !== node.store.digest()) throw new Error('the node differs from a correct node');
  }
}

/** Replays the stream with this number. */
function replay(number: number): void {
  const random = Random.seeded(number);
  const session = random.pick(SESSIONS);
  const stream = session.moments.map(({ messages }) => [...messages]);
  const intact = random.chance(40);
  for (let left = random.below(6); left > 0; left--) disorder(random, session, stream);
  if (!intact) for (let left = random.between(1, 5); left > 0; left--) damage(random, stream);
  const run = new Replay(session);
  const before = storeBytes(run.node.store);
  run.run(stream, intact);
  run.checkConsistency(before);
  if (number % 20 === 0) run.checkConvergence();
}

function storeBytes({ bytes }: Engine): number {
  return bytes;
}

/** Returns the first failure, with the command that repeats it. */
function firstFailure(): string | undefined {
  for (let number = FIRST; number < FIRST + STREAMS; number++) {
    try {
      replay(number);
    } catch (error) {
      return `STREAMS=1 SEED=${number}: ${(error as Error).stack}`;
    }
  }
  return undefined;
}

describe('a recorded stream of messages', () => {
  it('contains every kind of message', () => {
    const kinds = new Set(EVERYTHING.map((bytes) => bytes[0]));
    // No message has the number 15.
    const kindsUpTo17 = Array.from({ length: 17 }, (_, i) => i + 1).filter((kind) => kind !== 15);
    expect(kinds.delete(wire.ZSTD)).toBe(true);
    expect([...kinds].sort((a = 0, b = 0) => a - b)).toEqual(kindsUpTo17);
  });

  it('is accepted completely if it is unchanged', () => {
    for (const session of SESSIONS) {
      const replayed = new Replay(session);
      replayed.run(
        session.moments.map(({ messages }) => [...messages]),
        true,
      );
      expect(replayed.node.closed).toEqual([]);
    }
  });

  it(
    'causes no exceptions and no inconsistent state if messages are reordered or damaged',
    () => {
      expect(firstFailure()).toBeUndefined();
    },
    600_000 * SOAK,
  );
});
