import { describe, expect, it, vi } from 'vitest';
import * as type from '../../src/crdt/bounded/bounded.js';
import { PARTS } from '../../src/crdt/bounded/escrow-parts.js';
import type { Bounded } from '../../src/store/data-types/handles/bounded.js';
import { isAppliedFor, isFree, readOwnerships } from '../../src/store/data-types/escrow/ownership-register.js';
import { Lab, type LabNode } from './lab.js';
import { code } from '../error-code.js';
import { mesh, most, trunkAt } from './trunk.js';

describe('a trunk of 480 circuits in three regions', () => {
  it('lets each region seize circuits from its own share without delay, and never more than 480', () => {
    const { lab, nodes } = mesh(['us', 'eu', 'ap']);
    for (const node of nodes) node.store.increment('started');
    lab.run(1000);
    const trunks = nodes.map(trunkAt);
    let seized = 0;
    for (const trunk of trunks) {
      const here = most(() => trunk.increment());
      expect(here).toBe(40);
      seized += here;
    }
    for (let round = 0; round < 100; round++) {
      lab.run(200);
      for (const trunk of trunks) seized += most(() => trunk.increment());
      expect(seized).toBeLessThanOrEqual(480);
    }
    expect(seized).toBe(480);
    for (const trunk of trunks) expect([trunk.value(), trunk.availableUp()]).toEqual([480, 0]);
  });

  it('gives one region all circuits if the others need none', () => {
    const { lab, nodes } = mesh(['us', 'eu', 'ap']);
    const [us] = nodes.map(trunkAt) as [Bounded];
    let seized = 0;
    for (let round = 0; round < 100; round++) {
      seized += most(() => us.increment());
      lab.run(100);
    }
    expect(seized).toBe(480);
  });

  it('serves an isolated region that releases as many circuits as it seizes', () => {
    const { lab, nodes } = mesh(['us', 'eu', 'ap']);
    const [us, eu, ap] = nodes as [LabNode, LabNode, LabNode];
    for (const node of nodes) node.store.increment('started');
    lab.run(1000);
    expect(trunkAt(ap).availableUp()).toBe(40);
    lab.cut(us, ap);
    lab.cut(eu, ap);
    const share = trunkAt(ap).availableUp();
    for (let day = 0; day < 200; day++) {
      for (let i = 0; i < share; i++) trunkAt(ap).increment();
      expect(code(() => trunkAt(ap).increment())).toBe('INSUFFICIENT_RIGHTS');
      for (let i = 0; i < share; i++) trunkAt(ap).decrement();
      lab.run(100);
    }
  });
});

describe('the initial rights', () => {
  it('belong to no node until all members have agreed on their owners', () => {
    const lab = new Lab();
    const nodes = ['us', 'eu', 'ap'].map((name) => lab.start(name));
    const [us, eu, ap] = nodes as [LabNode, LabNode, LabNode];
    lab.link(us, eu);
    lab.link(us, ap);
    lab.link(eu, ap);
    lab.run(30);
    lab.hold(ap, us, true);
    lab.hold(ap, eu, true);
    for (const node of [us, eu]) expect(code(() => trunkAt(node).increment())).toBe('INSUFFICIENT_RIGHTS');
    lab.run(2000);
    for (const node of [us, eu]) expect(trunkAt(node).availableUp()).toBe(0);
    lab.hold(ap, us, false);
    lab.hold(ap, eu, false);
    lab.run(1000);
    for (const node of nodes) expect(trunkAt(node).availableUp()).toBeGreaterThanOrEqual(40);
  });

  it('can be requested at nodes that are linked to a server only', () => {
    const lab = new Lab();
    const server = lab.start('server');
    const [first, second] = ['one', 'two'].map((name) => {
      const node = lab.start(name, { isFirst: () => false });
      lab.link(node, server);
      return node;
    }) as [LabNode, LabNode];
    lab.run(500);
    const bounds = { min: 0, max: 9 };
    const seats = first.store.bounded('seats', bounds);
    expect(() => seats.increment()).toThrow(/its bounds min 0, max 9, initial 0$/);
    lab.run(5000);
    seats.increment();
    lab.run(100);
    expect(second.store.bounded('seats', bounds).value()).toBe(1);
  });

  it('are sold once, whichever nodes use the counter first', () => {
    for (let seed = 0; seed < 64; seed += 5) {
      const { lab, nodes } = mesh(['us', 'eu', 'ap']);
      const [us, eu, ap] = nodes as [LabNode, LabNode, LabNode];
      const claimants = nodes.filter((_, i) => ((seed >> i) & 1) === 0);
      if ((seed & 8) !== 0) lab.hold(us, eu, true);
      if ((seed & 16) !== 0) lab.hold(ap, us, true);
      let seized = 0;
      for (const node of claimants) {
        seized += most(() => trunkAt(node).increment());
        if ((seed & 32) !== 0) lab.run(20);
      }
      lab.run(500);
      lab.hold(us, eu, false);
      lab.hold(ap, us, false);
      for (let round = 0; round < 20 && seized < 480; round++) {
        for (const node of nodes) seized += most(() => trunkAt(node).increment());
        lab.run(100);
      }
      expect(seized).toBe(480);
    }
  });

  it('have one owner at any time if a node takes over from a process that returns', () => {
    const { lab, nodes } = mesh(['us', 'eu']);
    const [us, eu] = nodes as [LabNode, LabNode];
    const partsOf = ({ store }: LabNode): number[] =>
      [...Array(PARTS).keys()].filter((part) => store.rights.owns(part));
    lab.run(1000);
    expect(partsOf(us).length).toBeGreaterThan(0);
    // `eu` has not noticed yet that the ended process of `us` is continued.
    eu.store.replica.actors.nodes.setMember('us', 1, true);
    eu.store.replica.cluster.isFinal = () => true;
    let hasLostThem = false;
    for (let now = lab.now; now < lab.now + 300; now += 10) {
      // The background work of `us` is late.
      eu.store.runBackgroundWork(now);
      for (const { replicator } of nodes) replicator.tick(now);
      lab.deliver();
      for (const { replicator } of nodes) replicator.advance(now);
      lab.deliver();
      expect(partsOf(us).filter((part) => partsOf(eu).includes(part))).toEqual([]);
      hasLostThem ||= partsOf(us).length === 0;
    }
    expect(hasLostThem).toBe(true);
  });

  it('are not claimed by a node that may have forgotten its cluster', () => {
    const lab = new Lab();
    const us = lab.start('us', { isFirst: () => false });
    const eu = lab.start('eu');
    lab.run(100);
    expect(() => trunkAt(us).increment()).toThrow(/merganser bootstrap/);
    lab.run(10_000);
    expect(trunkAt(us).availableUp()).toBe(0);
    trunkAt(eu).increment(480);
    lab.link(us, eu);
    lab.run(10_000);
    expect([trunkAt(us).value(), trunkAt(us).availableUp(), trunkAt(eu).availableUp()]).toEqual([480, 0, 0]);
    expect(() => trunkAt(us).increment()).toThrow(
      /^1 cannot be added to "trunk" at this node now, only 0(?!.*bootstrap)/,
    );
  });

  it('are not granted again by two restarted nodes that do not know the third one', () => {
    const lab = new Lab();
    const first = (name: string, incarnation = 1): LabNode => lab.start(name, { incarnation, isFirst: () => false });
    const [us, eu, ap] = [lab.start('us'), first('eu'), first('ap')];
    lab.link(eu, us);
    lab.link(ap, us);
    lab.link(eu, ap);
    lab.run(1000);
    let seized = 0;
    const seize = (nodes: readonly LabNode[]): void => {
      for (let round = 0; round < 50; round++) {
        for (const node of nodes) seized += most(() => trunkAt(node).increment());
        lab.run(100);
      }
    };
    seize([us, eu, ap]);
    expect(seized).toBe(480);
    for (const node of [us, eu]) lab.kill(node);
    const [us2, eu2] = [first('us', 2), first('eu', 2)];
    lab.link(eu2, us2);
    seize([us2, eu2]);
    for (const node of [us2, eu2]) lab.link(ap, node);
    seize([us2, eu2, ap]);
    expect([seized, trunkAt(us2).value()]).toEqual([480, 480]);
  });

  it('are not granted to a node that an operator declares new although its disk lists other members', () => {
    const { lab, nodes } = mesh(['us', 'eu']);
    const [, eu] = nodes as [LabNode, LabNode];
    const rows = [eu.replicator.membership.own];
    for (const node of nodes) lab.kill(node);
    const again = lab.start('us', { incarnation: 2 });
    again.replicator.membership.savedMembers.load({ complete: true, forgotten: 0, rows });
    lab.run(5000);
    expect(() => trunkAt(again).increment()).toThrow(
      /eu does not answer; start it or repair the network; only if it is gone for good, evict it/,
    );
    again.replicator.membership.evict('eu', true, lab.now);
    lab.run(1000);
    expect(trunkAt(again).availableUp()).toBe(480);
  });

  it('are not claimed by a single node that is about to join others', () => {
    const lab = new Lab();
    let isAlone = true;
    const us = lab.start('us', { isFirst: () => isAlone });
    lab.run(100);
    isAlone = false;
    lab.run(100);
    expect(code(() => trunkAt(us).increment())).toBe('INSUFFICIENT_RIGHTS');
    isAlone = true;
    lab.run(100);
    trunkAt(us).increment(480);
  });

  it('pass to others when their owner is evicted, without the quarter that it may have spent', () => {
    const { lab, nodes } = mesh(['us', 'eu', 'ap']);
    const [us, eu, ap] = nodes as [LabNode, LabNode, LabNode];
    lab.run(1000);
    for (const other of [eu, ap]) lab.cut(us, other);
    expect(most(() => trunkAt(us).increment())).toBe(40);
    lab.kill(us);
    lab.run(5000);
    const sell = (): number => {
      let seized = 0;
      for (let round = 0; round < 30; round++) {
        for (const node of [eu, ap]) seized += most(() => trunkAt(node).increment());
        lab.run(100);
      }
      return seized;
    };
    expect(sell()).toBe(320);
    eu.replicator.membership.evict('us', true, lab.now);
    lab.run(1000);
    expect(sell()).toBe(120);
    const lost = [eu, ap].map((node) => trunkAt(node).lost().up);
    expect(Math.max(...lost)).toBe(40);
  });

  it('are passed on to a new member without the quarter that a crashed one may have spent', () => {
    const { lab, nodes } = mesh(['us', 'eu']);
    const [us, eu] = nodes as [LabNode, LabNode];
    lab.run(1000);
    lab.cut(us, eu);
    const before = most(() => trunkAt(us).increment());
    expect(before).toBe(60);
    lab.kill(us);
    lab.run(5000);
    eu.replicator.membership.evict('us', true, lab.now);
    const ap = lab.start('ap', { isFirst: () => false });
    lab.link(ap, eu);
    lab.run(1000);
    eu.replicator.membership.announceLeaving(lab.now);
    eu.store.rights.handOver();
    lab.run(100);
    eu.replicator.membership.announceClosed(lab.now);
    lab.run(100);
    lab.kill(eu);
    lab.run(1000);
    expect(before + most(() => trunkAt(ap).increment())).toBe(480);
  });

  it('are passed on by a node that stops', () => {
    const { lab, nodes } = mesh(['us', 'eu', 'ap']);
    const [us, eu, ap] = nodes as [LabNode, LabNode, LabNode];
    lab.run(1000);
    us.replicator.membership.announceStopping(lab.now);
    us.store.rights.prepareForStop();
    lab.run(100);
    lab.kill(us);
    let seized = 0;
    for (let round = 0; round < 30; round++) {
      for (const node of [eu, ap]) seized += most(() => trunkAt(node).increment());
      lab.run(100);
    }
    expect(seized).toBe(480);
  });
});

describe('the rights of evicted nodes that are only cut off', () => {
  const BALANCES = { paid: { min: 0 }, initial: { min: 0, initial: 900 }, later: { min: 0, initial: 900 } };

  function evictRegion(names: string[]) {
    const { lab, nodes } = mesh(['ap', 'us', ...names]);
    const [staying, evicted] = [nodes.slice(0, 2), nodes.slice(2)];
    lab.run(1000);
    evicted[0]!.store.bounded('paid', BALANCES.paid).increment(900);
    staying[0]!.store.bounded('initial', BALANCES.initial).decrement();
    lab.run(1000);
    for (const one of staying) for (const other of evicted) lab.cut(one, other);
    lab.wait(5000);
    for (const name of names) staying[1]!.replicator.membership.evict(name, true, lab.now);
    lab.wait(610_000);
    const sold = { paid: 0, initial: 1, later: 0 };
    const sellAt = (sellers: LabNode[]): number[] => {
      for (let round = 0; round < 60; round++, lab.run(100))
        for (const { store } of sellers)
          for (const key of ['paid', 'initial', 'later'] as const)
            sold[key] += most(() => store.bounded(key, BALANCES[key]).decrement());
      return Object.values(sold);
    };
    return { lab, nodes, staying, sellAt };
  }

  it.each([[['eu']], [['eu-1', 'eu-2']]])('are not sold twice: %j', (names) => {
    const { nodes, sellAt } = evictRegion(names);
    expect(Math.max(...sellAt(nodes))).toBeLessThanOrEqual(900);
  });

  it.each(['replaced', 'forgotten'])('stay frozen if the row of their company is %s', (fate) => {
    const { lab, nodes, staying, sellAt } = evictRegion(['eu-1', 'eu-2']);
    const [paid] = sellAt([...staying, nodes[2]!]);
    lab.kill(nodes[3]!);
    const empty = fate === 'replaced' ? lab.start('eu-2', { incarnation: 2 }) : undefined;
    for (const one of staying) {
      const { table } = one.replicator.membership;
      if (empty !== undefined) lab.link(empty, one);
      else for (const name of ['eu-1', 'eu-2']) table.drop(table.get(name)!);
    }
    lab.wait(10_000);
    const { evicted } = staying[0]!.store.rights;
    expect([evicted.stateOf('eu-1'), sellAt(staying)[0]]).toEqual(['accompanied', paid]);
    evicted.declareOff();
    expect(evicted.stateOf('eu-1')).toBe('off');
  });

  it('are frozen until an operator declares the nodes off, at any member', () => {
    const { staying, sellAt } = evictRegion(['eu-1', 'eu-2']);
    const { rights } = staying[1]!.store;
    expect(Math.max(...sellAt(staying))).toBeLessThan(700);
    expect(rights.leftBehind).toMatch(/eu-1, eu-2 .* merganser rights --recover/);
    expect(rights.evicted.declareOff()).toEqual(['eu-1', 'eu-2']);
    expect([sellAt(staying), rights.leftBehind]).toEqual([[900, 900, 900], undefined]);
  });
});

describe('the rights of an evicted node', () => {
  it('pass to the others, and a node with its name does not get them again', () => {
    const { lab, nodes } = mesh(['us', 'eu', 'ap']);
    const [us, eu, ap] = nodes as [LabNode, LabNode, LabNode];
    lab.run(1000);
    trunkAt(us).increment();
    lab.run(1000);
    lab.kill(us);
    lab.run(5000);
    eu.replicator.membership.evict('us', true, lab.now);
    const sell = (): number => {
      let seized = 0;
      for (let round = 0; round < 30; round++) {
        lab.run(100);
        for (const node of [eu, ap]) seized += most(() => trunkAt(node).increment());
      }
      return seized;
    };
    // The crashed node had reserved the other 60.
    expect([sell(), trunkAt(ap).lost().up]).toEqual([419, 60]);
    const again = lab.start('us', { incarnation: 2, isFirst: () => false });
    for (const node of [eu, ap]) lab.link(again, node);
    lab.run(100);
    again.replicator.membership.announceLeaving(lab.now);
    for (let i = 0; i < 500 && again.store.rights.isTakingOver; i++) lab.run(10);
    again.store.rights.handOver();
    lab.run(100);
    again.replicator.membership.announceClosed(lab.now);
    lab.run(100);
    lab.kill(again);
    expect(sell()).toBe(0);
  });
});

describe('an account in cents', () => {
  const ACCOUNT = { min: 0 };

  it('pays out in one region what was deposited in another, after the rights have moved', () => {
    const { lab, nodes } = mesh(['us', 'eu']);
    const [us, eu] = nodes.map((node) => node.store.bounded('account', ACCOUNT)) as [Bounded, Bounded];
    us.increment(10_000);
    expect(us.available()).toBe(10_000);
    lab.run(500);
    expect([eu.value(), eu.available()]).toEqual([10_000, 1250]);
    expect(code(() => eu.decrement(1900))).toBe('INSUFFICIENT_RIGHTS');
    lab.run(500);
    eu.decrement(1900);
    lab.run(100);
    expect([us.value(), eu.value()]).toEqual([8100, 8100]);
  });

  it('pays out exactly its balance when two regions withdraw everything', () => {
    const { lab, nodes } = mesh(['us', 'eu']);
    const [us, eu] = nodes.map((node) => node.store.bounded('account', ACCOUNT)) as [Bounded, Bounded];
    us.increment(5000);
    eu.increment(5000);
    let paid = 0;
    for (let round = 0; round < 100; round++) {
      for (const account of [us, eu]) paid += 100 * most(() => account.decrement(100));
      lab.run(300);
    }
    expect([paid, us.value(), eu.value()]).toEqual([10_000, 0, 0]);
  });

  it('moves rights on request', () => {
    const { lab, nodes } = mesh(['us', 'eu'], 'one');
    const [us, eu] = nodes.map((node) => node.store.bounded('account', ACCOUNT)) as [Bounded, Bounded];
    us.increment(1000);
    expect(code(() => us.transfer('ap', 10))).toBe('BAD_ARGUMENT');
    lab.run(200);
    expect(code(() => us.transfer('eu', 1001))).toBe('INSUFFICIENT_RIGHTS');
    expect(code(() => us.transfer('us', 1))).toBe('BAD_ARGUMENT');
    us.transfer('eu', 1000);
    expect(code(() => us.decrement())).toBe('INSUFFICIENT_RIGHTS');
    lab.run(500);
    eu.decrement(eu.available());
    lab.run(500);
    eu.decrement(eu.available());
    expect(eu.value()).toBeLessThan(600);
  });
});

describe('a deleted bounded counter', () => {
  it('is not restored by pending requests for rights', () => {
    const { lab, nodes } = mesh(['us', 'eu', 'ap']);
    const [us, eu, ap] = nodes as [LabNode, LabNode, LabNode];
    us.store.bounded('account', { min: 0 }).increment(1000);
    lab.run(500);
    for (const node of [eu, ap]) {
      for (let i = 0; i < 10; i++)
        expect(code(() => node.store.bounded('account').decrement(999))).toBe('INSUFFICIENT_RIGHTS');
    }
    lab.run(20);
    us.store.delete('account');
    lab.run(1000);
    for (let i = 0; i < 100; i++) {
      lab.run(100);
      for (const node of nodes) expect(node.store.type('account')).toBeUndefined();
    }
  });

  it('accepts new bounds', () => {
    const { lab, nodes } = mesh(['us', 'eu']);
    const [us] = nodes as [LabNode];
    expect(code(() => us.store.bounded('account', { min: 0 }).decrement())).toBe('INSUFFICIENT_RIGHTS');
    lab.run(200);
    us.store.delete('account');
    lab.run(1000);
    const account = us.store.bounded('account', { min: 0, max: 5, initial: 5 });
    account.decrement();
    expect(account.value()).toBe(4);
  });
});

describe('a refused change', () => {
  it('creates no key, and causes no traffic if no region has rights', () => {
    const { lab, nodes } = mesh(['us', 'eu']);
    const [us, eu] = nodes as [LabNode, LabNode];
    for (let i = 0; i < 20; i++) {
      expect(code(() => us.store.bounded(`poor ${i}`, { min: 0 }).decrement())).toBe('INSUFFICIENT_RIGHTS');
      expect(code(() => us.store.bounded(`rich ${i}`, { max: 5 }).increment(6))).toBe('INSUFFICIENT_RIGHTS');
    }
    lab.run(10_000);
    for (const { store } of nodes) expect([store.size, store.keys(), store.type('rich 1')]).toEqual([0, [], undefined]);
    const { cells } = eu.store.replica;
    expect(cells.find(type.bounded.tag, cells.encode('poor 1', 0), 0)).toBe(0);
    // Operations that are possible succeed.
    us.store.bounded('rich 1', { max: 5 }).increment();
    lab.run(100);
    expect(nodes.map(({ store }) => store.keys())).toEqual([['rich 1'], ['rich 1']]);
  });

  it('does not keep the bounds of a deleted counter', () => {
    const { lab, nodes } = mesh(['us', 'eu']);
    const [us] = nodes as [LabNode];
    const wrong = us.store.bounded('trunk', { max: 48 });
    expect(code(() => wrong.increment(49))).toBe('INSUFFICIENT_RIGHTS');
    lab.run(1000);
    expect(code(() => trunkAt(us).increment())).toBe('CONFIG_CONFLICT');
    wrong.delete();
    trunkAt(us).increment();
  });
});

describe('a new counter', () => {
  it('can be used at once while a member is down', () => {
    const { lab, nodes } = mesh(['us', 'eu', 'ap']);
    const [us, eu, ap] = nodes as [LabNode, LabNode, LabNode];
    lab.run(1000);
    lab.kill(ap);
    const seats = { max: 90 };
    us.store.bounded('seats', seats).increment();
    let sold = 1;
    for (let round = 0; round < 30; round++) {
      for (const { store } of [us, eu]) sold += most(() => store.bounded('seats', seats).increment());
      lab.run(100);
    }
    expect(sold).toBe(60);
    const remedy =
      /ap does not answer; start it or repair the network; only if it is gone for good, evict it \(merganser evict NODE\)/;
    expect(() => us.store.bounded('seats').increment()).toThrow(remedy);
    expect(us.store.problems()).toEqual([expect.stringMatching(remedy)]);
  });

  it('with a single right depends on one member, which differs from key to key', () => {
    const keys = Array.from({ length: 60 }, (_, i) => `seat:${i}`);
    const refused = [0, 1, 2].map((crashed) => {
      const { lab, nodes } = mesh(['us', 'eu', 'ap']);
      lab.run(1000);
      lab.kill(nodes[crashed] as LabNode);
      const { store } = nodes[(crashed + 1) % 3] as LabNode;
      for (let round = 0; round < 20; round++) {
        for (const key of keys) code(() => store.bounded(key, { max: 1 }).increment());
        lab.run(100);
      }
      return keys.filter((key) => store.bounded(key, { max: 1 }).value() === 0);
    });
    for (const { length } of refused) expect(length).toBeLessThan(keys.length / 2);
    expect(refused.flat().sort()).toEqual(keys.toSorted());
  });

  it('can be used at once in regions that are cut off from each other', () => {
    const { lab, nodes } = mesh(['us', 'eu', 'ap']);
    const [us, eu, ap] = nodes as [LabNode, LabNode, LabNode];
    lab.run(1000);
    lab.cut(us, eu);
    lab.cut(us, ap);
    lab.cut(eu, ap);
    lab.run(5000);
    const seats = { max: 90 };
    let sold = 0;
    for (const { store } of nodes) {
      expect(store.bounded('seats', seats).availableUp()).toBe(8);
      sold += most(() => store.bounded('seats', seats).increment());
    }
    expect(sold).toBe(24);
    lab.link(us, eu);
    lab.link(us, ap);
    lab.link(eu, ap);
    for (let round = 0; round < 30; round++) {
      lab.run(100);
      for (const { store } of nodes) sold += most(() => store.bounded('seats', seats).increment());
    }
    expect([sold, us.store.bounded('seats').value()]).toEqual([90, 90]);
  });

  it('is changed towards its tightest limits only, after disconnected regions declared different ones', () => {
    const { lab, nodes } = mesh(['us', 'eu', 'ap']);
    const [us, eu, ap] = nodes as [LabNode, LabNode, LabNode];
    lab.run(1000);
    for (const other of [eu, ap]) lab.cut(us, other);
    expect(most(() => us.store.bounded('seats', { max: 480 }).increment())).toBe(40);
    expect(most(() => eu.store.bounded('seats', { max: 30 }).increment())).toBe(3);
    for (const other of [eu, ap]) lab.link(us, other);
    for (let round = 0; round < 20; round++) {
      lab.run(100);
      for (const { store } of nodes) expect(most(() => store.bounded('seats').increment())).toBe(0);
    }
    us.store.bounded('seats').decrement(15);
    let sold = 28;
    for (let round = 0; round < 60; round++) {
      lab.run(100);
      // One node at a time: together they have more rights than the limit leaves.
      const { store } = nodes[round % 3] as LabNode;
      sold += most(() => store.bounded('seats').increment());
    }
    expect([sold, us.store.bounded('seats').value()]).toEqual([30, 30]);
  });
});

describe('the reserve of a crashed node in a counter that no other node knew', () => {
  function afterCrash(): { lab: Lab; nodes: LabNode[]; seized: number } {
    const { lab, nodes } = mesh(['us', 'eu']);
    const [us, eu] = nodes as [LabNode, LabNode];
    for (const node of nodes) node.store.increment('started');
    lab.run(1000);
    lab.cut(us, eu);
    const seized = most(() => trunkAt(eu).increment());
    expect(seized).toBeGreaterThan(0);
    lab.kill(eu);
    const next = lab.start('eu', { incarnation: 2 });
    lab.link(next, us);
    lab.run(8000);
    return { lab, nodes: [us, next], seized };
  }

  function seizeAll(lab: Lab, nodes: readonly LabNode[]): number {
    let seized = 0;
    for (let round = 0; round < 30; round++, lab.run(100))
      for (const node of nodes) seized += most(() => trunkAt(node).increment());
    return seized;
  }

  it.each([3_600_000, -3_600_000])('stays lost if the clocks are wrong by %i ms for a moment', (ms) => {
    const { lab, nodes, seized } = afterCrash();
    for (const ahead of [ms, 0]) {
      for (const node of nodes) node.ahead = ahead;
      lab.run(300);
    }
    expect(seized + seizeAll(lab, nodes)).toBe(480);
  });

  it('is usable again after ten minutes', () => {
    const { lab, nodes } = afterCrash();
    lab.wait(601_000);
    expect(seizeAll(lab, nodes)).toBe(480);
  });
});

it.each(['announceLeaving', 'announceStopping'] as const)(
  'a member that has never written receives rights after %s',
  (announce) => {
    const lab = new Lab();
    const [first, old] = [lab.start('first'), lab.start('old')];
    lab.link(old, first);
    for (const { store } of [first, old]) store.rights.assignInitialRights();
    old.store.bounded('stock', { min: 0 }).increment(100);
    lab.run(1000);
    for (const { replicator } of [first, old]) replicator.membership[announce](lab.now);
    const fresh = lab.start('fresh');
    for (const node of [first, old]) lab.link(fresh, node);
    lab.run(1000);
    old.store.rights.handOver();
    lab.run(1000);
    expect(most(() => fresh.store.bounded('stock', { min: 0 }).decrement())).toBeGreaterThan(0);
  },
);

describe('a node that is about to end', () => {
  it('passes its parts on, and receives parts again if it stays', () => {
    const { lab, nodes } = mesh(['us', 'eu']);
    const [us, eu] = nodes as [LabNode, LabNode];
    lab.run(500);
    us.replicator.membership.announceStopping(lab.now);
    lab.run(500);
    expect(most(() => trunkAt(eu).increment())).toBe(480 / 4);
    us.replicator.membership.announceStaying(lab.now);
    lab.run(500);
    expect(most(() => us.store.bounded('other', { max: 480 }).increment())).toBe(240 / 4);
  });

  it('does not pass its parts to a member that has just become unreachable', () => {
    const { lab, nodes } = mesh(['us', 'eu', 'ap']);
    const { replica, rights } = (nodes[0] as LabNode).store;
    lab.run(500);
    const lost = replica.cluster.servers()[0]!.node;
    vi.spyOn(replica.cluster, 'unreachable').mockReturnValue([lost]);
    rights.prepareForStop();
    expect(readOwnerships(replica).filter(({ node }) => node === lost)).toHaveLength(PARTS / 3);
  });

  it('records the crash of its previous process, even if it has never served', () => {
    const { lab, nodes } = mesh(['us', 'eu']);
    const [crashed, eu] = nodes as [LabNode, LabNode];
    lab.run(500);
    // Otherwise `eu` could apply for the parts first, and record the crash itself.
    vi.spyOn(eu.store, 'runBackgroundWork').mockReturnValue();
    lab.kill(crashed);
    const us = lab.start('us', { incarnation: 2, joining: true });
    lab.link(us, eu);
    lab.run(50);
    while (us.replicator.actorReuse.shouldWait(lab.now)) lab.run(10);
    const { replica } = us.store;
    expect(replica.actors.get(replica.self).incarnation).toBe(1);
    us.store.rights.prepareForStop();
    expect(readOwnerships(replica).filter(({ crashedAt }) => crashedAt !== undefined)).toHaveLength(PARTS / 2);
  });

  it('does not pass on parts for which it has only applied', () => {
    const lab = new Lab();
    const [us, eu] = [lab.start('us'), lab.start('eu')];
    lab.link(us, eu);
    lab.run(100);
    lab.hold(us, eu, true);
    us.store.rights.assignInitialRights();
    lab.run(100);
    expect(readOwnerships(us.store.replica).every(isAppliedFor)).toBe(true);
    us.store.rights.prepareForStop();
    expect(readOwnerships(us.store.replica).every(isFree)).toBe(true);
  });
});

it.each(['has the data', 'is evicted'])('errors and status name a joining second node until it %s', (end) => {
  const { lab, nodes } = mesh(['us']);
  const [us] = nodes as [LabNode];
  const eu = lab.start('eu', { joining: true });
  lab.link(us, eu);
  lab.deliver();
  lab.hold(us, eu, true);
  lab.run(200);
  const jobs = us.store.collection('jobs');
  jobs.add({ n: 1 });
  expect(us.store.rights.problem).toBeUndefined();
  expect(() => jobs.take({})).toThrow('wait for eu to join');
  expect(us.store.rights.problem).toContain('wait for eu to join');
  expect(() => trunkAt(us).increment()).toThrow('wait for eu to join');
  if (end === 'is evicted') {
    lab.kill(eu);
    us.replicator.membership.evict('eu', true, lab.now);
  } else lab.hold(us, eu, false);
  lab.run(500);
  expect(jobs.take({})).toBeDefined();
  expect(us.store.rights.problem).toBeUndefined();
});
