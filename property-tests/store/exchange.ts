/** Transfers frames between two stores without a replicator, so that tests decide which cells they contain. */
import type { Actor } from '../../src/base/actor.js';
import { Reader, Writer } from '../../src/base/bytes.js';
import { hasDotsBeyond } from '../../src/crdt/merge/chain.js';
import type { BuiltIn as TypeName, Crdt } from '../../src/crdt/crdt.js';
import { TYPE_NAMES } from '../../src/crdt/schema.js';
import { Slots } from '../../src/crdt/memory/slots.js';
import { VersionVector } from '../../src/crdt/version-vector.js';
import type { MapHandle } from '../../src/store/data-types/handles/map.js';
import { type DecodedFrame, frameOf } from '../../src/store/replica/frames/decoded-frame.js';
import type { Engine } from '../../src/store/engine.js';
import type { Random } from '../../src/testing/random.js';
import { onStoreOf, subjectOf } from '../../src/testing/subjects.js';

/** Translates a version vector from the actor numbers of one store to those of another. */
export function translate(vv: VersionVector, from: Engine, to: Engine): VersionVector {
  return renumbered(vv, actorsOf(from), to);
}

function actorsOf({ replica: { actors } }: Engine): Actor[] {
  return Array.from({ length: actors.size }, (_, i) => actors.get(i));
}

function renumbered(vv: VersionVector, actors: readonly Actor[], to: Engine): VersionVector {
  const translated = new VersionVector();
  vv.dots.forEach((n, i) => {
    const { node, incarnation } = actors[i] as Actor;
    if (n > 0) translated.set(to.replica.actors.intern(node, incarnation), n);
  });
  return translated;
}

interface EncodedCell {
  readonly type: Crdt;
  /** Type and name of the cell, after those of its parents. */
  readonly path: readonly { readonly tag: number; readonly name: Uint8Array }[];
  readonly state: Uint8Array;
}

/** An encoded frame, independent of later changes of the sender. */
export class EncodedFrame {
  readonly #actors: readonly Actor[];
  readonly #cells: EncodedCell[] = [];
  readonly #top: VersionVector;
  readonly #ghostFloor: VersionVector;
  readonly #full: boolean;

  /**
   * @param since the version vector of the receiver in the sender's actor numbers; without it, cells are sent whole
   * @param listed selects the sender's cells
   * @param applied as `CellEncoder.applied`; with it, states can be brief
   */
  constructor(
    from: Engine,
    since?: VersionVector,
    full = false,
    listed: (cell: number) => boolean = () => true,
    applied?: VersionVector,
  ) {
    const { cells, slots, vv, ghostFloor } = from.replica;
    this.#actors = actorsOf(from);
    this.#top = vv.clone();
    this.#ghostFloor = ghostFloor.clone();
    this.#full = full;
    cells.forEach((cell) => {
      const head = cells.head(cell);
      if (head === 0 || !listed(cell) || (since !== undefined && !hasDotsBeyond(slots, head, since))) return;
      const w = new Writer();
      const type = from.replica.type(cell);
      const isBrief = since && applied && type.writeBrief?.(slots, head, w, vv, since, applied);
      if (isBrief !== true)
        type.write(slots, head, w, vv, type.causal && since ? (applied ?? new VersionVector()) : since);
      const path = [];
      for (let part = cell; part !== 0; part = cells.parent(part))
        path.unshift({ tag: cells.tag(part), name: cells.keyBytes(part).slice() });
      this.#cells.push({ type, path, state: w.finish() });
    });
  }

  get size(): number {
    return this.#cells.length;
  }

  /** Decodes the frame at once. */
  decodeFor(to: Engine): DecodedFrame {
    const slots = new Slots(to.replica.actors);
    const cells = this.#cells.map((encoded) => cellIn(to, encoded));
    const heads = this.#cells.map((encoded) => this.#read(encoded, slots, to));
    return { slots, cells, heads, ...this.#frame(to) };
  }

  /** Decodes the frame in steps, some cells twice. The generator returns the frame. */
  *decodeInSteps(to: Engine, random: Random): Generator<undefined, DecodedFrame, undefined> {
    const staging = to.replica.merger.openStagingArea();
    for (const encoded of this.#cells) {
      if (random.chance(30)) yield;
      do {
        const cell = cellIn(to, encoded);
        const { cells } = to.replica;
        for (let above = cells.parent(cell); above !== 0; above = cells.parent(above)) staging.pin(above);
        staging.add(cell, this.#read(encoded, staging.slots, to));
      } while (random.chance(20));
    }
    const { top, removesOmitted, ghostFloor } = this.#frame(to);
    return frameOf(staging, top, removesOmitted, ghostFloor);
  }

  /** Decodes a part of the frame and abandons it. */
  abandonAt(to: Engine, random: Random): void {
    const staging = to.replica.merger.openStagingArea();
    for (const encoded of this.#cells)
      if (random.chance(70)) staging.add(cellIn(to, encoded), this.#read(encoded, staging.slots, to));
    to.replica.merger.abandon(staging);
  }

  #frame(to: Engine): Pick<DecodedFrame, 'top' | 'removesOmitted' | 'ghostFloor'> {
    return {
      top: renumbered(this.#top, this.#actors, to),
      removesOmitted: this.#full,
      ghostFloor: renumbered(this.#ghostFloor, this.#actors, to),
    };
  }

  #read({ type, state }: EncodedCell, slots: Slots, to: Engine): number {
    const actor = (wire: number): number => {
      const { node, incarnation } = this.#actors[wire] as Actor;
      return to.replica.actors.intern(node, incarnation);
    };
    return type.read(slots, new Reader(state), { actor, top: this.#frame(to).top });
  }
}

/** Finds or creates the receiver's cell. */
function cellIn({ replica }: Engine, { path }: EncodedCell): number {
  let cell = 0;
  for (const { tag, name } of path) cell = replica.findOrCreate(tag, replica.cells.encodeBytes(name, cell), cell);
  return cell;
}

/** Encodes a frame and decodes it for the receiver. The parameters are those of `EncodedFrame`. */
export function stage(
  from: Engine,
  to: Engine,
  since?: VersionVector,
  full = false,
  listed?: (cell: number) => boolean,
): DecodedFrame {
  // As `CellEncoder.applied`.
  const { actors, vv } = to.replica;
  const applied = since?.map((n, actor) => {
    const { node, incarnation } = from.replica.actors.get(actor);
    const there = actors.actorOfIncarnation(node, incarnation);
    return there === undefined ? 0 : Math.min(n, vv.get(there));
  });
  return new EncodedFrame(from, since, full, listed, applied).decodeFor(to);
}

/**
 * Sends what the receiver lacks, or a full frame if the sender has forgotten removals that the receiver lacks. A node
 * does the same: whole cells in other frames would make the receiver forget removals that it cannot tell others about.
 */
export function replicate(from: Engine, to: Engine): void {
  const since = translate(to.replica.vv, to, from);
  const full = !since.covers(from.replica.ghostFloor);
  to.replica.apply([stage(from, to, full ? undefined : since, full)]);
}

export const KEYS = ['k0', 'k1'];

export function keyOf(type: TypeName, key: string, shared: boolean): string {
  return shared ? key : `${type} ${key}`;
}

const KNOWN: readonly string[] = ['counter', 'gauge', 'register', 'set', 'log', 'window'];
/** Types without any special handling. */
const OTHERS = TYPE_NAMES.filter((type) => !KNOWN.includes(type) && onStoreOf(type).performRandom === undefined);

/** Performs one random operation of any type. @param shared whether keys of all types have the same names */
export function operate(store: Engine, random: Random, shared = false): void {
  const picked = random.pick(KEYS);
  const key = (type: TypeName): string => keyOf(type, picked, shared);
  const n = random.between(1, 9);
  switch (random.below(21)) {
    case 0:
    case 1:
      return store.increment(key('counter'), n);
    case 2:
      return store.counter(key('counter')).reset();
    case 3:
      return store.gauge(key('gauge')).set(n);
    case 4:
    case 5:
      return store.register(key('register')).set(n);
    case 6:
      return store.register(key('register')).delete();
    case 7:
    case 8:
      return store.set(key('set')).add(random.pick(KEYS));
    case 9:
      return random.chance(30) ? store.set(key('set')).clear() : store.set(key('set')).delete(random.pick(KEYS));
    case 10:
      return store.log<number>(key('log'), { cap: 3 }).append(n);
    case 11:
      return random.chance(50) ? store.log(key('log')).clear() : store.window(key('window')).clear();
    case 13:
      return store.sorted(key('sorted')).set(random.pick(KEYS), n);
    case 14:
      return store.sorted(key('sorted')).increment(random.pick(KEYS), n);
    case 15:
      return random.chance(30)
        ? store.sorted(key('sorted')).clear()
        : store.sorted(key('sorted')).delete(random.pick(KEYS));
    case 16:
    case 17:
      return changeMap(store.map(key('map')), random);
    case 18:
      return random.chance(30) ? store.map(key('map')).clear() : store.map(key('map')).delete(random.pick(KEYS));
    case 12:
      return store.window(key('window'), { bucket: 10, keep: 30 }).add(n, random.between(0, 5) * 10);
    default: {
      const type = random.pick(OTHERS);
      return onStoreOf(type).perform(store, key(type), subjectOf(type).draw(random));
    }
  }
}

/** An existing field keeps its type. */
function changeMap(map: MapHandle, random: Random): void {
  const field = random.pick(KEYS);
  const what = { counter: 0, register: 1, set: 2, flag: 3, new: random.below(4) }[map.type(field) ?? 'new'];
  if (what === 0) map.increment(field, random.between(1, 9));
  else if (what === 1) map.set(field, random.between(1, 9));
  else if (what === 2 && random.chance(60)) map.add(field, random.pick(KEYS));
  else if (what === 2) map.remove(field, random.pick(KEYS));
  else if (random.chance(60)) map.enable(field);
  else map.disable(field);
}
