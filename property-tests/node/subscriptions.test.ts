/** A subscriber's value equals a read, for every read, under writes, expiry, a moving clock and reconnects. */
import { afterEach, expect, it, vi } from 'vitest';
import { joinBytes } from '../../src/base/byte-array.js';
import { Reader } from '../../src/base/bytes.js';
import { finish } from '../../src/base/steps.js';
import { SCHEMA } from '../../src/crdt/schema.js';
import { Subscriptions } from '../../src/node/frontends/sdk/subscriptions.js';
import { InternalErrors } from '../../src/node/runtime/internal-errors.js';
import { silentLog } from '../../src/node/runtime/log.js';
import { performRead } from '../../src/node/service/operations.js';
import { Target } from '../../src/node/service/target.js';
import { Topics } from '../../src/node/service/topics.js';
import { AnswerWriter, readNodeMessage } from '../../src/protocol/answer.js';
import { methodWithCode, Op } from '../../src/protocol/methods.js';
import { operationOf } from '../../src/protocol/operation-codec.js';
import { toSentQuery } from '../../src/protocol/query-codec.js';
import { ValueEncoder } from '../../src/protocol/value-encoder.js';
import { Engine } from '../../src/store/engine.js';
import { expectEqual } from '../../test/expect-equal.js';
import { ManualTimers } from '../../test/node/manual-timers.js';
import { extent, seeds } from '../runs.js';

afterEach(() => vi.restoreAllMocks());

const START = Date.parse('2030-01-01T23:59:00Z');
/** More than the rows from which a list is maintained incrementally. */
const NAMES = 160;
const WINDOW = { bucket: 2000, keep: 2 * 86_400_000 };
const query = (conditions) => [{ name: 'docs', query: toSentQuery(conditions) }];

/** The operands of each read, which is subscribed to once per list. */
const READS = {
  counter: { value: [[]] },
  gauge: { value: [[]] },
  register: { get: [[]], values: [[]] },
  set: { has: [['n1']], values: [[]], size: [[]] },
  log: { last: [[10], [120]], since: [[undefined]], size: [[]] },
  window: {
    sum: [[0, 2 * START]],
    series: [[START, START + 120_000, 1000]],
    today: [['UTC']],
    days: [['UTC', 2]],
    recent: [
      [5000, 1000],
      [90_000, 500],
    ],
  },
  flag: { enabled: [[]] },
  map: {
    get: [['n1']],
    has: [['n1']],
    type: [['n1']],
    fields: [[]],
    entries: [[]],
    size: [[]],
    ttl: [['n1']],
    expiryTime: [['n1']],
  },
  sorted: {
    score: [['n1']],
    has: [['n1']],
    rank: [['n1']],
    top: [[5], [70], [1000]],
    range: [[0, 100]],
    rangeByScore: [[0, 20, 1000]],
    count: [[0, 20]],
    size: [[]],
  },
  bounded: { value: [[]], available: [[]], availableUp: [[]], lost: [[]] },
  presence: {
    count: [[]],
    has: [['n1']],
    get: [['n1']],
    members: [
      [undefined, 1000],
      ['n1', 70],
    ],
  },
  doc: { json: [[]], update: [[undefined]] },
  unique: { count: [[]] },
  quantiles: { quantile: [[0.5]], quantiles: [[[0.1, 0.9]]], summary: [[]] },
  top: { largest: [[50]], total: [[]] },
  peak: { value: [[]] },
  list: { get: [['x']], values: [[]], range: [[0, 50]], size: [[]] },
  stream: { get: [['1-1']], since: [[undefined]], last: [[100]], size: [[]] },
  store: {
    find: [
      query({}),
      query({ state: 'a', scan: true }),
      query({ order: 'at', scan: true }),
      query({ order: '-at', limit: 70, scan: true }),
      query({ order: ['state', '-rank'], limit: 80, after: null, scan: true }),
    ],
    count: [query({ state: 'b', scan: true })],
    totals: [
      [{ prefix: '', options: { span: 5000, top: 1000 } }],
      [{ prefix: 'w', options: { today: 'UTC' } }],
      [{ prefix: 'many/', options: { top: 7 } }],
      [{ name: 'docs', query: { state: 'a' }, options: { by: 'rank', sum: 'note', top: 5 } }],
      [{ name: 'docs', options: { by: 'at:day', top: 20 } }],
      [
        {
          name: 'docs',
          query: { state: 'a' },
          options: {
            by: ['rank'],
            values: { slow: { p90: 'note' }, last: { max: 'at' }, notes: { distinct: 'note' } },
          },
        },
      ],
      [
        {
          prefix: '',
          options: { span: 5000, step: 1000, by: 'type', values: { slow: { p90: '*' }, all: { distinct: 'unique' } } },
        },
      ],
    ],
  },
};

it('the table has every read of every type', () => {
  for (const [type, { reads }] of Object.entries(SCHEMA)) expect(Object.keys(READS[type])).toEqual(Object.keys(reads));
});

/** Ends just after a step of the clock, because watchers learn of an expiry up to one unit of its timing wheel late. */
const ttlOf = (ms) => 1 + ms - (ms % 250);

function write(store, random, state) {
  const name = `n${random(NAMES)}`;
  const n = random(30);
  const ttl = random(400) === 0 ? { ttl: ttlOf(random(3000)) } : undefined;
  const docs = store.collection('docs');
  const writes = [
    () => store.counter('counter').increment(n, ttl),
    () => store.gauge('gauge').set(n),
    () =>
      n < 6
        ? store.delete(`many/${name}`)
        : store
            .counter(`many/${name}`, { scale: 1 })
            .increment((n - 15) / 10, n === 6 ? { ttl: ttlOf(random(3000)) } : {}),
    () => store.register('register').set({ n }, ttl),
    () => (n < 7 ? store.set('set').delete(name) : store.set('set').add(name, ttl)),
    () => store.log('log', { cap: 150 }).append({ name }, { ...ttl, at: state.now - (n === 0 ? 5000 : 0) }),
    () => store.window('window', WINDOW).add(n, undefined, ttl),
    () => (n < 15 ? store.flag('flag').enable() : store.flag('flag').disable()),
    () => (n < 4 ? store.map('map').delete(name) : store.map('map').set(name, { n, text: 'x'.repeat(n) }, ttl)),
    () =>
      n < 5 ? store.map('map').expire(n < 2 ? 'n1' : name, ttlOf(random(4000))) : store.map('map').add(`s${n}`, name),
    () => (n < 5 ? store.sorted('sorted').delete(name) : store.sorted('sorted').set(name, n, ttl)),
    () => (n < 6 ? store.presence('presence').leave(name) : store.presence('presence').join(name, { n })),
    () => store.unique('unique').add(name, ttl),
    () => store.quantiles('quantiles').add(n),
    () => store.top('top').add(name, 1 + n),
    () => store.peak('peak').report(n + 1),
    () => (n < 15 ? store.list('list').append(n % 3) : store.list('list').prepend(name)),
    () => store.stream('stream').append(name),
    () =>
      docs.set(
        name,
        { state: n < 20 ? 'a' : 'b', at: random(2 ** 30), rank: n },
        n === 1 ? { ttl: ttlOf(random(3000)) } : {},
      ),
    () => (n < 5 ? docs.delete(name) : docs.update(name, { note: n })),
    () => random(150) === 0 && store.delete(['set', 'log', 'map', 'sorted', 'list', 'counter'][n % 6]),
  ];
  writes[random(writes.length)]();
}

/** A read of totals would share the view of its subscribers, except in a transaction. Its order is checked apart. */
function readAnew(store, target, operation) {
  if (operation.code !== Op.store.totals) return performRead(store, target, operation);
  const { prefix, name, query: conditions, options } = operation.value.decode();
  const all = options.values ? options : { ...options, top: 10_000 };
  const handle = name === undefined ? store.totals(prefix, all) : store.collection(name).totals(conditions, all);
  const result = store.transaction(() => handle.value());
  return options.values
    ? result
    : { ...result, top: result.top.sort((a, b) => b.value - a.value).slice(0, options.top) };
}

/** Reads promise no order of these. */
function inOrder({ code, value }, result) {
  const isUnordered =
    code === Op.store.find
      ? value.decode().query.order === undefined
      : code === Op.set.values || code === Op.map.entries;
  return isUnordered ? result.map((item) => JSON.stringify(item)).sort() : result;
}

/** The two ends of a connection. */
class Receiver {
  values = new Map();
  patches = 0;

  constructor(topics, timers, reads) {
    this.answers = new AnswerWriter();
    const pushes = { add: () => (this.isScheduled = true), delete: () => undefined };
    this.subscriptions = new Subscriptions({ topics, timers, turns: { pushes } }, this.answers, () => this.send());
    for (const [id, { target, operation }] of reads.entries()) this.subscriptions.open(id, target, operation);
    this.send();
  }

  send() {
    for (let next = this.subscriptions.sendDue(); next !== undefined; next = this.subscriptions.sendDue()) {
      finish(next.topic.update());
      this.subscriptions.send(next);
    }
  }

  receive() {
    const lists = (this.lists ??= new Map());
    readNodeMessage(joinBytes(this.answers.take()), {
      subscriptionValue: (id, value) => this.values.set(id, value),
      subscriptionInterrupted: (id, code) => this.values.set(id, code),
      subscriptionList: (id, list) => this.values.set(id, lists.set(id, list).get(id).values),
      subscriptionPatch: (id, patch) => {
        lists.get(id).apply(patch);
        this.values.set(id, lists.get(id).values);
        this.patches++;
      },
      receiptWanted: () => this.subscriptions.receipt(),
    });
  }

  catchUp() {
    for (this.receive(); this.isScheduled; this.receive()) {
      this.isScheduled = false;
      this.subscriptions.pushChanges();
    }
  }
}

it.each(seeds(extent(1, 6)))('a subscriber shows what a read returns, seed %i', (seed) => {
  // Otherwise a busy machine would make topics hold changes back.
  vi.spyOn(performance, 'now').mockReturnValue(0);
  let bits = seed * 2_654_435_761 + 1;
  const random = (below) => (((bits = (Math.imul(bits, 1_103_515_245) + 12_345) >>> 0) >>> 2) % 1_000_000_007) % below;
  const state = { now: START };
  const store = new Engine({ node: 'n', incarnation: 1, clock: () => state.now });
  const timers = new ManualTimers();
  const topics = new Topics({ store, timers, internalErrors: new InternalErrors(silentLog) });
  for (let i = 0; i < 4000; i++) write(store, random, state);
  store.collection('docs').buildIndexes();
  const reads = Object.entries(READS).flatMap(([type, methods]) =>
    Object.entries(methods).flatMap(([method, lists]) =>
      lists.map((operands) => ({
        target:
          type === 'store' ? new Target('register', ' ', {}) : new Target(type, type, type === 'window' ? WINDOW : {}),
        operation: operationOf(Op[type][method], operands),
      })),
    ),
  );
  const receivers = [0, 1].map(() => new Receiver(topics, timers, reads));
  for (let round = 0; round < 120; round++) {
    for (let i = random(4) === 0 ? 0 : random(60); i > 0; i--) write(store, random, state);
    // Whole steps of the countdown of `ttl`, so that it must be exact.
    const ms = 250 * [0, 0, 1, 3, 20][random(5)];
    state.now += ms;
    store.runBackgroundWork(state.now - START);
    store.notifyWatchers();
    timers.pass(ms);
    if (random(25) === 0) {
      receivers[1].subscriptions.closeAll();
      receivers[1] = new Receiver(topics, timers, reads);
    }
    // The second receiver is slow.
    for (const receiver of random(6) === 0 ? receivers : receivers.slice(0, 1)) {
      receiver.catchUp();
      for (const [id, { target, operation }] of reads.entries()) {
        const where = `round ${round}, ${JSON.stringify(methodWithCode(operation.code))} as read ${id}`;
        let expected;
        try {
          expected = new Reader(joinBytes(finish(new ValueEncoder().encode(readAnew(store, target, operation))))).any();
        } catch (error) {
          expected = error.code;
        }
        expectEqual([where, inOrder(operation, receiver.values.get(id))], [where, inOrder(operation, expected)]);
      }
    }
  }
  expect(receivers[0].patches).toBeGreaterThan(500);
});
