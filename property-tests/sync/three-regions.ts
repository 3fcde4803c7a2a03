/** Three regions whose links are cut at random, and the search for bugs in them. */
import * as fc from 'fast-check';
import { Random } from '../../src/testing/random.js';
import { Lab, type LabNode } from '../../test/sync/lab.js';
import { runs } from '../runs.js';

/** Time for links to be made, and for heartbeats and frames to cross them. */
export const QUIET_MS = 600;
export const HEARTBEAT_MS = 50;

const PAIRS = [
  [0, 1],
  [1, 2],
  [0, 2],
] as const;

export class ThreeRegions {
  readonly lab = new Lab();
  readonly nodes: readonly LabNode[];

  /** @param prepare called for each node before it has links */
  constructor(prepare: (node: LabNode) => void) {
    this.nodes = ['b', 'a', 'c'].map((name) => this.lab.start(name, { heartbeatMs: HEARTBEAT_MS }));
    for (const node of this.nodes) prepare(node);
    this.heal();
  }

  /** Breaks the connection of two nodes, or makes it again. Nodes whose clocks differ refuse each other. */
  toggle(random: Random): void {
    this.#toggle(random.pick(PAIRS));
  }

  /** Makes all connections, and sets the clocks right. */
  heal(): void {
    for (const node of this.nodes) node.ahead = 0;
    for (const pair of PAIRS) if (!this.#isLinked(pair)) this.#toggle(pair);
    this.lab.run(QUIET_MS);
  }

  hasLink(node: LabNode): boolean {
    return PAIRS.some((pair) => pair.some((i) => this.nodes[i] === node) && this.#isLinked(pair));
  }

  #toggle(pair: (typeof PAIRS)[number]): void {
    const [a, b] = pair.map((i) => this.nodes[i]) as [LabNode, LabNode];
    if (this.#isLinked(pair)) this.lab.cut(a, b);
    else this.lab.link(a, b);
  }

  #isLinked([one, other]: (typeof PAIRS)[number]): boolean {
    const [a, b] = [this.nodes[one] as LabNode, this.nodes[other] as LabNode];
    return a.replicator.membership.members.get(b.store.replica.node)?.linkId !== undefined;
  }
}

/** The regions have done something wrong. */
class Wrong extends Error {}

export function must(holds: boolean, message: string): void {
  if (!holds) throw new Wrong(message);
}

const choices = fc.array(fc.nat({ max: 1_000_000_007 }), { minLength: 100, maxLength: 600, size: 'max' });

/** Describes the smallest world in which `run` finds something wrong; undefined if there is none among so many. */
export function smallestBug(worlds: number, run: (random: Random) => void): Promise<unknown> {
  const property = fc.property(choices, (list) => run(Random.chosen(list)));
  return fc.assert(property, runs(worlds)).catch((error: unknown) => error);
}

/** Whether `run` finds something wrong in one of 60 worlds. */
export function findsBug(run: (random: Random) => void): boolean {
  const isWrong = (world: number): boolean => {
    try {
      run(Random.seeded(world));
      return false;
    } catch (error) {
      if (error instanceof Wrong) return true;
      throw error;
    }
  };
  return Array.from({ length: 60 }, (_, world) => world).some(isWrong);
}
