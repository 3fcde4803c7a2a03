/** A cluster to which many processes have written pays only for those that still write. */
import { describe, expect, it } from 'vitest';
import { replicate, stage } from '../../../property-tests/store/exchange.js';
import { Writer } from '../../../src/base/bytes.js';
import { finish } from '../../../src/base/steps.js';
import { actorProblems } from '../../../src/node/assembly/status-problems.js';
import { Engine } from '../../../src/store/engine.js';
import { Random } from '../../../src/testing/random.js';
import { extent } from '../../../property-tests/runs.js';
import { Doc, encodeStateAsUpdate } from 'yjs';
import { bounded, updateRow } from '../../../src/crdt/bounded/bounded.js';
import { type Row, withChange, withGift } from '../../../src/crdt/bounded/escrow.js';
import { allWidths } from '../../../src/crdt/window/window.js';
import { hashText } from '../../../src/base/hash.js';
import { Access } from '../../../src/store/writes/access.js';

let now = 1_700_000_000_000;
const start = (node: string): Engine => new Engine({ node, incarnation: 1, clock: () => now });

const WRITES: Record<string, (store: Engine) => unknown> = {
  log: (store) => store.log('log', { cap: 3 }).append(now),
  window: (store) => store.window('window', { bucket: 10, keep: 30 }).add(1),
  register: (store) => store.register('register').set(now),
  counter: (store) => store.counter('counter').increment(),
  set: (store) => store.set('set').add('a'),
  sorted: (store) => store.sorted('sorted').increment('a', 1),
  quantiles: (store) => store.quantiles('quantiles').add(1),
  top: (store) => store.top('top').add('a'),
  unique: (store) => store.unique('unique').add(`${store.replica.node} ${store.dot}`),
  doc(store) {
    const doc = new Doc();
    doc.clientID = 2 ** 28 + (hashText(`${store.replica.node} ${store.dot}`) >>> 4);
    doc.getMap('map').set('a', 1);
    store.doc('doc').apply(encodeStateAsUpdate(doc));
  },
};
/** The marker of a brief state, or the slot of the first writer. */
const FIXED_BYTES: Record<string, number> = { sorted: 6, quantiles: 3, top: 3, unique: 3, doc: 3 };

function afterPods(count: number, write: (store: Engine) => unknown, joins = false): Engine {
  const us = start('us');
  for (let i = 0; i < count; i++) {
    const pod = start(`call-router-${i}`);
    now++;
    if (joins) replicate(us, pod);
    write(pod);
    replicate(pod, us);
  }
  return us;
}

function bytesOfWrite(store: Engine, write: (store: Engine) => unknown): number {
  const eu = start('eu');
  for (let i = 0; i < 30; i++) {
    now += 10;
    replicate(store, eu);
    write(eu);
    replicate(eu, store);
    write(store);
  }
  return bytesOfNext(store, write);
}

function bytesOfNext(store: Engine, write: (store: Engine) => unknown): number {
  const { replica } = store;
  const { cells, slots, vv } = replica;
  const since = vv.clone();
  write(store);
  const w = new Writer();
  cells.forEach((cell) => {
    const [type, head] = [replica.type(cell), cells.head(cell)];
    if (type.writeBrief?.(slots, head, w, vv, since, since) !== true) type.write(slots, head, w, vv, since);
  });
  return w.length;
}

describe('deltas', () => {
  it.each(Object.entries(WRITES))('of a %s do not grow with its past writers', (name, write) => {
    const old = bytesOfWrite(afterPods(30, write, true), write) - (FIXED_BYTES[name] ?? 0);
    expect(old).toBeLessThanOrEqual(1.2 * bytesOfWrite(start('us'), write));
  });

  it('of a unique name all writers beside whole registers, which have no dots of their own', () => {
    const us = afterPods(30, WRITES.unique, true);
    const { cells, slots, vv } = us.replica;
    const since = vv.clone();
    for (let i = 0; i < 2000; i++) us.unique('unique').add(`${i}`);
    const [cell] = cells.cellsOfKey('unique');
    const [delta, whole] = [since, undefined].map((known) => {
      const w = new Writer();
      us.replica.type(cell).write(slots, cells.head(cell), w, vv, known);
      return w.length;
    });
    expect(delta).toBe(whole);
  });

  it('of a window are shorter for a peer of this release, and still tell the width', () => {
    const [us, eu] = [start('us'), start('eu')];
    WRITES.window(us);
    replicate(us, eu);
    const { cells, slots, vv } = us.replica;
    const [since, [cell], full] = [vv.clone(), cells.cellsOfKey('window'), new Writer()];
    const brief = bytesOfNext(us, () => us.window('window', { bucket: 5, keep: 30 }).add(1));
    us.replica.type(cell).write(slots, cells.head(cell), full, vv, since);
    expect(brief).toBeLessThan(full.length);
    replicate(us, eu);
    const widths = allWidths(eu.replica.slots, eu.replica.cells.head(eu.replica.cells.cellsOfKey('window')[0]));
    expect(widths.map(({ ms }) => ms)).toEqual([10, 5]);
  });

  it('of a log stop growing although no writer turns it over', () => {
    const [few, many] = [20, 60].map((pods) => bytesOfNext(afterPods(pods, WRITES.log, true), WRITES.log));
    expect(many).toBeLessThanOrEqual(1.5 * few);
  });

  it('of a bounded counter omit the gifts that the receiver has', () => {
    const [us, eu] = [afterPods(20, WRITES.counter), start('eu')];
    const { replica } = us;
    const access = new Access(replica);
    const change = (edit: (row: Row) => Row): void =>
      access.mutate(access.writableCell(bounded.tag, 'seats'), (head, dot) =>
        updateRow(replica.slots, head, replica.self, dot, { min: 0, max: undefined, initial: 0 }, edit),
      );
    const sizes = Array.from({ length: 20 }, (_, i) => {
      change((row) => withGift(withChange(row, 1), 'down', i + 1, 1, 1));
      if (i % 3 > 0) replicate(us, eu);
      const bytes = bytesOfNext(us, () => change((row) => withChange(row, 1)));
      replicate(us, eu);
      expect(eu.digest()).toEqual(us.digest());
      return bytes;
    });
    expect(sizes.at(-1)).toBeLessThanOrEqual(sizes[0]);
  });

  it('of a counter do not grow with the past writers that a reset has covered', () => {
    const us = afterPods(50, WRITES.counter);
    us.counter('counter').reset();
    expect(bytesOfWrite(us, WRITES.counter)).toBeLessThan(10);
  });

  it.each(
    extent(
      [0],
      Array.from({ length: 100 }, (_, seed) => seed),
      [0, 3],
    ),
  )('merge like whole states, seed %i', (seed) => {
    const random = Random.seeded(seed);
    const pairOf = (name: string): Engine[] => {
      const withoutTails = start(name);
      withoutTails.replica.settle = () => {};
      return [start(name), withoutTails];
    };
    // Docs are slow.
    const writes = Object.values(WRITES).filter((write) => write !== WRITES.doc || seed % 4 === 3);
    const nodes = ['us', 'eu', 'ap', 'pod'].map(pairOf);
    const shown = (store: Engine): unknown => [
      store.digest(),
      store.log('log').since().entries.length,
      store.counter('counter').value(),
      store.sorted('sorted').score('a'),
    ];
    const send = ([from, wholeFrom]: Engine[], [to, wholeTo]: Engine[]): void => {
      replicate(from, to);
      wholeTo.replica.apply([stage(wholeFrom, wholeTo)]);
      expect(shown(to)).toEqual(shown(wholeTo));
    };
    for (let step = 0; step < 300; step++) {
      now += random.below(5);
      const [one, other] = [random.pick(nodes), random.pick(nodes)];
      if (random.chance(55)) for (const store of one) for (const write of writes) write(store);
      else if (random.chance(15)) {
        const key = random.pick(Object.keys(WRITES));
        for (const store of one) store.delete(key);
      } else if (one !== other) send(one, other);
      if (step % 15 > 0) continue;
      send(nodes[3], nodes[random.below(3)]);
      nodes[3] = pairOf(`pod-${step}`);
    }
  });
});

describe('visits of slots', () => {
  function visitsIn(store: Engine, work: () => unknown): number {
    let visits = 0;
    const { slots } = store.replica;
    const next = slots.next.bind(slots);
    slots.next = (slot) => {
      visits++;
      return next(slot);
    };
    work();
    return visits;
  }

  it.each(Object.entries(WRITES))('by a write to a %s do not grow with its past writers', (_, write) => {
    const [few, many] = [10, 30].map((pods) => {
      const us = afterPods(pods, write, true);
      for (let i = 0; i < 30; i++, now += 10) bytesOfNext(us, write);
      return visitsIn(us, () => bytesOfNext(us, write));
    });
    expect(many).toBeLessThanOrEqual(1.2 * few);
  });

  it.each(Object.keys(WRITES).filter((name) => name !== 'doc'))('by a transaction with a %s do not either', (name) => {
    const [few, many] = [10, 30].map((pods) => {
      const us = afterPods(pods, WRITES[name], true);
      for (let i = 0; i < 30; i++, now += 10) WRITES[name](us);
      return visitsIn(us, () => us.transaction(() => void WRITES[name](us)));
    });
    expect(many).toBeLessThanOrEqual(1.2 * few);
  });

  it('by the merge of a whole counter that was reset are linear in its past writers', () => {
    const [few, many] = [50, 150].map((pods) => {
      const [us, eu] = [afterPods(pods, WRITES.counter), start('eu')];
      us.counter('counter').reset();
      return visitsIn(eu, () => replicate(us, eu));
    });
    expect(many).toBeLessThan(4 * few);
  });
});

it.each(Array.from({ length: extent(2, 100) }, (_, seed) => seed))(
  'a rollback restores past writers, seed %i',
  (seed) => {
    const random = Random.seeded(seed);
    const names = Object.keys(WRITES).filter((name) => name !== 'doc');
    const us = start('us');
    const { cells, slots } = us.replica;
    function state() {
      const dots = [];
      cells.forEach((cell) => {
        for (let slot = cells.head(cell); slot !== 0; slot = slots.next(slot))
          dots.push(`${cell} ${slots.actor(slot)} ${slots.dot(slot)}`);
      });
      return [us.digest(), dots.toSorted((a, b) => a.localeCompare(b))];
    }
    function change(store, times) {
      for (let i = 0; i < times; i++) {
        const name = random.pick(names);
        if (random.chance(times > 10 ? 12 : 3)) store.delete(name);
        else WRITES[name](store);
      }
    }
    function fail() {
      change(us, 25);
      throw new Error('undone');
    }
    for (let step = 0; step < 40; step++) {
      const pod = start(`pod-${step}`);
      replicate(us, pod);
      change(pod, 10);
      replicate(pod, us);
      if (step > 5) us.transaction(() => change(us, 5));
      now += random.below(20);
      const before = state();
      expect(() => us.transaction(fail)).toThrow('undone');
      expect(state()).toEqual(before);
    }
  },
);

it('a reader learns that it has missed the entries of past writers, however late it returns', () => {
  const us = start('us');
  const log = us.log('log', { cap: 3 });
  for (let i = 0; i < 3; i++) log.append(i);
  const { cursor } = log.since();
  for (let i = 0; i < 8; i++) {
    const pod = start(`pod-${i}`);
    pod.log('log', { cap: 3 }).append('late', { at: 1000 });
    replicate(pod, us);
  }
  for (let i = 0; i < 10; i++) {
    log.append(i);
    expect(log.since(cursor).missed).toBe(true);
  }
});

describe('after 100 pods', () => {
  function oldCluster(): { us: Engine; eu: Engine; early: Engine } {
    const [us, eu, early] = [afterPods(100, WRITES.log), start('eu'), start('ap')];
    us.runBackgroundWork(0);
    replicate(us, eu);
    eu.runBackgroundWork(0);
    return { us, eu, early };
  }

  it('a token is short, also at a node that never writes, and still stands for their writes', () => {
    const { us, eu, early } = oldCluster();
    expect(eu.dot).toBe(0);
    expect(eu.token().length).toBeLessThan(40);
    expect(us.coverageOf(eu.token()).check()).toBe('yes');
    expect(early.coverageOf(eu.token()).missing).toHaveLength(1);
  });

  it('a cursor of changes is short, and continues at another node', () => {
    const { us, eu } = oldCluster();
    finish(eu.feeds.page(''));
    now += 120_000;
    const { cursor } = finish(us.feeds.page(''));
    expect(cursor.length).toBeLessThan(150);
    eu.register('new').set(1);
    expect(finish(eu.feeds.page('', cursor))).toMatchObject({ reset: false, changes: [{ key: 'new' }] });
  });

  it('a cursor of a log forgets them, and its reader gets each entry once', () => {
    const log = oldCluster().us.log('log');
    let { cursor } = log.since();
    for (let i = 0; i < 10; i++) {
      now++;
      log.append(i);
      const page = log.since(cursor);
      expect(page).toMatchObject({ entries: [{ value: i }], missed: false });
      ({ cursor } = page);
    }
    expect(cursor.length).toBeLessThan(40);
  });
});

it('status warns when the table of actors is half full', () => {
  expect(actorProblems(15_000)).toEqual([]);
  expect(actorProblems(16_000)).toEqual([expect.stringMatching(/^TOO_MANY_ACTORS: 16000 .* export/)]);
});
