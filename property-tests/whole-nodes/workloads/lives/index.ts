/**
 * A call has a life: it rings, is answered, held and ends. One client writes the events of a call in their order, while it
 * moves between nodes, and a queue delivers some of them again, to any client. The model is those events, run once.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Database } from '../../../../src/client/index.js';
import { excuse } from '../../excuses.js';
import { Client, type Outcome, outcomeOf } from '../../clients.js';
import type { Period } from '../../incidents.js';
import type { World } from '../../world.js';
import { RECORDS } from '../calls/account.js';
import { Custody } from '../custody.js';
import { findOutside, readEverywhere, type Workload } from '../workload.js';
import { retryWrites } from './retries.js';
import { PLACES, shownIn, type State, STATES, TAG } from './places.js';

const EVENTS = `${TAG}events`;
const TALLY = `${TAG}tally`;
const TRUNK = { carrier: 'acme', lines: 30, region: 'eu', state: 'up' };

interface Event {
  readonly id: number;
  readonly state: State;
  /** Of the transaction, or of the write to each place. */
  readonly outcomes: Record<string, Outcome>;
  /** Until its own client has got all answers. */
  readonly sent: Period;
}

interface Life {
  readonly id: string;
  /** Otherwise each place gets a write of its own. */
  readonly isAtomic: boolean;
  readonly hasIds: boolean;
  readonly events: Event[];
  /** The number of events that the queue has delivered again, in their order. */
  replayed: number;
}

/** Undefined stands for no state. */
type States = (State | undefined)[];

interface Consumer {
  readonly client: Client;
  readonly db: Database;
}

class Lives {
  readonly #world: World;
  readonly #lives: Life[] = [];
  readonly #custody: Custody;

  constructor(world: World) {
    this.#world = world;
    this.#custody = new Custody(world, EVENTS, (store) =>
      store
        .log<number>(EVENTS, RECORDS)
        .last(RECORDS.cap)
        .map(({ value }) => value),
    );
  }

  run(consumer: Consumer, all: readonly Consumer[]): void {
    const { random } = this.#world;
    const own: Life[] = [];
    consumer.client.repeat(400, async () => {
      const up = own.filter(({ events }) => events.at(-1)?.state !== 'ended');
      const life = random.below(5) < up.length ? random.pick(up) : own[own.push(this.#begin()) - 1]!;
      // Some events follow each other without a wait, so that a move repeats both.
      await Promise.all([this.#advance(consumer.db, life), random.chance(25) && this.#advance(consumer.db, life)]);
      if (!life.hasIds || random.chance(50)) return;
      if (!this.#world.doIdsLast) return;
      const other = random.pick(all);
      await other.client.run(() => this.#replay(other.db, life));
    });
  }

  #begin(): Life {
    const { random } = this.#world;
    const isAtomic = random.chance(65);
    const [id, hasIds] = [`call ${this.#lives.length}`, isAtomic && random.chance(65)];
    const life: Life = { id, isAtomic, hasIds, events: [], replayed: 0 };
    this.#lives.push(life);
    return life;
  }

  async #advance(db: Database, life: Life): Promise<void> {
    const world = this.#world;
    if (life.events.at(-1)?.state === 'ended') return;
    const state = life.events.length > 0 && world.random.chance(25) ? 'ended' : STATES[life.events.length]!;
    const sent = { from: world.loop.now, until: Infinity };
    const event: Event = { id: this.#custody.writes.size, state, outcomes: {}, sent };
    life.events.push(event);
    await this.#send(db, life, event);
    sent.until = world.loop.now;
    world.exposure.sample();
  }

  async #send(db: Database, life: Life, event: Event): Promise<void> {
    const [world, { state }] = [this.#world, event];
    if (life.isAtomic) {
      this.#custody.expect(event.id);
      event.outcomes.all = await this.#deliver(db, life, event);
      return;
    }
    const writes = Object.entries(PLACES).map(async ([name, place]) => {
      const write = place.write(db, life.id, state) as Promise<unknown>;
      event.outcomes[name] = await outcomeOf(world, `${life.id} ${state}, ${name}`, write);
    });
    await Promise.all(writes);
  }

  async #deliver(db: Database, life: Life, { id, state }: Event): Promise<Outcome> {
    const { loop } = this.#world;
    const write = this.#custody.writes.get(id)!;
    write.repeated = { from: write.repeated?.from ?? loop.now, until: Infinity };
    const sent = db.transaction(
      (tx) => {
        for (const place of Object.values(PLACES)) place.write(tx, life.id, state);
        tx.log(EVENTS, RECORDS).append(id);
        tx.map(TALLY).increment('events', 1);
      },
      life.hasIds ? { id: `${life.id} ${state}` } : {},
    );
    const outcome = await outcomeOf(this.#world, `${life.id} ${state}, event ${id}`, sent);
    this.#custody.noteAnswer(id, outcome);
    if (outcome !== 'unknown') write.repeated.until = loop.now;
    return outcome;
  }

  /** Delivers some of the answered events again, in their order. */
  async #replay(db: Database, life: Life): Promise<void> {
    const { random } = this.#world;
    const end = random.between(life.replayed, life.events.length);
    for (const event of life.events.slice(life.replayed, end)) {
      life.replayed++;
      if (event.outcomes.all !== 'done' || random.chance(25)) continue;
      await this.#deliver(db, life, event);
    }
  }

  async check(): Promise<void> {
    const world = this.#world;
    const counted = new Set(await this.#custody.checkFinal());
    await world.eventually('lives', () => {
      for (const life of this.#lives)
        for (const [name, place] of Object.entries(PLACES)) {
          const { right, lost } = this.#statesOf(life, name, counted);
          const allowed = right.map((state) => shownIn(name, state));
          const copies = readEverywhere(world, EVENTS, (store) => place.read(store, life.id));
          const wrong = copies.find(({ value }) => !isMadeOf(value, allowed));
          if (wrong === undefined) continue;
          const isLoss = isMadeOf(wrong.value, [...allowed, ...lost.map((state) => shownIn(name, state))]);
          if (excuse(world, 'unsaved write', `the ${name} of ${life.id}`, isLoss)) continue;
          const expected = allowed.map((one) => JSON.stringify(one) ?? 'nothing').join(' or ');
          return `at ${wrong.node}, the ${name} of ${life.id} is ${JSON.stringify(wrong.value)}, instead of ${expected}`;
        }
      return undefined;
    });
    const surplusAt = (store): number =>
      (store.map(TALLY).get('events') ?? 0) - store.log(EVENTS, RECORDS).last(RECORDS.cap).length;
    await world.eventually('tally', () => findOutside(world, TALLY, surplusAt, 0));
  }

  /** The states that a place may show, and those that it may show only after a crash has lost a write. */
  #statesOf(life: Life, place: string, counted: ReadonlySet<number>): { right: States; lost: States } {
    const { events, isAtomic, replayed } = life;
    const mayBeLost = ({ sent }: Event): boolean => this.#world.exposure.mayBeLost(EVENTS, sent);
    if (isAtomic) {
      const present = events.filter(({ id }) => counted.has(id));
      const last = present.at(-1)?.state;
      // A crash can lose the client's own execution of an event. Its duplicate then has no place in the client's order.
      const unordered = events.slice(0, replayed).findLastIndex(mayBeLost);
      const rivals = present.filter((event) => events.indexOf(event) <= unordered);
      return { right: [last], lost: rivals.map(({ state }) => state) };
    }
    const statesFrom = (counts: (event: Event) => boolean): States => {
      const last = events.findLastIndex((event) => event.outcomes[place] === 'done' && counts(event));
      const later = events.slice(last + 1).filter(({ outcomes }) => outcomes[place] !== 'refused');
      return [events[last]?.state, ...later.map(({ state }) => state)];
    };
    return { right: statesFrom(() => true), lost: statesFrom((event) => !mayBeLost(event)) };
  }
}

/** Where several states are allowed, the fields of a document can come from different ones. */
function isMadeOf(value: unknown, allowed: readonly unknown[]): boolean {
  const documents = allowed.filter((one) => typeof one === 'object') as object[];
  if (typeof value !== 'object') return allowed.includes(value);
  const names = documents.flatMap((one) => Object.keys({ ...one, ...value }));
  const isAllowed = (name: string): boolean => documents.some((one) => one[name] === value![name]);
  return documents.length > 0 && names.every(isAllowed);
}

/** Writes a document with an incremented field, which no row can hold. Returns the check that each load has kept it. */
async function addTrunk(world: World, { client, db }: Consumer): Promise<() => Promise<void>> {
  const [id, began] = [`${TAG}trunk`, world.loop.now];
  const write = (tx): void => {
    tx.collection('trunks').set(id, { ...TRUNK, lines: TRUNK.lines - 1 });
    tx.map(`trunks:${id}`).increment('lines', 1);
  };
  const outcome = await client.run(() => outcomeOf(world, 'trunk', db.transaction(write)));
  const sent = { from: began, until: world.loop.now };
  world.exposure.sample();
  const mayBeMissing = (): boolean =>
    outcome !== 'done' || excuse(world, 'unsaved write', id, world.exposure.mayBeLost(id, sent));
  const isRight = (doc): boolean => (doc === undefined ? mayBeMissing() : isDeepStrictEqual(doc, TRUNK));
  return () =>
    world.eventually('tally', () => {
      const copies = readEverywhere(world, id, (store) => store.collection('trunks').get(id));
      const wrong = copies.find(({ value }) => !isRight(value));
      return wrong && `at ${wrong.node}, the trunk is ${JSON.stringify(wrong.value)}`;
    });
}

export const lives: Workload = async (world) => {
  const connect = async (role: string): Promise<Consumer> => {
    const client = new Client(world, role);
    const db = await client.connect({ timeout: world.random.pick([1_000, 10_000]) });
    db.on('connected', ({ node }) => world.say(`connected to ${node}`));
    return { client, db };
  };
  const consumers = await Promise.all(['consumer', 'consumer', 'standby'].map(connect));
  const all = new Lives(world);
  const checkTrunk = await addTrunk(world, consumers[2]!);
  for (const consumer of consumers.slice(0, 2)) all.run(consumer, consumers);
  const checkRetries = retryWrites(world, consumers[0]!.client, consumers[0]!.db);
  return () => all.check().then(checkTrunk).then(checkRetries);
};
