/**
 * The keys of one customer, and their model. One transaction bills a call to all of them. The log of records thus shows
 * which calls a replica has, and these determine all its other values.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Database } from '../../../../src/client/index.js';
import type { Transaction } from '../../../../src/client/transaction.js';
import { Reader } from '../../../../src/base/bytes.js';
import { map } from '../../../../src/crdt/containers/map.js';
import { register, values } from '../../../../src/crdt/register/register.js';
import { REMOVED_TIME } from '../../../../src/crdt/row/fields.js';
import type { Replica } from '../../../../src/store/replica/replica.js';
import type { Store } from '../../../../src/store/api/store.js';
import { CheckFailed } from '../../../../src/testing/simulator/check-failed.js';
import { holdingsOf, type Process, type World } from '../../world.js';
import { Custody } from '../custody.js';
import { describeDifference, readEverywhere } from '../workload.js';
import { type CallDocument, COLLECTION, ESCALATION, sumOf } from './documents.js';

export const RECORDS = { cap: 100_000 };
export const RECENT = { cap: 12 };
export const SECONDS = { bucket: 1_000 };
export const EUROS = { scale: 2 };
/** The `ttl` of a document that outlives its world. */
export const TWO_DAYS_MS = 172_800_000;
export const BALANCE = { min: 0 };
/** A call is reported up to this late. So many buckets fill three chunks of a window. */
export const LATE_SECONDS = 300;
const STEP_MS = 20_000;
/** The window `pace` keeps its buckets this long, by any clock. */
const PACE_MS = 3_000;

export interface Call {
  readonly id: number;
  /** Differs from that of every other call. */
  readonly at: number;
  readonly price: number;
  /** The change of the balance. */
  readonly paid: number;
  readonly by: string;
  /** Of its document; 0 if it has none. */
  readonly ttl: number;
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
  | 'euros'
  | 'pace'
  | 'due'
  | 'records'
  | 'recent'
  | `last/${string}`;

export class Account {
  readonly name: string;
  readonly calls = new Map<number, Call>();
  readonly custody: Custody;
  /** The updates of documents that do not expire, by the id of their call. */
  readonly updates: Custody;
  readonly #world: World;
  /** The earliest time at which each document may expire. */
  readonly #expiries = new Map<number, number>();
  /** The arguments of `series` that cover all calls. */
  readonly #range: readonly [from: number, to: number, step: number];
  readonly #lastRead = new WeakMap<Store, { sign: unknown; ids: number[] }>();

  constructor(world: World, name: string) {
    const from = Math.floor(world.loop.wall / STEP_MS - 1) * STEP_MS - 1_000 * LATE_SECONDS;
    this.name = name;
    this.#world = world;
    this.#range = [from, from + 64 * STEP_MS, STEP_MS];
    this.custody = new Custody(world, this.key('records'), (store) => this.#idsIn(store));
    this.updates = new Custody(world, `${COLLECTION}:{${name}}`, (store) =>
      [...this.updates.writes.keys()].filter((id) => this.#hasEscalation(store, id)),
    );
  }

  /**
   * The duplicate of a call, from a node whose clock is ahead, hides its update until the repair. The update is not lost
   * meanwhile, and `checkDocuments` demands that it shows in the end.
   */
  #hasEscalation(store: Store, id: number): boolean {
    const key = `${COLLECTION}:${this.documentId(id)}`;
    const shown = store.map(key).get('queue');
    if (shown === ESCALATION.queue || shown === undefined) return shown !== undefined;
    const { replica } =
      holdingsOf(this.#world.loop.current as Process).find(({ node }) => node.store === store)?.parts.engine ?? {};
    return replica !== undefined && concurrentValues(replica, key, 'queue').includes(ESCALATION.queue);
  }

  key(name: Name): string {
    return `${name}/{${this.name}}`;
  }

  documentId(id: number): string {
    return `{${this.name}}${id}`;
  }

  bill(tx: Transaction, call: Call): void {
    const { id, at, price, paid, by, ttl } = call;
    this.calls.set(id, call);
    tx.counter(this.key('sum/count')).increment();
    tx.log(this.key('records'), RECORDS).append(call);
    tx.window(this.key('sum/seconds'), SECONDS).add(price, { at });
    tx.log(this.key('recent'), RECENT).append(id, { at });
    tx.register(this.key(`last/${by}`)).set(id);
    tx.window(this.key('euros'), EUROS).add(price / 100, { at });
    tx.window(this.key('pace'), { ...SECONDS, keep: PACE_MS + this.#world.plan.skewMs }).add(price, { at });
    tx.counter(this.key('due')).increment(price);
    if (ttl > 0) {
      tx.collection<CallDocument>(COLLECTION).set(this.documentId(id), this.#documentOf(id), { ttl });
      if (!this.#expiries.has(id)) this.#expiries.set(id, this.#world.loop.wall + ttl);
    }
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

  /** The prices in the buckets of a second that start in [from, to). */
  revenueIn(ids: readonly number[], from: number, to: number): number {
    const startsIn = ({ at }: Call): boolean => at - (at % SECONDS.bucket) >= from && at - (at % SECONDS.bucket) < to;
    return sumOf(ids.map((id) => this.calls.get(id)!).map((call) => (startsIn(call) ? call.price : 0)));
  }

  #documentOf(id: number): CallDocument {
    const { at, price } = this.calls.get(id)!;
    const queue = price % 3 === 0 ? 'sales' : 'support';
    return { at, caller: `${this.name}${id}`, queue, wait: price % 26, price: price / 100 };
  }

  /** Waits until each replica has exactly the documents that do not expire, and returns these. */
  async checkDocuments(ids: readonly number[]): Promise<CallDocument[]> {
    const world = this.#world;
    const updated = await this.updates.checkFinal();
    const lasting = ids.filter((id) => this.calls.get(id)!.ttl === TWO_DAYS_MS);
    const expected = Object.fromEntries(
      lasting.map((id) => [this.documentId(id), { ...this.#documentOf(id), ...(updated.includes(id) && ESCALATION) }]),
    );
    const compare = (store: Store): string | undefined => {
      const calls = store.collection(COLLECTION);
      const shown = calls.keys(`{${this.name}}`, { limit: RECORDS.cap }).map((id) => [id, calls.get(id)] as const);
      return describeDifference(Object.fromEntries(shown), expected);
    };
    await world.eventually('documents', () => {
      const wrong = readEverywhere(world, this.key('records'), compare).find(({ value }) => value !== undefined);
      return wrong && `${wrong.node} ${wrong.value}`;
    });
    if (updated.length > 0) world.noteTrial('updated document');
    if (ids.some((id) => this.#expiries.has(id) && !lasting.includes(id))) world.noteTrial('expired document');
    return Object.values(expected);
  }

  /** Neither a bucket nor the document of a new call may have expired early. */
  #checkExpiry(process: Process, store: Store, ids: readonly number[], known: ReadonlySet<number>): void {
    const { loop, plan } = this.#world;
    const now = loop.wall - process.skewMs;
    const [pace, from, to] = [store.window(this.key('pace')), now - PACE_MS, this.#range[1]];
    // After an early drop, a sum that begins at `from` would be refused instead of showing the difference.
    const sum = to > from ? pace.sum(0, to) - pace.sum(0, from) : 0;
    const difference = describeDifference({ pace: sum }, { pace: this.revenueIn(ids, from, to) });
    if (difference !== undefined) throw new CheckFailed(`buckets: for ${this.name}, ${process.name} ${difference}`);
    if (pace.sum(0, from) < this.revenueIn(ids, 0, from)) this.#world.noteTrial('expired bucket');
    const missing = ids
      .filter((id) => !known.has(id) && (this.#expiries.get(id) ?? 0) > now + plan.skewMs)
      .find((id) => store.type(`${COLLECTION}:${this.documentId(id)}`) === undefined);
    if (missing !== undefined) throw new CheckFailed(`documents: ${process.name} lacks ${this.documentId(missing)}`);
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
    this.#checkExpiry(process, store, ids, known);
    return ids;
  }
}

/** The values of a field, with those that a concurrent one hides. It leaves a row folded. */
function concurrentValues({ cells, rows, slots }: Replica, key: string, field: string): readonly unknown[] {
  const cell = cells.findKey(map.tag, key);
  if (!rows.isFolded(cell)) return values(slots, cells.head(cells.find(register.tag, cells.encode(field, cell), cell)));
  const { versions } = rows.fieldsOf(cell).find(({ name }) => name.text === field)!;
  return versions
    .filter(({ time }) => time !== REMOVED_TIME)
    .map(({ bytes, start, end }) => new Reader(bytes.subarray(start, end)).any());
}
