/**
 * Conditions, unique values and takes are linearizable. An agent at each node advances a chain by compare-and-set, takes
 * a lock, registers addresses, and collects deposits. Each written value is unique, so a history is linearizable if no
 * value has two successors, and each refusal has a rival that explains it.
 */
import type { Database, Transaction } from '../../../src/client/index.js';
import { CheckFailed } from '../../../src/testing/simulator/check-failed.js';
import { Client, type Outcome, outcomeOf } from '../clients.js';
import { type Excuse, excuse } from '../excuses.js';
import type { Period } from '../incidents.js';
import { hasCode, type World } from '../world.js';
import { type Doubt, findUnexplained } from './doubts.js';
import { Receipts } from './receipts.js';
import { Takes } from './takes.js';
import { readEverywhere, type Workload } from './workload.js';

const [CHAIN, LENGTH, LOCK, DUE, BOOKED] = ['{a}chain', '{a}length', '{b}lock', '{c}due', '{c}booked'];
const USERS = '{d}users';
const TIMEOUT_MS = 25_000;

interface Claim extends Period {
  readonly id: string;
  readonly key: string;
}

interface Attempt extends Claim {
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
  readonly #deposits: Receipts;
  readonly #takes: Takes;
  /** The addresses that were registered while a restarted node lacked the index. */
  readonly #unguarded = new Set<string>();
  #holder: Claim | undefined;
  #count = 0;

  constructor(world: World) {
    this.#world = world;
    this.#deposits = new Receipts(world, BOOKED);
    this.#takes = new Takes(world, DUE);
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

  /** Why all records of this decision may be gone, or the two sides of a cut may both have decided. */
  #doubtOf(key: string, decision: Period): Excuse | undefined {
    const { emptiedPartitions, exposure, hasEvictedHalf, incidents, plan } = this.#world;
    const { hasDisks, severity, nodes, partitions, regions } = plan;
    const hasMajority = severity === 'crashes' && (partitions === 1 ? nodes : regions.length) >= 3;
    const mayLoseVoters = (!hasDisks && !hasMajority) || emptiedPartitions.size > 0;
    if (exposure.mayBeLost(key, decision) && (mayLoseVoters || this.#mayBeAlone)) return 'unsaved write';
    if (mayLoseVoters && exposure.wasDisturbed(decision) && incidents.hasCrashSince(0)) return 'lost machine';
    return hasEvictedHalf && exposure.wasInEviction(decision) ? 'evicted voters' : undefined;
  }

  #isExcused(...claims: readonly Claim[]): boolean {
    return claims.some((claim) => {
      const name = this.#doubtOf(claim.key, claim);
      return name !== undefined && excuse(this.#world, name, claim.id);
    });
  }

  get #mayBeAlone(): boolean {
    const { plan, faults } = this.#world;
    const copies =
      plan.partitions === 1
        ? plan.nodes
        : plan.regions.length * Math.min(plan.copies, Math.floor(plan.nodes / plan.regions.length));
    return copies === 1 || faults.some((kind) => /leave|ambush/.test(kind));
  }

  #fail(message: string, ...claims: readonly Claim[]): void {
    if (!this.#isExcused(...claims)) throw new CheckFailed(`winner: ${message}`);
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
      world.exposure.sample();
      if (hasLost) onLoss();
      if (outcome === 'done' && !hasLost) return 'done';
      isDoubtful ||= outcome === 'unknown';
      if (!isDoubtful || hasLost) break;
    }
    return isDoubtful ? 'unknown' : 'refused';
  }

  async #compete(
    key: string,
    prize: string,
    db: Database,
    write: (db: Database, id: string) => Promise<unknown>,
  ): Promise<void> {
    const { loop } = this.#world;
    const name = `${prize.split(' ')[0]}-${++this.#count}`;
    const attempt: Attempt = { id: name, key, prize, outcome: 'unknown', from: loop.now, until: Infinity };
    const rivals = () => this.#attempts.filter((other) => other !== attempt && other.prize === prize);
    this.#attempts.push(attempt);
    const onLoss = (): void => {
      this.#world.say(`${attempt.id} has lost ${prize}`);
      // The late duplicate of a write changes the version, but not the value.
      const isExplained = rivals().some(({ outcome }) => outcome !== 'refused') || this.#world.faults.length > 0;
      if (!isExplained) this.#fail(`${attempt.id} has lost ${prize} to nobody`);
    };
    attempt.outcome = await this.#decide(attempt.id, db, (at) => write(at, attempt.id), onLoss);
    attempt.until = loop.now;
    for (const other of attempt.outcome === 'done' ? rivals() : [])
      if (other.outcome === 'done' && !this.#isUnguarded(prize))
        this.#fail(`${attempt.id} and ${other.id} have both won ${prize}`, other, attempt);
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
    await this.#compete(CHAIN, `link after ${read.value}`, db, (at, id) => {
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
    return this.#compete(USERS, email, db, (at, id) => {
      noteIndex();
      return at.collection(USERS).set(id, { email }, { id }).finally(noteIndex);
    });
  };

  #isUnguarded(prize: string): boolean {
    return excuse(this.#world, 'missing index', prize, this.#unguarded.has(prize));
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
    const from = this.#world.loop.now;
    if ((await this.#decide(id, db, write, () => undefined)) === 'done' && read.value === undefined) {
      const [claim, holder] = [{ id, key: LOCK, from, until: this.#world.loop.now }, this.#holder];
      if (holder !== undefined) this.#fail(`${id} has the lock beside ${holder.id}`, holder, claim);
      this.#holder = claim;
      await this.#world.loop.pass(this.#world.random.below(1_000));
      this.#holder = undefined;
    }
    this.#open.delete(id);
  };
  readonly #open = new Set<string>();

  readonly #collect = async (db: Database): Promise<void> => {
    const [world, id] = [this.#world, `deposit-${++this.#count}`];
    const deposit = db.transaction((tx) => void [tx.set(BOOKED).add(id), tx.counter(DUE).increment()], { id });
    await this.#deposits.follow(id, outcomeAt(world, id, deposit));
    await outcomeAt(world, `take after ${id}`, this.#takes.take(db));
  };

  async check(): Promise<void> {
    const world = this.#world;
    const client = new Client(world, 'last agent');
    const db = await client.connect({ timeout: TIMEOUT_MS });
    await world.eventually('winner', async () => {
      await client.run(() => this.#advance(db));
      return this.#attempts.at(-1)?.outcome === 'done' ? undefined : 'a lone compare-and-set fails after the faults';
    });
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
    const refused = chain.find(({ outcome }) => outcome === 'refused');
    if (refused !== undefined) return `${refused.id} was refused, but the chain has it`;
    // A link that is not in the chain is on a branch. The fork is excused by one of the links that meet there.
    const forkOf = (link: Attempt): Attempt[] => {
      const before = links.get(link.prize.split(' ')[2]!);
      if (before !== undefined && !chain.includes(before)) return [link, ...forkOf(before)];
      return [link, ...chain.filter(({ prize }) => prize === link.prize)];
    };
    const branches = [...links.values()].filter((one) => one.outcome !== 'refused' && !chain.includes(one));
    const lost = branches.find((one) => one.outcome === 'done' && !this.#isExcused(...forkOf(one)));
    if (lost !== undefined) return `${lost.id} was done, but the chain lacks it`;
    const surplus = branches.flatMap((link): Doubt[] => {
      const name = forkOf(link)
        .map((one) => this.#doubtOf(CHAIN, one))
        .find(Boolean);
      return name === undefined ? [] : [{ what: link.id, amount: 1, excuse: name }];
    });
    const lengths = readEverywhere(this.#world, LENGTH, (store) => store.counter(LENGTH).value());
    return findUnexplained(this.#world, LENGTH, lengths, chain.length, surplus);
  }

  #findSharedAddress(): string | undefined {
    const attempts = this.#attempts.filter(({ prize }) => prize.startsWith('address'));
    const exists = ({ id }: Attempt) =>
      readEverywhere(this.#world, USERS, (store) => store.collection(USERS).get(id))[0]!.value !== undefined;
    const isErased = (one: Attempt): boolean => this.#doubtOf(USERS, one) === 'unsaved write' && this.#isExcused(one);
    const wrong = attempts.find((one) =>
      exists(one) ? one.outcome === 'refused' : one.outcome === 'done' && !isErased(one),
    );
    if (wrong !== undefined) return `${wrong.id} was ${wrong.outcome}, but the documents say otherwise`;
    for (const [email, owners] of Map.groupBy(attempts.filter(exists), ({ prize }) => prize))
      if (owners.length > 1 && !this.#isUnguarded(email) && !this.#isExcused(...owners))
        return `two documents have the ${email}`;
    return undefined;
  }

  #findWrongRest(): string | undefined {
    const [world, takes] = [this.#world, this.#takes];
    const booked = readEverywhere(world, BOOKED, (store) => store.set(BOOKED).size())[0]!.value;
    const repeatable = takes.repeatable((take) => this.#doubtOf(DUE, take) !== undefined);
    const copies = readEverywhere(world, DUE, (store) => store.counter(DUE).value());
    return (
      this.#deposits.findWrongId((store) => store.set(BOOKED).values()) ??
      findUnexplained(world, DUE, copies, booked - takes.sum, [...takes.undelivered(), ...repeatable])
    );
  }
}

export const winners: Workload = async (world) => {
  const contest = new Contest(world);
  await contest.run();
  return () => contest.check();
};
