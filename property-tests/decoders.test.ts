import { describe, expect, it } from 'vitest';
import { ActorTable } from '../src/base/actor.js';
import { Reader, Writer } from '../src/base/bytes.js';
import { MerganserError } from '../src/base/error.js';
import { Slots } from '../src/crdt/memory/slots.js';
import { VersionVector } from '../src/crdt/version-vector.js';
import { type ChannelItem, readItems, writeItem } from '../src/sync/partitions/channel-message.js';
import { Channels } from '../src/sync/partitions/channels.js';
import { HEARTBEAT } from '../src/sync/wire/message.js';
import { Random } from '../src/testing/random.js';
import type { Subject } from '../src/testing/subject.js';
import { SUBJECTS } from '../src/testing/subjects.js';
import { extent, SOAK } from './runs.js';

/** Number of cases for each type, and the first seed. */
const CASES = Number(process.env['FUZZ'] ?? extent(100, 3_000) * SOAK);
const FIRST = Number(process.env['FUZZ_FIRST'] ?? 1);
/** Far more than the cases take. */
const TIMEOUT_MS = 30_000 + 20 * CASES;
const NOTHING = new VersionVector();
/** Both sides number these nodes alike; the first is the reader's own. */
const NODES = ['here', 'x', 'y', 'z'];

/** Encodes a state that random operations produced. */
function bytesOf(subject: Subject<unknown>, random: Random): Uint8Array {
  const actors = new ActorTable();
  for (const node of NODES) actors.intern(node, 1);
  const slots = new Slots(actors);
  const vv = new VersionVector();
  let head = 0;
  for (let i = random.between(0, 12); i > 0; i--) {
    const self = actors.intern(random.pick(NODES.slice(1)), 1);
    const dot = vv.get(self) + 1;
    const after = subject.perform(slots, head, self, dot, subject.draw(random));
    if (after === undefined) continue;
    head = after;
    vv.set(self, dot);
  }
  const w = new Writer();
  subject.crdt.write(slots, head, w, vv, undefined);
  return w.finish();
}

function damaged(bytes: Uint8Array, random: Random): Uint8Array {
  const what = random.below(4);
  if (what === 0) return Uint8Array.from({ length: random.below(30) }, () => random.below(256));
  if (what === 1) return bytes.slice(0, random.below(bytes.length + 1));
  const changed = Uint8Array.from(bytes);
  for (let i = random.between(1, 3); i > 0 && changed.length > 0; i--) {
    const at = random.below(changed.length);
    // Flip a bit, or write a byte that can begin a very large length.
    changed[at] = what === 2 ? (changed[at] as number) ^ (1 << random.below(8)) : 255;
  }
  return changed;
}

/** Decodes a state as if a peer had sent it, merges it and reads the result. Returns false if the decoder refuses the bytes. */
function isAccepted(subject: Subject<unknown>, bytes: Uint8Array): boolean {
  const { crdt } = subject;
  const actors = new ActorTable();
  for (const node of NODES) actors.intern(node, 1);
  const top = new VersionVector([20, 20, 20, 20]);
  const actor = (wire: number): number => {
    if (wire < 4) return wire;
    throw new MerganserError('MALFORMED_MESSAGE', `actor ${wire} was not defined`);
  };
  const staging = new Slots(actors);
  let other: number;
  try {
    other = crdt.read(staging, new Reader(bytes), { actor, top });
  } catch (error) {
    if (error instanceof MerganserError) return false;
    throw error;
  }
  const slots = new Slots(actors);
  const head = crdt.merge(slots, 0, NOTHING, staging, other, top);
  subject.value(slots, head);
  crdt.canonical(slots, head, new Writer());
  const again = crdt.merge(slots, head, top, staging, other, top);
  crdt.free(slots, crdt.forget(slots, again, top));
  return true;
}

/** Runs one case. Returns whether the decoder refused the damaged bytes. */
function refusesDamage(subject: Subject<unknown>, seed: number): boolean {
  const random = Random.seeded(seed);
  const bytes = bytesOf(subject, random);
  try {
    expect(isAccepted(subject, bytes)).toBe(true);
    return !isAccepted(subject, damaged(bytes, random));
  } catch (cause) {
    throw new Error(`to run this case again: FUZZ_FIRST=${seed} FUZZ=1`, { cause });
  }
}

describe.each(Object.entries(SUBJECTS))('the decoder of a %s', (_name, subject) => {
  it(
    'accepts valid states, refuses malformed ones with a code, and never throws another error',
    () => {
      let refused = 0;
      for (let seed = FIRST; seed < FIRST + CASES; seed++) if (refusesDamage(subject, seed)) refused++;
      expect(refused).toBeGreaterThan(CASES / 10);
    },
    TIMEOUT_MS,
  );
});

function anItem(random: Random): ChannelItem {
  const [channel, partition, request] = [random.below(3), random.below(3), random.below(2 ** 32)];
  const bytes = Uint8Array.from({ length: random.below(50) }, (_, i) => (i === 0 ? HEARTBEAT : random.below(256)));
  return random.pick<ChannelItem>([
    { kind: 'open', channel, partition },
    { kind: 'knock', partition },
    { kind: 'data', channel, bytes },
    { kind: 'close', channel },
    { kind: 'beat', wall: request },
    { kind: 'save', request, partition, token: `é${request}` },
    { kind: 'saved', request },
  ]);
}

function nothing(): void {}

/** Runs one case. The channels must take all items that the decoder accepts, because their errors end the process. */
function refusesDamagedItems(seed: number): boolean {
  const random = Random.seeded(seed);
  let items = Array.from({ length: random.between(1, 12) }, () => anItem(random));
  const w = new Writer();
  for (const item of items) writeItem(w, item);
  const bytes = w.finish();
  expect(readItems(new Reader(bytes))).toEqual(items);
  try {
    items = readItems(new Reader(damaged(bytes, random)));
  } catch (error) {
    if (error instanceof MerganserError) return true;
    throw error;
  }
  const end = { dot: 0, opened: nothing, received: nothing, closed: nothing };
  const host = { endOf: () => end, send: nothing, flushSoon: nothing, rttMs: () => 0, received: nothing };
  const channels = new Channels(random.pick(['a', 'c']), 'b', host);
  items.forEach((item, now) => channels.receive(item, now));
  return false;
}

describe('the decoder of CHANNELS', () => {
  it(
    'accepts valid items, refuses malformed ones with a code, and never throws another error',
    () => {
      let refused = 0;
      for (let seed = FIRST; seed < FIRST + CASES; seed++)
        expect(() => (refused += Number(refusesDamagedItems(seed))), `FUZZ_FIRST=${seed} FUZZ=1`).not.toThrow();
      expect(refused).toBeGreaterThan(CASES / 10);
    },
    TIMEOUT_MS,
  );
});
