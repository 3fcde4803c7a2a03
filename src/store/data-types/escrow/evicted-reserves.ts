/**
 * Thaws the reserves of evicted owners (initial-rights.ts). The next owner of their parts treats the eviction as a crash,
 * and counts a reserve as lost in each new counter. That crash is *refuted* once the evicted processes are *intact*:
 * they have returned with all that they have spent. An operator refutes it by declaring them off.
 *
 * One reserved register lists these facts. A row does not tell why its rights are lost, so a further register per row
 * has the frozen reserves. A missing entry only leaves rights to the operator.
 *
 * Invariant: a reserve thaws once, because one process answers for a row, and removes the entry in the same step.
 */
import type { Actor } from '../../../base/actor.js';
import { toBase64url } from '../../../base/base64url.js';
import { utf8 } from '../../../base/text.js';
import { generationOf } from '../../../crdt/bounded/bounded-state.js';
import type { Side } from '../../../crdt/bounded/escrow.js';
import { hashOf } from '../../writes/id-hash.js';
import type { Replica } from '../../replica/replica.js';
import type { CellWriter } from '../../writes/cell-writer.js';
import type { EvictedNodes } from '../../writes/forgetting/evicted-nodes.js';
import { hasLostNoReserve, type Ownership } from './ownership-register.js';
import { readReserved, writeReserved } from '../../writes/reserved-values.js';
import { RESERVED, reservedKey } from '../../replica/reserved-names.js';

const FACTS: string = reservedKey(RESERVED.evictedReserves);
const FROZEN_PREFIX: string = reservedKey(RESERVED.evictedReserves, '/');
const MAX_FACTS = 100;

/** Either the end of these processes was recorded as a crash, or, without `crashedAt`, they are intact. */
interface Fact {
  readonly processes: readonly Actor[];
  readonly crashedAt?: number;
}

export interface Reserve {
  readonly crashedAt: number;
  readonly side: Side;
  readonly rights: number;
}

type FrozenReserve = Reserve & { readonly generation: number };

export class EvictedReserves {
  /** The values of `crashedAt` that were refuted at the last `update`. */
  refuted: readonly number[] = [];
  readonly #replica: Replica;
  readonly #writer: CellWriter;
  readonly #evicted: EvictedNodes;
  /** The earlier processes of this node whose logs were examined. */
  readonly #examined = new Set<number>();

  constructor(replica: Replica, writer: CellWriter, evicted: EvictedNodes) {
    this.#replica = replica;
    this.#writer = writer;
    this.#evicted = evicted;
  }

  /** Call it when the ends of the holders of these parts get the time `crashedAt`. */
  noteCrash(crashedAt: number, parts: readonly Ownership[]): void {
    if (parts.length === 0) return;
    const { actors } = this.#replica;
    const facts = this.#facts;
    const holders = parts.map(({ node, incarnation }): Actor => {
      const actor = actors.actorNamed({ node, incarnation });
      return { node, incarnation: actor === undefined ? incarnation : actors.newestIssuer(actor).incarnation };
    });
    if (!holders.some((one) => this.#evicted.stateOf(one.node) !== undefined || isIntact(facts, one))) return;
    // The new time also stands for those that it replaces.
    const earlier = parts
      .flatMap((part) => part.crashedAt ?? [])
      .map((time) => facts.find((fact) => fact.crashedAt === time));
    if (!earlier.every((fact) => fact !== undefined)) return;
    // Evicted nodes can pass parts to each other.
    const company = this.#evicted.suspects.filter(({ temporary }) => !temporary);
    const all = [...holders, ...company, ...earlier.flatMap(({ processes }) => processes)];
    this.#add({ crashedAt, processes: distinct(all.map(({ node, incarnation }) => ({ node, incarnation }))) });
  }

  /** Whoever receives this write has all that the process has spent, so the process must spend no more. */
  noteIntact(incarnation: number): void {
    this.#add({ processes: [{ node: this.#replica.node, incarnation }] });
  }

  update(): void {
    const replica = this.#replica;
    const facts = this.#facts;
    for (const process of facts.flatMap(({ processes }) => processes)) {
      const { node, incarnation } = process;
      if (node !== replica.node || incarnation >= replica.incarnation || this.#examined.has(incarnation)) continue;
      this.#examined.add(incarnation);
      const actor = replica.actors.actorOfIncarnation(node, incarnation);
      if (actor === undefined || isIntact(facts, process)) continue;
      if (hasLostNoReserve(replica, replica.actors.get(actor))) this.noteIntact(incarnation);
    }
    const refuted = facts.flatMap(({ crashedAt, processes }) =>
      crashedAt !== undefined &&
      processes.every((one) => isIntact(facts, one) || this.#evicted.stateOf(one.node) === 'off')
        ? crashedAt
        : [],
    );
    if (refuted.join() !== this.refuted.join()) this.refuted = refuted;
  }

  /** Records reserves that this node's row has counted as lost. */
  freeze(cell: number, reserves: readonly Reserve[]): void {
    const { cells, self, slots } = this.#replica;
    const generation = generationOf(slots, cells.head(cell));
    const added = reserves
      .filter(({ crashedAt, rights }) => rights > 0 && this.#facts.some((fact) => fact.crashedAt === crashedAt))
      .map((reserve) => ({ ...reserve, generation }));
    if (added.length > 0) this.#store(cell, self, [...this.#frozenIn(cell, self), ...added]);
  }

  /** Removes and returns the reserves of refuted crashes in an actor's row. */
  thaw(cell: number, actor: number): Reserve[] {
    return this.refuted.length === 0
      ? []
      : this.#remove(cell, actor, ({ crashedAt }) => this.refuted.includes(crashedAt));
  }

  /** Call it when an operator recovers rights of the row. */
  forget(cell: number, actor: number, side: Side): void {
    this.#remove(cell, actor, (reserve) => reserve.side === side);
  }

  #remove(cell: number, actor: number, isSelected: (reserve: Reserve) => boolean): Reserve[] {
    const all = this.#frozenIn(cell, actor);
    const rest = all.filter((reserve) => !isSelected(reserve));
    if (rest.length < all.length) this.#store(cell, actor, rest);
    return all.filter(isSelected);
  }

  #frozenIn(cell: number, actor: number): FrozenReserve[] {
    const { cells, slots } = this.#replica;
    const [reserves = []] = readReserved<FrozenReserve[]>(this.#replica, this.#nameOf(cell, actor));
    return reserves.filter(({ generation }) => generation === generationOf(slots, cells.head(cell)));
  }

  #store(cell: number, actor: number, reserves: readonly FrozenReserve[]): void {
    writeReserved(this.#replica, this.#writer, this.#nameOf(cell, actor), reserves.length > 0 ? reserves : undefined);
  }

  /** A hash, because the key may already have the greatest length. */
  #nameOf(cell: number, actor: number): string {
    const { node, incarnation } = this.#replica.actors.get(actor);
    return FROZEN_PREFIX + toBase64url(utf8(hashOf(node, incarnation, this.#replica.cells.name(cell))));
  }

  get #facts(): Fact[] {
    return readReserved<unknown>(this.#replica, FACTS).flat().filter(isFact);
  }

  #add(fact: Fact): void {
    writeReserved(this.#replica, this.#writer, FACTS, distinct([...this.#facts, fact]).slice(-MAX_FACTS));
  }
}

function isFact(value: unknown): value is Fact {
  const processes = (value as Partial<Fact> | null)?.processes;
  return Array.isArray(processes) && processes.every((one: Partial<Actor> | null) => typeof one?.node === 'string');
}

function isIntact(facts: readonly Fact[], { node, incarnation }: Actor): boolean {
  return facts.some(
    ({ crashedAt, processes }) =>
      crashedAt === undefined && processes.some((one) => one.node === node && one.incarnation === incarnation),
  );
}

function distinct<T>(items: readonly T[]): T[] {
  return [...new Map(items.map((item) => [JSON.stringify(item), item])).values()];
}
