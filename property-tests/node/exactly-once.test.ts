/**
 * Lets clients whose increments count once (`exactlyOnce`) write in three regions, while connections break and regions
 * crash without their data. The clients lose answers, and continue in another region. At the end all regions must show
 * exactly what the clients have counted, and nothing may be left of the ended sessions.
 */
import { describe, expect, it, vi } from 'vitest';
import { ClientSession, type SessionConnection } from '../../src/node/service/session.js';
import { ClientSessions } from '../../src/node/service/sessions.js';
import { InternalErrors } from '../../src/node/runtime/internal-errors.js';
import { silentLog } from '../../src/node/runtime/log.js';
import { Engine } from '../../src/store/engine.js';
import { MemberClusterView } from '../../src/sync/replication/cluster-view.js';
import { Random } from '../../src/testing/random.js';
import { ManualTimers } from '../../test/node/manual-timers.js';
import { closeSessionsPromptly } from '../../test/node/service/prompt-closing.js';
import { EPOCH_MS, Lab, type LabNode } from '../../test/sync/lab.js';
import { extent, seeds } from '../runs.js';
import { SessionTotals } from '../../src/store/data-types/counters/session-totals.js';

const NAMES = ['x', 'y', 'z'];
const KEYS = ['calls', 'seconds'];
const HOUR_MS = 3_600_000;

interface Region {
  readonly node: LabNode;
  readonly timers: ManualTimers;
  readonly sessions: ClientSessions;
}

interface Increment {
  readonly number: number;
  readonly key: string;
  readonly n: number;
}

/** A client, without its connection: it numbers its increments, and repeats those without an answer. */
class Client implements SessionConnection {
  readonly #name: string;
  #runs = 0;
  #last = 0;
  #unanswered: Increment[] = [];
  /** The sums of this session, and the last increments that they include. */
  #sums = new Map<string, { readonly sum: number; readonly last: number }>();
  #served: { readonly region: Region; readonly session: ClientSession } | undefined;

  constructor(name: string) {
    this.#name = name;
  }

  get isDone(): boolean {
    return this.#unanswered.length === 0;
  }

  superseded(): void {
    throw new Error('two connections serve one session');
  }

  increment(key: string, n: number): void {
    this.#unanswered.push({ number: ++this.#last, key, n });
  }

  isAt(region: Region): boolean {
    return this.#served?.region === region;
  }

  connect(region: Region): void {
    const { session, isCurrent } = region.sessions.find(`${this.#name} session ${this.#runs}`);
    session.checkOpen();
    session.isExactlyOnce = true;
    region.sessions.attach(session, this);
    if (!isCurrent && session.isStored) session.save();
    this.#served = { region, session };
    this.#answer(session.done);
    for (const [key, { sum, last }] of this.#sums) {
      session.ensureStored();
      region.node.store.stateSum(region.node.store.counter(key), session.id, last, sum);
    }
  }

  /** The node executes the waiting increments. @param isAnswered whether the client receives the answers */
  send(isAnswered: boolean): void {
    if (this.#served === undefined) return;
    const { region, session } = this.#served;
    const { store } = region.node;
    for (const { number, key, n } of this.#unanswered) {
      if (number <= session.done) continue;
      session.checkOpen();
      session.ensureStored();
      store.incrementOnce(store.counter(key), session.id, number, n);
      session.done = number;
    }
    if (!this.isDone) session.save();
    if (isAnswered) this.#answer(session.done);
  }

  disconnect(): void {
    this.#served?.region.sessions.detach(this.#served.session, this);
    this.#served = undefined;
  }

  /** Ends the session, if all its increments are answered. The next connection begins another one. */
  close(): void {
    if (this.#served === undefined || !this.isDone) return;
    this.#served.region.sessions.close(this.#served.session, this);
    this.#served = undefined;
    this.#sums.clear();
    this.#runs++;
  }

  #answer(done: number): void {
    for (const { number, key, n } of this.#unanswered)
      if (number <= done) this.#sums.set(key, { sum: (this.#sums.get(key)?.sum ?? 0) + n, last: number });
    this.#unanswered = this.#unanswered.filter(({ number }) => number > done);
  }
}

class World {
  readonly #random: Random;
  readonly #lab = new Lab();
  readonly #regions: (Region | undefined)[];
  readonly #clients = ['a', 'b'].map((name) => new Client(`client ${name}`));
  readonly counted = new Map(KEYS.map((key) => [key, 0]));
  #started = 1;

  constructor(random: Random) {
    this.#random = random;
    this.#regions = NAMES.map((name) => this.#start(name));
    this.#connect();
  }

  run(): void {
    const random = this.#random;
    for (let i = 0; i < 100; i++) {
      this.#act(random.pick(this.#clients));
      const what = random.below(100);
      if (what < 8) this.#cut();
      else if (what < 14) this.#connect();
      else if (what < 17) this.#crash();
      this.#pass(random.pick([10, 10, 50, 300]));
    }
    this.#finish();
  }

  #act(client: Client): void {
    const random = this.#random;
    const what = random.below(100);
    if (what < 50) {
      const [key, n] = [random.pick(KEYS), random.between(1, 9)];
      client.increment(key, n);
      this.counted.set(key, (this.counted.get(key) as number) + n);
    } else if (what < 80) client.send(random.chance(60));
    else if (what < 95) this.#move(client);
    else this.#close(client);
  }

  #move(client: Client): void {
    client.disconnect();
    client.connect(this.#random.pick(this.#running()));
  }

  /** Closes the session if another region has its increments. Otherwise a crash could lose them. */
  #close(client: Client): void {
    const region = this.#running().find((each) => client.isAt(each));
    if (region !== undefined && region.node.replicator.countRegionsCovering(region.node.store.dot) > 0) client.close();
  }

  #finish(): void {
    this.#connect();
    this.#pass(2000);
    for (const client of this.#clients) {
      this.#move(client);
      client.send(true);
      client.close();
    }
    // Sessions of crashed nodes are closed by others. In the worst case, a node first waits for the client and keeps its
    // results, then closes the session, then removes it. Each of these timers fires in a round of its own.
    for (let i = 1; i <= 4; i++) {
      for (const { node } of this.#running()) node.ahead = i * 2 * HOUR_MS;
      for (const { timers } of this.#running()) timers.pass(HOUR_MS);
      this.#pass(5000);
    }
    for (const { node } of this.#running()) {
      const { replica } = node.store;
      for (const [key, count] of this.counted) {
        const value = node.store.counter(key).value();
        if (value !== count) throw new Error(`${replica.node} shows ${value} ${key} instead of ${count}`);
      }
      if (replica.parts.of(SessionTotals).byMap.size > 0) throw new Error(`${replica.node} still has sums of sessions`);
    }
  }

  #pass(ms: number): void {
    this.#lab.run(ms);
    for (const { timers } of this.#running()) timers.pass(ms);
  }

  #running(): Region[] {
    return this.#regions.filter((region) => region !== undefined);
  }

  #start(name: string): Region {
    const node = this.#lab.start(name, { incarnation: this.#started++, isFirst: () => true });
    const wall = (): number => EPOCH_MS + this.#lab.now + node.ahead;
    // The jumps of the clock stand for hours that pass, so the node must not take them for mistakes.
    node.store.replica.expiryIndex.clock.now = wall;
    const timers = new ManualTimers();
    const sessions = new ClientSessions({
      store: node.store,
      identity: { node: name, region: name, incarnation: node.store.replica.incarnation },
      timers,
      times: { graceMs: 10_000, retentionMs: HOUR_MS },
      log: silentLog,
      internalErrors: new InternalErrors(silentLog),
      wall,
    });
    return { node, timers, sessions };
  }

  #cut(): void {
    const [a, b] = [this.#random.pick(this.#running()), this.#random.pick(this.#running())];
    if (a !== b) this.#lab.cut(a.node, b.node);
  }

  /** Starts what has crashed, and connects all nodes. */
  #connect(): void {
    this.#regions.forEach((region, i) => {
      this.#regions[i] = region ?? this.#start(NAMES[i] as string);
    });
    const nodes = this.#running().map(({ node }) => node);
    nodes.forEach((a, i) => {
      for (const b of nodes.slice(0, i)) {
        this.#lab.cut(a, b);
        this.#lab.link(a, b);
      }
    });
  }

  /** Crashes a region with writes that no other one has. All others have everything that was written before. */
  #crash(): void {
    this.#connect();
    this.#pass(2000);
    const region = this.#random.pick(this.#running());
    for (const other of this.#running()) if (other !== region) this.#lab.cut(region.node, other.node);
    for (let i = 0; i < 5; i++) this.#act(this.#random.pick(this.#clients));
    for (const client of this.#clients) if (client.isAt(region)) client.disconnect();
    region.sessions.stop();
    this.#lab.kill(region.node);
    this.#regions[this.#regions.indexOf(region)] = undefined;
  }
}

/** Returns the failure of the first failing world. */
function run(worlds: readonly number[]): string | undefined {
  closeSessionsPromptly();
  for (const seed of worlds) {
    try {
      new World(Random.seeded(seed)).run();
    } catch (error) {
      return `seed ${seed}: ${(error as Error).message}`;
    }
  }
  return undefined;
}

/** The first world that shows the last of the known bugs. The others show within the first five. */
const RARE_WORLD = 25;

describe('increments of clients with exactlyOnce', () => {
  it('count once, whatever breaks or crashes, and leave nothing else behind', () => {
    expect(run([RARE_WORLD, ...seeds(extent(1, 20, 5))])).toBeUndefined();
  });

  it.each([
    ['they are added to the sums of nodes', 'shows', addToNodes],
    [
      'the client does not state its sums at the next node',
      'shows',
      () => vi.spyOn(Engine.prototype, 'stateSum').mockReturnValue(),
    ],
    [
      'several nodes take over the sums of a closed session',
      'shows',
      () => vi.spyOn(ClientSession.prototype, 'isOwn', 'get').mockReturnValue(true),
    ],
    [
      'a node takes over the sums before it has all writes of the session',
      'shows',
      () => vi.spyOn(MemberClusterView.prototype, 'isKnownToMembers').mockReturnValue(true),
    ],
  ])('are miscounted if %s (known bug)', (_bug, failure, introduce) => {
    const spy = introduce();
    try {
      expect(run([RARE_WORLD, ...seeds(500)])).toContain(failure);
    } finally {
      spy.mockRestore();
    }
  });
});

function addToNodes(): { mockRestore(): void } {
  return vi.spyOn(Engine.prototype, 'incrementOnce').mockImplementation((counter, _session, _write, n) => {
    counter.incrementUnits(n);
  });
}
