/**
 * The operations of compared programs, as forms of JavaScript. To add an operation, add its form to a list here.
 *
 * In a form, `<a|b>` is a choice. `$name`, or `$name_` before a letter or digit, is one of CHOICES or a part that
 * programs.ts draws:
 *
 *   $key, $folder   the step's key, such as `a.map`, and its beginning
 *   $who, $region   a client, and a region. `$elsewhere` is usually not the client's
 *   $options        the options of a write that may set an expiry. `$once` has none for that, and `$debit` more
 *   $unique         declares a unique index. A transaction cannot, and uses the index if the collection has it
 *   $if             the condition that the key is as the client has last seen it with `look`
 *   $own, $write    in a transaction: a form of `sdk` with the same key, and with any. `$whole` are its options
 *
 * Each step is at an even second, and each ttl is an odd number of seconds. So no write meets an expiry within
 * the same second, where a build's speed would decide. For the same reason, no form lets the node draw a random number.
 */
import type { Database } from '../../src/client/index.js';

export interface Kind {
  /** The name of its keys after the folder, if that is not the name of the kind. */
  readonly name?: string;
  /** Calls of a client, or of a transaction. */
  readonly sdk: readonly string[];
  /** Calls that no transaction can make. */
  readonly alone?: readonly string[];
  /** Calls that only one of several callers may win. */
  readonly contested?: readonly string[];
  readonly redis?: readonly string[];
  readonly http?: readonly string[];
  /** Reads all of a key of this type. */
  readonly read?: (db: Database, key: string) => Promise<unknown>;
}

export const FOLDERS = ['a', 'b', 'c', 'tmp'];
export const DEFAULT_TTL = { 'tmp.': 75_000 };
export const LIMITS = { min: 0, initial: 100 };
export const WINDOW = { bucket: '1m', keep: '1d' } as const;
export const UNIQUE = { unique: ['email'] };
export const START = Date.UTC(2030, 0, 1);

export const CHOICES: Readonly<Record<string, readonly string[]>> = {
  n: ['1', '2', '5', '-3'],
  p: ['1', '2', '5'],
  m: ['x', 'x', 'y'],
  v: ['1', '7', '0', '"on"', '"off"', '{"a":1}'],
  word: ['1', '7', '0', 'on'],
  doc: ['{"state":"<new|up>","n":$p}', '{"state":"<new|up>"}', '{"agent":"$m"}'],
  seconds: ['5', '5', '15', '45', '601', '7201'],
  time: ['START + <61|121|901>_000'],
  amount: ['10', '30', '80', '80'],
  row: ['1', '1', '2', '3'],
  id: ['i', 'j', 'k'],
  expiry: ["ttl: '$seconds_s'", "ttl: '$seconds_s'", "ttl: '$seconds_s'", 'expireAt: $time', 'ttl: Infinity'],
  query: ['', '', '?ttl=$seconds_000'],
};

async function readMap(db: Database, key: string): Promise<unknown> {
  const map = db.map(key);
  const entries = (await map.entries()).toSorted(([a], [b]) => a.localeCompare(b));
  return Promise.all(
    entries.map(async ([field, value]) => {
      const ttl = (await map.ttl(field)) ?? Infinity;
      const shown = Array.isArray(value) ? value.map(String).sort() : value;
      return ttl === Infinity ? [field, shown] : [field, shown, `${Math.round(ttl / 1000)} s`];
    }),
  );
}

/** By the name of the type. */
export const KINDS: Readonly<Record<string, Kind>> = {
  counter: {
    sdk: ["counter('$key').increment($n$options)", "counter('$key').<reset|delete>($once)"],
    contested: ["counter('$key').take(<||{ local: true }>)"],
    redis: ['INCRBY $key $n'],
    http: [
      'POST /v1/counters/$key$query {"increment":$n}',
      'DELETE /v1/counters/$key',
      'POST /v1/counters/$key {"take":true}',
    ],
    read: (db, key) => db.counter(key).value(),
  },
  gauge: {
    sdk: [],
    alone: ["gauge('$key').<add|set>($p)"],
    read: (db, key) => db.gauge(key).value(),
  },
  register: {
    sdk: [
      "register('$key').set($v$options)",
      "register('$key').increment($n$options)",
      "register('$key').delete($once)",
    ],
    redis: [
      'SET $key $word<|| NX| XX| KEEPTTL>',
      'SET $key $word EX $seconds',
      '<INCRBY|INCRBYFLOAT> $key $n',
      '<APPEND|GETSET> $key $word',
      '<GETDEL $key|GETEX $key EX $seconds|GETEX $key PERSIST>',
    ],
    http: ['PUT /v1/registers/$key$query $v', 'POST /v1/registers/$key$query {"increment":$n}'],
    read: async (db, key) => [await db.register(key).get(), await db.register(key).values()],
  },
  set: {
    sdk: ["set('$key').add('$m'$options)", "set('$key').<delete('$m'|clear(>$once)"],
    redis: ['SADD $key $m', 'SREM $key $m'],
    http: ['PUT /v1/sets/$key/$m$query', 'DELETE /v1/sets/$key/$m'],
    read: async (db, key) => (await db.set(key).values()).toSorted(),
  },
  log: {
    sdk: ["log('$key', { cap: 4 }).append($v$options)", "log('$key', { cap: 4 }).clear($once)"],
    http: ['POST /v1/logs/$key?cap=4 {"append":$v}'],
    read: async (db, key) => (await db.log(key).last(100)).map(({ value }) => value),
  },
  window: {
    sdk: [
      "window('$key', WINDOW).add($p$options)",
      "window('$key', WINDOW).add($p, { at: START })",
      "window('$key', WINDOW).clear($once)",
    ],
    read: async (db, key) =>
      (await db.window(key, WINDOW).series(START, START + 6 * 3_600_000, 60_000))
        .join()
        .replaceAll(/(,0)+/g, (zeros) => `,${zeros.length / 2}×0`),
  },
  flag: {
    sdk: ["flag('$key').enable($options)", "flag('$key').disable($once)"],
    http: ['<PUT|DELETE> /v1/flags/$key'],
    read: (db, key) => db.flag(key).enabled(),
  },
  map: {
    sdk: [
      "map('$key').set('$m', $v$options)",
      "map('$key').increment('<n|n|x>', $n$options)",
      "map('$key').assign($doc$options)",
      "map('$key').<enable('on'|add('tags', '$m'>$options)",
      "map('$key').<delete('$m'|delete('n'|disable('on'|remove('tags', '$m'|clear(>$once)",
      "map('$key').<expire('$m', '$seconds_s'|persist('$m'>$once)",
    ],
    redis: ['HSET $key $m $word', 'HINCRBY $key n $n', 'HDEL $key <$m|n>', 'HEXPIRE $key $seconds FIELDS 1 $m'],
    http: ['PUT /v1/maps/$key/$m$query $v', 'DELETE /v1/maps/$key/$m'],
    read: readMap,
  },
  sorted: {
    sdk: ["sorted('$key').<set|increment>('$m', $n$options)", "sorted('$key').<delete('$m'|clear(>$once)"],
    redis: ['<ZADD|ZINCRBY> $key $n $m', '<ZREM $key $m|ZPOPMIN $key>'],
    http: ['POST /v1/sorted/$key/$m$query {"increment":$n}'],
    read: (db, key) => db.sorted(key).top(100),
  },
  bounded: {
    sdk: [
      "bounded('$key', LIMITS).decrement($amount$debit)",
      "bounded('$key', LIMITS).increment(<30|100>$options)",
      "bounded('$key', LIMITS).delete($once)",
    ],
    http: ['POST /v1/bounded/$key?min=0&initial=100 {"<increment|decrement>":$amount}'],
    read: (db, key) => db.bounded(key, LIMITS).value(),
  },
  presence: {
    sdk: [],
    alone: ["presence('$key').join('$m', $doc)", "presence('$key').leave('$m')"],
    read: async (db, key) => (await db.presence(key).members()).map(({ member, meta }) => [member, meta]),
  },
  doc: {
    sdk: [],
    alone: ["doc('$key').apply(typed('<x|y|z>')$options)", "doc('$key').delete($once)"],
    read: (db, key) => db.doc(key).json(),
  },
  unique: {
    sdk: ["unique('$key').add('<x|y|z>'$options)", "unique('$key').clear($once)"],
    redis: ['PFADD $key $m'],
    read: (db, key) => db.unique(key).count(),
  },
  quantiles: {
    sdk: ["quantiles('$key').add($amount, $p$options)", "quantiles('$key').clear($once)"],
    read: (db, key) => db.quantiles(key).summary(),
  },
  top: {
    sdk: ["top('$key').add('$m', $p$options)", "top('$key').clear($once)"],
    read: (db, key) => db.top(key).largest(100),
  },
  peak: {
    sdk: ["peak('$key').report($amount$options)", "peak('$key').clear($once)"],
    read: (db, key) => db.peak(key).value(),
  },
  list: {
    sdk: ["list('$key').<append|prepend>($v$options)", "list('$key').clear($once)"],
    redis: ['<LPUSH|RPUSH> $key $word', '<LPOP $key|RPOP $key|LTRIM $key 0 1|LREM $key 0 $word>'],
    http: ['POST /v1/lists/$key$query {"append":$v}'],
    read: (db, key) => db.list(key).values(),
  },
  stream: {
    sdk: ["stream('$key').append($doc$options)", "stream('$key').<trim(1|clear(>$once)"],
    redis: ['XADD $key * $m $word', 'XTRIM $key MAXLEN 1'],
    read: async (db, key) => (await db.stream(key).last(100)).map(({ value }) => value),
  },
  // A document is a map.
  collection: {
    name: 'calls:1',
    sdk: [
      "collection('$folder.calls').set('1', $doc$options)",
      "collection('$folder.calls').update('1', $doc$once)",
      "collection('$folder.calls').delete('1'$once)",
      "map('$key').increment('n', $n$options)",
    ],
    alone: ["collection('$folder.calls', { indexes: ['state'], ttl: 45_000 }).set('1', $doc$once)"],
    http: ['PUT /v1/collections/$folder.calls/1$query $doc', 'PATCH /v1/collections/$folder.calls/1 $doc'],
  },
  users: {
    name: 'users:1',
    sdk: [
      "collection('$folder.users'$unique).set('$row', { email: '$m' }$options)",
      "collection('$folder.users'$unique).update('$row', { <email|email|name>: '$m' }$once)",
      "collection('$folder.users'$unique).delete('$row'$once)",
    ],
    alone: ["collection('$folder.users'$unique).findUnique({ email: '$m' })"],
    contested: ["collection('$folder.users'$unique).set('$who', { email: '<x|z|z>' }$once)"],
    http: ['PUT /v1/collections/$folder.users/$row$query {"email":"$m"}'],
  },
  jobs: {
    name: 'jobs:1',
    sdk: [
      "collection('$folder.jobs').set('$row', { state: 'new', at: $p }$options)",
      "collection('$folder.jobs').update('$row', { state: '<new|up>' }$once)",
      "collection('$folder.jobs').delete('$row'$once)",
    ],
    contested: [
      "collection('$folder.jobs').take({ state: 'new', order: 'at' }<|, { durable: 1 }>)",
      "collection('$folder.jobs').take({ state: 'new', order: 'at' }, { set: { state: 'up', agent: '$who' } })",
    ],
    http: [
      'PUT /v1/collections/$folder.jobs/$row$query {"state":"new","at":$p}',
      'POST /v1/collections/$folder.jobs?take&state=new&order=at',
    ],
  },
};

/** For keys of any type. */
export const ANY_KIND: Kind = {
  sdk: ["delete('$key')", "expire('$key', '$seconds_s')", "<persist('$key')|expireAt('$key', $time)>"],
  redis: ['DEL $key', 'EXPIRE $key $seconds<||| NX| GT| LT>', 'PERSIST $key'],
  http: ['DELETE /v1/keys/$key', 'POST /v1/keys/$key {<"expire":$seconds_000|"persist":true>}'],
};

export const TRANSACTIONS = [
  'transaction((tx) => { tx.$own; }$whole)',
  'transaction((tx) => { tx.$own; tx.$write; }$whole)',
  'transaction((tx) => { tx.$own; tx.$write; tx.$write; }$whole)',
];

export const LOOK = "look($who, '$key')";

export const CONDITIONS = [
  'transaction((tx) => { tx.$own; }$if)',
  'transaction((tx) => { tx.$own; tx.$write; }$if)',
  'transaction((tx) => { tx.$write; }$if)',
];

/** The functions of world.ts that have no answer. */
export const EVENTS = {
  cut: ["cut('$region')", "cut('$region')", "cut('$region', '$region')"],
  heal: ['heal()'],
  kill: ["kill('$region')"],
  loseDisk: ["loseDisk('$region')"],
  reboot: ['reboot()'],
  restart: ['restart()'],
  failover: ["failOver($who, '$elsewhere')"],
  idle: ['outlastGracePeriod()'],
};

export function isEvent(code: string): boolean {
  const name = code.slice(0, code.indexOf('(') + 1);
  return name === 'loseAnswers(' || Object.values(EVENTS).some(([form]) => form!.startsWith(name));
}
