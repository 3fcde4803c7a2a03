import { describe, expect, it, vi } from 'vitest';
import type { Bounded } from '../../src/store/data-types/handles/bounded.js';
import { JournalReader } from '../../src/sync/journal/journal-reader.js';
import { JournalWriter } from '../../src/sync/journal/journal-writer.js';
import { FRAME } from '../../src/sync/wire/message.js';
import { code } from '../error-code.js';
import type { Lab, LabNode } from './lab.js';
import { mesh, most, trunkAt } from './trunk.js';

describe('a bounded counter after a crash', () => {
  /** Restarts the node, which serves once it has decided whether to reuse its actor. */
  function startAgain(lab: Lab, name: string, others: readonly LabNode[], incarnation = 2): LabNode {
    const node = lab.start(name, { incarnation, joining: true });
    for (const other of others) lab.link(node, other);
    lab.run(50);
    for (let i = 0; i < 1000 && node.replicator.actorReuse.shouldWait(lab.now); i++) lab.run(10);
    node.replicator.membership.announceServing(lab.now);
    return node;
  }

  it('counts the rights that the node had published as spent, until its writes are known', () => {
    const { lab, nodes } = mesh(['us', 'eu']);
    const [us, eu] = nodes as [LabNode, LabNode];
    const account = { min: 0, initial: 1000 };
    us.store.increment('started');
    eu.store.increment('started');
    lab.run(100);
    expect(code(() => us.store.bounded('account', account).decrement())).toBe('INSUFFICIENT_RIGHTS');
    lab.run(1000);
    const free = us.store.bounded('account', account).available();
    expect(free).toBeGreaterThan(50);
    lab.hold(us, eu, true);
    us.store.bounded('account', account).decrement(free);
    lab.kill(us);
    lab.run(100);

    const again = startAgain(lab, 'us', [eu]);
    lab.run(500);
    const [here, there] = [again, eu].map((node) => node.store.bounded('account', account)) as [Bounded, Bounded];
    expect([here.lost(), here.value(), there.value()]).toEqual([{ down: free, up: 0 }, 1000, 1000]);
    let paid = free;
    for (let round = 0; round < 100; round++) {
      for (const counter of [here, there]) paid += 10 * most(() => counter.decrement(10));
      lab.run(200);
    }
    expect(paid).toBeGreaterThan(900);
    expect(paid).toBeLessThanOrEqual(1000);

    expect(code(() => here.recover(free + 1))).toBe('INSUFFICIENT_RIGHTS');
    here.recover(20);
    lab.run(200);
    expect(here.available() + there.available()).toBeGreaterThanOrEqual(5);
    expect(here.lost()).toEqual({ down: free - 20, up: 0 });
  });

  it('returns the rights to a restarted node with a new actor, once all its earlier writes are known', () => {
    const { lab, nodes } = mesh(['us', 'eu', 'ap']);
    const [us, eu, ap] = nodes as [LabNode, LabNode, LabNode];
    for (const node of nodes) node.store.increment('started');
    lab.run(100);
    let seized = 0;
    for (let round = 0; round < 10; round++) {
      seized += most(() => trunkAt(us).increment());
      lab.run(100);
    }
    expect(seized).toBeGreaterThan(100);
    for (const other of [eu, ap]) lab.hold(us, other, true);
    seized += most(() => trunkAt(us).increment());
    lab.kill(us);
    lab.run(1000);
    const again = lab.start('us', { incarnation: 2, isFirst: () => false });
    again.store.increment('started');
    lab.run(1000);
    lab.link(again, eu);
    lab.run(2000);
    // ap may have more operations of the previous incarnation than eu.
    expect([trunkAt(again).availableUp(), trunkAt(again).lost()]).toEqual([0, { down: 0, up: 0 }]);
    lab.link(again, ap);
    lab.run(2000);
    const alive = [again, eu, ap];
    const trunk = trunkAt(again);
    const { up } = trunk.lost();
    expect(up).toBeGreaterThan(0);
    const seizeAll = (): void => {
      for (let round = 0; round < 60; round++) {
        for (const node of alive) seized += most(() => trunkAt(node).increment());
        lab.run(100);
      }
    };
    seizeAll();
    expect(seized).toBeLessThanOrEqual(480);
    expect(trunk.value() + up).toBe(480);
    expect(code(() => trunk.recoverUp(up + 1))).toBe('INSUFFICIENT_RIGHTS');
    trunk.recoverUp(up - 1);
    expect(trunk.lost().up).toBe(1);
    seizeAll();
    expect([trunk.value(), trunk.lost().up]).toEqual([479, 1]);
  });

  it('returns the rights to an evicted node that joins again', () => {
    const { lab, nodes } = mesh(['us', 'eu', 'ap']);
    const [us, eu, ap] = nodes as [LabNode, LabNode, LabNode];
    us.store.bounded('account', { min: 0 }).increment(1000);
    for (const node of [eu, ap]) node.store.increment('started');
    lab.run(500);
    lab.kill(us);
    eu.replicator.membership.evict('us', true, lab.now);
    lab.run(1000);
    const again = lab.start('us', { incarnation: 2, isFirst: () => false });
    again.store.increment('started');
    for (const node of [eu, ap]) lab.link(again, node);
    lab.run(3000);
    const account = again.store.bounded('account', { min: 0 });
    const { down } = account.lost();
    expect(down).toBeGreaterThan(0);
    account.recover(down);
    let paid = 0;
    for (let round = 0; round < 40; round++) {
      for (const node of [again, eu, ap]) paid += most(() => node.store.bounded('account').decrement());
      lab.run(100);
    }
    expect(paid).toBe(1000);
  });

  it('loses no rights over repeated crashes, with new and reused actors', () => {
    const { lab, nodes } = mesh(['us', 'eu']);
    const [us, eu] = nodes as [LabNode, LabNode];
    us.store.bounded('account', { min: 0 }).increment(1000);
    eu.store.increment('started');
    lab.run(500);
    lab.kill(us);
    let alive: LabNode[] = [];
    for (let incarnation = 2; incarnation < 8; incarnation++) {
      for (const node of alive.slice(1)) lab.kill(node);
      const again = incarnation % 3 > 0 ? startAgain(lab, 'us', [eu], incarnation) : lab.start('us', { incarnation });
      if (incarnation % 3 === 0) {
        again.store.increment('started');
        lab.link(again, eu);
      }
      lab.run(3000);
      const account = again.store.bounded('account', { min: 0 });
      const { down } = account.lost();
      expect(down).toBeGreaterThan(0);
      account.recover(down);
      lab.run(1000);
      for (const node of [again, eu]) expect(node.store.bounded('account').value()).toBe(1000);
      expect([account.lost().down, account.available() > 100]).toEqual([0, true]);
      alive = [eu, again];
    }
    let paid = 0;
    for (let round = 0; round < 100; round++) {
      for (const node of alive) paid += most(() => node.store.bounded('account').decrement());
      lab.run(100);
    }
    expect(paid).toBe(1000);
  });

  /** The first actor of us has 1,000 rights, and crashes. A second one takes over all but the 250 reserved ones. */
  function afterTakeover() {
    const { lab, nodes } = mesh(['us', 'eu'], 'one');
    const [us, eu] = nodes as [LabNode, LabNode];
    us.store.bounded('account', { min: 0 }).increment(1000);
    // A restart prefers the actor with most writes.
    for (let i = 0; i < 2000; i++) us.store.increment('started');
    lab.run(500);
    const journal = new JournalWriter(us.store.replica).next(0) as Uint8Array;
    lab.kill(us);
    const second = lab.start('us', { incarnation: 2, isFirst: () => false });
    second.store.increment('started');
    lab.link(second, eu);
    lab.run(3000);
    expect(second.store.bounded('account').lost().down).toBe(250);
    return { lab, eu, second, journal };
  }

  function payAll(lab: Lab, node: LabNode) {
    let paid = 0;
    for (let round = 0; round < 30; round++, lab.run(100))
      paid += most(() => node.store.bounded('account').decrement());
    return paid;
  }

  it.each([100, 250])('does not freeze %i rights again that a later actor has taken from the reused one', (taken) => {
    const { lab, eu, second } = afterTakeover();
    second.store.bounded('account').recover(taken);
    expect(payAll(lab, second)).toBe(750 + taken);
    lab.kill(second);
    const third = startAgain(lab, 'us', [eu], 3);
    const { actors, self } = third.store.replica;
    expect(actors.get(self).incarnation).toBe(1);
    third.store.bounded('account').increment(40);
    expect([payAll(lab, third), third.store.bounded('account').lost().down]).toEqual([40, 250 - taken]);
  });

  it.each([false, true])('reuses an actor only after the takeover of its rights has arrived (%s)', (arrives) => {
    const { lab, eu, second, journal } = afterTakeover();
    expect(payAll(lab, second)).toBe(750);
    lab.kill(second);
    const third = lab.start('us', { incarnation: 3, joining: true });
    new JournalReader(third.store.replica).read(journal);
    // Control messages overtake a long transfer.
    const receive = third.replicator.receive.bind(third.replicator);
    const slowLink = vi.spyOn(third.replicator, 'receive').mockImplementation((link, bytes, now) => {
      if (bytes[0] !== FRAME) receive(link, bytes, now);
    });
    lab.link(third, eu);
    lab.run(500);
    expect(third.store.bounded('account').value()).toBe(1000);
    if (arrives) {
      slowLink.mockRestore();
      lab.cut(third, eu);
      lab.link(third, eu);
      lab.run(500);
    }
    third.replicator.membership.announceServing(lab.now);
    expect(payAll(lab, third)).toBe(0);
    const { actors, self } = third.store.replica;
    expect(actors.get(self).incarnation).toBe(arrives ? 1 : 3);
  });

  /** us and eu crash together and return. Returns the sum that all acknowledged, and the value that ap shows in the end. */
  function promisedByTwoLives(apartMs: number): { promised: number; value: number } {
    const { lab, nodes } = mesh(['us', 'eu', 'ap'], 'one');
    const [us, eu, ap] = nodes as [LabNode, LabNode, LabNode];
    const account = { min: 0 };
    for (const node of nodes) node.store.increment('started');
    us.store.bounded('account', account).increment(1000);
    lab.run(500);
    for (const node of [us, eu]) lab.hold(node, ap, true);
    lab.run(apartMs);
    let promised = 0;
    for (let round = 0; round < 8; round++) {
      promised += 10 * most(() => us.store.bounded('account').decrement(10));
      lab.run(50);
    }
    lab.kill(us);
    lab.kill(eu);
    lab.run(100);
    const back: LabNode[] = [];
    for (const name of ['eu', 'us']) {
      back.push(startAgain(lab, name, [ap, ...back]));
      lab.run(3000);
    }
    for (let round = 0; round < 100; round++) {
      for (const node of [...back, ap]) promised += most(() => node.store.bounded('account', account).decrement());
      lab.run(100);
    }
    return { promised, value: ap.store.bounded('account', account).value() };
  }

  it('counts published rights as spent even if the only node that knew more crashes as well', () => {
    const { promised, value } = promisedByTwoLives(0);
    expect(promised).toBeGreaterThan(900);
    expect(promised).toBeLessThanOrEqual(1000);
    expect(value).toBeGreaterThanOrEqual(0);
  });

  it('can grant rights again whose publication no surviving node has received', () => {
    // The documented limit: ap was away for long, and all other nodes crashed at once.
    const { promised, value } = promisedByTwoLives(20_000);
    expect(promised).toBeGreaterThan(1000);
    expect(value).toBeGreaterThanOrEqual(0);
  });

  it('loses no rights when the node stops in order', () => {
    const { lab, nodes } = mesh(['us', 'eu']);
    const [us, eu] = nodes as [LabNode, LabNode];
    us.store.bounded('account', { min: 0 }).increment(1000);
    eu.store.increment('started');
    lab.run(500);
    us.store.rights.prepareForStop();
    lab.run(100);
    lab.kill(us);
    lab.run(100);
    const again = startAgain(lab, 'us', [eu]);
    lab.run(1000);
    const account = again.store.bounded('account', { min: 0 });
    expect([account.value(), account.lost(), account.available() > 100]).toEqual([1000, { down: 0, up: 0 }, true]);
  });

  it('passes the rights of a leaving node on to others', () => {
    const { lab, nodes } = mesh(['us', 'eu']);
    const [us, eu] = nodes as [LabNode, LabNode];
    us.store.bounded('account', { min: 0 }).increment(1000);
    eu.store.increment('started');
    lab.run(500);
    us.replicator.membership.announceStopping(lab.now);
    us.store.rights.handOver();
    lab.run(500);
    expect(us.store.bounded('account').available()).toBe(0);
    expect(eu.store.bounded('account').available()).toBeGreaterThan(100);
  });
});
