/** A wrong use of a spool or a tail fails an assertion, instead of yielding wrong data. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { ActorTable } from '../../../src/base/actor.js';
import { NO_SLOT, Slots } from '../../../src/crdt/memory/slots.js';
import { verifyTail } from '../../../src/crdt/merge/tails.js';
import { counter } from '../../../src/crdt/scalars/counter.js';
import { VersionVector } from '../../../src/crdt/version-vector.js';
import { openSpoolFile } from '../../../src/node/memory/spools.js';
import { Spool } from '../../../src/store/replica/frames/spool.js';

it.each([
  ['within one chunk', (spool) => spool.list(1, counter, 8, 3)],
  ['follows the number', (spool) => spool.list(1, counter, 0, 3)],
  ['only a listed state', (spool) => spool.decode(1, counter).next()],
  ['leaves the spool once', (spool) => spool.unlist(1)],
  ['a closed spool', (spool) => (spool.close(), spool.bytesOf(spool.chunks[0]))],
  ['what one file has taken', (spool) => spool.bytesOf({ position: 20, length: 10 })],
])('a spool asserts: %s', (rule, misuse) => {
  const spool = new Spool(openSpoolFile(undefined), new VersionVector());
  onTestFinished(() => spool.close());
  for (let i = 0; i < 2; i++) spool.append(new Uint8Array(10), {});
  expect(() => misuse(spool)).toThrow(rule);
});

it.each([
  ['a change of a settled slot', (slots, [first]) => slots.setDot(first.slot, 2)],
  ['the removal of a slot', (slots, [first]) => slots.link(first.slot, NO_SLOT)],
  ['only settled slots follow', (slots, [, last]) => slots.link(last.slot, slots.push(NO_SLOT, 3, 1, 1))],
  ['in one tail at most', (slots, settled) => slots.tails.add(settled, [])],
])('a tail asserts: %s', (rule, damage) => {
  const slots = new Slots(new ActorTable());
  const chain = [];
  for (const actor of [0, 1, 2])
    chain.unshift({ slot: slots.push(chain[0]?.slot ?? NO_SLOT, actor, 1, 1), kind: actor, actor, dot: 1 });
  const [head, ...settled] = chain;
  slots.tails.add(settled, [head]);
  verifyTail(slots, head.slot);
  vi.spyOn(slots.tails, 'dissolve').mockReturnValue();
  expect(() => (damage(slots, settled), verifyTail(slots, head.slot))).toThrow(rule);
});
