/** A client that subscribes to all keys of the accounts before the faults, and reads them afterwards. */
import type { Database } from '../../../../src/client/index.js';
import { CheckFailed } from '../../../../src/testing/simulator/check-failed.js';
import { excuse } from '../../excuses.js';
import { Client } from '../../clients.js';
import { MIDNIGHT } from '../../environment/event-loop.js';
import type { World } from '../../world.js';
import { describeDifference } from '../workload.js';
import { type Account, BALANCE, type Call, EUROS, RECENT, RECORDS, SECONDS } from './account.js';
import { type CallDocument, COLLECTION, DEAREST, sumOf, TABLES, type Term, topOf, totalsOf } from './documents.js';

const PREFIX = 'sum/';
const HOUR_MS = 3_600_000;

/** What the model says about an account. */
export interface Truth {
  readonly account: Account;
  readonly ids: readonly number[];
  readonly members: readonly string[];
  /** The last call of the first switch. */
  readonly last: unknown;
  readonly documents: readonly CallDocument[];
}

interface View {
  readonly shown: Record<string, unknown>;
  /** The records that have arrived since the log last reported a gap. */
  followed: number[];
  readonly everFollowed: Set<number>;
}

export class Wallboard {
  readonly #world: World;
  readonly #client: Client;
  readonly #views = new Map<Account, View>();
  readonly #tables: Record<string, unknown> = {};
  /** Fewer than there are keys. */
  readonly #top: number;
  #db!: Database;
  #total: unknown;

  constructor(world: World) {
    this.#world = world;
    this.#client = new Client(world, 'wallboard');
    this.#top = world.random.between(2, 4);
  }

  async subscribe(accounts: readonly Account[], firstSwitch: string): Promise<void> {
    const db = (this.#db = await this.#client.connect());
    await this.#client.run(() => {
      db.on('error', (error) => {
        // A full node suspends totals, and must resume them.
        const world = this.#world;
        if (error.code !== 'OUT_OF_MEMORY' || !excuse(world, 'full', error.message, world.mayHaveBeenFull(0)))
          world.failure ??= error;
      });
      db.totals(PREFIX, { top: this.#top }).subscribe((total) => (this.#total = withoutZeros(total)));
      const calls = db.collection(COLLECTION);
      calls.totals({}, DEAREST).subscribe((total) => (this.#tables.dearest = total));
      for (const [name, options] of Object.entries(TABLES))
        calls.totals({}, options).subscribe((table) => (this.#tables[name] = table));
      for (const account of accounts) {
        const view: View = { shown: {}, followed: [], everFollowed: new Set() };
        const { shown } = view;
        this.#views.set(account, view);
        db.counter(account.key('sum/count')).subscribe((count) => (shown.count = count));
        db.bounded(account.key('sum/balance'), BALANCE).subscribe((balance) => (shown.balance = balance));
        db.register(account.key(`last/${firstSwitch}`)).subscribe((last) => (shown.last = last));
        db.presence(account.key('sum/up')).subscribe((rows) => (shown.members = rows.map(({ member }) => member)));
        db.window(account.key('sum/seconds'), SECONDS).subscribe(
          ({ sums }) => (shown.revenue = sumOf(sums)),
          2 * HOUR_MS,
          HOUR_MS,
        );
        db.window(account.key('euros'), EUROS).subscribeToday((today) => (shown.today = today), 'UTC');
        db.log(account.key('recent'), RECENT).subscribe(
          (rows) => (shown.recent = rows.map(({ value }) => value)),
          RECENT.cap,
        );
        db.log<Call>(account.key('records'), RECORDS).subscribeSince(({ entries, missed }) => {
          if (missed) view.followed = [];
          for (const { value } of entries) {
            view.followed.push(value.id);
            view.everFollowed.add(value.id);
          }
        });
      }
    });
  }

  /** @param mayArriveTwice whether a call may have been executed twice, even if one execution is gone */
  check(truths: readonly Truth[], mayArriveTwice: (call: Call) => boolean): Promise<void> {
    const world = this.#world;
    const terms: Term[] = [];
    const checkAccount = async ({ account, ids, members, last }: Truth): Promise<void> => {
      const view = this.#views.get(account)!;
      const figures = account.figuresOf(ids);
      const { count, revenue, balance } = figures;
      for (const [name, value] of Object.entries({ count, revenue, balance, seconds: revenue, up: members.length }))
        terms.push({ key: account.key(`${PREFIX}${name as 'count'}`), value });
      const reads = Object.entries(account.read(this.#db)).map(async ([name, value]) => [name, await value]);
      const read = Object.fromEntries(await Promise.all(reads)) as object;
      await world.eventually('calls', () => describeDifference(read, figures), 0);
      const today = account.revenueIn(ids, MIDNIGHT, Infinity) / 100;
      const expected = { count, revenue, balance, members, last, today, recent: account.recentOf(ids) };
      await world.eventually('subscription', () => describeDifference(view.shown, expected));
      await world.eventually('follower', () => {
        const missing = ids.find((id) => !view.everFollowed.has(id));
        if (missing !== undefined) return `call ${missing} of ${account.name} has not arrived`;
        const twice = view.followed.find(
          (id, i, all) =>
            all.indexOf(id) < i &&
            !excuse(world, 'used duplicate', `call ${id} of ${account.name}`, mayArriveTwice(account.calls.get(id)!)),
        );
        return twice === undefined ? undefined : `call ${twice} of ${account.name} has arrived twice`;
      });
    };
    return this.#client.run(async () => {
      const parts = truths.flatMap((truth) => Array.from({ length: 4 }, () => this.#checkPartOfWindow(truth)));
      await Promise.all([...truths.map(checkAccount), ...parts]);
      await Promise.all([this.#checkTop(terms), this.#checkTables(truths.flatMap(({ documents }) => documents))]);
      world.noteTrial('wallboard');
    });
  }

  /** Reads from one call to another, at the edges of their buckets and within them. */
  async #checkPartOfWindow({ account, ids }: Truth): Promise<void> {
    const { random } = this.#world;
    const edge = (): number => {
      const { at } = random.pick([...account.calls.values()]);
      return at - (at % SECONDS.bucket) + random.pick([0, 0, 1, SECONDS.bucket]);
    };
    const [from, end] = [edge(), edge()].sort((a, b) => a - b) as [number, number];
    // A shorter period is refused.
    const to = Math.max(end, from + SECONDS.bucket);
    const [window, step] = [this.#db.window(account.key('sum/seconds')), random.between(2, 30) * SECONDS.bucket];
    const [sum, series] = await Promise.all([window.sum(from, to), window.series(from, to, step)]);
    const expected = { sum: account.revenueIn(ids, from, to), series: [] as number[] };
    for (let at = from; at < to; at += step) expected.series.push(account.revenueIn(ids, at, Math.min(at + step, to)));
    const difference = describeDifference({ sum, series }, expected);
    if (difference !== undefined) throw new CheckFailed(`calls: from ${from} to ${to}, the window ${difference}`);
    if (sum > 0) this.#world.noteTrial('part of a window');
  }

  async #checkTop(terms: readonly Term[]): Promise<void> {
    const sum = sumOf(terms.map(({ value }) => value));
    const [few, all] = [this.#top, terms.length].map((length) => withoutZeros({ sum, top: topOf(terms, length) }));
    await this.#world.eventually('totals', async () => {
      const read = withoutZeros(await this.#db.totals(PREFIX, { top: terms.length }).value());
      return describeDifference({ read, subscribed: this.#total }, { read: all, subscribed: few });
    });
    if (terms.filter(({ value }) => value > 0).length > this.#top) this.#world.noteTrial('order of top');
  }

  async #checkTables(documents: readonly CallDocument[]): Promise<void> {
    const expected = totalsOf(documents);
    await this.#world.eventually('tables', () => describeDifference(this.#tables, expected));
    // With a condition of its own, a read does not use the view of the subscription.
    const calls = this.#db.collection(COLLECTION);
    const where = { wait: { gte: 0 } };
    const [today, yesterday, dearest] = await Promise.all([
      calls.totals(where, TABLES.today).value(),
      calls.totals(where, TABLES.yesterday).value(),
      calls.totals(where, DEAREST).value(),
    ]);
    const difference = describeDifference({ today, yesterday, dearest }, expected);
    if (difference !== undefined) throw new CheckFailed(`tables: a read ${difference}`);
    if (documents.length > 0) this.#world.noteTrial('followed table');
  }
}

/** A key with the value 0 need not exist. */
function withoutZeros({ sum, top }: { sum: number; top: readonly Term[] }): object {
  return { sum, top: top.filter(({ value }) => value !== 0) };
}
