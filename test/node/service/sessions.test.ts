import { describe, expect, it, vi } from 'vitest';
import { NO_TIME } from '../../../src/base/steps.js';
import { background } from '../../../src/node/runtime/background.js';
import { MAX_EXACTLY_ONCE_SESSIONS } from '../../../src/base/limits.js';
import type { ClientSession, SessionConnection } from '../../../src/node/service/session.js';
import { ClientSessions } from '../../../src/node/service/sessions.js';
import { type Copies, DurabilityQueue } from '../../../src/node/cluster/durability.js';
import { InternalErrors } from '../../../src/node/runtime/internal-errors.js';
import { FailureRuns } from '../../../src/node/service/failure-runs.js';
import { silentLog } from '../../../src/node/runtime/log.js';
import { Target } from '../../../src/node/service/target.js';
import { Engine } from '../../../src/store/engine.js';
import { Op } from '../../../src/protocol/methods.js';
import { blankOperation } from '../../../src/protocol/operands.js';
import { Replicator } from '../../../src/sync/replicator.js';
import { replicate } from '../../../property-tests/store/exchange.js';
import { ManualTimers } from '../manual-timers.js';
import { closeSessionsPromptly } from './prompt-closing.js';
import { testIdentity } from '../../../src/testing/identity.js';

class Carrier implements SessionConnection {
  gone = false;

  superseded(): void {
    this.gone = true;
  }
}

const SESSION = 'a-session-of-some-length';

function setUp(): { store: Engine; timers: ManualTimers; sessions: ClientSessions; calls: Target } {
  closeSessionsPromptly();
  const timers = new ManualTimers();
  const wall = (): number => 1_795_000_000_000 + timers.now;
  const store = new Engine({ node: 'us-1', incarnation: 1, clock: wall });
  const calls = new Target('gauge', 'calls', {});
  const identity = { node: 'us-1', region: 'us', incarnation: 1 };
  const times = { graceMs: 10, retentionMs: 100 };
  const options = {
    store,
    identity,
    timers,
    times,
    log: silentLog,
    internalErrors: new InternalErrors(silentLog),
    wall,
  };
  const sessions = new ClientSessions(options);
  return { store, timers, calls, sessions };
}

/** Creates the record that another process would have stored. */
function windowOf(process: string, done: number, more: object = {}): object {
  return { region: process.slice(0, 2), process, done, acked: 0, failures: [], until: 1_795_000_000_110, ...more };
}

/** Elsewhere, at the same time, the name is used as a counter, and the two stores meet. */
function inConflict(store: Engine, key: string): { settle(): void } {
  const wall = (): number => 1_795_000_000_000;
  const elsewhere = new Engine({ node: 'eu-1', incarnation: 1, clock: wall });
  elsewhere.increment(key);
  const ends = [store, elsewhere].map((one, i) => {
    return new Replicator(one, { identity: testIdentity(`${i}`), cluster: 'c', region: `region ${i}`, wall });
  });
  ends.forEach((end, i) => end.open(1, i === 0, 0));
  for (let now = 0; now < 2_000; now += 100) {
    for (const [i, end] of ends.entries()) {
      end.tick(now);
      for (const output of end.outputs()) if (output.kind === 'send') ends[1 - i]?.receive(1, output.bytes, now);
    }
  }
  expect([...store.conflicts]).toEqual([key]);
  return { settle: () => void store.delete(key) };
}

const HOUR = 3_600_000;
const SWEEP = 600_000;

const add = (n: number) => ({ ...blankOperation(), code: Op.gauge.add, n });
const set = (n: number) => ({ ...blankOperation(), code: Op.gauge.set, n });

describe("a client's session", () => {
  it('replicates each saved progress, whether or not the record changes its size, its errors or its writer', () => {
    const { store, sessions } = setUp();
    const peer = new Engine({ node: 'eu-1', incarnation: 1, clock: () => 1_795_000_000_000 });
    const record = peer.reservedRegister(`session/${SESSION}`);
    const { session } = sessions.find(SESSION);
    for (const done of [1, 2, 3, 63, 64, 65, 66, 67, 68, 69, 70, 9000, 9001, 2 ** 31, 2 ** 31 + 1, 2 ** 31 + 2]) {
      const acked = session.done;
      session.acknowledge(acked);
      session.done = done;
      if (done === 66) session.failures.add(done, 'NOT_ALLOWED');
      if (done === 69) record.set(windowOf('eu-1@1', 68));
      replicate(peer, store);
      const position = store.replica.changes.seal();
      session.saveProgress();
      expect(store.replica.changes.countAfter(position)).toBe(1);
      replicate(store, peer);
      const failures = done === 66 ? [[66, 66, 'NOT_ALLOWED']] : [];
      expect(record.values()).toEqual([windowOf('us-1@1', done, { acked, failures })]);
    }
  });

  it('keeps its gauge shares during a short absence and loses them after a long one', () => {
    const { store, timers, sessions, calls } = setUp();
    const carrier = new Carrier();
    const { session, isCurrent } = sessions.find(SESSION);
    expect(isCurrent).toBe(false);
    sessions.attach(session, carrier);
    session.writeShare(calls, add(3));
    session.writeShare(calls, set(5));
    sessions.detach(session, carrier);
    timers.pass(9);
    expect(store.gauge('calls').value()).toBe(5);
    const back = sessions.find(SESSION);
    expect(back.isCurrent).toBe(true);
    sessions.attach(back.session, carrier);
    timers.pass(50);
    expect(store.gauge('calls').value()).toBe(5);
    sessions.detach(session, carrier);
    timers.pass(10);
    expect(store.gauge('calls').value()).toBe(0);
    expect(sessions.find(SESSION).isCurrent).toBe(false);
  });

  it.each([
    ['during its grace period', 0],
    ['after its grace period', 10],
  ])('takes memory that the node can release %s, that of the oldest sessions first', (_, ms) => {
    const { store, timers, sessions } = setUp();
    const ids = Array.from({ length: 100 }, (_, i) => `${SESSION}-${i}`);
    for (const id of ids) {
      const [carrier, { session }] = [new Carrier(), sessions.find(id)];
      sessions.attach(session, carrier);
      session.ensureStored();
      session.done = 1;
      session.save();
      sessions.detach(session, carrier);
    }
    timers.pass(ms);
    const bytes = sessions.usedBytes();
    expect(bytes).toBeGreaterThan(100_000);
    sessions.release();
    expect(sessions.usedBytes()).toBeLessThan(bytes);
    expect([ids[0]!, ids[99]!].map((id) => sessions.find(id).session.done)).toEqual([0, 1]);
    for (let i = 0; i < 30; i++) sessions.release();
    expect([sessions.usedBytes(), sessions.size, store.keys()]).toEqual([0, 0, []]);
  });

  it('counts towards the memory even if it shares its page with other lost sessions', () => {
    const { sessions } = setUp();
    const carrier = new Carrier();
    const tabs = Array.from({ length: 100 }, (_, i) => sessions.find(`${SESSION}-${i}`).session);
    for (const session of tabs) sessions.attach(session, carrier, 'page');
    for (const session of tabs) sessions.detach(session, carrier);
    expect(sessions.usedBytes()).toBeGreaterThan(100_000);
    sessions.release();
    expect(sessions.usedBytes()).toBe(0);
  });

  it('counts with its snapshots until its client returns', () => {
    const { sessions } = setUp();
    const [carrier, { session }] = [new Carrier(), sessions.find(SESSION)];
    sessions.attach(session, carrier);
    for (let i = 0; i < 4; i++) session.snapshots.perform({ ...blankOperation(), code: Op.store.snapshot });
    sessions.detach(session, carrier);
    expect(sessions.usedBytes()).toBeGreaterThan(24_000);
    sessions.attach(session, carrier);
    expect(sessions.usedBytes()).toBe(0);
  });

  it('does not change the gauge shares of others', () => {
    const { store, sessions, calls } = setUp();
    store.gauge('calls').add(100);
    const carrier = new Carrier();
    const { session } = sessions.find(SESSION);
    sessions.attach(session, carrier);
    session.writeShare(calls, set(5));
    session.writeShare(calls, set(7));
    expect(store.gauge('calls').value()).toBe(107);
    sessions.close(session, carrier);
    expect(store.gauge('calls').value()).toBe(100);
  });

  it('remains in the store until its client can no longer return', () => {
    const { store, timers, sessions } = setUp();
    const carrier = new Carrier();
    const { session } = sessions.find(SESSION);
    sessions.attach(session, carrier);
    session.done = 12;
    session.failures.add(7, 'BAD_VALUE');
    session.save();
    sessions.detach(session, carrier);
    timers.pass(10);
    const again = sessions.find(SESSION);
    expect(again).toMatchObject({ isCurrent: false, session: { isStored: true, done: 12 } });
    expect(again.session.unacknowledgedFailures()).toMatchObject([{ from: 7, to: 7, code: 'BAD_VALUE' }]);
    timers.pass(100);
    expect(sessions.find(SESSION).session.isStored).toBe(false);
    expect(store.size).toBe(0);
  });

  it('is refused if its access token has too many whose increments count once', () => {
    const { timers, sessions } = setUp();
    const carrier = new Carrier();
    const open = (id: string, owner: string): ClientSession => {
      const { session } = sessions.find(id);
      session.bindOwner(owner);
      session.isExactlyOnce = true;
      sessions.attach(session, carrier);
      return session;
    };
    const first = open('first', 'shop');
    first.save();
    for (let i = 1; i < MAX_EXACTLY_ONCE_SESSIONS; i += 1) open(`${i}`, 'shop');
    const refused = expect.objectContaining({ code: 'TOO_MANY_SESSIONS' }) as Error;
    expect(() => open('another', 'shop')).toThrow(refused);
    expect(() => open('first', 'shop')).not.toThrow();
    expect(() => open('another', 'call centre')).not.toThrow();
    sessions.detach(first, carrier);
    timers.pass(SWEEP);
    expect(() => open('one more', 'shop')).toThrow(refused);
    timers.pass(HOUR);
    // The node takes over the sums in a later turn.
    timers.pass(0);
    expect(() => open('one more', 'shop')).not.toThrow();
  });

  it('that is closed does not count against the limit while it waits, and is not lost beyond its own budget', () => {
    const { store, timers, sessions } = setUp();
    store.host.cluster = { ...store.replica.cluster, isKnownToAll: () => false, isKnownToMembers: () => false };
    const giveUp = vi.spyOn(store.frontier, 'giveUp');
    const jobs = MAX_EXACTLY_ONCE_SESSIONS + 2;
    for (let i = 0; i < jobs; i++) {
      const carrier = new Carrier();
      const { session } = sessions.find(`${i}`);
      session.isExactlyOnce = true;
      sessions.attach(session, carrier);
      session.save();
      store.incrementOnce(store.counter('calls'), session.id, 1, 1);
      sessions.close(session, carrier);
    }
    const left = (): number => {
      for (let ms = 0; ms < 3000; ms++) timers.pass(1);
      return store.reservedNames('session/').length;
    };
    expect([left(), giveUp.mock.lastCall]).toEqual([jobs, ['sessions']]);
    // As before a bootstrap.
    store.replica.cluster.isKnownToMembers = () => true;
    expect(left()).toBe(2);
    for (let passed = 0; passed < 2 * HOUR; passed += SWEEP) timers.pass(SWEEP);
    expect([left(), store.counter('calls').value()]).toEqual([0, jobs]);
  });

  it('keeps its record, but delays no other session, while a counter with its sum is expired', () => {
    const { store, timers, sessions } = setUp();
    const counters = ['expired', 'lasting'];
    for (const name of counters) {
      const carrier = new Carrier();
      const { session } = sessions.find(name);
      session.isExactlyOnce = true;
      sessions.attach(session, carrier);
      session.save();
      store.incrementOnce(store.counter(name), name, 1, 5);
      sessions.detach(session, carrier);
    }
    store.expire('expired', 1000);
    const stored = (): string[] => counters.filter((id) => store.reservedRegister(`session/${id}`).get() !== undefined);
    for (let passed = 0; passed < 2 * HOUR; passed += SWEEP) timers.pass(SWEEP);
    expect(stored()).toEqual(['expired']);
    // This write removes the expired counter.
    store.increment('expired');
    for (let i = 0; i < 2; i++) timers.pass(SWEEP);
    expect(stored()).toEqual([]);
    expect(counters.map((name) => store.counter(name).value())).toEqual([1, 5]);
  });

  it('is not forgotten here while another node continues it', () => {
    const { store, timers, sessions } = setUp();
    const carrier = new Carrier();
    const { session } = sessions.find(SESSION);
    sessions.attach(session, carrier);
    session.done = 12;
    session.save();
    sessions.detach(session, carrier);
    store.reservedRegister(`session/${SESSION}`).set(windowOf('eu-1@7', 15));
    timers.pass(10);
    timers.pass(100);
    expect(sessions.find(SESSION).session).toMatchObject({ isStored: true, done: 15, doneElsewhere: 15 });
  });

  it('knows the writes that another node did or refused in between', () => {
    const { store, sessions } = setUp();
    const carrier = new Carrier();
    const { session } = sessions.find(SESSION);
    sessions.attach(session, carrier);
    session.done = 12;
    session.failures.add(12, 'BAD_KEY');
    session.save();
    sessions.detach(session, carrier);
    expect(sessions.find(SESSION).isCurrent).toBe(true);
    store.reservedRegister(`session/${SESSION}`).set(windowOf('eu-1@7', 15, { failures: [[12, 13, 'BAD_KEY']] }));
    const back = sessions.find(SESSION);
    expect(back).toMatchObject({ isCurrent: false, session: { done: 15, doneElsewhere: 15 } });
    expect(back.session.failures.toRuns()).toEqual([[12, 13, 'BAD_KEY']]);
    sessions.attach(back.session, carrier);
    back.session.save();
    expect(sessions.find(SESSION).isCurrent).toBe(true);
  });

  it('has no share here after it moved to another node', () => {
    const { store, sessions, calls } = setUp();
    const carrier = new Carrier();
    const { session } = sessions.find(SESSION);
    sessions.attach(session, carrier);
    session.writeShare(calls, set(3));
    session.save();
    sessions.detach(session, carrier);
    store.reservedRegister(`session/${SESSION}`).set(windowOf('eu-1@7', 15));
    sessions.attach(sessions.find(SESSION).session, carrier);
    expect(store.gauge('calls').value()).toBe(0);
    session.writeShare(calls, set(7));
    expect(store.gauge('calls').value()).toBe(7);
  });

  it('leaves no data behind if it never wrote', () => {
    const { timers, sessions } = setUp();
    const idle = timers.size;
    const carrier = new Carrier();
    const { session } = sessions.find(SESSION);
    sessions.attach(session, carrier);
    sessions.detach(session, carrier);
    timers.pass(10);
    expect([sessions.size, timers.size]).toEqual([0, idle]);
  });

  it('is forgotten by the other nodes long after its node crashed', () => {
    const { store, timers } = setUp();
    store.reservedRegister(`session/${SESSION}`).set(windowOf('eu-1@7', 15));
    store.reservedRegister('session/two-windows').set(windowOf('eu-1@7', 1, { until: 1_795_000_000_000 + 2 * HOUR }));
    store.register('mine').set(1);
    for (let passed = 0; passed < HOUR; passed += SWEEP) timers.pass(SWEEP);
    expect(store.reservedRegister(`session/${SESSION}`).get()).toBeDefined();
    timers.pass(SWEEP);
    expect(store.reservedRegister(`session/${SESSION}`).get()).toBeUndefined();
    expect(store.reservedRegister('session/two-windows').get()).toBeDefined();
    expect(store.register('mine').get()).toBe(1);
  });

  it("keeps its record while its node runs, even if another node's clock is days ahead", () => {
    const { store, timers } = setUp();
    const { actors } = store.replica;
    actors.intern('eu-1', 7);
    store.reservedRegister(`session/${SESSION}`).set(windowOf('eu-1@7', 15));
    for (let passed = 0; passed < 5 * HOUR; passed += SWEEP) timers.pass(SWEEP);
    expect(store.reservedRegister(`session/${SESSION}`).get()).toMatchObject({ done: 15 });
    actors.nodes.setDown('eu-1', true);
    timers.pass(SWEEP);
    expect(store.reservedRegister(`session/${SESSION}`).get()).toBeUndefined();
  });

  describe('that two nodes have served at the same time', () => {
    /** The session has written here. Another process has written a version of its record without knowing that. */
    function servedTwice(isExactlyOnce: boolean, otherVersion: 'earlier' | 'later') {
      const { store, timers, sessions } = setUp();
      const carrier = new Carrier();
      const { session } = sessions.find(SESSION);
      session.isExactlyOnce = isExactlyOnce;
      sessions.attach(session, carrier);
      session.save();
      if (isExactlyOnce) store.incrementOnce(store.counter('sold'), SESSION, 1, 5);
      const clock = (): number => 1_795_000_000_000 + (otherVersion === 'later' ? 1 : -1);
      const other = new Engine({ node: 'eu-1', incarnation: 7, clock });
      other.reservedRegister(`session/${SESSION}`).set(windowOf('eu-1@7', 1, isExactlyOnce ? { sums: 'open' } : {}));
      replicate(other, store);
      const versionsAfterHours = (): number => {
        for (let passed = 0; passed < 3 * HOUR; passed += SWEEP) timers.pass(SWEEP);
        return store.reservedRegister(`session/${SESSION}`).values().length;
      };
      return { store, versionsAfterHours, lose: () => sessions.detach(session, carrier) };
    }

    it.each([false, true])('is removed if the later node has crashed (exactlyOnce: %s)', (isExactlyOnce) => {
      const { store, versionsAfterHours, lose } = servedTwice(isExactlyOnce, 'later');
      lose();
      expect(versionsAfterHours()).toBe(2);
      store.replica.actors.nodes.setDown('eu-1', true);
      expect(versionsAfterHours()).toBe(0);
      expect(store.counter('sold').value()).toBe(isExactlyOnce ? 5 : 0);
    });

    it('is removed by the later node while both run, but not before its client has left', () => {
      const { versionsAfterHours, lose } = servedTwice(false, 'earlier');
      expect(versionsAfterHours()).toBe(2);
      lose();
      expect(versionsAfterHours()).toBe(0);
    });
  });

  it('is not forgotten while it is connected, even if it is idle', () => {
    const { store, timers, sessions } = setUp();
    const { session } = sessions.find(SESSION);
    sessions.attach(session, new Carrier());
    session.done = 3;
    session.save();
    for (let passed = 0; passed < 5 * HOUR; passed += SWEEP) timers.pass(SWEEP);
    expect(store.reservedRegister(`session/${SESSION}`).get()).toMatchObject({ done: 3 });
  });

  it('ends although a gauge cannot release its share yet, which follows later', () => {
    const { store, timers, sessions, calls } = setUp();
    const other = new Target('gauge', 'other', {});
    const carrier = new Carrier();
    const { session } = sessions.find(SESSION);
    sessions.attach(session, carrier);
    session.writeShare(calls, set(3));
    session.writeShare(other, set(4));
    sessions.detach(session, carrier);
    const conflict = inConflict(store, 'calls');
    timers.pass(10);
    expect([store.gauge('other').value(), store.type('calls')]).toEqual([0, 'counter']);
    conflict.settle();
    timers.pass(60_000);
    expect(store.gauge('calls').value()).toBe(0);
  });

  it('removes exactly its own members from presences when it ends', () => {
    const { store, timers, sessions } = setUp();
    const room = new Target('presence', 'room', {});
    const join = (name: string) => ({ ...blankOperation(), code: Op.presence.join, name, value: {} });
    const carriers = [new Carrier(), new Carrier()] as const;
    const [one, two] = [sessions.find(SESSION).session, sessions.find(`${SESSION}-2`).session] as const;
    sessions.attach(one, carriers[0]);
    sessions.attach(two, carriers[1]);
    store.presence('room').join('ann');
    for (const name of ['ann', 'bea', 'cy', 'dan']) one.writeShare(room, join(name));
    for (const name of ['bea', 'eve']) two.writeShare(room, join(name));
    one.writeShare(room, { ...blankOperation(), code: Op.presence.leave, value: 'dan' });
    const there = (): string[] =>
      store
        .presence('room')
        .members()
        .map(({ member }) => member);
    expect(there()).toEqual(['ann', 'bea', 'cy', 'eve']);
    sessions.detach(one, carriers[0]);
    timers.pass(9);
    expect(store.presence('room').count()).toBe(4);
    timers.pass(1);
    expect(there()).toEqual(['ann', 'bea', 'eve']);
    sessions.close(two, carriers[1]);
    expect(there()).toEqual(['ann']);
  });

  it('removes many gauges and members in slices', () => {
    const { store, sessions } = setUp();
    const carrier = new Carrier();
    const { session } = sessions.find(SESSION);
    sessions.attach(session, carrier);
    for (let i = 0; i < 1500; i++) session.writeShare(new Target('gauge', `gauge ${i}`, {}), set(1));
    const room = new Target('presence', 'room', {});
    for (let i = 0; i < 2000; i++)
      session.writeShare(room, { ...blankOperation(), code: Op.presence.join, name: `m${i}`, value: i });
    const left: [number, number][] = [];
    const count = (): void => void left.push([store.keys('gauge').length, store.presence('room').count()]);
    sessions.close(session, carrier);
    const [task] = vi.mocked(background).add.mock.lastCall!;
    for (count(); task.run(NO_TIME);) if (store.keys('gauge').length === 0) count();
    expect(left).toEqual([
      [500, 2000],
      [0, 2000],
      [0, 1500],
      [0, 1000],
      [0, 500],
      [0, 0],
    ]);
  });

  it('leaves a conflicting presence as soon as the conflict is resolved', () => {
    const { store, timers, sessions } = setUp();
    const room = new Target('presence', 'room', {});
    const carrier = new Carrier();
    const { session } = sessions.find(SESSION);
    sessions.attach(session, carrier);
    for (const name of ['ann', 'bea'])
      session.writeShare(room, { ...blankOperation(), code: Op.presence.join, name, value: {} });
    const conflict = inConflict(store, 'room');
    sessions.close(session, carrier);
    expect(store.type('room')).toBe('counter');
    conflict.settle();
    expect(store.presence('room').count()).toBe(2);
    timers.pass(60_000);
    expect(store.presence('room').count()).toBe(0);
  });

  it('belongs to its newest connection', () => {
    const { sessions } = setUp();
    const [first, second] = [new Carrier(), new Carrier()];
    const { session } = sessions.find(SESSION);
    sessions.attach(session, first);
    sessions.attach(sessions.find(SESSION).session, second);
    expect([first.gone, second.gone]).toEqual([true, false]);
    sessions.detach(session, first);
    expect(sessions.find(SESSION).session.connection).toBe(second);
  });
});

const copies = (regionsCovering: (dot: number) => number): Copies => ({
  countRegionsCovering: regionsCovering,
  otherRegions: [],
  countLocalCovering: () => 0,
  hasLocalReplica: false,
  hasDiskFailed: false,
  isOnDisk: undefined,
  requestSync: () => undefined,
});

describe('answers that wait for other regions', () => {
  it('are one entry when they touch and wait for the same', () => {
    let covered = 0;
    const answered: [number, number][] = [];
    const queue = new DurabilityQueue(copies((dot) => (dot <= covered ? 1 : 0)));
    const waiter = { becameDurable: (from: number, to: number) => answered.push([from, to]) };
    for (let i = 0; i < 200_000; i += 1) queue.wait(1, 5, waiter, 1, 1 + (i % 2));
    queue.wait(1, 6, waiter, 3, 4);
    covered = 5;
    queue.answerDurable();
    expect(answered).toEqual([[1, 2]]);
    covered = 6;
    queue.answerDurable();
    expect(answered).toEqual([
      [1, 2],
      [3, 4],
    ]);
  });

  it('are limited per connection', () => {
    let covered = 0;
    const queue = new DurabilityQueue(copies(() => covered));
    const waiter = { becameDurable: () => undefined };
    const askAgainAndAgain = (): void => {
      for (let i = 0; i < 70_000; i += 1) queue.wait(1, 5, waiter, 2 * i, 2 * i);
    };
    expect(askAgainAndAgain).toThrow(expect.objectContaining({ code: 'QUEUE_FULL' }));
    queue.wait(1, 5, { becameDurable: () => undefined }, 1, 1);
    covered = 1;
    queue.answerDurable();
    queue.wait(2, 5, waiter, 1, 1);
    queue.forget(waiter);
    expect(() => queue.wait(2, 5, waiter, 1, 1)).not.toThrow();
  });
});

describe('the record of refused writes', () => {
  it('stores consecutive ones as one range', () => {
    const runs = new FailureRuns();
    for (let seq = 1; seq <= 1_000; seq += 1) runs.add(seq, 'TYPE_CONFLICT');
    runs.add(1_002, 'TYPE_CONFLICT');
    runs.add(1_003, 'BAD_KEY');
    expect(runs.toRuns()).toEqual([
      [1, 1_000, 'TYPE_CONFLICT'],
      [1_002, 1_002, 'TYPE_CONFLICT'],
      [1_003, 1_003, 'BAD_KEY'],
    ]);
    expect([runs.codeOf(500), runs.codeOf(1_001), runs.codeOf(1_003)]).toEqual(['TYPE_CONFLICT', undefined, 'BAD_KEY']);
  });

  it('merges the ranges of two copies', () => {
    const runs = new FailureRuns([
      [1, 4, 'BAD_KEY'],
      [9, 9, 'BAD_VALUE'],
    ]);
    runs.join([
      [3, 6, 'BAD_KEY'],
      [9, 9, 'BAD_VALUE'],
      [10, 12, 'BAD_KEY'],
    ]);
    expect(runs.toRuns()).toEqual([
      [1, 6, 'BAD_KEY'],
      [9, 9, 'BAD_VALUE'],
      [10, 12, 'BAD_KEY'],
    ]);
  });

  it('drops acknowledged ones', () => {
    const runs = new FailureRuns([[1, 10, 'BAD_KEY']]);
    runs.forget(9);
    expect(runs.codeOf(10)).toBe('BAD_KEY');
    runs.forget(10);
    expect(runs.toRuns()).toEqual([]);
  });

  it('is full only with many separate ranges', () => {
    const runs = new FailureRuns();
    for (let seq = 1; seq <= 1_024; seq += 1) {
      expect(runs.isFull).toBe(false);
      runs.add(2 * seq, 'BAD_KEY');
    }
    expect(runs.isFull).toBe(true);
  });
});

it('a full node accepts few new sessions with exactlyOnce, and continues the stored ones', () => {
  const { store, sessions } = setUp();
  store.host.memory.isMemoryFull = () => true;
  const open = (i: number, isStored = false): void => {
    const { session } = sessions.find(`${SESSION}-${i}`);
    session.isExactlyOnce = true;
    if (isStored) session.save();
    sessions.attach(session, new Carrier());
  };
  for (let i = 0; i < 500; i++) open(i);
  expect(() => open(500)).toThrow(expect.objectContaining({ code: 'TOO_MANY_SESSIONS' }));
  open(501, true);
});

it('keeps the record of an ended process while the wall clock has jumped ahead', () => {
  const { store, timers } = setUp();
  const record = store.reservedRegister(`session/${SESSION}`);
  record.set(windowOf('eu-1@7', 15));
  // The monotonic clock stands still from here on.
  store.runBackgroundWork(0);
  for (let i = 0; i < 18; i++) timers.pass(600_000);
  expect(record.get()).toBeDefined();
});
