/** More duplicates than a node unpacks at once are taken back in turns. */
import { expect, it } from 'vitest';
import { JournalReader } from '../../../../src/sync/journal/journal-reader.js';
import { JournalWriter } from '../../../../src/sync/journal/journal-writer.js';
import { Lab } from '../../../sync/lab.js';

const book = ({ store }, id, scope) => store.transaction((tx) => tx.counter('calls').increment(), { id, scope });
const totals = (...nodes) => nodes.map(({ store }) => store.counter('calls').value());
const links = (nodes) => nodes.flatMap((one, i) => nodes.slice(0, i).map((other) => [one, other]));

function start(lab, name, options) {
  const node = lab.start(name, options);
  node.store.ids.limits.maxUnpacked = 20;
  return node;
}

function apart(...names) {
  const lab = new Lab();
  const nodes = names.map((name) => start(lab, name));
  for (const [one, other] of links(nodes)) lab.link(one, other);
  lab.run(100);
  for (const [one, other] of links(nodes)) lab.cut(one, other);
  return { lab, nodes };
}

/** The first node's executions stay. */
function deliver(lab, nodes, from, to, write = book) {
  for (const node of nodes) {
    for (let id = from; id < to; id++) write(node, id);
    lab.run(10);
  }
}

it('the memory for healing does not grow with the duplicates, and none of it remains', () => {
  const { lab, nodes } = apart('a', 'b');
  const [a, b] = nodes;
  for (const { store } of nodes) store.ids.limits.retentionMs = 8000;
  deliver(lab, [a, b], 0, 1500);
  deliver(lab, [b, a], 1500, 3000);
  const withBothSides = a.store.ids.bytes + b.store.ids.bytes;
  lab.link(a, b);
  let peak = 0;
  for (let step = 0; step < 200; step++) {
    lab.run(10);
    peak = Math.max(peak, a.store.ids.bytes, b.store.ids.bytes);
    // Whoever waits for the corrections must see the deferred ones.
    expect(totals(a)[0] === 3000 || a.store.ids.hasDuplicates).toBe(true);
  }
  expect([...totals(a, b), a.store.ids.hasDuplicates]).toEqual([3000, 3000, false]);
  expect(peak - withBothSides).toBeLessThan(1_500_000);
  lab.run(30_000, 100);
  expect([...totals(a, b), a.store.ids.bytes, b.store.ids.bytes]).toEqual([3000, 3000, 0, 0]);
});

it('duplicates that have written documents leave records only until all nodes have them', () => {
  const { lab, nodes } = apart('a', 'b');
  const ring = ({ store }, id) => store.transaction((tx) => tx.collection('calls').set(`${id}`, { id }), { id });
  deliver(lab, nodes, 0, 3000, ring);
  nodes[0].store.collection('calls').delete('2999');
  const withBothSides = nodes[0].store.ids.bytes + nodes[1].store.ids.bytes;
  lab.link(...nodes);
  lab.run(15_000, 50);
  expect(nodes.map(({ store }) => store.collection('calls').count())).toEqual([2999, 2999]);
  expect(nodes[0].store.ids.bytes).toBeLessThan(2 * withBothSides);
});

it.each([0, 1])('healing continues after a restart of node %i', (restarted) => {
  const { lab, nodes } = apart('a', 'b');
  deliver(lab, nodes, 0, 1000);
  lab.link(...nodes);
  while (totals(nodes[0])[0] <= 1000 || totals(nodes[0])[0] > 1800) lab.run(10);
  expect(totals(nodes[0])[0]).toBeGreaterThan(1200);
  const writer = new JournalWriter(nodes[restarted].store.replica);
  lab.kill(nodes[restarted]);
  nodes[restarted] = start(lab, 'ab'[restarted], { incarnation: 2 });
  const reader = new JournalReader(nodes[restarted].store.replica);
  for (let message; (message = writer.next(0)) !== undefined;) if (message.length > 0) reader.read(message);
  lab.link(...nodes);
  lab.run(15_000, 50);
  expect(totals(...nodes)).toEqual([1000, 1000]);
});

it('the duplicates of a node that is down delay no others, and are kept until it returns', () => {
  const { lab, nodes } = apart('a', 'b', 'c');
  const [a, b, c] = nodes;
  for (const { store } of nodes) store.ids.limits.retentionMs = 2000;
  deliver(lab, [a, c], 0, 500);
  lab.link(a, c);
  while (totals(a)[0] < 1000) lab.run(10);
  lab.cut(a, c);
  const left = totals(a)[0] - 500;
  deliver(lab, [b, a], 500, 1000);
  lab.link(a, b);
  lab.run(20_000, 50);
  expect([...totals(a, b), a.store.ids.hasDuplicates]).toEqual([1000 + left, 1000 + left, true]);
  for (const node of [a, b]) lab.link(node, c);
  lab.run(5000, 50);
  expect(totals(a, b, c)).toEqual([1000, 1000, 1000]);
});

it('ids that meet in other scopes, or in three regions, end exact', () => {
  const { lab, nodes } = apart('a', 'b', 'c');
  const [a, b, c] = nodes;
  deliver(lab, [a, b], 0, 300, (node, id) => book(node, id, node === a ? 'charge' : 'refund'));
  deliver(lab, [c, b, a], 300, 600, (node, id) => book(node, id, node === b ? undefined : 'charge'));
  for (const [one, other] of links(nodes)) lab.link(one, other);
  lab.run(5000, 50);
  expect([...totals(a, b, c), a.store.ids.hasDuplicates]).toEqual([900, 900, 900, false]);
});

it('a take of the doubled amount is settled', () => {
  const { lab, nodes } = apart('a', 'b');
  const [a, b] = nodes;
  deliver(lab, nodes, 0, 2000);
  lab.link(a, b);
  while (totals(a)[0] === 2000) lab.run(10);
  const taken = a.store.counter('calls').take();
  lab.run(15_000, 50);
  expect([taken > 3000, ...totals(a, b)]).toEqual([true, 2000 - taken, 2000 - taken]);
});

it('repairs wait for all twins, so writes in opposite orders leave a value', () => {
  const { lab, nodes } = apart('a', 'b');
  const [a, b] = nodes;
  const set = ({ store }, key, id) => store.transaction((tx) => tx.register(key).set(id), { id });
  for (const node of nodes) set(node, 'ended', 'ringing');
  a.store.delete('ended');
  set(a, 'state', 'x');
  deliver(lab, [a], 0, 3000);
  set(a, 'state', 'y');
  lab.run(10);
  set(b, 'state', 'y');
  deliver(lab, [b], 0, 3000);
  set(b, 'state', 'x');
  lab.link(a, b);
  lab.run(10_000, 50);
  for (const { store } of nodes) expect([store.register('state').get(), store.type('ended')]).toEqual(['x', undefined]);
});
