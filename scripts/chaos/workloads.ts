/**
 * The workloads of a chaos run: each writes one data type at random, remembers the expected result, and judges the
 * final content of a region. Counters, registers, sets and gauges are in writer.ts instead. A new type needs one entry
 * in `allWorkloads`. Where the order of writes matters, a single session makes all of them; all other operations
 * commute.
 *
 * Many client sessions call `write`. `name` identifies the calling session, so a key that contains `name` has a single
 * writer. `track` registers a write that must be acknowledged without an error. After the run, `judge` returns one
 * message for each problem in a region.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { Database } from '../../src/client/database.js';
import { entryOf, Registers } from '../../src/crdt/sketches/hyperloglog.js';
import { Bounded } from './bounded-workload.js';
import { Docs } from './doc-workload.js';
import { ROOM } from './keys.js';
import type { Workload } from './workload.js';

/** Number of keys, fields or members among which a write chooses. */
const CHOICES = 4;
const LOG_CAP = 40;
/** The key of the log in `followedLog`. */
const FOLLOWED = 'log/followed';
/** A cap that is never reached. */
const UNCAPPED = { cap: 1_000_000 };
const HOUR_MS = 3_600_000;
const WINDOW = { bucket: 1_000, keep: 3_600_000 };

/** Flags that one session switches on and off. */
function flags(): Workload {
  const on = new Map<string, boolean>();
  return {
    write({ name, db, random, track }) {
      const key = `flag/${name}/${random.below(CHOICES)}`;
      const enable = random.chance(60);
      on.set(key, enable);
      const flag = db.flag(key);
      track(key, enable ? flag.enable() : flag.disable());
    },
    judge: async (db) => differences(on, (key) => db.flag(key).enabled()),
  };
}

/** Keys that expire during the run, and a counter that expires long after it. */
function expiries(): Workload {
  const expiringKeys: string[] = [];
  let lastExpireAt = 0;
  let calls = 0;
  return {
    write({ name, db, random, track }) {
      if (random.chance(50)) {
        const n = random.between(1, 5);
        calls += n;
        track('expiry/calls', db.counter('expiry/calls').increment(n, { ttl: HOUR_MS }));
        return;
      }
      const key = `expiry/${name}/${expiringKeys.length}`;
      // If the region is down, the write may arrive after `expireAt`. Its key never exists then, which is correct too.
      const expireAt = Date.now() + random.below(1000);
      expiringKeys.push(key);
      lastExpireAt = Math.max(lastExpireAt, expireAt);
      if (random.chance(50)) track(key, db.register(key).set(name, { expireAt }));
      else track(key, db.set(key).add(name, { expireAt }));
    },
    async judge(db) {
      await sleep(Math.max(0, lastExpireAt - Date.now()));
      // `ttl` returns undefined for a key that does not exist.
      const wrong = await differences(new Map(expiringKeys.map((key) => [key, undefined])), (key) => db.ttl(key));
      const sum = await differences(new Map([['expiry/calls', calls]]), (key) => db.counter(key).value());
      return [...wrong, ...sum];
    },
  };
}

/** Maps whose fields belong to one session, except for a counter that all sessions increment. */
function maps(): Workload {
  const fields = new Map<string, unknown>();
  let calls = 0;
  return {
    write({ name, db, random, track }) {
      const map = db.map('map');
      const field = `${name}/${random.below(CHOICES)}`;
      const n = random.between(1, 5);
      if (random.chance(40)) {
        calls += n;
        track('map/calls', map.increment('calls', n));
      } else if (random.chance(25)) {
        fields.set(field, undefined);
        track(`map/${field}`, map.delete(field));
      } else {
        fields.set(field, n);
        track(`map/${field}`, map.set(field, n));
      }
    },
    async judge(db) {
      const value = await db.map('map').value();
      const wrong = await differences(fields, (field) => Promise.resolve(value[field]));
      return [
        ...wrong,
        ...(await differences(new Map([['calls', calls]]), (field) => Promise.resolve(value[field] ?? 0))),
      ];
    },
  };
}

/** A sorted set. All sessions increment the shared members, and each session also sets and increments its own. */
function scores(): Workload {
  const expected = new Map<string, number>();
  return {
    write({ name, db, random, track }) {
      const sorted = db.sorted('sorted');
      const n = random.between(1, 9);
      const own = random.chance(50);
      const member = own ? `${name}/${random.below(CHOICES)}` : `all/${random.below(CHOICES)}`;
      if (own && random.chance(30)) {
        expected.set(member, n);
        track(`sorted/${member}`, sorted.set(member, n));
        return;
      }
      expected.set(member, (expected.get(member) ?? 0) + n);
      track(`sorted/${member}`, sorted.increment(member, n));
    },
    async judge(db) {
      const all = await db.sorted('sorted').range(0, expected.size);
      const shown = new Map(all.map(({ member, score }) => [member, score]));
      const inOrder = all.every(({ score }, i) => score >= (all[i - 1]?.score ?? score));
      const wrong = await differences(expected, (member) => Promise.resolve(shown.get(member) ?? 0));
      return inOrder ? wrong : [...wrong, 'the members of sorted are not in order'];
    },
  };
}

/**
 * Sketches that all sessions write to. Although sketches approximate, these results can be compared exactly: the values
 * are integers, `top` gets fewer items than it tracks, and `unique` is compared with a local HyperLogLog.
 */
function sketches(): Workload {
  // The local HyperLogLog. `raise(entryOf(item))` adds an item.
  const callers = new Registers();
  const waits = { count: 0, sum: 0, min: Infinity, max: -Infinity };
  const agents = new Map<string, number>();
  return {
    write({ db, random, track }) {
      const [caller, wait, agent] = [random.below(20_000), random.below(600), random.below(100)];
      callers.raise(entryOf(`caller ${caller}`));
      waits.count++;
      waits.sum += wait;
      waits.min = Math.min(waits.min, wait);
      waits.max = Math.max(waits.max, wait);
      agents.set(`agent ${agent}`, (agents.get(`agent ${agent}`) ?? 0) + wait + 1);
      track('sketch/callers', db.unique('sketch/callers').add(`caller ${caller}`));
      track('sketch/waits', db.quantiles('sketch/waits').add(wait));
      track('sketch/agents', db.top('sketch/agents').add(`agent ${agent}`, wait + 1));
    },
    async judge(db) {
      const items = await db.top('sketch/agents').largest(100);
      const counted = new Map(items.map(({ item, count }) => [item, count]));
      const summary = await db.quantiles('sketch/waits').summary();
      const problems = await differences(new Map([['sketch/callers', callers.estimate()]]), (key) =>
        db.unique(key).count(),
      );
      if (!isDeepStrictEqual(summary, waits.count === 0 ? undefined : waits))
        problems.push(`sketch/waits is ${JSON.stringify(summary)}, not ${JSON.stringify(waits)}`);
      return problems.concat(await differences(agents, (agent) => Promise.resolve(counted.get(agent))));
    },
  };
}

/**
 * A presence in which each session joins and leaves both its own members and shared ones. Short-lived clients
 * (visitor.ts) join it too, and must be gone in the end.
 */
function presences(): Workload {
  /** Member → session → last metadata. */
  const expected = new Map<string, Map<string, number>>();
  return {
    write({ name, db, random, track }) {
      const room = db.presence(ROOM);
      const member = random.chance(50) ? `${name}/${random.below(CHOICES)}` : `all/${random.below(CHOICES)}`;
      const sessions = expected.get(member) ?? new Map<string, number>();
      expected.set(member, sessions);
      const n = random.between(1, 9);
      if (random.chance(35)) {
        sessions.delete(name);
        track(`${ROOM}/${member}`, room.leave(member));
      } else {
        sessions.set(name, n);
        track(`${ROOM}/${member}`, room.join(member, n));
      }
    },
    async judge(db) {
      const shown = new Map(
        (await db.presence(ROOM).members({ limit: 10_000 })).map(({ member, meta }) => [member, meta as number]),
      );
      const present = [...expected].filter(([, sessions]) => sessions.size > 0);
      const missing = present.filter(([member]) => !shown.has(member)).map(([member]) => `${ROOM} lost ${member}`);
      const departed = [...shown.keys()].filter((member) => (expected.get(member)?.size ?? 0) === 0);
      // If several sessions have joined as one member, the metadata of any of them is correct.
      const wrong = present
        .filter(
          ([member, sessions]) => shown.has(member) && ![...sessions.values()].includes(shown.get(member) as number),
        )
        .map(([member]) => `${ROOM} says ${shown.get(member)} of ${member}`);
      const count = await db.presence(ROOM).count();
      const counted = count === shown.size ? [] : [`${ROOM} counts ${count}, and shows ${shown.size}`];
      return [...missing, ...departed.map((member) => `${ROOM} shows ${member}, who has gone`), ...wrong, ...counted];
    },
  };
}

/** Capped logs, whose newest entries must be the same everywhere and in the same order. */
function logs(): Workload {
  const expected = new Map<string, { readonly at: number; readonly value: string }[]>();
  let lastAt = 0;
  return {
    write({ name, db, random, track }) {
      const key = `log/${random.below(CHOICES)}`;
      // Strictly increasing times, so that the newest entries are unambiguous.
      lastAt = Math.max(Date.now(), lastAt + 0.25);
      const entries = expected.get(key) ?? [];
      expected.set(key, entries);
      const entry = { at: lastAt, value: `${name} ${entries.length}` };
      entries.push(entry);
      track(key, db.log(key, { cap: LOG_CAP }).append(entry.value, { at: entry.at }));
    },
    async judge(db) {
      const wrong = [...expected].map(async ([key, entries]) => {
        // Request more entries than the cap, to detect a log that keeps too many.
        const actual = await db.log<string>(key, { cap: LOG_CAP }).last(2 * LOG_CAP);
        const newest = entries.slice(-LOG_CAP);
        return isDeepStrictEqual(actual, newest) ? [] : [`log ${key} ${brief(actual)}, not ${brief(newest)}`];
      });
      return (await Promise.all(wrong)).flat();
    },
  };
}

/**
 * An uncapped log, and a reader that takes its cursor from region to region and must not miss any entry. Duplicates are
 * allowed: the reader may see an entry that is then lost in a crash, and see it again after the writer's retry.
 */
function followedLog(): Workload {
  const received = new Set<string>();
  const all = new Set<string>();
  const problems: string[] = [];
  let cursor: string | undefined;
  let reading: Promise<void> | undefined;
  const read = async (db: Database): Promise<void> => {
    const page = await db.log<string>(FOLLOWED, UNCAPPED).since(cursor);
    ({ cursor } = page);
    for (const { value } of page.entries) received.add(value);
    if (page.missed) problems.push(`${FOLLOWED} says that something was cut`);
  };
  return {
    write({ name, db, random, track }) {
      if (reading === undefined && random.chance(30)) {
        reading = read(db)
          .catch((error: unknown) => {
            problems.push(`${FOLLOWED} could not be read: ${String(error)}`);
          })
          .finally(() => (reading = undefined));
        return;
      }
      const value = `${name} ${all.size}`;
      all.add(value);
      const at = Date.now() - random.below(5_000);
      track(FOLLOWED, db.log(FOLLOWED, UNCAPPED).append(value, { at }));
    },
    async judge(db) {
      await reading;
      if (all.size > 0) await read(db);
      const skipped = [...all].filter((value) => !received.has(value)).map((value) => `${FOLLOWED} skipped ${value}`);
      const unexpected = [...received].filter((value) => !all.has(value)).map((value) => `${FOLLOWED} gave ${value}`);
      return [...problems.splice(0), ...skipped, ...unexpected];
    },
  };
}

/** Windows to which all sessions add, at times up to five seconds ago. */
function windows(): Workload {
  const expected = new Map<string, Map<number, number>>();
  const { bucket } = WINDOW;
  return {
    write({ db, random, track }) {
      const key = `window/${random.below(CHOICES)}`;
      const n = random.between(1, 7);
      const at = Date.now() - random.below(5_000);
      const buckets = expected.get(key) ?? new Map<number, number>();
      expected.set(key, buckets);
      const bucketIndex = Math.floor(at / bucket);
      buckets.set(bucketIndex, (buckets.get(bucketIndex) ?? 0) + n);
      track(key, db.window(key, WINDOW).add(n, { at }));
    },
    async judge(db) {
      const wrong = [...expected].map(async ([key, buckets]) => {
        const [first, last] = [Math.min(...buckets.keys()), Math.max(...buckets.keys())];
        const actual = await db.window(key, WINDOW).series(first * bucket, (last + 1) * bucket, bucket);
        const sums = Array.from({ length: last - first + 1 }, (_, at) => buckets.get(first + at) ?? 0);
        return isDeepStrictEqual(actual, sums) ? [] : [`window ${key} is ${brief(actual)}, not ${brief(sums)}`];
      });
      return (await Promise.all(wrong)).flat();
    },
  };
}

/** Reads each key, and returns one line for each that differs from its expected value. */
async function differences<Value>(
  values: ReadonlyMap<string, Value>,
  read: (key: string) => Promise<Value>,
): Promise<string[]> {
  const wrong = [...values].map(async ([key, expected]) => {
    const actual = await read(key);
    return actual === expected ? [] : [`${key} is ${JSON.stringify(actual)}, not ${JSON.stringify(expected)}`];
  });
  return (await Promise.all(wrong)).flat();
}

/** Shortens long values for messages. */
export function brief(value: unknown): string {
  const text = JSON.stringify(value);
  return text.length > 300 ? `${text.slice(0, 140)} … ${text.slice(-140)}` : text;
}

export function allWorkloads(): Workload[] {
  return [
    logs(),
    followedLog(),
    windows(),
    flags(),
    expiries(),
    maps(),
    scores(),
    sketches(),
    presences(),
    Bounded.trunk(),
    Bounded.account(),
    new Docs(),
  ];
}
