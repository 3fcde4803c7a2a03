/** The rights that regions keep for an outage with the policy `even`, and what `status` says of those that are down. */
import { expect, it } from 'vitest';
import { holdersOf } from '../../src/crdt/bounded/bounded-rights.js';
import { bounded } from '../../src/crdt/bounded/bounded.js';
import { AbsentHolders } from '../../src/store/data-types/escrow/absent-holders.js';
import { unusedRightsOf } from '../../src/store/data-types/escrow/giving.js';
import { code } from '../error-code.js';
import { Lab, type LabNode } from './lab.js';
import { most } from './trunk.js';

const balanceAt = ({ store }: LabNode) => store.bounded('balance', { min: 0 });

/** The first two letters of a name are the region. The first node takes two payments. */
function paidIn(names: readonly string[], policy: 'even' | 'minimal' = 'even'): { lab: Lab; nodes: LabNode[] } {
  const lab = new Lab();
  const nodes = names.map((name) => lab.start(name, { region: name.slice(0, 2) }));
  for (const [i, node] of nodes.entries()) {
    node.store.rights.standby.policy = policy;
    node.store.rights.assignInitialRights();
    for (const other of nodes.slice(0, i)) lab.link(node, other);
  }
  for (const cents of [7000, 3000]) {
    lab.run(1000);
    balanceAt(nodes[0]).increment(cents);
  }
  lab.run(2000);
  return { lab, nodes };
}

function rightsByRegion({ store: { replica } }: LabNode): number[] {
  const head = replica.cells.head(replica.cells.findKey(bounded.tag, 'balance'));
  const sums = new Map<string, number>();
  for (const actor of holdersOf(replica.slots, head)) {
    const region = replica.actors.get(actor).node.slice(0, 2);
    sums.set(region, (sums.get(region) ?? 0) + unusedRightsOf(replica, head, actor, 'down'));
  }
  return [...sums.values()];
}

function sellAll(lab: Lab, node: LabNode): number {
  let sold = 0;
  for (let round = 0; round < 40; round++, lab.run(100)) sold += 100 * most(() => balanceAt(node).decrement(100));
  return sold;
}

it.each([
  [['us', 'eu', 'ap'], 'minimal', 3300],
  [['us', 'eu', 'ap'], 'even', 6600],
  [['us', 'eu'], 'even', 4000],
] as const)('when the first of %j is lost, %s rights leave %i of 10,000 to spend', (names, policy, least) => {
  const { lab, nodes } = paidIn(names, policy);
  lab.kill(nodes[0]);
  lab.wait(10_000);
  const sold = sellAll(lab, nodes[1]);
  expect(policy === 'even' ? sold >= least : sold <= least, `${sold}`).toBe(true);
});

it.each([[['us', 'eu', 'ap']], [['us-1', 'us-2', 'us-3', 'eu-1', 'eu-2', 'ap']]])(
  'the rights of %j return to equal shares after a use, and then rest',
  (names) => {
    const { lab, nodes } = paidIn(names);
    for (const node of [nodes[1], nodes.at(-1)])
      for (let tries = 0; tries < 100 && code(() => balanceAt(node).decrement(3500)) !== undefined; tries++)
        lab.run(50);
    lab.wait(20_000);
    expect(balanceAt(nodes[0]).value()).toBe(3000);
    const shares = rightsByRegion(nodes[0]);
    expect(shares).toHaveLength(3);
    expect(Math.min(...shares) / balanceAt(nodes[0]).value()).toBeGreaterThan(0.26);
    const dots = nodes.map(({ store }) => store.dot);
    lab.wait(20_000);
    expect(nodes.map(({ store }) => store.dot)).toEqual(dots);
  },
);

it('status says how much a member holds while it is down', () => {
  const { lab, nodes } = paidIn(['us', 'eu', 'ap']);
  const [us, eu, ap] = nodes;
  const problems = () => AbsentHolders.problems([eu.store.rights.absentHolders]);
  expect(problems()).toEqual([]);
  for (const other of [eu, ap]) lab.cut(us, other);
  lab.wait(10_000);
  expect(problems()).toEqual([
    expect.stringMatching(/^us is down, and holds 3334 rights of 1 bounded counter: .*evict us.*rights --recover$/),
  ]);
  for (const other of [eu, ap]) lab.link(us, other);
  lab.wait(2000);
  expect(problems()).toEqual([]);
});

it('a region gets its standby rights from the one that a small debit elsewhere has made the richest', () => {
  const { lab, nodes } = paidIn(['us', 'eu', 'ap'], 'minimal');
  const [us, eu, ap] = nodes.map(balanceAt);
  const rights = () => rightsByRegion(nodes[0]).toSorted((a, b) => a - b);
  const [, ofEu, ofUs] = rights();
  // `us` stays a little richer than `eu`, and becomes too busy to give.
  for (let left = ofUs - 5050; left > 0; left -= 900, lab.run(50)) us.decrement(Math.min(left, 900));
  eu.increment(5000 - ofEu);
  ap.decrement(100);
  lab.run(200);
  expect(rights()).toEqual([1067, 5000, 5050]);
  us.decrement(100);
  lab.wait(30_000);
  expect(rights()[0]).toBeGreaterThan(us.value() / 10);
});
