/**
 * Lets many callers in three regions take documents, while connections break and regions crash without their data. A
 * caller has a document once another region knows that it was taken. No document may have two such callers, and none may
 * be left over when all regions are connected again. If all regions that know of a take crash, the take is lost like any
 * other write, and another caller may get the document.
 */
import { describe, expect, it, vi } from 'vitest';
import type { Actor } from '../../src/base/actor.js';
import { documentKey, documentPrefix } from '../../src/base/collection-name.js';
import { Homes } from '../../src/store/features/collections/homes.js';
import { Random } from '../../src/testing/random.js';
import { code } from '../../test/error-code.js';
import { Lab, type LabNode } from '../../test/sync/lab.js';
import { seeds } from '../runs.js';

const PREFIX = documentPrefix('jobs');
const NAMES = ['x', 'y', 'z'];
/** A restarted node has received all data after this time. */
const JOIN_MS = 50;

/** A document that a caller has received. */
interface Take {
  readonly node: LabNode;
  readonly id: string;
  readonly actor: Actor;
  readonly dot: number;
  /** The number of crashes in the world before this take. */
  readonly crashes: number;
}

class World {
  readonly #random: Random;
  readonly #lab = new Lab();
  readonly #nodes: (LabNode | undefined)[];
  readonly #linked = new Set<string>();
  /** The takes that no other region knows yet. */
  readonly #takes: Take[] = [];
  readonly #homes = new Map<LabNode, Homes>();
  /** The documents that a caller has for certain. */
  readonly taken = new Map<string, Take>();
  #crashes = 0;
  readonly #ids: string[] = [];
  #started = NAMES.length;
  /** When the last node started. */
  #startedAt = 0;

  constructor(random: Random) {
    this.#random = random;
    this.#nodes = NAMES.map((name) => this.#start(name, { isFirst: () => true }));
    this.#connect();
    for (const { store } of this.#running()) store.rights.assignInitialRights();
    this.#lab.run(500);
  }

  #start(name: string, options: Parameters<Lab['start']>[1]): LabNode {
    const node = this.#lab.start(name, options);
    const run = vi.spyOn(Homes.prototype, 'run');
    node.store.runBackgroundWork(this.#lab.now);
    this.#homes.set(node, run.mock.contexts[0] as Homes);
    run.mockRestore();
    return node;
  }

  run(hasDrains: boolean): void {
    const random = this.#random;
    for (let i = 0; i < 150; i++) {
      const node = random.pick(this.#serving());
      const what = random.below(100);
      if (what < 30) this.#add(node);
      else if (what < 80) this.#take(node);
      else if (what < 85) this.#cut();
      else if (what < 88) this.#connect();
      else if (what < 90) this.#kill();
      else if (hasDrains) this.#drainOrStay(node);
      this.#holdMessages(30);
      this.#lab.run(random.pick([10, 10, 50, 300]));
      this.#beginServing();
      this.#confirm();
      this.#checkHomes();
    }
    this.#holdMessages(0);
    this.#finish();
  }

  /** Connects everything, and takes what is left. */
  #finish(): void {
    this.#serving()[0]?.replicator.membership.announceStaying(this.#lab.now);
    this.#connect();
    this.#lab.run(3000);
    this.#beginServing();
    for (let i = 0; this.#running().some(({ store }) => store.collection('jobs').count({ state: 'ready' }) > 0); i++) {
      if (i === 2000) throw new Error('documents are left over');
      for (const node of this.#running()) this.#take(node);
      this.#lab.run(50);
      this.#confirm();
    }
  }

  #running(): LabNode[] {
    return this.#nodes.filter((node) => node !== undefined);
  }

  #serving(): LabNode[] {
    return this.#running().filter(({ store }) => store.replica.cluster.isServing() || store.replica.cluster.isEnding());
  }

  #drainOrStay({ store, replicator: { membership } }: LabNode): void {
    store.returnRequestedDocuments();
    if (store.replica.cluster.isEnding()) membership.announceStaying(this.#lab.now);
    else membership.announceStopping(this.#lab.now);
  }

  /** Lets restarted nodes serve as soon as they know whether they continue with their earlier actor. */
  #beginServing(): void {
    const { now } = this.#lab;
    if (now < this.#startedAt + JOIN_MS) return;
    for (const { replicator } of this.#running())
      if (!replicator.actorReuse.shouldWait(now)) replicator.membership.announceServing(now);
  }

  /** Writes a document under an id of the application, or under one that this node or another has generated. */
  #add(node: LabNode): void {
    const maker = this.#random.pick([undefined, node, this.#random.pick(this.#serving())]);
    const id = maker?.store.collection('jobs').newId() ?? `j${this.#ids.length}`;
    this.#ids.push(id);
    node.store.collection('jobs').set(id, { state: 'ready', n: this.#random.below(9) });
  }

  #take(node: LabNode): void {
    const jobs = node.store.collection('jobs');
    const isDeleted = this.#random.chance(50);
    const waiter = { id: this.#random.below(3), timeoutMs: this.#random.pick([0, 2000]) };
    const refusal = code(() => {
      const options = isDeleted ? {} : { set: { state: 'taken' } };
      const taken = node.store.asWaiter(waiter, () => jobs.take({ state: 'ready', order: 'n' }, options));
      if (taken === undefined) return;
      const { actors, self } = node.store.replica;
      this.#takes.push({ node, id: taken.id, actor: actors.get(self), dot: node.store.dot, crashes: this.#crashes });
    });
    if (refusal !== undefined && refusal !== 'INSUFFICIENT_RIGHTS') throw new Error(refusal);
  }

  /** Finds the takes that another region knows. */
  #confirm(): void {
    for (const take of this.#takes.splice(0)) {
      if (!this.#running().includes(take.node)) continue;
      if (take.node.replicator.countRegionsCovering(take.dot) === 0) this.#takes.push(take);
      else if (this.taken.has(take.id)) throw new Error(`two callers have ${take.id}`);
      else this.taken.set(take.id, take);
    }
  }

  /** Checks that no two nodes would hand out the same document now, and none a document that a caller has. */
  #checkHomes(): void {
    const nodes = this.#serving().map((node) => [node.store.collection('jobs'), this.#homes.get(node)] as const);
    for (const id of this.#ids) {
      const homes = nodes.filter(
        ([jobs, home]) => jobs.get(id)?.['state'] === 'ready' && home?.isHere(documentKey(PREFIX, id)),
      );
      if (homes.length > (this.taken.has(id) ? 0 : 1)) throw new Error(`two callers can have ${id}`);
    }
  }

  /** Holds back the messages of some nodes to others until the next call. */
  #holdMessages(percent: number): void {
    for (const a of this.#running())
      for (const b of this.#running()) if (a !== b) this.#lab.hold(a, b, this.#random.chance(percent));
  }

  #cut(): void {
    const [a, b] = [this.#random.pick(this.#running()), this.#random.pick(this.#running())];
    if (a === b) return;
    this.#lab.cut(a, b);
    this.#linked.delete(nameOf(a, b));
  }

  /** Starts what has crashed, and connects all nodes. */
  #connect(): void {
    this.#nodes.forEach((node, i) => {
      if (node !== undefined) return;
      const started = this.#start(NAMES[i] as string, { incarnation: ++this.#started, joining: true });
      started.store.rights.assignInitialRights();
      this.#startedAt = this.#lab.now;
      this.#nodes[i] = started;
    });
    const nodes = this.#running();
    nodes.forEach((a, i) => {
      for (const b of nodes.slice(0, i)) {
        if (this.#linked.has(nameOf(a, b))) continue;
        this.#linked.add(nameOf(a, b));
        this.#lab.link(a, b);
      }
    });
  }

  #kill(): void {
    const node = this.#random.pick(this.#running());
    if (this.#serving().length < NAMES.length) return;
    this.#lab.kill(node);
    this.#nodes[this.#nodes.indexOf(node)] = undefined;
    for (const other of this.#running()) this.#linked.delete(nameOf(node, other));
    this.#crashes++;
    for (const take of this.taken.values()) if (this.#isLost(take)) this.taken.delete(take.id);
  }

  /** Whether no running node knows of a take. Two regions knew of it, so a single crash is no excuse. */
  #isLost({ actor, dot, crashes }: Take): boolean {
    const name = `${actor.node}@${actor.incarnation}`;
    return this.#crashes - crashes >= 2 && this.#running().every(({ store }) => (store.vv()[name] ?? 0) < dot);
  }
}

function nameOf(a: LabNode, b: LabNode): string {
  return [a, b]
    .map(({ store }) => store.replica.node)
    .sort()
    .join();
}

/** Returns the failure of the first failing world, and the number of documents that were taken. */
function run(
  worlds: readonly number[],
  hasDrains = false,
): { readonly failure: string | undefined; readonly taken: number } {
  let taken = 0;
  for (const seed of worlds) {
    const world = new World(Random.seeded(seed));
    try {
      world.run(hasDrains);
    } catch (error) {
      return { failure: `seed ${seed}: ${(error as Error).message}`, taken };
    }
    taken += world.taken.size;
  }
  return { failure: undefined, taken };
}

describe('take', () => {
  it('gives each document to one caller, whatever breaks or crashes', () => {
    // Some of these worlds show two homes if a restarted home keeps its documents.
    const { failure, taken } = run(seeds(25, 240));
    expect(failure).toBeUndefined();
    expect(taken).toBeGreaterThan(500);
  });

  it('does so also while nodes are drained, and stay after all', () => {
    expect(run(seeds(4), true).failure).toBeUndefined();
  });

  it.each([
    ['any node hands out any document', 1, () => vi.spyOn(Homes.prototype, 'isHere').mockReturnValue(true)],
    ['a node hands out a document that it has passed on', 1, keepAllHomes],
    // Few worlds show this one.
    ['a crashed home is replaced before all its writes have arrived', 434, ignoreMissingWrites],
  ])('gives a document to two callers if %s (known bug)', (_bug, from, introduce) => {
    const spy = introduce();
    try {
      expect(run(seeds(500, from)).failure).toMatch(/two callers/u);
    } finally {
      spy.mockRestore();
    }
  });
});

function keepAllHomes(): { mockRestore(): void } {
  const isHere = Reflect.get(Homes.prototype, 'isHere');
  const known = new WeakMap<Homes, Set<string>>();
  return vi.spyOn(Homes.prototype, 'isHere').mockImplementation(function (this: Homes, key) {
    const keys = known.get(this) ?? new Set();
    known.set(this, keys);
    if (isHere.call(this, key)) keys.add(key);
    return keys.has(key);
  });
}

function ignoreMissingWrites(): { mockRestore(): void } {
  const start = Reflect.get(Lab.prototype, 'start');
  return vi.spyOn(Lab.prototype, 'start').mockImplementation(function (this: Lab, ...options) {
    const node = start.apply(this, options);
    node.store.replica.cluster.isFinal = () => true;
    return node;
  });
}
