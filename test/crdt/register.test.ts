import { isDeepStrictEqual } from 'node:util';
import { describe, expect, it } from 'vitest';
import { extent } from '../../property-tests/runs.js';
import { ActorTable } from '../../src/base/actor.js';
import { Reader, Writer } from '../../src/base/bytes.js';
import { MerganserError } from '../../src/base/error.js';
import { FIRST_TIMESTAMP } from '../../src/base/hlc.js';
import { toValue, skipValue, type Value } from '../../src/base/value.js';
import { assign, register } from '../../src/crdt/register/register.js';
import { Slots } from '../../src/crdt/memory/slots.js';
import { VersionVector } from '../../src/crdt/version-vector.js';
import { Random } from '../../src/testing/random.js';
import { code } from '../error-code.js';
import { store } from '../store/a-store.js';
import { pair } from '../sync/lab.js';

function randomText(random: Random): string {
  const length = random.pick([0, 1, 20, 62, 63, 64, 65, 130, 3000, 9000]);
  const units = random.pick([[97], [97, 0xe9], [0x20ac, 97], [0xd83d, 0xde00, 97], [0xfeff, 0]]);
  return String.fromCharCode(...Array.from({ length }, () => random.pick(units)));
}

function randomValue(random: Random, depth = 0): Value {
  const kind = random.below(depth > 3 ? 5 : 7);
  if (kind < 2) return randomText(random);
  if (kind === 2) return random.pick([0, -0, 1.5, 0.1, 2 ** 31, -(2 ** 31), 2 ** 53, 5e-324, -1e300, 127, 128]);
  if (kind === 3) return random.pick([null, true, false]);
  if (kind === 4) return Uint8Array.from({ length: random.below(100) }, () => random.below(256));
  const items = Array.from({ length: random.below(5) }, () => randomValue(random, depth + 1));
  return kind === 5 ? items : Object.fromEntries(items.map((item, i) => [`${random.pick(['a', 'é', ''])}${i}`, item]));
}

describe('a register', () => {
  it('returns any value in both regions as it was normalised, after any others', () => {
    const random = Random.seeded(11);
    const { lab, a, b } = pair();
    const expected = new Map<string, Value>();
    for (let round = 0; round < 8; round++) {
      for (let i = 0; i < 40; i++) {
        const key = `r${random.below(60)}`;
        const value = randomValue(random);
        a.store.register(key).set(value);
        expected.set(key, toValue(value));
      }
      lab.run(200);
      for (const [key, value] of expected) {
        expect(a.store.register(key).get()).toStrictEqual(value);
        expect(b.store.register(key).get()).toStrictEqual(value);
      }
    }
    expect(a.store.digest()).toBe(b.store.digest());
  });

  it('has its old value after a transaction that failed, also when values are moved later', () => {
    const db = store();
    for (let i = 0; i < 500; i++) db.register(`r${i}`).set(`value ${i}`);
    const attempt = (): void =>
      db.transaction(() => {
        for (let i = 0; i < 500; i++) db.register(`r${i}`).set(i % 2 === 0 ? 'x'.repeat(i) : i);
        throw new Error('no');
      });
    for (let round = 0; round < 5; round++) expect(attempt).toThrow('no');
    for (let i = 0; i < 500; i++) if (i % 50 !== 0) db.register(`r${i}`).delete();
    for (let i = 0; i < 500; i += 50) expect(db.register(`r${i}`).get()).toBe(`value ${i}`);
  });

  it('returns each value, whether it was used recently or long ago', () => {
    const random = Random.seeded(13);
    const db = store();
    const expected = new Map<string, Value>();
    const wrong: string[] = [];
    const write = (key: string): Value => {
      const value = random.pick([random.below(1e9), `text ${random.below(1e9)}`, { calls: random.below(1e6) }]);
      db.register(key).set(value);
      return toValue(value);
    };
    const rollBack = (key: string): void => {
      try {
        db.transaction(() => {
          for (let i = 0; i < 5; i++) write(random.pick([key, `r${i}`]));
          throw new Error('no');
        });
      } catch {
        // The values must be the previous ones.
      }
    };
    const read = (key: string): void => {
      if (!isDeepStrictEqual(db.register(key).get(), expected.get(key))) wrong.push(key);
    };
    const remove = (key: string): void => {
      db.register(key).delete();
      expected.delete(key);
    };
    const operations = [read, read, read, remove, rollBack, (key: string) => expected.set(key, write(key))];
    for (let i = 0; i < 5000; i++) expected.set(`r${i}`, write(`r${i}`));
    for (let i = 0; i < 20_000; i++) random.pick(operations)(`r${random.below(random.pick([10, 5000]))}`);
    for (const key of expected.keys()) read(key);
    expect(wrong).toEqual([]);
  });

  it('refuses an increment beyond the integers that it can count', () => {
    const number = store().register('n');
    for (const largest of [Number.MAX_SAFE_INTEGER, '9'.repeat(19)]) {
      number.set(largest);
      expect([code(() => number.increment()), number.get()]).toEqual(['COUNTER_OVERFLOW', largest]);
      number.increment(-1);
      number.increment();
      expect(number.get()).toBe(largest);
    }
  });

  it('keeps an increment a number, even if its node wrote a text at the very time of the number', () => {
    const { lab, a, b } = pair();
    const [atA, atB] = [a.store.register('n'), b.store.register('n')];
    const time = Math.max(a.store.replica.clock.last, b.store.replica.clock.last);
    for (const { store: one } of [a, b]) one.replica.clock.observe(time);
    atA.set('text');
    atB.set(7);
    lab.wait(500);
    expect(atA.values()).toEqual([7, 'text']);
    atA.increment(-1);
    atB.delete();
    lab.wait(500);
    expect([atA.get(), atB.get()]).toEqual([-1, -1]);
  });

  it('takes little memory again after a million bytes were written and deleted', () => {
    const db = store();
    const before = db.replica.slots.bytes;
    for (let i = 0; i < 2000; i++) db.register(`r${i}`).set(['x'.repeat(i % 900)]);
    expect(db.replica.slots.bytes - before).toBeGreaterThan(900_000);
    for (let i = 0; i < 2000; i++) db.register(`r${i}`).delete();
    expect(db.replica.slots.bytes - before).toBeLessThan(100_000);
  });
});

it('a write that arrives is refused if its time is reserved for another meaning', () => {
  const actors = new ActorTable();
  const [sent, received] = [new Slots(actors), new Slots(actors)];
  const top = new VersionVector([1]);
  const w = new Writer();
  register.write(sent, assign(sent, 0, 0, 1, FIRST_TIMESTAMP - 1, 'x'), w, top, undefined);
  const read = (): number => register.read(received, new Reader(w.finish()), { actor: (wire) => wire, top });
  expect(read).toThrow('15 is not the time of a write');
});

describe('an encoded value that arrives', () => {
  it('is accepted exactly if it can be decoded and stored', () => {
    const random = Random.seeded(12);
    const thousands = extent(1, 3);
    let accepted = 0;
    for (let i = 0; i < 1000 * thousands; i++) {
      const w = new Writer();
      w.any(randomValue(random, 2));
      const bytes = w.finish().slice(0, 300);
      for (let changes = random.below(3); changes > 0 && bytes.length > 0; changes--) {
        bytes[random.below(Math.min(bytes.length, 40))] = random.pick([random.below(256), 116 + random.below(12)]);
      }
      const skipped = outcome(bytes, skipValue);
      expect([...bytes, skipped]).toEqual([...bytes, outcome(bytes, (r) => toValue(r.any()))]);
      if (skipped !== REFUSED) accepted++;
    }
    expect(accepted).toBeGreaterThan((700 * thousands) / 3);
  });
});

const REFUSED = 'refused';

/** The number of bytes after the value, or REFUSED. */
function outcome(bytes: Uint8Array, read: (r: Reader) => void): number | string {
  const r = new Reader(bytes);
  try {
    read(r);
    return r.left;
  } catch (error) {
    if (error instanceof MerganserError) return REFUSED;
    throw error;
  }
}
