/** A node that lost its latest writes in a crash, among them removals that the other members have forgotten since. */
import { beforeEach, describe, expect, it } from 'vitest';
import { JournalReader } from '../../src/sync/journal/journal-reader.js';
import { JournalWriter } from '../../src/sync/journal/journal-writer.js';
import type { SavedTable } from '../../src/sync/membership/saved-members.js';
import { Lab, type LabNode } from './lab.js';

/** The content of a data folder. */
interface Disk {
  readonly messages: readonly Uint8Array[];
  readonly members: SavedTable;
}

function diskOf({ store, replicator }: LabNode): Disk {
  const writer = new JournalWriter(store.replica);
  const messages: Uint8Array[] = [];
  for (let message = writer.next(0); message !== undefined; message = writer.next(0))
    if (message.length > 0) messages.push(message);
  writer.close();
  const { table, own } = replicator.membership;
  const rows = [...table.all()].filter((row) => row !== own);
  return { messages, members: { complete: true, forgotten: 0, rows } };
}

/** The node starts with this disk, reaches no other one within `joiningMs`, and serves clients. */
function restart(lab: Lab, node: string, { messages, members }: Disk, joiningMs = 100, options = {}): LabNode {
  const started = lab.start(node, { incarnation: 2 + lab.now, joining: true, ...options });
  const reader = new JournalReader(started.store.replica);
  for (const message of messages) reader.read(message);
  reader.close();
  started.store.replica.finishMerging();
  started.replicator.membership.savedMembers.load(members);
  lab.run(joiningMs);
  started.replicator.membership.announceServing(lab.now);
  lab.run(100);
  return started;
}

describe('a node that lost removals in a crash and serves before it meets another one', () => {
  let lab: Lab;
  let us: LabNode;
  let disk: Disk;

  beforeEach(() => {
    lab = new Lab();
    const [before, eu] = [lab.start('us'), lab.start('eu')];
    lab.link(before, eu);
    before.store.set('s').add('x');
    lab.run(500);
    const old = diskOf(before);
    before.store.set('s').delete('x');
    lab.run(2000);
    disk = diskOf(eu);
    lab.kill(before);
    lab.kill(eu);
    us = restart(lab, 'us', old);
  });

  function shown(): unknown[] {
    return [us.store.set('s').size(), us.closed.map(({ code }) => code)];
  }

  it('receives them at once from a member that its disk names', () => {
    lab.link(restart(lab, 'eu', disk), us);
    lab.run(5000);
    expect(shown()).toEqual([0, []]);
  });

  it('receives them at once from a peer at an address that an operator configured', () => {
    lab.link(us, restart(lab, 'ap', disk));
    lab.run(5000);
    expect(shown()).toEqual([0, []]);
  });

  it('accepts them from no other peer', () => {
    lab.link(restart(lab, 'ap', disk), us);
    lab.run(10_000);
    expect(shown()).toEqual([1, ['MALFORMED_MESSAGE']]);
  });

  it('does not accept them from a later process of that member, once it has everything from the first one', () => {
    const eu = restart(lab, 'eu', { ...disk, messages: [] });
    lab.link(eu, us);
    lab.run(5000);
    lab.kill(eu);
    lab.link(restart(lab, 'eu', disk), us);
    lab.run(10_000);
    expect(shown()).toEqual([1, ['MALFORMED_MESSAGE']]);
  });
});

it('a restarted node keeps the tombstones of its journal for the members that it has not met again', () => {
  const lab = new Lab();
  const [before, eu] = [lab.start('us'), lab.start('eu')];
  lab.link(before, eu);
  before.store.set('s').add('x');
  lab.run(500);
  lab.cut(before, eu);
  before.store.set('s').delete('x');
  const disk = diskOf(before);
  lab.kill(before);
  const us = restart(lab, 'us', disk, 5000);
  expect(us.store.replica.ghostFloor.dots.filter((dot) => dot > 0)).toHaveLength(0);
  // A full frame of a node that has just started would be refused here, as eu did not dial it.
  lab.link(us, eu);
  lab.run(5000);
  expect([eu.store.set('s').size(), eu.closed.filter(({ code }) => code === 'MALFORMED_MESSAGE')]).toEqual([0, []]);
  expect(us.store.replica.ghosts.count).toBe(0);
});

it.each([
  ['adds to it', false],
  ['resets it and adds to it', true],
])('a counter is exact if its ghost was dropped before a saved member that had never written %s', (_, resets) => {
  const lab = new Lab();
  const [before, eu] = [lab.start('us'), lab.start('eu')];
  lab.link(before, eu);
  before.store.increment('calls', 5);
  lab.run(500);
  lab.cut(before, eu);
  before.store.counter('calls').reset();
  const disk = diskOf(before);
  lab.kill(before);
  const us = restart(lab, 'us', disk, 5000, { maxGhosts: 0 });
  expect(us.store.replica.ghosts.count).toBe(0);
  us.store.increment('calls', 10);
  if (resets) eu.store.counter('calls').reset();
  eu.store.increment('calls', 2);
  lab.link(eu, us);
  lab.run(5000);
  expect([us, eu].map(({ store }) => store.counter('calls').value())).toEqual([12, 12]);
});

it('a transfer to a new node does not bring back a counter whose reset reaches the sender meanwhile', () => {
  const lab = new Lab();
  const slow = { sliceCells: 20, maxInFlightBytes: 2000, fragmentBytes: 1000 };
  const [before, eu] = [lab.start('us'), lab.start('eu')];
  lab.link(before, eu);
  eu.store.increment('calls', 5);
  for (let i = 0; i < 500; i++) eu.store.register(`r${i}`).set(i);
  // Once this removal is forgotten, a new node receives a full frame.
  eu.store.register('r0').delete();
  lab.run(5000);
  const disk = diskOf(before);
  eu.store.counter('calls').reset();
  lab.run(6000);
  lab.kill(before);
  const [us, ap] = [restart(lab, 'us', disk, 100, slow), lab.start('ap')];
  lab.link(us, ap);
  lab.run(50);
  lab.hold(ap, us, true);
  lab.link(us, eu);
  lab.run(2500);
  expect([us.store.type('calls'), ap.store.size]).toEqual([undefined, 0]);
  lab.hold(ap, us, false);
  lab.run(5000);
  expect([ap.store.type('calls'), ap.store.size]).toEqual([undefined, 499]);
});
