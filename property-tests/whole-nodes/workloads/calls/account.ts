/**
 * The keys of one customer, and their model. One transaction bills a call to all of them. The log of records thus shows
 * which calls a replica has, and these determine all its other values.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Database } from '../../../../src/client/index.js';
import type { Transaction } from '../../../../src/client/transaction.js';
import type { Store } from '../../../../src/store/store.js';
import { CheckFailed } from '../../../../src/testing/simulator/check-failed.js';
import { holdingsOf, type Process, type World } from '../../world.js';
import { Custody } from '../custody.js';
import { describeDifference } from '../workload.js';

export const RECORDS = { cap: 100_000 };
export const RECENT = { cap: 12 };
export const SECONDS = { bucket: 1_000 };
export const BALANCE = { min: 0 };
/** A call is reported up to this late. So many buckets fill three chunks of a window. */
export const LATE_SECONDS = 300;
const STEP_MS = 20_000;

export interface Call {
  readonly id: number;
  /** Differs from that of every other call. */
  readonly at: number;
  readonly price: number;
  /** The change of the balance. */
  readonly paid: number;
  readonly by: string;
}

export interface Figures {
  readonly count: number;
  readonly revenue: number;
  readonly balance: number;
  readonly series: readonly number[];
}

type Name =
  | 'sum/count'
  | 'sum/revenue'
  | 'sum/seconds'
  | 'sum/balance'
  | 'sum/up'
  | 'records'
  | 'recent'
  | `last/${string}`;

export class Account {
  readonly name: string;
  readonly calls = new Map<number, Call>();
  readonly custody: Custody;
  readonly #world: World;
  /** The arguments of `series` that cover all calls. */
  readonly #range: readonly [from: number, to: number, step: number];
  readonly #lastRead = new WeakMap<Store, { sign: unknown; ids: number[] }>();

  constructor(world: World, name: string) {
    const from = Math.floor(world.loop.wall / STEP_MS - 1) * STEP_MS - 1_000 * LATE_SECONDS;
    this.name = name;
    this.#world = world;
    this.#range = [from, from + 64 * STEP_MS, STEP_MS];
    this.custody = new Custody(world, this.key('records'), (store) => this.#idsIn(store));
  }

  key(name: Name): string {
    return `${name}/{${this.name}}`;
  }

  bill(tx: Transaction, call: Call): void {
    const { id, at, price, paid, by } = call;
    this.calls.set(id, call);
    tx.counter(this.key('sum/count')).increment();
    tx.log(this.key('records'), RECORDS).append(call);
    tx.window(this.key('sum/seconds'), SECONDS).add(price, { at });
    tx.log(this.key('recent'), RECENT).append(id, { at });
    tx.register(this.key(`last/${by}`)).set(id);
    // A refusal here must undo the writes above.
    if (paid < 0) tx.bounded(this.key('sum/balance'), BALANCE).decrement(-paid);
    if (paid > 0) tx.bounded(this.key('sum/balance'), BALANCE).increment(paid);
    tx.counter(this.key('sum/revenue')).increment(price);
  }

  figuresOf(ids: readonly number[]): Figures {
    const [from, to, step] = this.#range;
    const figures = { count: ids.length, revenue: 0, balance: 0, series: Array<number>((to - from) / step).fill(0) };
    for (const id of ids) {
      const { at, price, paid } = this.calls.get(id)!;
      figures.revenue += price;
      figures.balance += paid;
      figures.series[Math.floor((at - from) / step)]! += price;
    }
    return figures;
  }

  recentOf(ids: readonly number[]): number[] {
    return ids.toSorted((a, b) => this.calls.get(a)!.at - this.calls.get(b)!.at).slice(-RECENT.cap);
  }

  /** The `Figures` of a store, or promises of those of a client. */
  read(source: Database | Store): Record<keyof Figures, unknown> {
    return {
      count: source.counter(this.key('sum/count')).value(),
      revenue: source.counter(this.key('sum/revenue')).value(),
      balance: source.bounded(this.key('sum/balance'), BALANCE).value(),
      series: source.window(this.key('sum/seconds'), SECONDS).series(...this.#range),
    };
  }

  /** Also checks that a ready node shows whole transactions. It decodes the records only after a change. */
  #idsIn(store: Store): number[] {
    const process = this.#world.loop.current as Process;
    const isReady = holdingsOf(process).some(({ node }) => node.store === store && node.isReady);
    const [log, shown] = [store.log<Call>(this.key('records')), this.read(store)];
    const sign = JSON.stringify([isReady, log.size(), shown]);
    const last = this.#lastRead.get(store);
    if (last?.sign === sign) return last.ids;
    const records = log.last(RECORDS.cap).map(({ value }) => value);
    const ids = records.map(({ id }) => id);
    const known = new Set(last?.ids);
    const wrong = records.find((call) => !known.has(call.id) && !isDeepStrictEqual(call, this.calls.get(call.id)));
    if (wrong !== undefined) throw new CheckFailed(`calls: ${process.name} has the record ${JSON.stringify(wrong)}`);
    this.#lastRead.set(store, { sign, ids });
    if (!isReady) return ids;
    this.#world.noteTrial('whole transaction');
    const difference = describeDifference(shown, this.figuresOf(ids));
    if (difference !== undefined) throw new CheckFailed(`torn: for ${this.name}, ${process.name} ${difference}`);
    return ids;
  }
}
