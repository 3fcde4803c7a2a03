/**
 * Conditions, unique values and takes are linearizable. An agent at each node advances a chain by compare-and-set, takes
 * a lock, registers addresses, and collects deposits. Each written value is unique, so a history is linearizable if no
 * value has two successors, and each refusal has a rival that explains it.
 */
import type { Database, Transaction } from '../../../src/client/index.js';
import { CheckFailed } from '../../../src/testing/simulator/check-failed.js';
import { Client, type Outcome, outcomeOf } from '../clients.js';
import { excuse } from '../excuses.js';
import { hasCode, type World } from '../world.js';
import { findOutside, readEverywhere, type Workload } from './workload.js';

const [CHAIN, LENGTH, LOCK, DUE, BOOKED] = ['{a}chain', '{a}length', '{b}lock', '{c}due', '{c}booked'];
const USERS = '{d}users';
const TIMEOUT_MS = 25_000;

interface Attempt {
  readonly id: string;
  /** What only one attempt may win: a value of the chain, or an address. */
  readonly prize: string;
  outcome: Outcome;
}

/** Most clients know one node, which may have left for good. */
async function outcomeAt(world: World, what: string, write: Promise<unknown>): Promise<Outcome> {
  let unsent: Outcome | undefined;
  const noteUnsent = (error: unknown): void => {
    if (!hasCode(error) || !error.message.includes('no node could be reached')) throw error;
    unsent = error.mayBeDone ? 'unknown' : 'refused';
  };
  const outcome = await outcomeOf(world, what, write.catch(noteUnsent));
  return unsent ?? outcome;
}

class Contest {
  readonly #world: World;
  readonly #attempts: Attempt[] = [];
  readonly #connections: Database[] = [];
  readonly #takes = { sum: 0, doubtful: 0 };
  /** The addresses that were registered while a restarted node lacked the index. */
  readonly #unguarded = new Set<string>();
  #holder: string | undefined;
  #count = 0;

  constructor(world: World) {
    this.#world = world;
  }

  async run(): Promise<void> {
    const world = this.#world;
    const client = new Client(world, 'agents');
    for (const name of [...world.running.map((one) => one.name), undefined])
      this.#connections.push(await client.connect({ timeout: TIMEOUT_MS }, name));
    await client.run(() => this.#connections[0]!.collection(USERS).configure({ unique: ['email'] }));
    await world.eventually('starts', () => (this.#lacksIndex ? 'the policy has not arrived' : undefined));
    // Some worlds meet their first fault before their first decision.
    const isLate = world.random.chance(30);
    const steps = [this.#advance, this.#advance, this.#lock, this.#register, this.#collect];
    for (const db of this.#connections)
      client.repeat(250, async () => {
        if (!isLate || world.faults.length > 0) await world.random.pick(steps)(db);
      });
  }

  get #lacksIndex(): boolean {
    const policies = readEverywhere(this.#world, USERS, (store) => store.collection(USERS).policy());
    return policies.some(({ value }) => value.unique === undefined);
  }

  /** Whether all records of a decision may be gone, or the sides of a cut have given each other up. */
  get #mayForget(): boolean {
    const world = this.#world;
    const { hasDisks, severity, nodes, partitions, regions } = world.plan;
    const hasMajority = severity === 'crashes' && (partitions === 1 ? nodes : regions.length) >= 3;
    return (
      excuse(world, 'lost machine', !hasDisks && !hasMajority && world.incidents.hasCrashSince(0)) ||
      excuse(world, 'lost machine', world.emptiedPartitions.size > 0) ||
      excuse(world, 'unsaved write', world.incidents.hasCrashSince(0) && this.#mayBeAlone) ||
      excuse(world, 'evicted voters', world.hasEvictedHalf)
    );
  }

  get #mayBeAlone(): boolean {
    const { plan, faults } = this.#world;
    const copies =
      plan.partitions === 1
        ? plan.nodes
        : plan.regions.length * Math.min(plan.copies, Math.floor(plan.nodes / plan.regions.length));
    return copies === 1 || faults.some((kind) => /leave|ambush/.test(kind));
  }

  #fail(message: string): void {
    if (!this.#mayForget) throw new CheckFailed(`winner: ${message}`);
  }

  /** Repeats a write with an unknown outcome at other nodes. */
  async #decide(
    id: string,
    first: Database,
    write: (db: Database) => Promise<unknown>,
    onLoss: () => void,
  ): Promise<Outcome> {
    const world = this.#world;
    let isDoubtful = false;
    for (let db = first, left = 3; left > 0; db = world.random.pick(this.#connections), left--) {
      let hasLost = false;
      const sent = write(db).catch((error: unknown) => {
        if (!hasCode(error) || !['VERSION_CHANGED', 'UNIQUE_VIOLATION'].includes(error.code)) throw error;
        hasLost = true;
        isDoubtful ||= error.mayBeDone;
      });
      const outcome = await outcomeAt(world, id, sent);
      if (hasLost) onLoss();
      if (outcome === 'done' && !hasLost) return 'done';
      isDoubtful ||= outcome === 'unknown';
      if (!isDoubtful || hasLost) break;
    }
    return isDoubtful ? 'unknown' : 'refused';
  }

  async #compete(prize: string, db: Database, write: (db: Database, id: string) => Promise<unknown>): Promise<void> {
    const attempt: Attempt = { id: `${prize.split(' ')[0]}-${++this.#count}`, prize, outcome: 'unknown' };
    const rivals = () => this.#attempts.filter((other) => other !== attempt && other.prize === prize);
    this.#attempts.push(attempt);
    const onLoss = (): void => {
      this.#world.say(`${attempt.id} has lost ${prize}`);
      // The late duplicate of a write changes the version, but not the value.
      const isExplained = rivals().some(({ outcome }) => outcome !== 'refused') || this.#world.faults.length > 0;
      if (!isExplained) this.#fail(`${attempt.id} has lost ${prize} to nobody`);
    };
    attempt.outcome = await this.#decide(attempt.id, db, (at) => write(at, attempt.id), onLoss);
    const other = rivals().find(({ outcome }) => outcome === 'done');
    if (attempt.outcome === 'done' && other !== undefined && !this.#isUnguarded(prize))
      this.#fail(`${attempt.id} and ${other.id} have both won ${prize}`);
  }

  /** Undefined if the key has changed during the read, or the node is out of reach. */
  async #read(db: Database, key: string) {
    const reads = Promise.all([db.version(key), db.register<string>(key).get(), db.version(key)]);
    const [version, value, again] = await reads.catch((error: unknown) =>
      hasCode(error) ? [] : Promise.reject(error),
    );
    return version !== undefined && version === again ? { version, value } : undefined;
  }

  readonly #advance = async (db: Database): Promise<void> => {
    const read = await this.#read(db, CHAIN);
    if (read === undefined) return;
    const hasId = this.#world.random.chance(70);
    let isSent = false;
    await this.#compete(`link after ${read.value}`, db, (at, id) => {
      const write = (tx: Transaction): void => {
        tx.register(CHAIN).set(id);
        tx.counter(LENGTH).increment();
      };
      // Without an id, nothing can tell the outcome.
      const condition = isSent && !hasId ? '0123456789abcdef' : read.version;
      isSent = true;
      return at.transaction(write, { if: { [CHAIN]: condition }, ...(hasId && { id }) });
    });
  };

  readonly #register = (db: Database): Promise<void> => {
    const email = `address ${Math.floor(this.#count / 12)}`;
    const noteIndex = (): void => void (this.#lacksIndex && this.#unguarded.add(email));
    return this.#compete(email, db, (at, id) => {
      noteIndex();
      return at.collection(USERS).set(id, { email }, { id }).finally(noteIndex);
    });
  };

  #isUnguarded(prize: string): boolean {
    return excuse(this.#world, 'missing index', this.#unguarded.has(prize));
  }

  /** Anybody releases a lock whose holder has finished, or does not know that it has the lock. */
  readonly #lock = async (db: Database): Promise<void> => {
    const id = `lock-${++this.#count}`;
    const read = await this.#read(db, LOCK);
    if (read === undefined || (read.value !== undefined && this.#open.has(read.value))) return;
    const write = (at: Database): Promise<unknown> =>
      at.transaction((tx) => (read.value === undefined ? tx.register(LOCK).set(id) : tx.delete(LOCK)), {
        if: { [LOCK]: read.version },
        id,
      });
    this.#open.add(id);
    if ((await this.#decide(id, db, write, () => undefined)) === 'done' && read.value === undefined) {
      if (this.#holder !== undefined) this.#fail(`${id} has the lock beside ${this.#holder}`);
      this.#holder = id;
      await this.#world.loop.pass(this.#world.random.below(1_000));
      this.#holder = undefined;
    }
    this.#open.delete(id);
  };
  readonly #open = new Set<string>();

  readonly #collect = async (db: Database): Promise<void> => {
    const [world, id] = [this.#world, `deposit-${++this.#count}`];
    const deposit = db.transaction((tx) => void [tx.set(BOOKED).add(id), tx.counter(DUE).increment()], { id });
    await outcomeAt(world, id, deposit);
    const take = db.counter(DUE).take();
    const outcome = await outcomeAt(world, `take after ${id}`, take);
    if (outcome === 'done') this.#takes.sum += await take;
    if (outcome === 'unknown') this.#takes.doubtful++;
  };

  async check(): Promise<void> {
    const world = this.#world;
    const client = new Client(world, 'last agent');
    const db = await client.connect({ timeout: TIMEOUT_MS });
    await world.eventually('winner', async () => {
      await client.run(() => this.#advance(db));
      return this.#attempts.at(-1)?.outcome === 'done' ? undefined : 'a lone compare-and-set fails after the faults';
    });
    if (this.#mayForget) return;
    await world.eventually(
      'winner',
      () => this.#findBrokenChain() ?? this.#findSharedAddress() ?? this.#findWrongRest(),
    );
  }

  #findBrokenChain(): string | undefined {
    const links = new Map(this.#attempts.filter(({ prize }) => prize.startsWith('link')).map((one) => [one.id, one]));
    const chain: Attempt[] = [];
    const [{ value: last } = {}] = readEverywhere(this.#world, CHAIN, (store) => store.register<string>(CHAIN).get());
    for (let link = links.get(last ?? ''); link !== undefined; link = links.get(link.prize.split(' ')[2]!))
      chain.push(link);
    const wrong = [...links.values()].find(
      (one) => one.outcome !== 'unknown' && chain.includes(one) !== (one.outcome === 'done'),
    );
    if (wrong !== undefined) return `${wrong.id} was ${wrong.outcome}, but the chain says otherwise`;
    return findOutside(this.#world, LENGTH, (store) => store.counter(LENGTH).value(), chain.length);
  }

  #findSharedAddress(): string | undefined {
    const attempts = this.#attempts.filter(({ prize }) => prize.startsWith('address'));
    const exists = ({ id }: Attempt) =>
      readEverywhere(this.#world, USERS, (store) => store.collection(USERS).get(id))[0]!.value !== undefined;
    const wrong = attempts.find((one) => one.outcome !== 'unknown' && exists(one) !== (one.outcome === 'done'));
    if (wrong !== undefined) return `${wrong.id} was ${wrong.outcome}, but the documents say otherwise`;
    const emails = attempts.filter(exists).map(({ prize }) => prize);
    const shared = emails.find((email, i) => emails.indexOf(email) < i && !this.#isUnguarded(email));
    return shared && `two documents have the ${shared}`;
  }

  #findWrongRest(): string | undefined {
    const rest = readEverywhere(this.#world, BOOKED, (store) => store.set(BOOKED).size())[0]!.value - this.#takes.sum;
    const least = excuse(this.#world, 'take', this.#takes.doubtful > 0) ? -Infinity : rest;
    return findOutside(this.#world, DUE, (store) => store.counter(DUE).value(), least, rest);
  }
}

export const winners: Workload = async (world) => {
  const contest = new Contest(world);
  await contest.run();
  return () => contest.check();
};
