/** A cluster to which many processes have written pays only for those that still write. */
import { describe, expect, it } from 'vitest';
import { replicate, stage } from '../../property-tests/store/exchange.js';
import { Writer } from '../../src/base/bytes.js';
import { finish } from '../../src/base/steps.js';
import { actorProblems } from '../../src/node/assembly/status-problems.js';
import { Engine } from '../../src/store/engine.js';
import { Random } from '../../src/testing/random.js';
import { extent } from '../../property-tests/runs.js';

let now = 1_700_000_000_000;
const start = (node: string): Engine => new Engine({ node, incarnation: 1, clock: () => now });

const WRITES: Record<string, (store: Engine) => unknown> = {
  log: (store) => store.log('log', { cap: 3 }).append(now),
  window: (store) => store.window('window', { bucket: 10, keep: 30 }).add(1),
  register: (store) => store.register('register').set(now),
  counter: (store) => store.counter('counter').increment(),
  set: (store) => store.set('set').add('a'),
};

function afterPods(count: number, write: (store: Engine) => unknown): Engine {
  const us = start('us');
  for (let i = 0; i < count; i++) {
    const pod = start(`call-router-${i}`);
    now++;
    write(pod);
    replicate(pod, us);
  }
  return us;
}

function bytesOfWrite(store: Engine, write: (store: Engine) => unknown): number {
  const { replica } = store;
  const { cells, slots, vv } = replica;
  const eu = start('eu');
  for (let i = 0; i < 30; i++) {
    now += 10;
    replicate(store, eu);
    write(eu);
    replicate(eu, store);
    write(store);
  }
  const since = vv.clone();
  write(store);
  const w = new Writer();
  cells.forEach((cell) => replica.type(cell).write(slots, cells.head(cell), w, vv, since));
  return w.length;
}

describe('deltas', () => {
  it.each(Object.entries(WRITES))('of a %s do not grow with its past writers', (_, write) => {
    expect(bytesOfWrite(afterPods(50, write), write)).toBeLessThanOrEqual(1.2 * bytesOfWrite(start('us'), write));
  });

  it('of a counter do not grow with the past writers that a reset has covered', () => {
    const us = afterPods(50, WRITES.counter);
    us.counter('counter').reset();
    expect(bytesOfWrite(us, WRITES.counter)).toBeLessThan(10);
  });

  it.each(Array.from({ length: extent(8, 100) }, (_, seed) => seed))('merge like whole states, seed %i', (seed) => {
    const random = Random.seeded(seed);
    const pairOf = (name: string): Engine[] => [start(name), start(name)];
    const nodes = ['us', 'eu', 'ap', 'pod'].map(pairOf);
    const shown = (store: Engine): unknown => [
      store.digest(),
      store.log('log').since().entries.length,
      store.counter('counter').value(),
    ];
    const send = ([from, wholeFrom]: Engine[], [to, wholeTo]: Engine[]): void => {
      replicate(from, to);
      wholeTo.replica.apply([stage(wholeFrom, wholeTo)]);
      expect(shown(to)).toEqual(shown(wholeTo));
    };
    for (let step = 0; step < 300; step++) {
      now += random.below(5);
      const [one, other] = [random.pick(nodes), random.pick(nodes)];
      if (random.chance(55)) for (const store of one) for (const write of Object.values(WRITES)) write(store);
      else if (random.chance(5)) {
        const key = random.pick(Object.keys(WRITES));
        for (const store of one) store.delete(key);
      } else if (one !== other) send(one, other);
      if (step % 15 > 0) continue;
      send(nodes[3], nodes[random.below(3)]);
      nodes[3] = pairOf(`pod-${step}`);
    }
  });
});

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
