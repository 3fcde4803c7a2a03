/** A client that subscribes to all keys of the accounts before the faults, and reads them afterwards. */
import type { Database } from '../../../../src/client/index.js';
import { Client } from '../../clients.js';
import type { World } from '../../world.js';
import { describeDifference } from '../workload.js';
import { type Account, BALANCE, type Call, RECENT, RECORDS, SECONDS } from './account.js';

const PREFIX = 'sum/';
const HOUR_MS = 3_600_000;

/** What the model says about an account. */
export interface Truth {
  readonly account: Account;
  readonly ids: readonly number[];
  readonly members: readonly string[];
  /** The last call of the first switch. */
  readonly last: unknown;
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
  #db!: Database;
  #total: unknown;

  constructor(world: World) {
    this.#world = world;
    this.#client = new Client(world, 'wallboard');
  }

  async subscribe(accounts: readonly Account[], firstSwitch: string): Promise<void> {
    const db = (this.#db = await this.#client.connect());
    await this.#client.run(() => {
      db.on('error', (error) => (this.#world.failure ??= error));
      db.totals(PREFIX, { top: 20 }).subscribe((total) => (this.#total = termsOf(total)));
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
    const terms: { key: string; value: number }[] = [];
    const checkAccount = async ({ account, ids, members, last }: Truth): Promise<void> => {
      const view = this.#views.get(account)!;
      const figures = account.figuresOf(ids);
      const { count, revenue, balance } = figures;
      for (const [name, value] of Object.entries({ count, revenue, balance, seconds: revenue, up: members.length }))
        terms.push({ key: account.key(`${PREFIX}${name as 'count'}`), value });
      const reads = Object.entries(account.read(this.#db)).map(async ([name, value]) => [name, await value]);
      const read = Object.fromEntries(await Promise.all(reads)) as object;
      await world.eventually('calls', () => describeDifference(read, figures), 0);
      const expected = { count, revenue, balance, members, last, recent: account.recentOf(ids) };
      await world.eventually('subscription', () => describeDifference(view.shown, expected));
      await world.eventually('follower', () => {
        const missing = ids.find((id) => !view.everFollowed.has(id));
        if (missing !== undefined) return `call ${missing} of ${account.name} has not arrived`;
        const twice = view.followed.find(
          (id, i, all) => all.indexOf(id) < i && !mayArriveTwice(account.calls.get(id)!),
        );
        return twice === undefined ? undefined : `call ${twice} of ${account.name} has arrived twice`;
      });
    };
    return this.#client.run(async () => {
      await Promise.all(truths.map(checkAccount));
      const total = termsOf({ sum: sumOf(terms.map(({ value }) => value)), top: terms });
      await world.eventually('totals', async () => {
        const read = termsOf(await this.#db.totals(PREFIX, { top: 21 }).value());
        return describeDifference({ read, subscribed: this.#total }, { read: total, subscribed: total });
      });
      world.noteTrial('wallboard');
    });
  }
}

function termsOf({ sum, top }: { sum: number; top: readonly { key: string; value: number }[] }): object {
  return { sum, ...Object.fromEntries(top.filter(({ value }) => value !== 0).map(({ key, value }) => [key, value])) };
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, n) => sum + n, 0);
}
