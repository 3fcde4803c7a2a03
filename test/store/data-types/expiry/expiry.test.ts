import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { extent } from '../../../../property-tests/runs.js';
import { MerganserError } from '../../../../src/base/error.js';
import type { BuiltIn } from '../../../../src/crdt/schema.js';
import { finish, forEachInSteps, listAll, type Steps } from '../../../../src/base/steps.js';
import { Access } from '../../../../src/store/writes/access.js';
import { Engine } from '../../../../src/store/engine.js';
import { readPlainKey } from '../../../../src/store/api/export/plain-key.js';
import { replicate } from '../../../../property-tests/store/exchange.js';
import { itAtSize } from '../../../at-size.js';
import { code } from '../../../error-code.js';

const START = 1_700_000_000_000;
const MINUTE = 60_000;
const HOUR = 60 * MINUTE;

/** A store whose clock the test moves, in steps of the driver. */
function timed(firstOffset = 0): { db: Engine; pass: (ms: number) => void; setClock: (ms: number) => void } {
  let now = 0;
  let offset = firstOffset;
  const db = new Engine({ node: 'a', incarnation: 1, clock: () => START + now + offset });
  const pass = (ms: number): void => {
    for (const end = now + ms; now < end;) {
      now = Math.min(end, now + 100);
      db.runBackgroundWork(now);
      db.notifyWatchers();
    }
  };
  const setClock = (ms: number): void => {
    offset += ms;
  };
  return { db, pass, setClock };
}

it('looks for expired keys before a write without reading the clock, as long as no key has an expiry', () => {
  const clock = vi.fn<() => number>(() => START);
  const db = new Engine({ node: 'a', incarnation: 1, clock });
  clock.mockClear();
  expect(db.removeBeforeCreation(['calls'])).toBeUndefined();
  expect(clock).not.toHaveBeenCalled();
  db.increment('calls', 1, { ttl: 10 });
  clock.mockReturnValue(START + 1000);
  expect(db.replica.expiryIndex.mayHideKeys).toBe(true);
});

describe('keys that cannot be removed yet', () => {
  it('are examined less and less often while a member is unreachable', () => {
    const { db, pass } = timed();
    const horizon = vi.spyOn(db.replica.cluster, 'horizon').mockReturnValue(undefined);
    db.increment('calls', 1, { ttl: 10 });
    pass(MINUTE);
    const calls = horizon.mock.calls.length;
    horizon.mockRestore();
    expect(calls).toBeLessThan(100);
  });

  it('are no backlog, for which the node would slow down its application', () => {
    const { db, pass } = timed();
    const horizon = vi.spyOn(db.replica.cluster, 'horizon').mockReturnValue(undefined);
    for (let i = 0; i < 5000; i++) db.register(`k${i}`).set(i, { ttl: 10 });
    pass(200);
    expect(db.hasExpiryBacklog).toBe(false);
    horizon.mockRestore();
    pass(100);
    expect(db.hasExpiryBacklog).toBe(true);
  });

  it('are no backlog although some cache entries, which wait only for linked members, are removed', () => {
    const { db, pass } = timed();
    db.cachePrefixes = ['r'];
    const horizon = vi.spyOn(db.replica.cluster, 'horizon');
    const ofLinked = db.replica.cluster.horizon('linked');
    onTestFinished(() => horizon.mockRestore());
    horizon.mockImplementation((members) => (members === 'all' ? undefined : ofLinked));
    for (let i = 0; i < 5000; i++) db.increment(`k${i}`, 1, { ttl: 10 });
    pass(6000);
    const backlogs = Array.from({ length: 20 }, (_, i) => {
      db.register(`r${i}`).set(i, { ttl: 10 });
      pass(100);
      return db.hasExpiryBacklog;
    });
    expect([db.replica.ghosts.count > 0, backlogs.includes(true)]).toEqual([true, false]);
  });

  it('are hidden in time while a large key is being removed', () => {
    const { db, pass } = timed();
    for (let i = 0; i < 10_000; i++) db.set('large').add(`${i}`);
    db.expire('large', 10);
    db.increment('small', 1, { ttl: 300 });
    let changes = 0;
    db.watch('counter', 'small', () => changes++);
    pass(500);
    expect(changes).toBe(1);
  });
});

/** A write for each type that can expire. */
const WRITES: Readonly<Partial<Record<BuiltIn, (db: Engine) => void>>> = {
  counter: (db) => db.counter('k').increment(),
  register: (db) => db.register('k').set('v'),
  set: (db) => db.set('k').add('e'),
  log: (db) => db.log('k').append('e'),
  window: (db) => db.window('k').add(),
  bounded: (db) => db.bounded('k', { max: 9 }).increment(),
  flag: (db) => db.flag('k').enable(),
  map: (db) => db.map('k').add('f', 'e'),
  sorted: (db) => db.sorted('k').set('m', 1),
  doc: (db) => db.doc('k').transact((doc) => doc.getText('t').insert(0, 'x')),
  unique: (db) => db.unique('k').add('e'),
  quantiles: (db) => db.quantiles('k').add(1),
  top: (db) => db.top('k').add('e'),
};

describe.each(Object.entries(WRITES))('a %s with an expiry', (type, write) => {
  it('exists until its time has come, and then a new one begins without anything of it', () => {
    const { db, pass } = timed();
    write(db);
    const first = JSON.stringify(valueOf(db, type as BuiltIn));
    expect([db.ttl('k'), db.expire('k', MINUTE), db.ttl('k')]).toEqual([Infinity, true, MINUTE]);
    pass(MINUTE - 1);
    expect([db.type('k'), db.ttl('k'), db.keys(), db.size]).toEqual([type, 1, ['k'], 1]);
    pass(1);
    expect([db.type('k'), db.ttl('k'), db.expire('k', 1), db.delete('k')]).toEqual([
      undefined,
      undefined,
      false,
      false,
    ]);
    pass(200);
    expect([db.keys(), db.size, db.replica.expiryIndex.count]).toEqual([[], 0, 0]);
    write(db);
    expect([JSON.stringify(valueOf(db, type as BuiltIn)), db.ttl('k')]).toEqual([first, Infinity]);
  });

  it('begins again at once when it is written in the moment after its time', () => {
    const { db, pass } = timed();
    write(db);
    const first = JSON.stringify(valueOf(db, type as BuiltIn));
    db.expire('k', 150);
    pass(100);
    write(db);
    write(db);
    db.expire('k', 10);
    pass(10);
    write(db);
    expect([JSON.stringify(valueOf(db, type as BuiltIn)), db.ttl('k')]).toEqual([first, Infinity]);
  });
});

function valueOf(db: Engine, type: BuiltIn): unknown {
  const reads: Readonly<Partial<Record<BuiltIn, () => unknown>>> = {
    counter: () => db.counter('k').value(),
    register: () => db.register('k').get(),
    set: () => db.set('k').values(),
    log: () =>
      db
        .log('k')
        .last()
        .map(({ value }) => value),
    window: () => db.window('k').sum(0, START * 2),
    bounded: () => db.bounded('k', { max: 9 }).value(),
    flag: () => db.flag('k').enabled(),
    map: () => db.map('k').entries(),
    sorted: () => db.sorted('k').top(),
    doc: () => db.doc('k').toJSON(),
    unique: () => db.unique('k').count(),
    quantiles: () => db.quantiles('k').summary(),
    top: () => db.top('k').largest(),
  };
  return reads[type]?.();
}

describe('an expiry', () => {
  it('is set together with a write, or neither is', () => {
    const { db } = timed();
    db.register('k').set('v', { ttl: MINUTE });
    db.increment('n', 1, { expireAt: START + MINUTE });
    db.log('l').append('e', { ttl: MINUTE, at: START });
    db.doc('d').transact((doc) => doc.getText('t').insert(0, 'x'), { ttl: MINUTE });
    expect(['k', 'n', 'l', 'd'].map((key) => db.ttl(key))).toEqual([MINUTE, MINUTE, MINUTE, MINUTE]);
    const { dot } = db;
    expect(() => db.counter('new').increment(0.5, { ttl: 1 })).toThrow('a safe integer');
    expect(() => db.set('new').add('e', { ttl: -1 })).toThrow('ttl must be a positive number of milliseconds');
    expect(() => db.gauge('new').add(1, { ttl: 1 } as never)).toThrow('there is no option "ttl"');
    expect([db.dot, db.type('new')]).toEqual([dot, undefined]);
  });

  it('stays when a container or counter is written, and ends when a register is set', () => {
    const { db } = timed();
    for (const key of ['n', 'r']) {
      if (key === 'n') db.increment(key, 1, { ttl: MINUTE });
      else db.register(key).set(1, { ttl: MINUTE });
    }
    db.increment('n');
    db.register('r').set(2);
    expect([db.ttl('n'), db.ttl('r')]).toEqual([MINUTE, Infinity]);
  });

  it.each([7, 'text'])('leaves nothing of %j to an increment that follows at once', (value) => {
    const { db, pass } = timed();
    db.register<typeof value>('r').set(value, { ttl: 10 });
    pass(10);
    db.register<number>('r').increment(2);
    expect([db.register('r').get(), db.ttl('r')]).toEqual([2, Infinity]);
  });

  it('can be removed, and a deleted key leaves none behind', () => {
    const { db, pass } = timed();
    db.increment('n', 1, { ttl: MINUTE });
    db.register('r').set(1, { ttl: MINUTE });
    expect(['n', 'r', 'x'].map((key) => db.persist(key))).toEqual([true, true, false]);
    expect(['n', 'r', 'x'].map((key) => db.persist(key))).toEqual([false, false, false]);
    pass(2 * MINUTE);
    expect(db.keys()).toEqual(['n', 'r']);
    db.expire('n', MINUTE);
    db.delete('n');
    db.increment('n');
    expect(db.ttl('n')).toBe(Infinity);
    db.expire('n', MINUTE);
    db.counter('n').reset();
    db.increment('n');
    expect(db.ttl('n')).toBe(Infinity);
  });

  it('in seconds is refused with the remedy, as is one for a gauge', () => {
    const { db } = timed();
    db.increment('n');
    db.gauge('g').add(1);
    expect(() => db.expireAt('n', 1_800_000_000)).toThrow('pass 1800000000 * 1000');
    expect(() => db.expire('g', 1)).toThrow('a gauge cannot expire');
    expect(db.expireAt('n', START - 1)).toBe(true);
    expect(db.type('n')).toBeUndefined();
  });

  it('is undone with its transaction', () => {
    const { db } = timed();
    db.increment('n', 1, { ttl: MINUTE });
    const undone = (): void =>
      db.transaction((tx) => {
        tx.persist('n');
        tx.increment('new', 1, { ttl: 1 });
        throw new Error('undone');
      });
    expect(undone).toThrow('undone');
    expect([db.ttl('n'), db.type('new'), db.replica.expiryIndex.count]).toEqual([MINUTE, undefined, 1]);
  });

  it('lets a transaction create the key again on condition that it does not exist', () => {
    const { db, pass } = timed();
    const missing = db.version('k');
    const create = (): void => db.transaction((tx) => tx.increment('k', 1, { ttl: MINUTE }), { if: { k: missing } });
    create();
    expect(create).toThrow('exists already');
    pass(MINUTE);
    create();
    expect(db.counter('k').value()).toBe(1);
  });

  it('ends a name that is in use as several types', () => {
    const { db, pass } = timed();
    const other = new Engine({ node: 'b', incarnation: 1, clock: () => START });
    other.top('k').add('e');
    other.gauge('k2').add(1);
    db.log('k').append('e');
    db.sorted('k2').set('e', 1);
    replicate(other, db);
    for (const key of ['k', 'k2']) expect(db.replica.conflicts.has(key)).toBe(true);
    db.expire('k', MINUTE);
    expect(() => db.expire('k2', MINUTE)).toThrow('a gauge cannot expire');
    pass(2 * MINUTE);
    expect([db.type('k'), db.type('k2')]).toEqual([undefined, 'gauge']);
    db.flag('k').enable();
    expect([db.type('k'), db.ttl('k'), db.replica.conflicts.has('k')]).toEqual(['flag', Infinity, false]);
  });

  it('is given to new keys by the longest beginning of their names that has a default', () => {
    const { db, pass } = timed();
    db.increment('s:old');
    db.defaultTtls = { 's:': MINUTE, 's:long:': 2 * MINUTE };
    db.map('s:map').set('f', 1);
    db.increment('s:long:n');
    db.register('s:r').set(1);
    db.register('s:kept').set(1, { ttl: Infinity });
    db.increment('s:short', 1, { ttl: 1000 });
    db.gauge('s:g').add(1);
    db.increment('s:old');
    db.increment('other');
    const left = (): unknown => Object.fromEntries(db.keys().map((key) => [key, db.ttl(key)]));
    const rest = { 's:g': Infinity, 's:kept': Infinity, 's:old': Infinity, other: Infinity };
    expect(left()).toEqual({ ...rest, 's:map': MINUTE, 's:long:n': 2 * MINUTE, 's:r': MINUTE, 's:short': 1000 });
    pass(MINUTE / 2);
    db.map('s:map').set('f', 2);
    db.register('s:r').set(2);
    expect([db.ttl('s:map'), db.ttl('s:r')]).toEqual([MINUTE / 2, MINUTE]);
    db.persist('s:r');
    db.persist('s:map');
    db.map('s:map').set('f', 3);
    pass(MINUTE);
    expect(left()).toEqual({ ...rest, 's:long:n': MINUTE / 2, 's:r': Infinity, 's:map': Infinity });
    pass(MINUTE);
    db.increment('s:long:n');
    expect([db.counter('s:long:n').value(), db.ttl('s:long:n')]).toEqual([1, 2 * MINUTE]);
  });

  it('notifies watchers when the key ends', () => {
    const { db, pass } = timed();
    const seen: unknown[] = [];
    db.register('r').set(1, { ttl: MINUTE });
    db.set('s').add('e', { ttl: MINUTE });
    db.watch('register', 'r', () => seen.push(db.register('r').get()));
    db.watch('set', 's', () => seen.push(db.set('s').size()));
    pass(MINUTE - 100);
    expect(seen).toEqual([]);
    pass(400);
    expect([...new Set(seen)]).toEqual([undefined, 0]);
  });

  it('holds a large container hidden while it is removed in steps', () => {
    const { db, pass } = timed();
    const size = extent(30_000, 200_000);
    for (let i = 0; i < size; i++) db.set('s').add(`${i}`);
    db.expire('s', 50);
    pass(200);
    expect([db.set('s').size(), db.size]).toEqual([0, 0]);
    // A few steps of the driver remove a few thousand elements.
    expect(db.replica.containers.live(db.replica.cells.find(4, db.replica.cells.encode('s', 0), 0))).toBeGreaterThan(
      size - 10_000,
    );
    db.set('s').add('new');
    pass(1000);
    expect([db.set('s').values(), db.ttl('s')]).toEqual([['new'], Infinity]);
  });

  itAtSize(
    'far away leaves nothing behind if the key is deleted, and its cell is used for one that expires soon',
    () => {
      const { db, pass } = timed();
      const { expiryIndex, ghosts, vv } = db.replica;
      const bytes = Array.from({ length: 20 }, (_, round) => {
        for (let i = 0; i < 1000; i++) db.register(`session ${round} ${i}`).set(i, { ttl: 720 * HOUR });
        for (let i = 0; i < 1000; i++) db.delete(`session ${round} ${i}`);
        ghosts.collect(vv, vv);
        for (let i = 0; i < 1000; i++) db.register(`lock ${round} ${i}`).set(i, { ttl: 10 });
        pass(300);
        ghosts.collect(vv, vv);
        return expiryIndex.bytes;
      });
      expect(Math.max(...bytes) - (bytes[0] as number)).toBeLessThan(10_000);
    },
  );

  it('of many sets removes a bounded number of elements per step', () => {
    const { db, pass } = timed();
    for (let key = 0; key < 20; key++) {
      for (let i = 0; i < 500; i++) db.set(`s${key}`).add(`${i}`);
      db.expire(`s${key}`, 50);
    }
    const removed = Array.from({ length: 20 }, () => {
      const before = db.replica.ghosts.count;
      pass(100);
      return db.replica.ghosts.count - before;
    });
    expect(Math.max(...removed)).toBeLessThan(2000);
    expect(db.replica.ghosts.count).toBeGreaterThanOrEqual(10_000);
  });

  it('of several large sets removes one right after the other', () => {
    const { db, pass } = timed();
    for (let key = 0; key < 4; key++) {
      for (let i = 0; i < 2500; i++) db.set(`s${key}`).add(`${i}`);
      db.expire(`s${key}`, 50);
    }
    pass(100);
    for (let step = 0; step < 15; step++) pass(1);
    expect(db.replica.ghosts.count).toBeGreaterThanOrEqual(10_000);
  });

  itAtSize(
    'of a million keys takes a few dozen bytes per key, and their removal a bounded number of keys per step',
    () => {
      const { db, pass } = timed();
      for (let i = 0; i < 20_000; i++) db.register(`session:${i}`).set(i, { ttl: MINUTE + i });
      expect(db.replica.expiryIndex.bytes / 20_000).toBeLessThan(16);
      pass(2 * MINUTE);
      expect([db.size, db.replica.ghosts.count]).toEqual([0, 20_000]);
    },
  );
});

describe('a clock that is set', () => {
  it.each([HOUR, -100_000 * HOUR])(
    'right while the node starts, after an error of %i ms, lets keys expire',
    (error) => {
      const { db, pass, setClock } = timed(error);
      db.increment('old', 1, { expireAt: START + error + 2 * HOUR });
      setClock(-error);
      pass(200);
      db.increment('short', 1, { ttl: 500 });
      db.increment('long', 1, { expireAt: START + MINUTE });
      pass(1000);
      expect(db.keys().filter((key) => key !== 'old')).toEqual(['long']);
      expect(db.replica.expiryIndex.mayHideKeys).toBe(false);
    },
  );

  it.each([-60 * MINUTE, 60 * MINUTE])('by %i ms neither ends keys early nor brings them back', (jump) => {
    let [now, offset] = [0, 0];
    const db = new Engine({ node: 'a', incarnation: 1, clock: () => START + now + offset });
    const pass = (ms: number): void => {
      for (const end = now + ms; now < end; now += 100) db.runBackgroundWork(now);
    };
    // Without other nodes, expired keys are removed at once. Here they must stay hidden.
    db.host.cluster = { ...db.replica.cluster, horizon: () => undefined };
    pass(100);
    db.increment('short', 1, { ttl: MINUTE });
    db.increment('long', 1, { ttl: 30 * MINUTE });
    pass(2 * MINUTE);
    offset = jump;
    pass(5 * MINUTE);
    expect([db.keys(), db.ttl('short')]).toEqual([['long'], undefined]);
    offset = 0;
    pass(5 * MINUTE);
    expect([db.keys(), db.ttl('short')]).toEqual([['long'], undefined]);
    pass(20 * MINUTE);
    expect(db.keys()).toEqual([]);
  });
});

describe.each([8 * HOUR, -8 * HOUR])('when the clock of a node without others was set by %i ms', (by) => {
  const now = (db: Engine): number => db.replica.clock.wall;

  it('new keys end at their time at once, and all others at theirs for ten minutes', () => {
    const { db, pass, setClock } = timed();
    db.increment('short', 1, { ttl: MINUTE });
    db.register('long').set(1, { ttl: 24 * HOUR });
    pass(2 * MINUTE);
    db.increment('last', 1, { ttl: 5 * MINUTE });
    setClock(by);
    db.increment('counter', 1, { ttl: 2 * MINUTE });
    db.register('register').set(1, { expireAt: now(db) + 3 * MINUTE });
    db.set('set').add('e');
    db.expire('set', 30 * MINUTE);
    expect(['counter', 'register', 'set', 'last'].map((key) => db.ttl(key))).toEqual(
      [2, 3, 30, 5].map((minutes) => minutes * MINUTE),
    );
    // Listings may be 0.2 seconds late.
    pass(200);
    const shown = [1, 2, 3, 5].map((minutes, i, all) => {
      pass((minutes - (all[i - 1] ?? 0)) * MINUTE);
      return db.keys().join(' ');
    });
    expect(shown).toEqual(['counter last long register set', 'last long register set', 'last long set', 'long set']);
    pass(6 * MINUTE);
    expect([db.keys(), db.ttl('set')]).toEqual([['long', 'set'], 19 * MINUTE - 200]);
    pass(19 * MINUTE);
    expect(db.keys()).toEqual(['long']);
  });

  it('snapshots and exports have new keys with their time', () => {
    const { db, pass, setClock } = timed();
    pass(MINUTE);
    setClock(by);
    db.register('k').set(1, { ttl: MINUTE });
    const snapshot = db.snapshot();
    const [plain] = listAll(readPlainKey(new Access(db.replica), 'k'));
    expect([snapshot.register('k').get(), snapshot.ttl('k'), plain?.expireAt]).toEqual([1, MINUTE, now(db) + MINUTE]);
  });

  it('new keys stay if the clock is set right again, and end by it', () => {
    const { db, pass, setClock } = timed();
    pass(MINUTE);
    setClock(by);
    db.register('k').set(1, { ttl: 9 * HOUR });
    pass(MINUTE);
    setClock(-by);
    pass(MINUTE);
    expect(db.ttl('k')).toBe(9 * HOUR + by - 2 * MINUTE);
  });
});

describe('the expiry of a key that is written in steps', () => {
  const fields = Object.fromEntries(Array.from({ length: 300 }, (_, i) => [`field ${i}`, i]));

  it('is set even if the write is given up midway', () => {
    const { db } = timed();
    const map = db.map('m');
    const write = (): Steps<void> => forEachInSteps(Object.entries(fields), ([name, value]) => map.set(name, value));
    const steps = db.writeExpiring('map', 'm', { ttl: HOUR }, write)!;
    while (map.size() === 0) steps.next();
    steps.return();
    expect([map.size() < 300, db.ttl('m')]).toEqual([true, HOUR]);
  });

  it.each<[string, (db: Engine) => unknown, number | undefined]>([
    ['stays if it is set with a new field', (db) => db.map('m').set('new', 1, { ttl: HOUR }), HOUR],
    ['ends if only a field is added', (db) => db.map('m').set('new', 1), undefined],
    ['ends if it is set without a new field', (db) => db.expire('m', MINUTE), undefined],
  ])('%s during a deletion', (_, write, ttl) => {
    const { db } = timed();
    db.map('m').assign(fields, { ttl: HOUR });
    const steps = db.deleteInSteps('m');
    steps.next();
    write(db);
    finish(steps);
    db.map('m').set('later', 1);
    expect(db.expiryTime('m')).toBe(ttl && START + ttl);
  });
});

it('a first expiry is accepted while memory is full, until there is no room at all', () => {
  const { db } = timed();
  const refuse = (): never => {
    throw new MerganserError('OUT_OF_MEMORY', 'full');
  };
  for (const key of ['first', 'second']) db.increment(key);
  db.admitWrites = refuse;
  db.expire('first', HOUR);
  db.host.transfers.checkMemoryForFrame = refuse;
  expect(() => db.expire('second', HOUR)).toThrow('full');
  expect(() => db.counter('second').increment(1, { ttl: HOUR })).toThrow('full');
  db.expire('first', MINUTE);
  expect([db.ttl('first'), db.ttl('second'), db.counter('second').value()]).toEqual([MINUTE, Infinity, 1]);
});

describe('a node without any room', () => {
  /** Admits so many writes, and then has room neither for writes nor for frames. */
  function exhaustAfter(db: Engine, writes: number): void {
    let left = writes;
    db.admitWrites = () => {
      if (left-- > 0) return 0;
      throw new MerganserError('OUT_OF_MEMORY', 'delete data');
    };
    db.host.transfers.checkMemoryForFrame = () => {
      throw new MerganserError('OUT_OF_MEMORY', 'there is no memory for a frame');
    };
  }

  it('refuses a first expiry with the reason for which it refuses writes', () => {
    const { db } = timed();
    db.increment('k');
    exhaustAfter(db, 0);
    expect(() => db.expire('k', HOUR)).toThrow('delete data');
  });

  function* addInSteps(db: Engine): Steps<void> {
    db.set('c:new').add('a');
    yield;
  }

  it.each<[string, string, (db: Engine) => void]>([
    ['a new document', 'c:new', (db) => db.collection('c').set('new', { a: 1 }, { ttl: HOUR })],
    ['a replaced document', 'c:old', (db) => db.collection('c').set('old', { a: 1 }, { ttl: HOUR })],
    [
      'a write in steps',
      'c:new',
      (db) => finish(db.writeExpiring('set', 'c:new', { ttl: HOUR }, () => addInSteps(db)) as Steps<void>),
    ],
  ])('does not leave %s without its ttl', (_, key, write) => {
    const outcomes = new Set<string>();
    for (let writes = 0; writes < 6; writes++) {
      const { db } = timed();
      db.collection('c').set('old', { a: 1, b: 2 });
      const { dot } = db;
      exhaustAfter(db, writes);
      if (code(() => write(db)) === 'OUT_OF_MEMORY') outcomes.add(db.dot === dot ? 'refused' : 'half done');
      else outcomes.add(`expires in ${db.ttl(key)}`);
    }
    expect([...outcomes]).toEqual(['refused', `expires in ${HOUR}`]);
  });
});
