/** A telephone switch: it begins and ends calls through the SDK, and remembers what it was told. */
import type { WriteOptions } from '../../../../src/client/call-options.js';
import type { Database } from '../../../../src/client/index.js';
import type { Excuse } from '../../excuses.js';
import { Client, type Outcome, outcomeOf } from '../../clients.js';
import type { Period } from '../../incidents.js';
import type { World } from '../../world.js';
import type { Custody, Durable } from '../custody.js';
import { type Account, type Call, LATE_SECONDS, TWO_DAYS_MS } from './account.js';
import type { Attempts } from './attempts.js';
import { COLLECTION, ESCALATION } from './documents.js';

export const LONG_LEASE_MS = 3_600_000;

/** The period of a write that two switches have sent, which has no place in the order of either. */
const ANY_TIME: Period = { from: -1, until: Infinity };

export interface Customer {
  readonly account: Account;
  readonly attempts: Attempts;
}

/** A `join` or `leave`, and the write that has followed it in the same message. */
interface Signal extends Period {
  readonly outcome: Outcome;
  /** Undefined if another switch has delivered that write too. */
  readonly witness: number | undefined;
}

interface Line extends Customer {
  readonly member: string;
  readonly join: Signal;
  leave?: Signal;
}

type Send = (db: Database, options: WriteOptions) => Promise<unknown>;

export class Switch {
  readonly client: Client;
  readonly name: string;
  readonly lines: Line[] = [];
  db!: Database;
  /** Gets some writes a second time, as from a queue. */
  standby: Switch = this;
  readonly #world: World;
  readonly #levels: readonly Durable[];
  readonly #leaseMs: number;
  /** When it has connected to another process. */
  readonly #moves: number[] = [];
  /** While each call could be executed. */
  readonly #billed = new Map<Call, Period>();
  /** When it got the answer to each call that only it has sent. A write after that is later, even after a timeout. */
  readonly #answeredAt = new Map<Call, number>();
  /** The first writes with an id. */
  readonly #queued: { custody: Custody; id: number; options: WriteOptions; send: Send }[] = [];
  #renewedAt = 0;
  #mayHaveLapsedAt = -1;

  constructor(world: World, levels: readonly Durable[]) {
    this.#world = world;
    this.#levels = levels;
    this.#leaseMs = world.random.chance(35) ? world.plan.leaseMs : LONG_LEASE_MS;
    this.client = new Client(world, 'pbx');
    this.name = this.client.process.name;
  }

  async connect(): Promise<void> {
    this.db = await this.client.connect({ durableTimeout: this.#world.random.pick([1_500, 30_000]) });
    this.db.on('connected', ({ node, known }) => {
      this.#world.say(`connected to ${node}`);
      if (!known) this.#moves.push(this.#world.loop.now);
    });
    await this.client.run(() => this.db.lease(this.name, LONG_LEASE_MS));
  }

  run(customers: readonly Customer[]): void {
    const { loop, random } = this.#world;
    this.#renewedAt = loop.now;
    this.client.repeat(
      Math.min(this.#leaseMs / 3, 1_500),
      () => this.#renew(this.#leaseMs),
      () => this.#renew(LONG_LEASE_MS),
    );
    this.client.repeat(500, () => {
      const up = this.lines.filter(({ leave }) => leave === undefined);
      return random.below(6) < up.length ? this.#end(random.pick(up)) : this.#begin(random.pick(customers));
    });
  }

  /** Returns the id of the call. */
  async bill(account: Account, lateSeconds: number, paid: number, durable: Durable = 0): Promise<number> {
    const { loop, random } = this.#world;
    const id = account.custody.writes.size;
    const at = (Math.floor(loop.wall / 1_000) - lateSeconds) * 1_000 + (id % 1_000);
    // Hundreds of documents in a long history would make its world slow.
    const ttl = this.lines.length === 0 && id > 10 ? 0 : random.pick([TWO_DAYS_MS, TWO_DAYS_MS, 500, 3_000]);
    const call = { id, at, price: random.between(1, 999), paid, by: this.name, ttl };
    const send: Send = (db, options) => db.transaction((tx) => account.bill(tx, call), { ...options, timeoutMs: 300 });
    this.#billed.set(call, await this.#write(`bill ${account.name}`, account.custody, id, durable, send));
    if (this.#billed.get(call) !== ANY_TIME) this.#answeredAt.set(call, loop.now);
    return id;
  }

  /** Whether a line must be present at the end, and what would excuse the opposite. Undefined after an unknown outcome. */
  isUp(line: Line, attempts: readonly number[], calls: readonly number[]): { isUp?: boolean; unless?: Excuse } {
    const [{ account, join, leave }, { exposure, incidents, lostPartitions, plan }] = [line, this.#world];
    const mayBeLost = (signal: Signal, witnesses: readonly number[]): boolean =>
      (signal.witness === undefined || !witnesses.includes(signal.witness) || this.#mayHaveMoved(signal)) &&
      exposure.mayBeLost(account.key('sum/up'), signal);
    if (join.outcome === 'refused') return { isUp: false };
    const last = leave === undefined || leave.outcome === 'refused' ? join : leave;
    if (last.outcome === 'unknown') return {};
    if (mayBeLost(last, last === join ? attempts : calls)) return { isUp: last === join, unless: 'unsaved write' };
    if (last === leave) return { isUp: false };
    // With partitions, a lease is not in the store of its members, so the witness does not speak for it.
    if (plan.partitions > 1 && lostPartitions.size > 0 && incidents.since(join.from, 'crash').length > 0)
      return { isUp: true, unless: 'lost machine' };
    // Another node may lack the last renewals, or have another time.
    const mayHaveLapsed =
      this.#leaseMs < LONG_LEASE_MS &&
      (this.#mayHaveLapsedAt >= join.from || this.#mayHaveMoved({ from: join.from, until: Infinity }));
    return { isUp: true, ...(mayHaveLapsed && { unless: 'lapsed lease' }) };
  }

  /** The values that its register may have: those of `ids` that no later call has overwritten. */
  lastCalls(account: Account, ids: readonly number[]): (number | undefined)[] {
    const own = ids.map((id) => account.calls.get(id)!).filter((call) => this.#billed.has(call));
    const overwrites = (later: Call, call: Call): boolean =>
      this.#billed.get(later) !== ANY_TIME && (this.#answeredAt.get(call) ?? Infinity) <= this.#billed.get(later)!.from;
    if (own.length === 0) return [undefined];
    return own.filter((call) => own.findLast((later) => overwrites(later, call)) === undefined).map(({ id }) => id);
  }

  /** Whether it may have sent a call to two nodes. */
  mayHaveRepeated(call: Call): boolean {
    const period = this.#billed.get(call);
    return period !== undefined && (period === ANY_TIME || this.#mayHaveMoved(period));
  }

  /** Delivers its first writes again at the end, when only the hashes of their ids are left. */
  async deliverLate(): Promise<void> {
    // A full node forgets ids early.
    if (!this.#world.doIdsLast || this.#world.mayHaveBeenFull(0)) return;
    const { client, db } = this.standby;
    for (const { custody, id, options, send } of this.#queued) {
      if (!(await custody.checkFinal()).includes(id)) continue;
      await client.run(() => outcomeOf(this.#world, `${options.id}, late`, send(db, { ...options, durable: 0 })));
      this.#world.noteTrial('delivered late');
    }
  }

  async #renew(ms: number): Promise<void> {
    const { loop } = this.#world;
    const sentAt = loop.now;
    const outcome = await outcomeOf(this.#world, `lease for ${ms} ms`, this.db.lease(this.name, ms));
    // After a move, the node may judge the last renewal by a clock that is ahead.
    const skewMs = this.#mayHaveMoved({ from: this.#renewedAt, until: loop.now }) ? this.#world.plan.skewMs : 0;
    if (outcome !== 'done') this.#mayHaveLapsedAt = Infinity;
    else if (loop.now + skewMs - this.#renewedAt >= this.#leaseMs - 1 || this.#mayHaveLapsedAt === Infinity)
      this.#mayHaveLapsedAt = loop.now;
    this.#renewedAt = sentAt;
  }

  async #begin({ account, attempts }: Customer): Promise<void> {
    const durable = this.#world.random.pick(this.#levels);
    const id = attempts.custody.writes.size;
    const member = `line ${id}`;
    const joined = this.db.presence(account.key('sum/up')).join(member, { id }, { lease: this.name, durable });
    const send: Send = (db, options) => attempts.kind.write(db, id, options);
    const written = this.#write(`attempt ${account.name}`, attempts.custody, id, durable, send).then((period) =>
      period === ANY_TIME ? undefined : id,
    );
    this.lines.push({
      account,
      attempts,
      member,
      join: await this.#signal(`join ${account.name} ${member}`, joined, written),
    });
  }

  async #end(line: Line): Promise<void> {
    const { random } = this.#world;
    const { account, member } = line;
    const durable = random.pick(this.#levels);
    const left = this.db.presence(account.key('sum/up')).leave(member, { durable });
    const lateSeconds = random.chance(40) ? random.below(LATE_SECONDS) : 0;
    const billed = this.bill(account, lateSeconds, random.chance(40) ? -random.between(1, 99) : 0, durable);
    const witness = billed.then((id) => (this.#billed.get(account.calls.get(id)!) === ANY_TIME ? undefined : id));
    line.leave = await this.#signal(`leave ${account.name} ${member}`, left, witness);
    if (random.chance(40)) await this.#escalate(account, random.pick([...this.#billed.keys()].slice(-4)));
  }

  async #escalate(account: Account, call: Call): Promise<void> {
    const [world, { updates }, { id }] = [this.#world, account, call];
    const mayBeForgotten = this.#billed.get(call) === ANY_TIME && !world.doIdsLast;
    if (mayBeForgotten || account.calls.get(id) !== call || updates.writes.has(id)) return;
    if (call.ttl === TWO_DAYS_MS) updates.expect(id);
    const from = world.loop.now;
    const updated = this.db.collection(COLLECTION).update(account.documentId(id), ESCALATION);
    let outcome = await outcomeOf(world, `update ${account.name} ${id}`, updated);
    if (outcome === 'done' && !(await updated))
      outcome = this.#mayHaveMoved({ from, until: world.loop.now }) ? 'unknown' : 'refused';
    if (call.ttl === TWO_DAYS_MS) updates.noteAnswer(id, outcome);
  }

  async #signal(what: string, write: Promise<unknown>, next: Promise<number | undefined>): Promise<Signal> {
    const { loop } = this.#world;
    const from = loop.now;
    const [outcome, witness] = await Promise.all([outcomeOf(this.#world, what, write), next]);
    this.#world.exposure.sample();
    return { from, until: loop.now, outcome, witness };
  }

  /** Returns the period in which the write could be executed. */
  async #write(what: string, custody: Custody, id: number, durable: Durable, send: Send): Promise<Period> {
    const world = this.#world;
    const period = { from: world.loop.now, until: Infinity };
    const isRedelivered = world.faults.length > 0 && world.random.chance(30);
    const hasId = isRedelivered || world.random.chance(40);
    const options = { durable, ...(hasId && { id: `${what} ${id}` }) };
    custody.expect(id);
    if (hasId && this.#queued.length < 2) this.#queued.push({ custody, id, options, send });
    if (isRedelivered) custody.writes.get(id)!.repeated = { ...period, until: period.from };
    const deliver = async ({ db }: Switch): Promise<Outcome> => {
      const outcome = await outcomeOf(world, `${what} ${id}, durable ${durable}`, send(db, options));
      custody.noteAnswer(id, outcome, durable);
      return outcome;
    };
    const { standby } = this;
    const [outcome] = await Promise.all([deliver(this), isRedelivered && standby.client.run(() => deliver(standby))]);
    if (isRedelivered || this.#mayHaveMoved(period))
      custody.writes.get(id)!.repeated = { ...period, until: world.loop.now };
    if (isRedelivered) world.noteTrial('delivered again');
    else if (outcome !== 'unknown') period.until = world.loop.now;
    if (outcome === 'done' && this.#moves.some((at) => at >= period.from)) world.noteTrial('write in a move');
    return isRedelivered ? ANY_TIME : period;
  }

  /** With partitions, the SDK does not tell when it turns to another copy. */
  #mayHaveMoved(period: Period): boolean {
    if (this.#world.plan.partitions > 1) return this.#world.wasUnsettled(period);
    return this.#moves.some((at) => at >= period.from && at <= period.until);
  }
}
