/**
 * The console's dashboard for the call-centre example, with the data of this region. Most figures are updated by
 * subscriptions. The calls per minute are polled, and so are lists of keys, which cannot be subscribed to.
 *
 * `h(tag, attributes, ...children)` creates a DOM element. `count` and `money` format numbers for display.
 */
import { MerganserError } from '../base/error.js';
import type { Database } from '../client/index.js';
import { CounterBars } from './counter-bars.js';
import { card, h, setText } from './dom.js';
import { count, money, weekdayAndTime } from './format.js';
import { Sparkline } from './sparkline.js';
import { poll } from './status.js';

/** The prefixes of the example's keys. */
const TYPE_PREFIX = 'calls/type/';
const OUTCOME_PREFIX = 'calls/outcome/';
const REVENUE_PREFIX = 'cents/day/';
/** The time series (type `window`) of calls per minute: its key, and its bucket width and retention in milliseconds. */
const MINUTES = { key: 'calls/per_minute', bucket: 60_000, keep: 6 * 3_600_000 } as const;
/** How many minutes, calls and agents the page shows. */
const SHOWN_MINUTES = 60;
const LAST_CALLS = 9;
const BUSIEST_AGENTS = 9;
/** The capacity of the log `calls/last`, as the example sets it. */
const LAST_CALLS_CAP = 100;
/** The settings of the bounded counter `trunk`, which counts the telephone circuits in use. */
const TRUNK = { max: 480 } as const;
/** The quantiles of the waiting time that are shown. */
const WAIT_QUANTILES = [0.5, 0.9, 0.99] as const;
/** Interval of the requests for the calls per minute. */
const SERIES_MS = 500;

/** The labels for the codes of call types, which follow TYPE_PREFIX in the keys. */
const TYPE_NAMES: Readonly<Record<string, string>> = {
  PS: 'regular',
  PE: 'regular, English',
  IN: 'internet',
  NE: 'stock exchange',
  NW: 'new customer',
  TT: 'call back',
};
const OUTCOME_NAMES: Readonly<Record<string, string>> = { AGENT: 'served', HANG: 'hung up' };

/** Interval at which the page looks for keys of the example. */
const CALLS_POLL_MS = 1_000;

/** Polls until the store contains calls, and then calls `show` once. */
export function whenCallsExist(db: Pick<Database, 'keys'>, show: () => void): void {
  const retry = (): void => void setTimeout(() => whenCallsExist(db, show), CALLS_POLL_MS);
  db.keys(TYPE_PREFIX, { limit: 1 }).then(
    (keys) => (keys.length > 0 ? show() : retry()),
    (error: unknown) => {
      // Give up if the token may not read these keys. Other errors, such as a timeout, can be transient.
      const isForbidden = error instanceof MerganserError && error.code === 'NOT_ALLOWED';
      if (!isForbidden) retry();
    },
  );
}

export class CallCentre {
  readonly element: HTMLElement;
  readonly #db: Database;
  readonly #clock: HTMLElement = h('span', { class: 'clock' });
  readonly #rate: HTMLElement = h('strong', {}, '0');
  readonly #sparkline = new Sparkline(SHOWN_MINUTES, 'calls per minute');
  readonly #rows: HTMLElement = h('tbody');
  readonly #money: HTMLElement = h('output', { 'data-figure': 'money', 'aria-live': 'off' }, money(0));
  /** The time of the newest call, in milliseconds since 1970. */
  #newestCallAt = 0;
  /** The day of the newest call, as YYMMDD. The page subscribes to the revenue of this day. */
  #day = '';
  #unsubscribeFromDay: () => void = () => undefined;

  constructor(db: Database) {
    this.#db = db;
    const types = new CounterBars(db, TYPE_PREFIX, TYPE_NAMES);
    const outcomes = new CounterBars(db, OUTCOME_PREFIX, OUTCOME_NAMES);
    this.element = h(
      'div',
      { class: 'board' },
      this.#tiles(),
      card(
        'Calls per minute',
        { class: 'card wide' },
        h('p', { class: 'rate' }, this.#rate, ' this minute', this.#clock),
        this.#sparkline.element,
      ),
      card('Reasons for calls', {}, types.element),
      card(
        'How calls ended',
        {},
        outcomes.element,
        h('h2', { class: 'second' }, 'How long callers waited'),
        waitingTimesTable(db),
      ),
      card('Last calls', {}, h('table', { class: 'calls', 'data-list': 'calls' }, this.#rows)),
      card('Agents who talked most', {}, busiestAgentsTable(db)),
    );
    db.log<string>('calls/last', { cap: LAST_CALLS_CAP }).subscribe((entries) => this.#showCalls(entries), LAST_CALLS);
    poll(
      SERIES_MS,
      () => this.#readSeries(),
      (bars) => this.#showSeries(bars),
    );
  }

  /** The row of headline figures, each updated by a subscription. */
  #tiles(): HTMLElement {
    const db = this.#db;
    const tile = (name: string, label: string, subscribe: (listener: (n: number) => void) => void): HTMLElement => {
      const value = h('output', { 'data-figure': name, 'aria-live': 'off' }, '0');
      subscribe((n) => setText(value, count(n)));
      return h('div', { class: 'tile' }, h('span', {}, label), value);
    };
    return h(
      'div',
      { class: 'tiles wide' },
      tile('calls', 'calls', (listener) => db.counter('calls').subscribe(listener)),
      tile('queue', 'in queue', (listener) => db.gauge('queue/now').subscribe(listener)),
      tile('busy', 'agents busy', (listener) => db.gauge('agents/busy').subscribe(listener)),
      h('div', { class: 'tile' }, h('span', {}, 'revenue today'), this.#money),
      tile('customers', 'customers', (listener) => db.set('customers').subscribeSize(listener)),
      tile('there', 'agents logged in', (listener) => db.presence('agents/present').subscribeCount(listener)),
      tile('circuits', `circuits in use, of ${TRUNK.max}`, (listener) =>
        db.bounded('trunk', TRUNK).subscribe(listener),
      ),
      tile('free', 'circuits left for this region', (listener) =>
        db.bounded('trunk', TRUNK).subscribeAvailableUp(listener),
      ),
    );
  }

  /** The time of the newest call serves as the simulated clock. */
  #showCalls(entries: readonly { readonly at: number; readonly value: string }[]): void {
    this.#newestCallAt = entries.at(-1)?.at ?? this.#newestCallAt;
    this.#rows.replaceChildren(...entries.toReversed().map(({ value }) => callRow(value)));
    if (entries.length === 0) return;
    setText(this.#clock, weekdayAndTime(this.#newestCallAt));
    this.#followRevenueOfDay();
  }

  #followRevenueOfDay(): void {
    // The keys of the revenue end with the day as YYMMDD.
    const day = new Date(this.#newestCallAt).toISOString().slice(2, 10).replaceAll('-', '');
    if (day === this.#day) return;
    this.#day = day;
    this.#unsubscribeFromDay();
    this.#unsubscribeFromDay = this.#db
      .counter(REVENUE_PREFIX + day)
      .subscribe((cents) => setText(this.#money, money(cents)));
  }

  /** The calls in each of the last SHOWN_MINUTES minutes, up to the minute of the newest call. */
  async #readSeries(): Promise<readonly number[]> {
    const to = Math.floor(this.#newestCallAt / MINUTES.bucket + 1) * MINUTES.bucket;
    const { key, bucket, keep } = MINUTES;
    if (this.#newestCallAt === 0) return [];
    return this.#db.window(key, { bucket, keep }).series(to - SHOWN_MINUTES * bucket, to, bucket);
  }

  #showSeries(bars: readonly number[]): void {
    this.#sparkline.show(bars);
    setText(this.#rate, count(bars.at(-1) ?? 0));
  }
}

/** A live table of the quantiles of the waiting time. */
function waitingTimesTable(db: Database): HTMLElement {
  const seconds = WAIT_QUANTILES.map((share) =>
    h('output', { 'data-figure': `wait-${100 * share}`, 'aria-live': 'off' }, '–'),
  );
  db.quantiles('queue/waits').subscribe((waits) => {
    for (const [at, wait] of (waits ?? []).entries())
      setText(seconds[at] as HTMLElement, `${count(Math.round(wait))} s`);
  }, WAIT_QUANTILES);
  const row = (share: number, at: number): HTMLElement =>
    h('tr', {}, h('td', {}, `${100 * share} % waited at most`), h('td', {}, seconds[at] as HTMLElement));
  return h('table', { class: 'figures' }, h('tbody', {}, ...WAIT_QUANTILES.map(row)));
}

/** A live table of the agents with the longest time in calls. */
function busiestAgentsTable(db: Database): HTMLElement {
  const rows = h('tbody');
  db.top('agents/busiest').subscribe((items) => {
    rows.replaceChildren(
      ...items.map(({ item, count: seconds }) =>
        h('tr', {}, h('td', {}, item), h('td', {}, `${count(Math.round(seconds / 60))} min`)),
      ),
    );
  }, BUSIEST_AGENTS);
  return h('table', { class: 'figures', 'data-list': 'talkers' }, rows);
}

/** The table row for a log entry of the form `YYMMDD HH:MM:SS id`. */
function callRow(stamp: string): HTMLElement {
  const [, time = stamp, id = ''] = stamp.split(' ');
  return h('tr', {}, h('td', {}, time), h('td', {}, id === '' ? '' : `call ${id}`));
}
