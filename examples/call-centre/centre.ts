/**
 * The application: it stores each event of a call in the database, as a contact centre would.
 *
 * All writes of an event go to the region of the call, in one turn of the event loop, so other regions show all of them
 * or none; with partitions, that holds within each partition.
 *
 * No write waits for another region: counters, sets and logs merge, a gauge is the sum of the regions' shares,
 * and each region holds rights to some of the circuits that all regions share.
 */
import type { Database, Transaction } from 'merganser/client';
import type { CallEvent } from './events.js';
import { centsFor } from './rate.js';
import type { CallRecord } from './record.js';
import { hourOf, stampOf } from './record.js';
import { LAST_CALLS } from './truth.js';
import { CALLBACKS, storeCall } from './wallboard.js';

/**
 * All keys. Those that end in a slash are prefixes; an agent, a day or another name follows. The counters under a prefix
 * end with their queue as a hash tag, so that one transaction can write them with partitions too.
 */
export const KEYS = {
  calls: 'calls',
  region: 'calls/region/',
  type: 'calls/type/',
  outcome: 'calls/outcome/',
  day: 'calls/day/',
  hour: 'calls/hour/',
  queued: 'queue/calls/',
  waitSeconds: 'queue/wait_seconds/',
  inQueue: 'queue/now',
  agents: 'agents',
  agentsBusy: 'agents/busy',
  agentState: 'agent/state/',
  agentCalls: 'agent/calls/',
  agentTalkSeconds: 'agent/talk_seconds/',
  talkSeconds: 'talk_seconds/',
  cents: 'cents/day/',
  customers: 'customers',
  customerLastCall: 'customer/last_call/',
  lastCalls: 'calls/last',
  callsOverTime: 'calls/over_time',
  trunk: 'trunk',
  waits: 'queue/waits',
  callers: 'customers/estimated',
  talkers: 'agents/busiest',
  present: 'agents/present',
} as const;

const HOUR_MS = 3_600_000;
const KEPT_RECORDS = 1000;

/** Buckets of an hour, kept for longer than any call file covers. */
export const HOURLY = { bucket: HOUR_MS, keep: 9_000 * HOUR_MS } as const;
export const CAPPED = { cap: LAST_CALLS } as const;
/**
 * The circuits of the trunk, which all regions share: at most 480 are in use. There is no `min`, because each release
 * follows a call and must not be refused, even if a crash has lost the seizure.
 */
export const TRUNK = { max: 480 } as const;
/** How long a call waits for a free circuit: long, because all calls of a file took place. */
const RINGING = { timeoutMs: 600_000 } as const;

export interface AgentState {
  readonly state: 'busy' | 'free';
  readonly region: string;
  readonly last_call: string;
}

/** Receives the promise of each write. */
export type Track = (written: Promise<void>) => void;

/** The call centre, written through a client of one region. */
export class Centre {
  /** If set, collects the additions to tops and quantiles, which the caller then sends. */
  deferred: (() => Promise<void>)[] | undefined;
  readonly #db: Database;
  readonly #track: Track;
  readonly #agents = new Set<string>();
  readonly #region: string | undefined;
  #records = 0;
  #callbacks = 0;
  #callbackHour = 0;

  /** @param region for endless traffic: replaces the region of the calls */
  constructor(db: Database, track: Track, region?: string) {
    this.#db = db;
    this.#track = track;
    this.#region = region;
  }

  write(event: CallEvent, id?: number): void {
    const { kind, call } = event;
    if (id !== undefined) this.countOnce(event, id);
    else
      for (const written of [...this.#count(this.#db, event), ...this.#countOverall(event)])
        this.#track(written as Promise<void>);
    switch (kind) {
      case 'entered':
        this.#writeEntry(call);
        return;
      case 'queued':
        this.#addToGauge(KEYS.inQueue, 1);
        return;
      case 'unqueued':
        this.#addToGauge(KEYS.inQueue, -1);
        this.#addToSketch(() => this.#db.quantiles(KEYS.waits).add(call.queueSeconds));
        return;
      case 'answered':
        this.#writeAnswer(call);
        return;
      case 'ended':
        this.#writeEnd(call);
        this.#writeRecord(call, event.at);
        if (this.#region !== undefined) this.#writeCallbacks(call, event.at);
        return;
    }
  }

  #writeEntry(call: CallRecord): void {
    const stamp = stampOf(call);
    this.#track(this.#db.bounded(KEYS.trunk, TRUNK).increment(1, RINGING));
    if (call.customer === undefined) return;
    this.#track(this.#db.set(KEYS.customers).add(call.customer));
    this.#track(this.#db.unique(KEYS.callers).add(call.customer));
    this.#track(this.#db.register(KEYS.customerLastCall + call.customer).set(stamp));
  }

  #writeAnswer(call: CallRecord): void {
    if (call.agent === undefined) return;
    // Each region adds an agent once; adding it again would change nothing.
    if (!this.#agents.has(call.agent)) {
      this.#agents.add(call.agent);
      this.#track(this.#db.set(KEYS.agents).add(call.agent));
      this.#track(this.#db.presence(KEYS.present).join(call.agent));
    }
    this.#addToGauge(KEYS.agentsBusy, 1);
    this.#setAgentState(call.agent, 'busy', call);
  }

  #writeEnd(call: CallRecord): void {
    this.#track(this.#db.bounded(KEYS.trunk, TRUNK).decrement(1, RINGING));
    if (call.agent === undefined) return;
    this.#addToGauge(KEYS.agentsBusy, -1);
    this.#setAgentState(call.agent, 'free', call);
    const { agent, talkSeconds } = call;
    if (talkSeconds > 0) this.#addToSketch(() => this.#db.top(KEYS.talkers).add(agent, talkSeconds));
  }

  /** At each full hour, the agents call back those who have hung up. The board shows their wait in real time. */
  #writeCallbacks(call: CallRecord, at: number): void {
    const [callbacks, hour] = [this.#db.collection(CALLBACKS), Math.floor(at / HOUR_MS)];
    while (hour !== this.#callbackHour && this.#callbacks > 0)
      this.#track(callbacks.delete(`${this.#region} ${--this.#callbacks}`).then(() => undefined));
    this.#callbackHour = hour;
    if (call.outcome === 'HANG')
      this.#track(callbacks.set(`${this.#region} ${this.#callbacks++}`, { at: Date.now(), queue: call.type }));
  }

  /** Endless traffic reuses its ids, and takes the real time, by which the period of its board moves. */
  #writeRecord(call: CallRecord, at: number): void {
    const isEndless = this.#region !== undefined;
    const id = isEndless ? `${this.#region} ${this.#records++ % KEPT_RECORDS}` : `${stampOf(call)} ${call.line}`;
    this.#track(storeCall(this.#db, id, call, isEndless ? Date.now() : at));
  }

  /** Counts an event that a queue may deliver again, also to another region. */
  countOnce(event: CallEvent, id: number): void {
    this.#track(this.#db.transaction((tx) => void this.#count(tx, event), { id }).then(() => undefined));
    for (const written of this.#countOverall(event, { id })) this.#track(written.then(() => undefined));
  }

  /** The keys that all queues share can be in other partitions, so each takes the id in a write of its own. */
  #countOverall({ kind, call, at }: CallEvent, once: { id?: number } = {}): Promise<unknown>[] {
    if (kind !== 'entered') return [];
    return [
      this.#db.counter(KEYS.calls).increment(1, once),
      this.#db.window(KEYS.callsOverTime, HOURLY).add(1, { at, ...once }),
      this.#db.log(KEYS.lastCalls, CAPPED).append(stampOf(call), { at, ...once }),
    ];
  }

  #count(db: Database | Transaction, { kind, call }: CallEvent): (Promise<void> | void)[] {
    const add = (key: string, n = 1): Promise<void> | void =>
      db.counter(`${key.replace(/\/$/, '')}/{${call.type}}`).increment(n);
    if (kind === 'entered')
      return [
        add(KEYS.region + (this.#region ?? call.region)),
        add(KEYS.type),
        add(KEYS.day + call.date),
        add(KEYS.hour + hourOf(call)),
      ];
    if (kind === 'queued') return [add(KEYS.queued)];
    if (kind === 'unqueued') return [add(KEYS.waitSeconds, call.queueSeconds)];
    if (kind === 'answered') return [];
    if (call.agent === undefined) return [add(KEYS.outcome + call.outcome)];
    return [
      add(KEYS.outcome + call.outcome),
      add(KEYS.agentCalls + call.agent),
      add(KEYS.agentTalkSeconds + call.agent, call.talkSeconds),
      add(KEYS.talkSeconds, call.talkSeconds),
      add(KEYS.cents + call.date, centsFor(call.talkSeconds)),
    ];
  }

  #addToSketch(add: () => Promise<void>): void {
    if (this.deferred === undefined) this.#track(add());
    else this.deferred.push(add);
  }

  #addToGauge(key: string, n: number): void {
    this.#track(this.#db.gauge(key).add(n));
  }

  #setAgentState(name: string, state: AgentState['state'], call: CallRecord): void {
    const value: AgentState = { state, region: this.#region ?? call.region, last_call: stampOf(call) };
    this.#track(this.#db.register(KEYS.agentState + name).set({ ...value }));
  }
}
