/** Transfers carry logs and windows as they are stored. The plain encoding is the oracle. */
import { describe, expect, it } from 'vitest';
import { ActorTable } from '../../src/base/actor.js';
import { Reader, Writer } from '../../src/base/bytes.js';
import { PROTOCOL } from '../../src/base/protocol-version.js';
import type { Crdt } from '../../src/crdt/crdt.js';
import { append, log } from '../../src/crdt/log/log.js';
import { Slots } from '../../src/crdt/memory/slots.js';
import { add, NO_EXPIRY, total, window } from '../../src/crdt/window/window.js';
import { Random } from '../../src/testing/random.js';
import { Cell } from '../../test/crdt/bytes.js';
import { extent, seeds } from '../runs.js';

const LAST_DOT = 1000;

function appendOne({ slots, head }: Cell, random: Random, dot: number) {
  const call = {
    to: `+1555${random.below(1e4)}`,
    seconds: random.below(600),
    note: 'é'.repeat(random.pick([0, 1, 90])),
  };
  const value = random.chance(85)
    ? call
    : random.pick([null, 'busy', { ['long'.repeat(15)]: [1.5] }, 'x'.repeat(2000)]);
  const entry = { time: dot - random.pick([0, 0, 7.5]), lift: dot > 300 ? 5 : 0, value, cap: 100 };
  return append(slots, head, random.below(2), dot, entry);
}

function addOne({ slots, head }: Cell, random: Random, dot: number) {
  const start = (dot - random.pick([0, 0, 0, 40])) * 60_000 + (random.chance(3) ? 1000 : 0);
  const addition = { start, n: random.between(-100, 9000), keep: undefined, limits: NO_EXPIRY };
  return add(slots, head, random.chance(80) ? 0 : 1, dot, addition);
}

describe.each([
  ['log', log, appendOne],
  ['window', window, addOne],
])('a %s in its stored layout', (_, type: Crdt, writeOne) => {
  function aCell() {
    const cell = new Cell(type);
    cell.top.dots.fill(LAST_DOT);
    return cell;
  }

  function written(cell: Cell, seed: number, from: number, to: number) {
    const random = Random.seeded(seed);
    for (let dot = from; dot < to; dot++) cell.head = writeOne(cell, random, dot);
    return cell;
  }

  const shown = (cell: Cell) => [cell.canonical(), type === window && total(cell.slots, cell.head, -1e15, 1e15)];

  it('equals the original, also after further writes', () => {
    for (const seed of seeds(extent(8, 40))) {
      const end = 20 + ((seed * 37) % 600);
      const original = written(aCell(), seed, 1, end);
      const stored = original.bytes(undefined, PROTOCOL);
      expect(stored).not.toEqual(original.bytes());
      const copy = aCell().merge(aCell().read(stored));
      expect(shown(copy)).toEqual(shown(original));
      expect(shown(written(copy, seed, end, end + 60))).toEqual(shown(written(original, seed, end, end + 60)));
    }
  });

  it('is translated to the numbers that the receiver has for its writers', () => {
    const original = written(aCell(), 1, 1, 200);
    const actors = new ActorTable();
    for (let i = 0; i < 130; i++) actors.intern('other', i);
    const local = [actors.intern('b', 1), actors.intern('a', 1)].toReversed();
    const [slots, top, w] = [new Slots(actors), original.top.clone(), new Writer()];
    for (const actor of local) top.set(actor, LAST_DOT);
    const stored = new Reader(original.bytes(undefined, PROTOCOL));
    type.canonical(slots, type.read(slots, stored, { actor: (sent) => local[sent], top }), w);
    expect(Buffer.from(w.finish()).toString('hex')).toBe(original.canonical());
  });

  it('is refused after damage, or else can be saved and read again', () => {
    const refusals = new Set<string>();
    for (const seed of seeds(extent(400, 3000))) {
      const random = Random.seeded(seed);
      const bytes = written(aCell(), seed % 20, 1, 16).bytes(undefined, PROTOCOL);
      bytes[random.below(bytes.length)] = random.pick([0, 1, 64, 127, 128, 255, random.below(256)]);
      const cell = aCell();
      try {
        cell.read(bytes);
      } catch (error) {
        if (error.message !== 'unknown actor') refusals.add(error.code);
        continue;
      }
      expect([seed, shown(aCell().read(cell.bytes()))]).toEqual([seed, shown(cell)]);
    }
    expect([...refusals]).toEqual(['MALFORMED_MESSAGE']);
  });
});
