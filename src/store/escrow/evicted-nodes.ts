/**
 * What evicted nodes can still spend. From outside, a dead node looks like one that is only cut off.
 *
 *   alone         it stops at its published limits, because no other node confirms higher ones
 *   accompanied   another evicted node may confirm them, so it can spend all its rights
 *   off           an operator has declared that, in a reserved register
 *
 * With partitions, the register is in the cluster store, so one declaration holds for all copies.
 */
import { toStorable } from '../../base/value.js';
import { assign, register, values } from '../../crdt/register/register.js';
import { NO_CELL, NO_PARENT } from '../cells/cells.js';
import type { EvictedNode } from '../cluster-view.js';
import type { Replica } from '../replica.js';
import type { CellWriter } from '../writes/cell-writer.js';

const DECLARATION = '\u0000evicted nodes that are off';

export type EvictedState = 'alone' | 'accompanied' | 'off';
/** A hybrid timestamp, and the incarnation of each node. */
type Declaration = readonly [time: number, nodes: readonly (readonly [string, number])[]];

export class EvictedNodes {
  /** Set for the copy of a partition. `isGone` tells whether an evicted copy has certainly ended. */
  host: { readonly evicted: EvictedNodes; readonly isGone: (copy: EvictedNode) => boolean } | undefined;
  readonly #replica: Replica;
  readonly #writer: CellWriter;

  constructor(replica: Replica, writer: CellWriter) {
    this.#replica = replica;
    this.#writer = writer;
  }

  /** The evicted nodes that may still run. */
  get suspects(): EvictedNode[] {
    const evicted = this.#replica.cluster.evicted();
    const off = evicted.length === 0 ? [] : this.#namesOff;
    return evicted.filter((one) => !off.includes(one.node) && this.host?.isGone(one) !== true);
  }

  /** Undefined unless the member table shows the node as evicted. */
  stateOf(name: string): EvictedState | undefined {
    if (!this.#replica.cluster.evicted().some(({ node }) => node === name)) return undefined;
    if (this.#namesOff.includes(name)) return 'off';
    return this.suspects.some(({ node }) => node !== name) ? 'accompanied' : 'alone';
  }

  /** The hybrid timestamp of the last declaration; 0 if there is none. */
  get declaredAt(): number {
    return this.host?.evicted.declaredAt ?? Math.max(0, ...this.#declarations.map(([time]) => time));
  }

  /** Declares that all evicted nodes are off. Returns those for which that is new. Errors: those of writes. */
  declareOff(): string[] {
    const replica = this.#replica;
    const { cells, clock, cluster, self, slots } = replica;
    const names = this.suspects.map(({ node }) => node);
    if (names.length === 0) return [];
    const time = clock.next();
    const value = toStorable([time, cluster.evicted().map(({ node, incarnation }) => [node, incarnation])]);
    const cell = replica.findOrCreate(register.tag, cells.encode(DECLARATION, NO_PARENT), NO_PARENT);
    this.#writer.mutate(cell, (head, dot) => assign(slots, head, self, dot, time, value));
    return names;
  }

  get #namesOff(): string[] {
    if (this.host !== undefined) return this.host.evicted.#namesOff;
    const declared = new Map(this.#declarations.flatMap(([, nodes]) => nodes));
    return this.#replica.cluster
      .evicted()
      .flatMap(({ node, incarnation }) => (declared.get(node) === incarnation ? node : []));
  }

  get #declarations(): Declaration[] {
    const { cells, overlay, slots } = this.#replica;
    const cell = cells.findKey(register.tag, DECLARATION);
    if (cell === NO_CELL) return [];
    overlay?.resolve(cell);
    return values(slots, cells.head(cell)) as unknown as Declaration[];
  }
}
