/**
 * Tells which single writes a fault may have cost, also where the data does not show them one by one, as in a sum.
 *
 * It samples the version vectors of all stores, and so knows when each range of dots was written. A crash exposes the
 * dots that only its process had, and that no disk must have. A write is exposed if it was open while those were written.
 */
import type { Engine } from '../../src/store/engine.js';
import { partitionOfKey } from '../../src/base/hash-slot.js';
import type { EventLoop, Owner } from './environment/event-loop.js';
import { type Incidents, type Period, SAVED_MS } from './incidents.js';
import type { Plan } from './plan.js';
import type { Process } from './process.js';

/** The part of world.ts that is watched. */
interface World {
  readonly loop: EventLoop;
  readonly plan: Plan;
  readonly incidents: Incidents;
  readonly running: Process[];
  readonly evicted: ReadonlySet<string>;
  readonly unsettled: readonly Period[];
  readonly onFault: Set<(kind: string) => void>;
  readonly onCrash: Set<(process: Process, losesPower: boolean, losesFolder: boolean) => void>;
  readonly onSaved: Set<(process: Process) => void>;
  runIn(owner: Owner, work: () => Promise<void>): void;
  mayHaveBeenFull(since: number): boolean;
}

const SAMPLE_MS = 100;

/** The highest dot of each actor, by `partition/of how many/actor`. */
type Dots = Map<string, number>;

/** In this period, an actor has written the dots that end with `last`. */
interface Range extends Period {
  readonly actor: string;
  readonly last: number;
}

/** From a fault until the cluster has settled, nodes may lack each other's writes. */
interface Disturbance {
  readonly kind: string;
  readonly period: Period;
  /** The earlier writes that had not reached all nodes. */
  readonly underWay: readonly Range[];
  /** Whether a folder was restored or reset in it. */
  losesFolder: boolean;
}

function overlaps(one: Period, other: Period): boolean {
  return one.from <= other.until && one.until > other.from;
}

function raise(into: Dots, from: Dots | undefined): Dots {
  for (const [actor, last] of from ?? []) into.set(actor, Math.max(last, into.get(actor) ?? 0));
  return into;
}

function storeOf(actor: string): string {
  return actor.slice(0, actor.lastIndexOf('/'));
}

function storesOf({ node, partitions, isReady }: Process): { store: string; engine: Engine; isServing: boolean }[] {
  if (node === undefined) return [];
  const { engine } = node.parts;
  if (partitions === undefined) return [{ store: '0/1', engine, isServing: isReady === true && !engine.isFenced }];
  return [...partitions.held].flatMap(([partition, { state, copy }]) => {
    const isServing = state === 'serving' && copy?.node.isReady === true;
    return copy === undefined
      ? []
      : { store: `${partition}/${partitions.count}`, engine: copy.parts.engine, isServing };
  });
}

export class Exposure {
  readonly #world: World;
  readonly #ranges: Range[] = [];
  readonly #lost = new Set<Range>();
  /** By node: the dots that only its unsynced files had when its process died. */
  readonly #unsynced = new Map<string, Dots>();
  readonly #disturbances: Disturbance[] = [];
  readonly #written: Dots = new Map();
  readonly #saved: Dots = new Map();
  readonly #samples = new WeakMap<Process, { at: number; held: Dots; served: Dots }[]>();
  #sampledAt = 0;

  constructor(world: World) {
    this.#world = world;
    world.onFault.add((kind) => this.#noteFault(kind));
    world.onCrash.add((process, losesPower, losesFolder) => this.#noteCrash(process, losesPower, losesFolder));
    world.onSaved.add((process) => raise(this.#saved, this.#samples.get(process)?.at(-1)?.served));
    world.runIn(world.loop.operator, async () => {
      for (; ; await world.loop.pass(SAMPLE_MS)) this.sample();
    });
  }

  /** Call it when a write is answered, so that it is told apart from later ones. */
  sample(processes = this.#world.running): void {
    const { now } = this.#world.loop;
    const written: Dots = new Map();
    for (const process of processes) {
      const samples = this.#samples.getOrInsert(process, []);
      // A process that ends has closed its stores.
      const before = process.isEnding === true ? samples.at(-1) : undefined;
      const [held, served] = [new Map(before?.held), new Map(before?.served)];
      for (const { store, engine, isServing } of storesOf(process))
        for (const [actor, last] of Object.entries(engine.vv()))
          for (const dots of isServing ? [held, served] : [held]) dots.set(`${store}/${actor}`, last);
      samples.push({ at: now, held, served });
      raise(written, held);
    }
    for (const [actor, last] of written) {
      if (last > (this.#written.get(actor) ?? 0)) this.#ranges.push({ actor, last, from: this.#sampledAt, until: now });
      this.#written.set(actor, last);
    }
    this.#sampledAt = now;
  }

  /** Whether a crash may have erased a write that a node has answered. */
  mayBeLost(key: string, write: Period): boolean {
    const concernsKey = ({ actor }: Range): boolean => {
      const [partition, count] = actor.split('/').map(Number);
      return partitionOfKey(key, count!) === partition;
    };
    const unsaved = { from: write.from, until: write.until + SAVED_MS };
    return (
      this.#lost.values().some((range) => overlaps(write, range) && concernsKey(range)) ||
      this.#disturbancesOf(unsaved).some(({ losesFolder }) => losesFolder)
    );
  }

  /** Whether a fault may have kept a write from some node for a while. */
  wasDisturbed(write: Period): boolean {
    return this.#disturbancesOf(write).length > 0;
  }

  /** Whether an evicted node may have had a write alone, or lacked it, at some time from `since` on. */
  wasInEviction(write: Period, since = 0): boolean {
    const isEviction = ({ kind, period }: Disturbance): boolean => kind === 'eviction' && period.until >= since;
    return this.#world.evicted.size > 0 && this.#disturbancesOf(write).some(isEviction);
  }

  /** Whether the nodes may have run short of memory for the records that a write of an evicted node needs. */
  mayBeGivenUp(write: Period): boolean {
    return this.wasInEviction(write) && this.#world.mayHaveBeenFull(write.from);
  }

  #disturbancesOf(write: Period): Disturbance[] {
    return this.#disturbances.filter(({ period, underWay }) =>
      [period, ...underWay].some((other) => overlaps(write, other)),
    );
  }

  #noteFault(kind: string): void {
    const { running, unsettled } = this.#world;
    this.sample();
    const lacks = (process: Process, { actor, last }: Range): boolean =>
      (this.#samples.get(process)!.at(-1)!.held.get(actor) ?? 0) < last;
    const stores = new Map(running.map((one) => [one, new Set(storesOf(one).map(({ store }) => store))]));
    const underWay = this.#ranges.filter(
      (range) =>
        !this.#lost.has(range) &&
        running.some((one) => stores.get(one)!.has(storeOf(range.actor)) && lacks(one, range)),
    );
    this.#disturbances.push({ kind, period: unsettled.at(-1)!, underWay, losesFolder: kind === 'snapshot' });
  }

  #noteCrash(ended: Process, losesPower: boolean, losesFolder: boolean): void {
    const { incidents, loop, plan, running } = this.#world;
    this.sample([...running, ended]);
    const samples = this.#samples.get(ended)!;
    const savedUntil = plan.hasDisks ? incidents.lastSmoothRun(ended.name, SAVED_MS) : -1;
    raise(this.#saved, samples.findLast(({ at }) => at <= savedUntil)?.served);
    const kept = new Map(this.#saved);
    for (const process of running) raise(kept, this.#samples.get(process)!.at(-1)!.served);
    // An answered write survives the death of its process, unless the disk has failed or fallen behind.
    const keepsOwn =
      plan.hasDisks && !losesPower && incidents.lastSmoothRun(ended.name, SAVED_MS) >= loop.now - SAVED_MS;
    const own = (keepsOwn ? storesOf(ended) : []).map(({ store, engine: { replica } }) => {
      const { node, incarnation } = replica.actors.get(replica.self);
      return `${store}/${node}@${incarnation}`;
    });
    const held = new Map(samples.at(-1)!.held);
    const unsynced = this.#unsynced.getOrInsert(ended.name, new Map());
    for (const actor of own) unsynced.set(actor, held.get(actor) ?? 0);
    // The power can fail before the next process has read them.
    if (losesPower) raise(held, unsynced);
    if (losesPower) unsynced.clear();
    for (const range of this.#ranges) {
      const { actor, last } = range;
      if (Math.min(last, held.get(actor) ?? 0) > (kept.get(actor) ?? 0) && !own.includes(actor)) this.#lost.add(range);
    }
    // The others have reused the dots of what only a diverged node has.
    if (losesFolder) for (const one of this.#disturbances) one.losesFolder ||= one.period.until === Infinity;
  }
}
