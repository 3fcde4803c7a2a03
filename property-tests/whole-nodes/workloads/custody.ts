/**
 * Follows which nodes hold each write to a key, and so knows which writes must be there at the end.
 *
 * Invariant: a crash excuses the loss of a write only if that process held it, no serving survivor does, and no disk
 * must have it. The excuse ends when a serving node shows the write again.
 */
import type { MerganserNode } from '../../../src/node/assembly/node.js';
import type { Engine } from '../../../src/store/engine.js';
import type { Store } from '../../../src/store/api/store.js';
import { CheckFailed } from '../../../src/testing/simulator/check-failed.js';
import { excuse } from '../excuses.js';
import type { Outcome } from '../clients.js';
import { type Period, SAVED_MS } from '../incidents.js';
import { hasCode, holdingsOf, type Process, regionOf, type World } from '../world.js';
import { readEverywhere } from './workload.js';

const LOOK_MS = 300;

export type Durable = 0 | 1 | 'replica' | 'disk';

export interface Write {
  outcome?: Outcome;
  /** The nodes that have ever held it. */
  readonly holders: Set<string>;
  isOnDisk: boolean;
  mayBeLost: boolean;
  /** Set if it may have been sent more than once: from the first time until the last answer. */
  repeated?: Period;
}

export class Custody {
  readonly writes = new Map<number, Write>();
  readonly #world: World;
  readonly #key: string;

  readonly #read: (store: Store) => readonly number[];
  #isOver = false;
  /** Since when each store has held each write. */
  readonly #held = new WeakMap<Store, { ids: readonly number[]; since: Map<number, number> }>();
  readonly #heldAtEnd = new WeakMap<Process, ReadonlyMap<number, number>>();
  /** The writes that the data folder of each node must have. */
  readonly #saved = new Map<string, readonly number[]>();

  /** @param read returns the id of each write in a store, as often as it counts there. The same array means no change */
  constructor(world: World, key: string, read: (store: Store) => readonly number[]) {
    this.#world = world;
    this.#key = key;

    this.#read = read;
    world.onCrash.add((process, _, losesFolder) => this.#noteCrash(process, losesFolder));
    world.onSaved.add((process) => this.#saved.set(process.name, [...this.#look(process).keys()]));
    world.onLoad.add((process) => this.#checkLoaded(process));
    world.onFault.add(() => this.#lookEverywhere());
    world.onMap.add((process) => world.runIn(process, () => void this.#look(process)));
    world.runIn(world.loop.operator, async () => {
      for (; !this.#isOver; await world.loop.pass(world.random.below(2 * LOOK_MS))) this.#lookEverywhere();
    });
  }

  /** Call it before the write is sent. */
  expect(id: number): void {
    this.writes.set(id, { holders: new Set(), isOnDisk: false, mayBeLost: false });
  }

  noteAnswer(id: number, outcome: Outcome, durable: Durable = 0): void {
    const write = this.writes.get(id)!;
    if (write.outcome === undefined || write.outcome === 'refused' || outcome === 'done') write.outcome = outcome;
    if (outcome !== 'done' || durable === 0) return;
    this.#world.noteTrial('durable');
    if (durable === 'disk') return void Object.assign(write, { isOnDisk: true, mayBeLost: false });
    this.#lookEverywhere();
    const regions = new Set([...write.holders].map(regionOf)).size;
    if (durable === 1 ? regions < 2 : regions === write.holders.size)
      this.#fail('durable', `write ${id} was confirmed as ${durable} with only ${[...write.holders].join(', ')}`);
  }

  /** Describes a write that counts more than once. */
  #findDoubled(): string | undefined {
    for (const { node, value: ids } of readEverywhere(this.#world, this.#key, this.#read)) {
      const sorted = ids.toSorted((a, b) => a - b);
      const id = sorted.find((one, i) => one === sorted[i + 1] && !this.#mayBeForgotten(one));
      if (id !== undefined) return `${this.#key} at ${node} counts write ${id} more than once`;
    }
    return undefined;
  }

  /** A duplicate that `#findDoubled` excuses may yet be taken back, which would outdate the result of `checkFinal`. */
  #findPendingTakeBack(): string | undefined {
    const { loop, running } = this.#world;
    const pending = running.find((one) =>
      loop.inspect(one, () => holdingsOf(one).some(({ parts }) => parts.engine.ids.hasDuplicates)),
    );
    return pending && `${pending.name} has a duplicate that is not taken back`;
  }

  /** Whether the id of a write may have ended before its executions met. */
  #mayBeForgotten(id: number): boolean {
    const { plan } = this.#world;
    const repeated = this.writes.get(id)?.repeated;
    if (repeated === undefined) return false;
    const hasEnded = repeated.until - repeated.from + plan.skewMs >= plan.idRetentionMs;
    return excuse(this.#world, 'forgotten id', `write ${id} of ${this.#key}`, hasEnded);
  }

  /** Call it once the replicas have converged. Returns the writes that count. */
  async checkFinal(): Promise<readonly number[]> {
    await this.#world.eventually('doubled', () => this.#findDoubled() ?? this.#findPendingTakeBack());
    const copies = readEverywhere(this.#world, this.#key, this.#read);
    for (const { node, value } of copies) {
      const present = new Set(value);
      for (const [id, { outcome, holders, mayBeLost }] of this.writes) {
        if (present.has(id) && outcome === 'refused') this.#fail('refused', `${node} has the refused write ${id}`);
        const isLost = !present.has(id) && (outcome === 'done' || holders.size > 0);
        if (isLost && !excuse(this.#world, 'unsaved write', `write ${id} of ${this.#key}`, mayBeLost))
          this.#fail('lost', `${node} lacks write ${id}, which was at ${[...holders].join(', ') || 'no node'}`);
      }
    }
    this.#isOver = true;
    return copies[0]!.value;
  }

  /** Later, a peer would hide the loss. A copy of a partition may have moved away since. */
  #checkLoaded(process: Process): void {
    const saved = this.#saved.get(process.name);
    const copy = process.partitions?.held.get(process.partitions.of(this.#key));
    if (saved === undefined || (process.partitions !== undefined && copy?.copy?.isComplete !== true)) return;
    const held = this.#look(process);
    const missing = saved.find((id) => !held.has(id));
    if (missing !== undefined) this.#fail('lost', `the folder of ${process.name} no longer has write ${missing}`);
    this.#world.noteTrial('read from the own disk');
  }

  #lookEverywhere(): void {
    for (const process of this.#world.running) this.#look(process);
  }

  /** Returns since when the process has held each of its writes. */
  #look(process: Process): ReadonlyMap<number, number> {
    const copy = process.partitions?.held.get(process.partitions.of(this.#key))?.copy;
    const [node, parts] =
      process.partitions === undefined ? [process.node, process.node?.parts] : [copy?.node, copy?.parts];
    if (node === undefined || parts === undefined) return this.#heldAtEnd.get(process) ?? new Map();
    if (!this.#held.has(node.store)) this.#follow(process, node, parts.engine);
    return this.#lookInto(process, node);
  }

  /** The last writes of a store would escape the periodic looks, so take one more before it closes. */
  #follow(process: Process, node: MerganserNode, engine: Engine): void {
    const refuseReads = engine.refuseReads.bind(engine);
    this.#held.set(node.store, { ids: [], since: new Map() });
    engine.refuseReads = (error) => {
      const held = this.#lookInto(process, node);
      if (process.isEnding === true) this.#heldAtEnd.set(process, held);
      refuseReads(error);
    };
  }

  #lookInto(process: Process, node: MerganserNode): ReadonlyMap<number, number> {
    const { loop } = this.#world;
    const held = this.#held.get(node.store)!;
    let ids: readonly number[];
    try {
      ids = loop.inspect(process, () => this.#read(node.store));
    } catch (error) {
      if (hasCode(error) && (!node.isReady || !this.#isSurvivor(node.store))) return held.since;
      throw error;
    }
    if (ids === held.ids) return held.since;
    const isServing = node.isReady && this.#isSurvivor(node.store);
    for (const id of ids) {
      const write = this.writes.get(id) ?? this.#fail('refused', `${process.name} has the unknown write ${id}`);
      if (!held.since.has(id)) held.since.set(id, loop.now);
      if (isServing) write.mayBeLost = false;
      write.holders.add(process.name);
    }
    if (!isServing) return held.since;
    held.ids = ids;
    if (new Set(ids).size < held.since.size)
      this.#fail(
        'lost',
        `${process.name} no longer has write ${[...held.since.keys()].find((id) => !ids.includes(id))}`,
      );
    return held.since;
  }

  #isSurvivor(store: Store): boolean {
    return this.#world.survivorsOf(this.#key).some((node) => node.store === store);
  }

  #noteCrash(ended: Process, losesFolder: boolean): void {
    const world = this.#world;
    this.#lookEverywhere();
    const survivors = world.survivorsOf(this.#key).map(({ store }) => this.#held.get(store)?.since);
    const hasFolder =
      world.plan.hasDisks &&
      !losesFolder &&
      (ended.partitions?.held.get(ended.partitions.of(this.#key))?.state ?? 'serving') === 'serving';
    const savedUntil = hasFolder ? world.incidents.lastSmoothRun(ended.name, SAVED_MS) : -1;
    const held = this.#look(ended);
    for (const [id, since] of held) {
      const write = this.writes.get(id)!;
      write.isOnDisk = !losesFolder && (write.isOnDisk || since <= savedUntil);
      write.mayBeLost = !write.isOnDisk && !survivors.some((ids) => ids?.has(id));
    }
    if (losesFolder) this.#saved.delete(ended.name);
    const saved = [...held].flatMap(([id, since]) => (since <= savedUntil ? id : []));
    if (saved.length > 0) this.#saved.set(ended.name, saved);
    if ([...held.keys()].some((id) => !this.writes.get(id)!.mayBeLost)) world.noteTrial('kept in a crash');
  }

  #fail(check: string, finding: string): never {
    const failure = new CheckFailed(`${check}: of ${this.#key}, ${finding}`);
    // A closing node might catch it.
    this.#world.failure ??= failure;
    throw failure;
  }
}
