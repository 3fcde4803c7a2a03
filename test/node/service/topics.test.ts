import { beforeEach, describe, expect, it, vi } from 'vitest';
import { Reader } from '../../../src/base/bytes.js';
import { joinBytes } from '../../../src/base/byte-array.js';
import { MerganserError } from '../../../src/base/error.js';
import { Subscriptions } from '../../../src/node/frontends/sdk/subscriptions.js';
import { Target } from '../../../src/node/service/target.js';
import { type Topic, Topics } from '../../../src/node/service/topics.js';
import { InternalErrors } from '../../../src/node/runtime/internal-errors.js';
import { silentLog } from '../../../src/node/runtime/log.js';
import { finish, type Steps } from '../../../src/base/steps.js';
import { AnswerWriter } from '../../../src/protocol/answer.js';
import { Op } from '../../../src/protocol/methods.js';
import type { HandleOptions } from '../../../src/protocol/key-target.js';
import { blankOperation, type Operation } from '../../../src/protocol/operands.js';
import { operationOf } from '../../../src/protocol/operation-codec.js';
import { Engine } from '../../../src/store/engine.js';
import { ManualTimers } from '../manual-timers.js';
import { TurnQueue } from '../../../src/node/runtime/turn-queue.js';
import { MAX_CHANGED_ELEMENTS } from '../../../src/store/replica/changes/watch.js';

const HOUR_MS = 3_600_000;

// A topic holds back changes after a slow read, so a busy machine would otherwise change the results.
beforeEach(() => {
  const clock = vi.spyOn(performance, 'now').mockReturnValue(0);
  return () => clock.mockRestore();
});

function subscriptionsAt(topics: Topics): Subscriptions {
  return new Subscriptions(
    { topics, timers: new ManualTimers(), turns: new TurnQueue() },
    new AnswerWriter(),
    () => undefined,
  );
}

/** Records the values sent to a subscriber of a window while time passes. */
class Board {
  now: number;
  readonly store: Engine = new Engine({ node: 'n', incarnation: 1, clock: () => this.now });
  readonly #timers = new ManualTimers();
  readonly #topics = new Topics({
    store: this.store,
    internalErrors: new InternalErrors(silentLog),
    timers: this.#timers,
  });
  readonly #topic: Topic;
  readonly #subscriber = { changed: () => this.#show() };
  readonly shown: unknown[] = [];

  constructor(time: string, options: HandleOptions, operation: Partial<Operation>) {
    this.now = Date.parse(time);
    this.#topic = this.#topics.open(new Target('window', 'w', options), { ...blankOperation(), ...operation });
    this.#topic.add(this.#subscriber);
    this.#show();
  }

  pass(ms: number): void {
    this.now += ms;
    this.#topics.refresh();
    this.store.notifyWatchers();
    // Ends the pause after a value that took long to read, as on a busy machine.
    this.#timers.pass(HOUR_MS);
  }

  /** Lets the wall clock jump, as after a sleep, and runs the timers of the next second. */
  wake(ms: number): void {
    this.now += ms;
    this.#timers.pass(1000);
  }

  #show(): void {
    this.#topic.rearm(this.#subscriber);
    const value = finish(this.#topic.read());
    this.shown.push(value instanceof MerganserError ? value.code : new Reader(joinBytes(value)).any());
  }
}

describe('a subscription to the sum of today', () => {
  const TODAY = { code: Op.window.today, value: 'Europe/Berlin' };

  it("delivers the new day's sum although nothing is added", () => {
    const board = new Board('2026-06-15T21:00Z', {}, TODAY);
    board.store.window('w').add(5);
    board.pass(HOUR_MS - 1);
    board.pass(1);
    expect(board.shown).toEqual([0, 5, 0]);
  });

  it('follows a clock that jumps past midnight within a second', () => {
    const board = new Board('2026-06-15T12:00Z', {}, TODAY);
    board.store.window('w').add(5);
    board.pass(0);
    board.wake(20 * HOUR_MS);
    expect(board.shown).toEqual([0, 5, 0]);
  });

  it('shows the correct day again after the clock was wrong for a moment', () => {
    const board = new Board('2026-06-15T12:00Z', {}, TODAY);
    board.store.window('w').add(5);
    board.pass(0);
    board.pass(72 * HOUR_MS);
    board.pass(-72 * HOUR_MS);
    expect(board.shown).toEqual([0, 5, 0, 5]);
  });

  it('continues after a time zone whose days could not be computed for half a year', () => {
    // On Lord Howe Island, days begin at a full hour of UTC in summer, and at half past in winter.
    const board = new Board('2026-03-20T12:00Z', { bucket: HOUR_MS }, { ...TODAY, value: 'Australia/Lord_Howe' });
    board.pass(30 * 24 * HOUR_MS);
    board.pass(24 * HOUR_MS);
    board.pass(180 * 24 * HOUR_MS);
    board.store.window('w', { bucket: HOUR_MS }).add(7);
    board.pass(0);
    expect(board.shown.filter((value, i, all) => value !== all[i - 1])).toEqual([0, 'BAD_ARGUMENT', 0, 7]);
  });
});

describe.each([
  { method: 'find', result: (...ids: string[]) => ids.map((id) => ({ id, doc: { state: 'queued' } })) },
  { method: 'count', result: (...ids: string[]) => ids.length },
] as const)('a subscription to $method', ({ method, result }) => {
  function setUp(): { store: Engine; subscribe: () => () => unknown } {
    const store = new Engine({ node: 'n', incarnation: 1, clock: () => 0 });
    const timers = new ManualTimers();
    const topics = new Topics({ store, internalErrors: new InternalErrors(silentLog), timers });
    store.collection('jobs').buildIndexes();
    const operation = operationOf(Op.store[method], [{ name: 'jobs', query: { state: 'queued' } }]);
    /** Returns a function that reads the value if the subscriber is marked, and returns its latest value. */
    const subscribe = (): (() => unknown) => {
      const topic = topics.open(new Target('register', ' ', {}), operation);
      let [isMarked, value]: [boolean, unknown] = [true, undefined];
      const subscriber = { changed: () => (isMarked = true) };
      topic.add(subscriber);
      return () => {
        timers.pass(HOUR_MS);
        if (!isMarked) return value;
        isMarked = false;
        topic.rearm(subscriber);
        return (value = new Reader(joinBytes(finish(topic.read()) as Uint8Array[])).any());
      };
    };
    return { store, subscribe };
  }

  it('loses a document that came and went between two notifications', () => {
    const { store, subscribe } = setUp();
    const latest = subscribe();
    store.collection('jobs').set('a', { state: 'queued' });
    expect(latest()).toEqual(result('a'));
    store.collection('jobs').update('a', { state: 'up' });
    store.notifyWatchers();
    expect(latest()).toEqual(result());
  });

  it('begins with all earlier writes although another subscriber has read it, which receives them too', () => {
    const { store, subscribe } = setUp();
    store.collection('jobs').set('a', { state: 'queued' });
    const first = subscribe();
    expect(first()).toEqual(result('a'));
    store.collection('jobs').delete('a');
    expect(subscribe()()).toEqual(result());
    store.notifyWatchers();
    expect(first()).toEqual(result());
  });
});

describe('a new subscriber of a large value', () => {
  function setUp(type: 'set' | 'query'): { store: Engine; open: () => Topic } {
    const store = new Engine({ node: 'n', incarnation: 1, clock: () => 0 });
    const topics = new Topics({ store, internalErrors: new InternalErrors(silentLog), timers: new ManualTimers() });
    for (let n = 0; n < 3000; n++)
      if (type === 'set') store.set('s').add(`${n}`.padEnd(30));
      else store.collection('c').set(`${n}`, { n });
    const [target, operation] =
      type === 'set'
        ? [new Target('set', 's', {}), operationOf(Op.set.values, [])]
        : [new Target('register', ' ', {}), operationOf(Op.store.find, [{ name: 'c', query: {} }])];
    return { store, open: () => topics.open(target, operation) };
  }

  it.each(['set', 'query'] as const)('causes no read of a %s because another key was written', (type) => {
    const { store, open } = setUp(type);
    expect([...open().read()]).not.toEqual([]);
    store.counter('other').increment(1);
    if (type === 'set') store.notifyWatchers();
    expect([...open().read()]).toEqual([]);
  });

  it('waits for no read that later subscribers have caused', () => {
    const { store, open } = setUp('set');
    // So many changes need a whole read, which takes several steps.
    const change = (name: string): void => {
      for (let i = 0; i <= MAX_CHANGED_ELEMENTS; i++) store.set('s').add(`${name} ${i}`);
    };
    const [first, second, third] = [0, 1, 2].map((n) => {
      change(`new ${n}`);
      const read = open().read();
      read.next();
      return read;
    }) as [Steps<unknown>, Steps<unknown>, Steps<unknown>];
    finish(first);
    second.next();
    change('later');
    const topic = open();
    const changed = vi.fn<() => void>();
    const subscriber = { changed };
    topic.add(subscriber);
    const value = finish(second);
    changed.mockClear();
    topic.rearm(subscriber);
    const fourth = topic.read();
    fourth.next();
    expect(third.next()).toEqual({ done: true, value });
    expect(finish(fourth)).not.toBe(value);
    expect(changed).toHaveBeenCalled();
  });
});

it('a live query for which others leave no room begins when they end, and plain queries work meanwhile', () => {
  const store = new Engine({ node: 'n', incarnation: 1, clock: () => 0 });
  const topics = new Topics({ store, internalErrors: new InternalErrors(silentLog), timers: new ManualTimers() });
  const others = Array.from({ length: 10_000 }, (_, i) => store.collection(`c${i}`).follow({}, () => undefined));
  const open = (name: string): Topic =>
    topics.open(new Target('register', ' ', {}), operationOf(Op.store.count, [{ name, query: {} }]));
  const [topic, ended] = [open('mine'), open('ended')];
  const changed = vi.fn<() => void>();
  topic.add({ changed });
  topics.leave(ended, { changed });
  expect(finish(topic.read())).toMatchObject({ code: 'TOO_MANY_SUBSCRIPTIONS' });
  expect(store.collection('mine').count()).toBe(0);
  others[0]?.end();
  // A late read of a topic that has ended does not take the room.
  finish(ended.read());
  const count = (): unknown => new Reader(joinBytes(finish(topic.read()) as Uint8Array[])).any();
  topics.refresh();
  expect([changed.mock.calls.length, count()]).toEqual([1, 0]);
  store.collection('mine').set('a', { n: 1 });
  store.notifyWatchers();
  expect(count()).toBe(1);
});

it('a large value that changes constantly is read at most half of the time', () => {
  let now = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => now);
  const timers = new ManualTimers();
  const store = new Engine({ node: 'n', incarnation: 1, clock: () => 0 });
  const topics = new Topics({ store, internalErrors: new InternalErrors(silentLog), timers });
  for (let i = 0; i < 20_000; i++) store.set('s').add(`${i}`);
  const topic = topics.open(new Target('set', 's', {}), { ...blankOperation(), code: Op.set.values });
  const changed = vi.fn();
  topic.add({ changed });
  for (const _ of topic.read()) now += 30;
  const took = now;
  for (let i = 0; i < 3; i++) {
    store.set('s').add(`new ${i}`);
    store.notifyWatchers();
  }
  timers.pass(took - 1);
  expect(changed).not.toHaveBeenCalled();
  timers.pass(1);
  expect(changed).toHaveBeenCalledOnce();
});

it('a new subscriber is charged for its share of a live query, not for all of it', () => {
  const store = new Engine({ node: 'n', incarnation: 1, clock: () => 0 });
  const topics = new Topics({ store, internalErrors: new InternalErrors(silentLog), timers: new ManualTimers() });
  for (let n = 0; n < 1000; n++) store.collection('calls').set(`${n}`, { n });
  const [target, find] = [new Target('register', ' ', {}), operationOf(Op.store.find, [{ name: 'calls', query: {} }])];
  const topic = topics.open(target, find);
  for (let i = 0; i < 99; i++) topic.add({ changed: () => undefined });
  finish(topic.read());
  const subscriptions = subscriptionsAt(topics);
  subscriptions.open(1, target, find);
  expect(topic.bytes).toBeGreaterThan(100_000);
  expect(subscriptions.bytes).toBeLessThan(topic.bytes / 50);
});

describe('the subscriptions of a connection', () => {
  const read = { ...blankOperation(), code: Op.counter.value };

  function aConnection(): { store: Engine; topics: Topics; subscriptions: Subscriptions } {
    const store = new Engine({ node: 'n', incarnation: 1, clock: () => 0 });
    const topics = new Topics({ store, internalErrors: new InternalErrors(silentLog), timers: new ManualTimers() });
    return { store, topics, subscriptions: subscriptionsAt(topics) };
  }

  it('are charged for their topics, and for the errors that these keep', () => {
    const { store, subscriptions } = aConnection();
    subscriptions.open(1, new Target('counter', 'c', {}), read);
    expect(subscriptions.bytes).toBeGreaterThan(1800);
    store.register('c').set('text');
    const subscription = subscriptions.sendDue()!;
    finish(subscription.topic.update());
    subscriptions.send(subscription);
    expect(subscriptions.bytes).toBeGreaterThan(4400);
  });

  it('are charged for a shared value that grows, and for all of it when the others have left', () => {
    const { store, topics, subscriptions: idle } = aConnection();
    const others = subscriptionsAt(topics);
    const [target, get] = [new Target('register', 'r', {}), { ...blankOperation(), code: Op.register.get }];
    for (let i = 0; i < 9; i++) others.open(i, target, get);
    idle.open(0, target, get);
    store.register('r').set('x'.repeat(1e6));
    finish(others.sendDue()!.topic.read());
    const tenths = (): number[] => [idle, others].map(({ bytes }) => Math.round(bytes / 1e5));
    expect(tenths()).toEqual([1, 9]);
    for (let i = 0; i < 8; i++) others.close(i);
    expect(tenths()).toEqual([5, 5]);
    others.closeAll();
    expect(tenths()).toEqual([10, 0]);
  });

  it('end at once, and free their topics in later turns or for new subscriptions', async () => {
    const { store, topics, subscriptions } = aConnection();
    for (const prefix of 'abc') {
      for (let i = 0; i < 100; i++) subscriptions.open(i, new Target('counter', prefix + i, {}), read);
      expect(topics.size).toBe(100);
      subscriptions.closeAll();
    }
    expect(topics.size).toBeGreaterThan(0);
    store.increment('c0');
    store.notifyWatchers();
    expect([subscriptions.size, subscriptions.bytes, subscriptions.hasDue]).toEqual([0, 0, false]);
    subscriptions.open(0, new Target('counter', 'c0', {}), read);
    await vi.waitFor(() => expect(topics.size).toBe(1));
  });
});
