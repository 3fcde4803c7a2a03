/**
 * Tests readers of a log that move between replicas and pass on their cursors. Replicas append, clear, replicate late and in parts,
 * and crash, which loses writes that no other replica has; a restarted replica may reuse the actor of its previous incarnation.
 *
 * A reader must never receive an entry twice, and must receive each entry visible at the replica that it asks, except for entries that were
 * already hidden (cut or cleared) where it asked before. `missed` must report exactly the entries that were cut before it asked,
 * also those that another replica has cut before it sent them.
 */
import { describe, expect, it, vi } from 'vitest';
import type * as issuers from '../../src/base/issuers.js';
import type * as cursors from '../../src/store/replica/tokens/log-cursor.js';
import { Engine } from '../../src/store/engine.js';
import { Random } from '../../src/testing/random.js';
import { extent, seeds } from '../runs.js';
import { EncodedFrame, translate } from './exchange.js';

const NAMES = ['mu', 'alpha', 'zeta'];
const KEY = 'log';
const WORLDS = 400;
const STEPS = 120;

/** Known bugs that the test must detect. */
const BUGS = ['trusts dots that an earlier incarnation has lost', 'drops unknown actors from a cursor'] as const;
const injected = vi.hoisted(() => ({ bug: undefined as string | undefined }));

vi.mock('../../src/base/issuers.js', async (original) => {
  const real = await original<typeof issuers>();
  return {
    ...real,
    lastDotOf(...of: Parameters<typeof real.lastDotOf>): number | undefined {
      return injected.bug === BUGS[0] ? Number.POSITIVE_INFINITY : real.lastDotOf(...of);
    },
  };
});

vi.mock('../../src/store/replica/tokens/log-cursor.js', async (original) => {
  const real = await original<typeof cursors>();
  return {
    ...real,
    readCursor(...of: Parameters<typeof real.readCursor>): ReturnType<typeof real.readCursor> {
      const cursor = real.readCursor(...of);
      return injected.bug === BUGS[1] ? { ...cursor, foreign: [] } : cursor;
    },
  };
});

interface Node {
  readonly index: number;
  readonly store: Engine;
  /** All entries whose appends this replica has seen, also if it never received the entry. */
  readonly seen: Set<string>;
}

interface Reader {
  cursor: string | undefined;
  readonly received: Set<string>;
  /** Entries that were already hidden at the first replica where the reader could have received them. */
  readonly hidden: Set<string>;
}

interface Message {
  readonly to: Node;
  readonly from: Node;
  readonly frame: EncodedFrame;
  readonly seen: ReadonlySet<string>;
}

class World {
  readonly #random: Random;
  readonly #cap: number;
  readonly #clears: boolean;
  readonly #nodes: Node[];
  readonly #readers: readonly Reader[];
  #messages: Message[] = [];
  #incarnation = 1;
  #serial = 0;
  #now = 1000;
  readonly totals = { received: 0, missed: 0 };

  constructor(random: Random) {
    this.#random = random;
    this.#cap = random.pick([2, 4, 1000]);
    this.#clears = random.chance(30);
    this.#nodes = NAMES.map((_, index) => this.#start(index));
    this.#readers = [1, 2].map(() => ({ cursor: undefined, received: new Set(), hidden: new Set() }));
  }

  run(): void {
    for (let i = 0; i < STEPS; i++) this.#step();
    for (const node of this.#nodes) for (const other of this.#nodes) if (node !== other) this.#replicate(node, other);
    for (const reader of this.#readers) for (const node of this.#nodes) this.#read(reader, node);
  }

  #step(): void {
    const random = this.#random;
    const node = random.pick(this.#nodes);
    const dice = random.below(100);
    this.#now += 1;
    if (dice < 40) this.#append(node);
    else if (dice < 43) this.#clear(node);
    else if (dice < 65) this.#send(node, random.pick(this.#nodes));
    else if (dice < 80) this.#deliver();
    else if (dice < 97) this.#read(random.pick(this.#readers), node);
    else this.#crash(node.index);
  }

  #start(index: number): Node {
    const node = NAMES[index] as string;
    const store = new Engine({ node, incarnation: this.#incarnation++, clock: () => this.#now });
    return { index, store, seen: new Set() };
  }

  #append(node: Node): void {
    const value = `e${this.#serial++}`;
    const at = this.#random.chance(60) ? undefined : this.#now - this.#random.below(30);
    node.store.log(KEY, { cap: this.#cap }).append(value, { at });
    // Adds dots that belong to no entry.
    if (this.#random.chance(40)) node.store.increment('other');
    node.seen.add(value);
  }

  #clear(node: Node): void {
    if (this.#clears) node.store.log(KEY).clear();
  }

  #send(from: Node, to: Node): void {
    if (from === to) return;
    const since = this.#random.chance(80) ? translate(to.store.replica.vv, to.store, from.store) : undefined;
    this.#messages.push({ from, to, frame: new EncodedFrame(from.store, since), seen: new Set(from.seen) });
  }

  #deliver(): void {
    if (this.#messages.length === 0) return;
    const at = this.#random.below(this.#messages.length);
    const [{ from, to, frame, seen }] = this.#messages.splice(at, 1) as [Message];
    sendIncarnations(from, to);
    to.store.replica.apply([frame.decodeFor(to.store)]);
    for (const value of seen) to.seen.add(value);
  }

  #replicate(from: Node, to: Node): void {
    this.#messages = [{ from, to, frame: new EncodedFrame(from.store), seen: new Set(from.seen) }];
    this.#deliver();
  }

  /** Restarts a node with the data of the others. It continues one of its previous actors or begins a new one. */
  #crash(index: number): void {
    const node = this.#start(index);
    this.#nodes[index] = node;
    for (const other of this.#nodes) if (other !== node) this.#replicate(other, node);
    // Messages of the previous incarnation no longer arrive.
    this.#messages = [];
    const { actors, vv } = node.store.replica;
    const own = Array.from({ length: actors.size }, (_, i) => i).filter(
      (actor) => actor !== 0 && actors.get(actor).node === NAMES[index] && vv.get(actor) > 0,
    );
    if (own.length > 0 && this.#random.chance(70)) node.store.replica.reuseActor(this.#random.pick(own));
  }

  #read(reader: Reader, node: Node): void {
    const page = node.store.log<string>(KEY).since(reader.cursor);
    for (const { value } of page.entries) {
      check(!reader.received.has(value), `${value} is received twice`);
      reader.received.add(value);
    }
    const shown = shownBy(node);
    for (const value of shown) check(reader.received.has(value) || reader.hidden.has(value), `${value} is skipped`);
    const news = [...node.seen].filter((value) => !reader.received.has(value) && !reader.hidden.has(value));
    for (const value of news) reader.hidden.add(value);
    const cut = news.length > 0;
    check(cut || !page.missed, 'missed entries are reported although the reader lacks none');
    if (reader.cursor !== undefined && !this.#clears && cut) check(page.missed, 'entries were cut but not reported');
    if (this.#cap === 1000) check(!page.missed, 'missed entries are reported although nothing was cut');
    reader.cursor = page.cursor;
    this.totals.received += page.entries.length;
    this.totals.missed += page.missed ? 1 : 0;
  }
}

function check(holds: boolean, message: string): void {
  if (!holds) throw new Error(message);
}

function shownBy({ store }: Node): string[] {
  return store
    .log<string>(KEY)
    .last(1000)
    .map(({ value }) => value);
}

/** Sends which incarnations issued the dots of each actor, as nodes do before frames. */
function sendIncarnations({ store: { replica: from } }: Node, { store: { replica: to } }: Node): void {
  for (let i = 0; i < from.actors.size; i++) {
    if (from.vv.get(i) === 0) continue;
    const { node, incarnation } = from.actors.get(i);
    to.actors.addIssuers(to.actors.intern(node, incarnation), from.actors.issuers(i));
  }
}

describe('a reader that follows a log across replicas', () => {
  it('receives each entry once, and learns that entries were cut', () => {
    let [received, missed] = [0, 0];
    const worlds = extent(25, WORLDS, 100);
    for (const seed of seeds(worlds)) {
      const world = new World(Random.seeded(seed));
      world.run();
      received += world.totals.received;
      missed += world.totals.missed;
    }
    expect(received).toBeGreaterThan(worlds * 10);
    expect(missed).toBeGreaterThan(worlds);
  });

  it('receives no entry again when it returns to a process that was replaced', () => {
    const incarnationOf = (incarnation: number): Engine =>
      new Engine({ node: 'eu', incarnation, clock: () => 1_700_000_000_000 });
    const [replaced, successor] = [incarnationOf(1), incarnationOf(2)];
    for (const value of ['kept', 'lost']) replaced.log(KEY).append(value);
    const { actors } = successor.replica;
    actors.addIssuers(actors.intern('eu', 1), [
      { incarnation: 1, since: 0 },
      { incarnation: 2, since: 1 },
    ]);
    const { cursor } = successor.log(KEY).since(replaced.log(KEY).since().cursor);
    expect(successor.log(KEY).since(cursor).cursor).toBe(cursor);
    expect(replaced.log(KEY).since(cursor).entries).toEqual([]);
  });

  it.each(BUGS)('misses or repeats entries if a replica %s (known bug)', (bug) => {
    injected.bug = bug;
    try {
      expect(() => {
        for (const seed of seeds(WORLDS)) new World(Random.seeded(seed)).run();
      }).toThrow(/skipped|twice/);
    } finally {
      injected.bug = undefined;
    }
  });
});
