/**
 * A client of one region that writes all kinds of data, a few operations per turn of the event loop, with occasional
 * bursts that exceed the usual message size. It only waits for answers when too many are outstanding, so that kills and
 * cuts affect writes in every state: queued, sent, executed, replicated, acknowledged.
 *
 * The writer is part of the chaos run, which kills nodes and cuts links. It records the expected effect of each write
 * in the *ledger* when it issues the write. At the end, all regions must match the ledger. `random.chance` takes a
 * percentage.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Database } from '../../src/client/database.js';
import type { Transaction } from '../../src/client/transaction.js';
import type { Random } from '../../src/testing/random.js';
import * as keys from './keys.js';
import type { Ledger } from './ledger.js';

/** With more unanswered writes than this, the client waits. */
const MAX_UNANSWERED = 1_500;
/** Maximum number of transactions with large values in a burst, and the size of each value. */
const MAX_BURST_TRANSACTIONS = 60;
const BURST_BYTES = 2_000;
const PAUSE_MAX_MS = 24;

export class Writer {
  readonly name: string;
  readonly region: string;
  readonly #db: Database;
  readonly #random: Random;
  readonly #ledger: Ledger;
  /** All set elements that `#changeSet` has ever added, including those that it has removed since. */
  readonly #elements: string[] = [];
  #serial = 0;
  #unanswered = 0;

  constructor(name: string, region: string, db: Database, random: Random, ledger: Ledger) {
    this.name = name;
    this.region = region;
    this.#db = db;
    this.#random = random;
    this.#ledger = ledger;
  }

  /** Number of unanswered writes. */
  get unanswered(): number {
    return this.#unanswered;
  }

  /** Writes until the signal is aborted. */
  async run(stop: AbortSignal): Promise<void> {
    while (!stop.aborted) {
      if (this.#unanswered < MAX_UNANSWERED) this.#writeTurn();
      await sleep(this.#random.below(PAUSE_MAX_MS));
    }
  }

  async close(options?: { signal: AbortSignal }): Promise<void> {
    await this.#db.close(options);
  }

  #writeTurn(): void {
    if (this.#random.chance(2)) this.#writeBurst();
    for (let left = this.#random.between(1, 8); left > 0; left -= 1) this.#writeOne();
  }

  #writeOne(): void {
    const dice = this.#random.below(100);
    if (dice < 30) this.#incrementCounter();
    else if (dice < 42) this.#incrementPair();
    else if (dice < 48) this.#addToCrowd();
    else if (dice < 58) this.#changeOwnCounter();
    else if (dice < 70) this.#changeRegister(this.#random.below(120));
    else if (dice < 80) this.#changeSet();
    else if (dice < 83) this.#setGauge();
    else this.#writeWorkload();
  }

  /**
   * Writes more in one turn than several usual messages hold. The *twins* are two registers that always receive the
   * same large value in one transaction, so they must never differ.
   */
  #writeBurst(): void {
    for (let i = this.#random.between(1, MAX_BURST_TRANSACTIONS); i > 0; i -= 1) {
      const value = { id: this.#nextId(), padding: 'x'.repeat(BURST_BYTES) };
      const twins = keys.twinsOf(this.name);
      for (const twin of twins) this.#ledger.registers.set(twin, value);
      this.#transact('twins', (tx) => {
        for (const twin of twins) tx.register(twin).set(value);
      });
      this.#incrementPair();
    }
  }

  /** Runs `work` as one transaction, and tracks it like a single write. */
  #transact(label: string, work: (tx: Transaction) => void, done?: () => void): void {
    this.#track(label, this.#db.transaction(work), done);
  }

  /** Counts a write as unanswered until `answer` settles. The ledger calls `done` on success, and records an error. */
  #track(label: string, answer: Promise<void>, done?: () => void): void {
    this.#unanswered += 1;
    void this.#ledger.track(`${this.name}: ${label}`, answer, () => done?.()).finally(() => (this.#unanswered -= 1));
  }

  #incrementCounter(): void {
    const key = keys.counterOf(this.#random.below(keys.COUNTERS));
    const n = this.#random.between(-3, 9);
    this.#ledger.add(key, n);
    this.#track(key, this.#db.counter(key).increment(n));
  }

  /** Increments two counters by the same amount in one transaction. checker.ts verifies that they never differ. */
  #incrementPair(): void {
    const pair = this.#random.pick(keys.PAIRS);
    const n = this.#random.between(1, 5);
    const halves = [`${pair}/a`, `${pair}/b`];
    for (const half of halves) this.#ledger.add(half, n);
    this.#transact(
      pair,
      (tx) => {
        for (const half of halves) tx.counter(half).increment(n);
      },
      () => this.#ledger.noteAnsweredPair(this.region, pair, n),
    );
  }

  /** Adds an element to a set and increments a counter in one transaction, so the counter must equal the set's size. */
  #addToCrowd(): void {
    const member = this.#nextId();
    const { set, count } = keys.CROWD;
    this.#ledger.noteElement(set, member, /* isAdded */ true);
    this.#ledger.add(count, 1);
    this.#transact('crowd', (tx) => {
      tx.set(set).add(member);
      tx.counter(count).increment();
    });
  }

  /** Increments or resets a counter that only this session writes. */
  #changeOwnCounter(): void {
    const key = `own/${this.name}/${this.#random.below(keys.OWN_COUNTERS)}`;
    const counter = this.#db.counter(key);
    if (this.#random.chance(15)) {
      this.#ledger.counters.set(key, 0);
      this.#track(`reset of ${key}`, counter.reset());
      return;
    }
    const n = this.#random.between(-4, 6);
    this.#ledger.add(key, n);
    this.#track(key, counter.increment(n));
  }

  /** Sets or deletes a register that only this session writes. @param bytes the padding of the value */
  #changeRegister(bytes: number): void {
    const key = `register/${this.name}/${this.#random.below(keys.OWN_REGISTERS)}`;
    const register = this.#db.register(key);
    if (this.#random.chance(8)) {
      this.#ledger.registers.set(key, undefined);
      this.#track(`delete of ${key}`, register.delete());
      return;
    }
    const value = { id: this.#nextId(), padding: 'x'.repeat(bytes) };
    this.#ledger.registers.set(key, value);
    this.#track(key, register.set(value));
  }

  /** Adds a new element to a shared set, or picks an earlier element of this session and removes or re-adds it. */
  #changeSet(): void {
    const old = this.#elements.length > 0 && this.#random.chance(55) ? this.#random.pick(this.#elements) : undefined;
    const element = old ?? `${this.#random.below(keys.SETS)} ${this.#nextId()}`;
    // An element begins with the number of its set.
    const key = keys.setOf(Number(element[0]));
    const isAdded = old === undefined || this.#random.chance(20);
    if (old === undefined) this.#elements.push(element);
    this.#ledger.noteElement(key, element, isAdded);
    const set = this.#db.set(key);
    this.#track(`${isAdded ? 'add' : 'removal'} of ${element}`, isAdded ? set.add(element) : set.delete(element));
  }

  /** Sets this session's share of a gauge. The gauge is the sum of the shares of all sessions. */
  #setGauge(): void {
    const key = keys.gaugeOf(this.#random.below(keys.GAUGES));
    const share = this.#random.between(0, 50);
    this.#ledger.noteShare(key, this.name, share);
    this.#track(key, this.#db.gauge(key).set(share));
  }

  /** Lets a random workload write. Workloads cover the remaining data types, each with its own writes and checks. */
  #writeWorkload(): void {
    const { name } = this;
    const track = (label: string, answer: Promise<void>): void => this.#track(label, answer);
    this.#random.pick(this.#ledger.workloads).write({ name, db: this.#db, random: this.#random, track });
  }

  #nextId(): string {
    this.#serial += 1;
    return `${this.name}.${this.#serial}`;
  }
}
