/**
 * Plays all short histories of one counter on real stores: increments of an `exactlyOnce` session, its closing and the
 * fold of its sum (node/service/session-closing.ts), resets and takes at every node, and frames in every order.
 *
 * The model knows nothing of sessions: a node shows the increments that it has received, except those that a reset,
 * which it has received too, had seen. Every node must agree with it after every step.
 */
import assert from 'node:assert/strict';
import { expect, it } from 'vitest';
import { finish } from '../../src/base/steps.js';
import { SUMS_PREFIX } from '../../src/store/data-types/counters/session-entries.js';
import { Engine } from '../../src/store/engine.js';
import { extent } from '../runs.js';
import { replicate, translate } from '../store/exchange.js';

const KEY = 'unbilled';
const SESSION = 'a-session-of-some-length';

/** The session is served and closed by the node `a`. */
type Step = `adds ${number}` | 'folds' | 'sweeps' | `${string} ${'takes' | 'resets'}` | `${string} to ${string}`;

function namesOfSums(store: Engine): string[] {
  return finish(store.reservedNamesInSteps(SUMS_PREFIX, '', 10));
}

class Node {
  readonly store: Engine;
  /** The model: the indexes of the increments that have arrived, and of those that were removed. */
  readonly received = new Set<number>();
  readonly removed = new Set<number>();

  constructor(name: string) {
    this.store = new Engine({ node: name, incarnation: 1, clock: () => 1e12 });
  }
}

class History {
  readonly #nodes: Map<string, Node>;
  readonly #amounts: number[] = [];
  /** What each node had at its last frame to `a`. */
  readonly #acknowledged = new Map<string, number>();
  /** The write of `a` that all nodes must acknowledge before the next round of the closing. */
  #awaited: number | undefined;
  #isOver = false;

  constructor(names: readonly string[]) {
    this.#nodes = new Map(names.map((name) => [name, new Node(name)]));
  }

  get #home(): Engine {
    return this.#nodes.get('a')!.store;
  }

  /** Returns false if the step is impossible, or changes nothing. */
  play(step: Step): boolean {
    const [subject, verb, object] = step.split(' ') as [string, string, string];
    if (subject === 'adds') return this.#add(Number(verb));
    if (subject === 'folds') return this.#fold();
    if (subject === 'sweeps') return this.#sweep();
    return verb === 'to' ? this.#send(subject, object) : this.#remove(this.#nodes.get(subject)!, verb === 'takes');
  }

  #add(n: number): boolean {
    if (this.#awaited !== undefined) return false;
    this.#nodes.get('a')!.received.add(this.#amounts.push(n) - 1);
    this.#home.incrementOnce(this.#home.counter(KEY), SESSION, this.#amounts.length, n);
    return true;
  }

  /** The first round does not wait for the other nodes: they have not served the session, and may lack its sum. */
  #fold(): boolean {
    const others = [...this.#nodes.keys()].filter((name) => name !== 'a');
    const isStable = others.every((name) => (this.#acknowledged.get(name) ?? 0) >= (this.#awaited ?? 0));
    if (this.#isOver || !isStable) return false;
    this.#isOver = finish(this.#home.takeOverSums(SESSION));
    this.#awaited = this.#home.dot;
    return true;
  }

  /** `forgetExpired` at all nodes. Only the session's own entry has a record, until the closing is over. */
  #sweep(): boolean {
    const before = this.#progress;
    for (const { store } of this.#nodes.values())
      for (const name of namesOfSums(store))
        store.dropRemainsOfSums(name, (session) => this.#isOver || session !== SESSION);
    return this.#progress !== before;
  }

  get #progress(): string {
    return [...this.#nodes.values()].map(({ store }) => store.dot).join();
  }

  #remove(node: Node, isTake: boolean): boolean {
    const { store, received, removed } = node;
    const { dot } = store;
    if (isTake) assert.equal(store.counter(KEY).take(), this.#expected(node));
    else store.counter(KEY).reset();
    for (const index of received) removed.add(index);
    return store.dot > dot;
  }

  #send(sender: string, receiver: string): boolean {
    const [from, to] = [this.#nodes.get(sender)!, this.#nodes.get(receiver)!];
    const vv = translate(from.store.replica.vv, from.store, to.store);
    const seen = vv.get(to.store.replica.self);
    const isAck = receiver === 'a' && this.#awaited !== undefined && seen > (this.#acknowledged.get(sender) ?? 0);
    if (to.store.replica.vv.covers(vv) && !isAck) return false;
    replicate(from.store, to.store);
    if (receiver === 'a') this.#acknowledged.set(sender, seen);
    for (const index of from.received) to.received.add(index);
    for (const index of from.removed) to.removed.add(index);
    return true;
  }

  #expected({ received, removed }: Node): number {
    return [...received].reduce((sum, index) => sum + (removed.has(index) ? 0 : this.#amounts[index]!), 0);
  }

  /** Describes a node that differs from the model. */
  get fault(): string | undefined {
    for (const [name, node] of this.#nodes) {
      const [is, should] = [node.store.counter(KEY).value(), this.#expected(node)];
      if (is !== should) return `${name} shows ${is}, instead of ${should}`;
    }
    return undefined;
  }

  /** Lets the nodes synchronise, and completes the closing. */
  end(): string | undefined {
    const names = [...this.#nodes.keys()].filter((name) => name !== 'a');
    const round: Step[] = [...names.map((name): Step => `a to ${name}`), ...names.map((name): Step => `${name} to a`)];
    for (let isBusy = true; isBusy;) {
      isBusy = false;
      for (const step of [...round, 'folds', 'sweeps'] as const) {
        isBusy = this.play(step) || isBusy;
        if (this.fault !== undefined) return `at the end, after "${step}", ${this.fault}`;
      }
    }
    const hasEntries = [...this.#nodes.values()].some(({ store }) => namesOfSums(store).length > 0);
    return hasEntries ? 'an entry is left' : undefined;
  }

  /** Equal for histories that differ only in the order of independent steps. */
  get state(): string {
    const ofNodes = [...this.#nodes.values()].map(({ store, removed }) => [
      translate(store.replica.vv, store, this.#home).dots,
      store.digest(),
      [...removed].sort((a, b) => a - b),
    ]);
    const acknowledged = [...this.#nodes.keys()].map((name) => this.#acknowledged.get(name));
    return JSON.stringify([ofNodes, this.#amounts, this.#awaited, this.#isOver, acknowledged]);
  }
}

/** Returns the number of histories. */
function checkAll(names: readonly string[], start: readonly Step[], own: readonly Step[], length: number): number {
  const frames = names.flatMap((from) => names.filter((to) => to !== from).map((to): Step => `${from} to ${to}`));
  const visited = new Set<string>();
  for (let level = [start], left = length; left > 0; left--)
    level = level
      .flatMap((before) => [...own, ...frames].map((step) => [...before, step]))
      .filter((steps) => {
        const history = new History(names);
        if (!steps.every((step) => history.play(step)) || visited.has(history.state)) return false;
        visited.add(history.state);
        const fault = history.fault ?? history.end();
        if (fault !== undefined) assert.fail(`${steps.join(', ')}: ${fault}`);
        return true;
      });
  return visited.size;
}

it('a fold changes nothing that a take or reset removes, at two nodes', () => {
  const steps = ['adds 30', 'adds -100', 'folds', 'sweeps', 'a resets', 'b takes'] as const;
  expect(checkAll(['a', 'b'], ['adds 100'], steps, extent(5, 7))).toBeGreaterThan(100);
});

it('a fold changes nothing that concurrent takes and resets remove, at three nodes', () => {
  const steps = ['folds', 'sweeps', 'a takes', 'b takes', 'c resets'] as const;
  expect(checkAll(['a', 'b', 'c'], ['adds 100', 'a to b'], steps, extent(4, 6))).toBeGreaterThan(100);
});

it('nor does the second fold, which a concurrent take has made necessary', () => {
  const start = ['adds 100', 'a to b', 'b takes', 'folds', 'a to b', 'a to c', 'b to a', 'c to a'] as const;
  const steps = ['folds', 'sweeps', 'a takes', 'b takes', 'c resets'] as const;
  expect(checkAll(['a', 'b', 'c'], start, steps, extent(4, 6))).toBeGreaterThan(100);
});
