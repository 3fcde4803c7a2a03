/**
 * Records in a reserved register that cleanup has stopped waiting for an evicted server, and reports what that can cause.
 * Such a record is a *floor*: a server that returns from below it lacks the protection of one kind (kinds.ts).
 */
import type { EvictedNodes } from './evicted-nodes.js';
import { readReserved, writeReserved } from '../reserved-values.js';
import type { Replica } from '../../replica/replica.js';
import { RESERVED, reservedKey } from '../../replica/reserved-names.js';
import type { CellWriter } from '../cell-writer.js';
import { type Kind, KINDS } from './kinds.js';

const KEY = reservedKey(RESERVED.evictedGivenUp);
/** The harm is done when the server returns, so the report outlasts that. */
const REPORT_MS = 86_400_000;

interface Floor {
  readonly node: string;
  /** 0 if the member table had forgotten the process. */
  readonly incarnation: number;
  readonly kind: Kind;
  /** The node that has given up, and when. */
  readonly by: string;
  readonly at: number;
  readonly returnedAt?: number;
}

export class Floors {
  readonly #replica: Replica;
  readonly #writer: CellWriter;
  readonly #evicted: EvictedNodes;

  constructor(replica: Replica, writer: CellWriter, evicted: EvictedNodes) {
    this.#replica = replica;
    this.#writer = writer;
    this.#evicted = evicted;
  }

  /** When the kind was given up for the last of these servers; Infinity if any of them is still waited for. */
  timeOf(kind: Kind, nodes: readonly string[]): number {
    const floors = this.#all.filter((one) => this.#applies(one, kind));
    const timeFor = (node: string): number => Math.min(...floors.flatMap((one) => (one.node === node ? one.at : [])));
    return Math.max(...nodes.map(timeFor));
  }

  raise(kind: Kind, nodes: readonly string[]): void {
    const { clock, cluster, node: by } = this.#replica;
    const added = nodes
      .filter((node) => this.timeOf(kind, [node]) === Number.POSITIVE_INFINITY)
      .map((node) => ({ node, incarnation: cluster.incarnationOf(node) ?? 0, kind, by, at: Math.floor(clock.wall) }));
    if (added.length > 0) this.#write([...this.#all, ...added]);
  }

  /** Notes which servers have returned, and removes the floors that no longer matter. */
  update(): void {
    const before = this.#all;
    if (before.length === 0) return;
    const now = Math.floor(this.#replica.clock.wall);
    const after = before.flatMap((floor) => {
      if (floor.returnedAt !== undefined) return now - floor.returnedAt > REPORT_MS ? [] : floor;
      if (this.#evicted.stateOf(floor.node) === 'off') return [];
      return this.#hasReturned(floor) ? { ...floor, returnedAt: now } : floor;
    });
    if (after.length < before.length || after.some((floor, i) => floor !== before[i])) this.#write(after);
  }

  /** What can be wrong because a server has returned, or would be if it did. */
  problems(): string[] {
    const problems = this.#all.flatMap(({ node, kind, returnedAt }) => {
      const { records, harm, patienceMs } = KINDS[kind];
      const cause = `memory was too short to keep ${records} for the evicted ${node}`;
      if (returnedAt !== undefined) return `${cause}, which has returned: ${harm}; check them`;
      // Constant writes use up a budget of their own after any eviction, which is no fault of the cluster.
      if (patienceMs === undefined) return [];
      return `${cause}, so after its return, ${harm}: if its data may be discarded, reset it before it returns; if all evicted nodes are off for good, run merganser rights --recover`;
    });
    return [...new Set(problems)];
  }

  #applies(floor: Floor, kind: Kind): boolean {
    const isBinding = KINDS[kind].isLocal !== true || floor.by === this.#replica.node;
    return floor.kind === kind && isBinding && floor.returnedAt === undefined && !this.#hasRestarted(floor);
  }

  #hasRestarted({ node, incarnation }: Floor): boolean {
    return (this.#replica.cluster.incarnationOf(node) ?? 0) > incarnation;
  }

  /** The writes of an evicted copy of a partition can also return with another copy. */
  #hasReturned(floor: Floor): boolean {
    const isHandedOver = this.#evicted.stateOf(floor.node) !== undefined && !this.#evicted.awaited.includes(floor.node);
    return isHandedOver || this.#hasRestarted(floor);
  }

  /** Joins the concurrent values. A restored backup can contain any value, and a later release further kinds. */
  get #all(): Floor[] {
    const floors = new Map<string, Floor>();
    for (const floor of readReserved<Floor[]>(this.#replica, KEY).flat()) {
      if (typeof floor?.node !== 'string' || !Object.hasOwn(KINDS, floor.kind)) continue;
      const id = [floor.node, floor.incarnation, floor.kind, floor.by].join();
      if (floors.get(id)?.returnedAt === undefined) floors.set(id, floor);
    }
    return [...floors.values()];
  }

  #write(floors: readonly Floor[]): void {
    writeReserved(this.#replica, this.#writer, KEY, floors.length === 0 ? undefined : floors);
  }
}
