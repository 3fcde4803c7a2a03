/** Single writes outside transactions, to one type of key. Its value shows how often each of them counts. */
import type { WriteOptions } from '../../../../src/client/call-options.js';
import type { Database } from '../../../../src/client/index.js';
import type { Store } from '../../../../src/store/api/store.js';
import type { World } from '../../world.js';
import { Custody } from '../custody.js';
import { RECORDS, SECONDS } from './account.js';

/** Each write to a number has its own octal digit. */
const DIGITS = 16;

interface Kind {
  write(db: Database, id: number, options: WriteOptions): Promise<unknown>;
  /** Reads the ids below `end`. */
  read(store: Store, end: number): number[];
}

function repeatIds(times: readonly number[]): number[] {
  const ids: number[] = [];
  // A negative sum shows as a write that nobody has made.
  for (const [id, n] of times.entries()) for (let i = 0; i < Math.abs(n); i++) ids.push(n > 0 ? id : -1);
  return ids;
}

function inDigits(
  add: (db: Database, name: string, n: number, options: WriteOptions) => Promise<unknown>,
  get: (store: Store, name: string) => number | undefined,
): Kind {
  return {
    write: (db, id, options) => add(db, `${Math.floor(id / DIGITS)}`, 8 ** (id % DIGITS), options),
    read(store, end) {
      const times: number[] = [];
      while (times.length < end) {
        const sum = get(store, `${times.length / DIGITS}`) ?? 0;
        for (let digit = 0; digit < DIGITS; digit++) times.push(Math.floor(sum / 8 ** digit) % 8);
      }
      return repeatIds(times);
    },
  };
}

function kindsOf(key: string, from: number): Kind[] {
  const startOf = (id: number): number => from + id * SECONDS.bucket;
  return [
    inDigits(
      (db, name, n, options) => db.counter(key + name).increment(n, options),
      (store, name) => store.counter(key + name).value(),
    ),
    inDigits(
      (db, name, n, options) => db.sorted(key).increment(name, n, options),
      (store, name) => store.sorted(key).score(name),
    ),
    inDigits(
      (db, name, n, options) => db.map(key).increment(name, n, options),
      (store, name) => store.map(key).get(name) as number | undefined,
    ),
    {
      write: (db, id, options) => db.log(key, RECORDS).append(id, options),
      read: (store) =>
        store
          .log<number>(key)
          .last(RECORDS.cap)
          .map(({ value }) => value),
    },
    {
      write: (db, id, options) => db.window(key, SECONDS).add(1, { ...options, at: startOf(id) }),
      read: (store, end) => repeatIds(store.window(key, SECONDS).series(from, startOf(end + 1), SECONDS.bucket)),
    },
  ];
}

export class Attempts {
  readonly custody: Custody;
  readonly kind: Kind;

  constructor(world: World, account: string) {
    const key = `attempts/{${account}}`;
    const from = Math.floor(world.loop.wall / SECONDS.bucket) * SECONDS.bucket - 3_600_000;
    this.kind = world.random.pick(kindsOf(key, from));
    this.custody = new Custody(world, key, (store) => this.kind.read(store, this.custody.writes.size));
  }
}
