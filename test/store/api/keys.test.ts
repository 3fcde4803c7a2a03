import { describe, expect, it } from 'vitest';
import { extent } from '../../../property-tests/runs.js';
import { finish } from '../../../src/base/steps.js';
import type { Engine } from '../../../src/store/engine.js';
import { Random } from '../../../src/testing/random.js';
import { store } from '../a-store.js';

function bytewise(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}

/** All keys, a page at a time. */
function paged(db: Engine, prefix: string, limit: number): string[] {
  const keys: string[] = [];
  for (;;) {
    const page = db.keys(prefix, { after: keys.at(-1) ?? '', limit });
    keys.push(...page);
    if (page.length < limit) return keys;
  }
}

/** Drops the ghosts, so that their cells are used for new keys. */
function forget({ replica }: Engine): void {
  replica.ghosts.collect(replica.vv, replica.vv);
}

describe('a listing of reserved keys', () => {
  it('contains exactly the existing ones with the prefix, whatever happens to the keys of users', () => {
    const random = Random.seeded(11);
    for (let round = 0; round < extent(5, 20); round++) {
      const db = store();
      const [reserved, keys] = [new Set<string>(), new Set<string>()];
      for (let step = 0; step < 300; step++) {
        const name = `doc/${random.below(2)}/${random.below(40)}`;
        const isReserved = random.below(2) === 0;
        const register = isReserved ? db.reservedRegister(name) : db.register(name);
        const live = isReserved ? reserved : keys;
        if (live.delete(name)) register.delete();
        else {
          register.set(step);
          live.add(name);
        }
        if (random.below(20) === 0) forget(db);
        if (random.below(10) !== 0) continue;
        expect(db.keys()).toEqual([...keys].toSorted(bytewise));
        const expected = [...reserved].filter((key) => key.startsWith('doc/1/')).toSorted(bytewise);
        expect(finish(db.reservedNamesInSteps('doc/1/', '', 99))).toEqual(expected);
        expect(finish(db.reservedNamesInSteps('doc/1/', 'doc/1/2', 2))).toEqual(
          expected.filter((key) => bytewise(key, 'doc/1/2') > 0).slice(0, 2),
        );
      }
    }
  });

  it('reports the names of changed keys that begin with given characters', () => {
    const db = store();
    const names: string[] = [];
    db.watchReservedNames('doc', (name) => names.push(name));
    db.reservedRegister('doc/a').set(1);
    db.reservedRegister('token/a').set(1);
    db.register('doc/b').set(1);
    db.reservedRegister('doc/a').delete();
    expect(new Set(names)).toEqual(new Set(['doc/a']));
    expect(names.length).toBeGreaterThan(1);
  });
});

describe('a listing of keys', () => {
  it('excludes sorted sets and presences without members', () => {
    const db = store();
    db.increment('a');
    expect(db.keys()).toEqual(['a']);
    const board = db.sorted('board');
    expect([board.top(9), board.range(0, 9), board.rangeByScore(-1, 1), board.count(-1, 1)]).toEqual([[], [], [], 0]);
    expect([db.presence('room').members(), db.presence('room').count()]).toEqual([[], 0]);
  });

  it('contains exactly the existing keys with the prefix, in byte order, after any changes', () => {
    const random = Random.seeded(7);
    const names = ['', 'a', 'a/', 'a/é', 'a/🦆', 'a/\u{ffff}', 'b', 'b'.repeat(40), `${'b'.repeat(40)}c`];
    for (let round = 0; round < 20; round++) {
      const db = store();
      const live = new Set<string>();
      for (let step = 0; step < 300; step++) {
        const key = `${names[random.below(names.length)]}${random.below(60)}`;
        const board = db.sorted('a/board');
        if (random.below(3) === 0) {
          db.delete(key);
          live.delete(key);
        } else if (!live.has(key)) {
          db.flag(key).enable();
          live.add(key);
        }
        board.set(`member ${random.below(20)}`, random.below(3));
        if (random.below(10) === 0) board.delete(`member ${random.below(20)}`);
        if (random.below(20) === 0) forget(db);
        if (random.below(10) !== 0) continue;
        const prefix = names[random.below(names.length)] as string;
        const expected = [...live, 'a/board'].filter((name) => name.startsWith(prefix)).toSorted(bytewise);
        expect(db.keys(prefix)).toEqual(expected);
        expect(paged(db, prefix, 1 + random.below(9))).toEqual(expected);
      }
    }
  });

  it('reads few keys if it returns few', () => {
    const db = store();
    for (let i = 0; i < 20_000; i++) db.increment(`key/${i}`);
    let steps = 0;
    const listing = (prefix: string, limit: number): string[] => {
      steps = 0;
      const work = db.keysInSteps(prefix, '', limit);
      for (let step = work.next(); ; step = work.next()) {
        if (step.done === true) return step.value;
        steps++;
      }
    };
    expect(listing('key/1234', 100)).toHaveLength(11);
    expect(steps).toBeGreaterThan(100);
    db.increment('key/12345678');
    expect([listing('key/1234', 100).length, steps]).toEqual([12, 0]);
    expect([listing('', 5).length, steps]).toEqual([5, 0]);
  });

  it('stays correct if keys are created and deleted between its steps', () => {
    const db = store();
    for (let i = 0; i < 3_000; i++) db.increment(`key/${i}`);
    const work = db.keysInSteps('key/', '', Number.POSITIVE_INFINITY);
    for (let i = 0; i < 50; i++) {
      work.next();
      db.increment(`key/new ${i}`);
      db.delete(`key/${i}`);
      forget(db);
    }
    const names = new Set(finish(work));
    for (let i = 50; i < 3_000; i++) expect(names.has(`key/${i}`)).toBe(true);
    expect([names.has('key/0'), db.keys('key/').length]).toEqual([false, 3_000]);
  });
});

it('a key exists until the last step of its deletion, also if most elements were removed before', () => {
  const db = store();
  for (let i = 0; i < 300; i++) db.set('s').add(`${i}`);
  for (let i = 100; i < 300; i++) db.set('s').delete(`${i}`);
  const types = Array.from(db.deleteInSteps('s'), () => db.type('s'));
  expect([new Set(types), db.type('s')]).toEqual([new Set(['set']), undefined]);
});

it('lists the right keys after more changes than its index records', () => {
  const db = store();
  for (const key of ['a', 'b']) db.increment(key);
  expect(db.keys()).toEqual(['a', 'b']);
  db.delete('a');
  db.increment('c');
  for (let i = 0; i < 100; i++) {
    db.increment('d');
    db.delete('d');
  }
  db.increment('e');
  expect(db.keys()).toEqual(['b', 'c', 'e']);
});
