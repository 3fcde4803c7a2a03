/** All methods of the database and of its handles, with the values that each argument accepts. */
import { Engine } from '../../src/store/engine.js';
import type { Database } from '../../src/client/index.js';
import { toValue } from '../../src/base/value.js';
import type { BuiltIn } from '../../src/crdt/crdt.js';
import { SCHEMA, TYPE_NAMES } from '../../src/crdt/schema.js';
import type { Methods } from '../../src/protocol/methods.js';
import type { ShapeName } from '../../src/protocol/operands.js';
import { MAX_ELEMENT_BYTES, MAX_TOP_ITEM_BYTES } from '../../src/base/limits.js';

/** Whether a value is accepted; undefined if that depends on the state of the key. */
export type Verdict = boolean | undefined;

/** The values that an argument accepts. */
export interface Kind {
  readonly good: unknown;
  takes(this: void, value: unknown): Verdict;
  /** For an object with options: the values of each option. */
  readonly fields?: Readonly<Record<string, Kind>>;
}

export type Method = readonly Kind[];

const attempt = (check: () => unknown): boolean => {
  try {
    check();
    return true;
  } catch {
    return false;
  }
};
export const isPlain = (value: unknown): boolean =>
  typeof value === 'object' &&
  value !== null &&
  attempt(() => Object.getPrototypeOf(value)) &&
  [Object.prototype, null].includes(Object.getPrototypeOf(value) as null);
const isArray = (value: unknown): value is readonly unknown[] =>
  attempt(() => Array.isArray(value)) && Array.isArray(value);
const isDigits = (value: unknown): value is string => typeof value === 'string' && /^[\w']+$/.test(value);

const number = (good: number, takes: (n: number) => Verdict): Kind => ({
  good,
  takes: (value) => typeof value === 'number' && takes(value),
});
const optional = (kind: Kind): Kind => ({ ...kind, takes: (value) => value === undefined || kind.takes(value) });
const unsure = (kind: Kind): Kind => ({ ...kind, takes: (value) => (kind.takes(value) === false ? false : undefined) });
/** Accepts plain objects with these options only. */
const options = (fields: Readonly<Record<string, Kind>>): Kind =>
  optional({
    good: {},
    takes: (value) => isPlain(value) && Object.keys(value as object).every((name) => Object.hasOwn(fields, name)),
    fields: Object.fromEntries(Object.entries(fields).map(([name, kind]) => [name, optional(kind)])),
  });

const SAFE = number(1, Number.isSafeInteger);
const AMOUNT = optional(SAFE);
const POSITIVE = number(1, (n) => Number.isSafeInteger(n) && n > 0);
const COUNT = number(1, (n) => Number.isSafeInteger(n) && n >= 0);
const FINITE = number(1, Number.isFinite);
const BORDER = number(1, (n) => !Number.isNaN(n));
const SCORE = number(1, (n) => !Number.isNaN(n));
/** Opposite infinities have no sum. */
const ADDEND = number(1, (n) => (Math.abs(n) === Infinity ? undefined : !Number.isNaN(n)));
const SHARE = number(0.5, (n) => n >= 0 && n <= 1);
const QUANTITY = number(1, (n) => Math.abs(n) <= 1e15);
const MOMENT = number(1_700_000_000_000, (n) => (Number.isFinite(n) ? undefined : false));
const DECIMAL = optional(number(1.25, (n) => Number.isSafeInteger(Math.round(n * 100)) && Number.isInteger(n * 100)));
const TEXT: Kind = { good: 'some', takes: (value) => typeof value === 'string' && !/\p{Surrogate}/u.test(value) };
/** Short texts are accepted everywhere. Whether empty texts and lone surrogates are accepted depends on the type. */
const ELEMENT: Kind = {
  good: 'e',
  takes: (value) => typeof value === 'string' && value.length <= MAX_ELEMENT_BYTES && (isDigits(value) || undefined),
};
const TOP_ITEM: Kind = {
  ...ELEMENT,
  takes: (value) => ELEMENT.takes(value) && (value as string).length <= MAX_TOP_ITEM_BYTES,
};
const FIELD: Kind = { good: 'f', takes: (value) => (value === '__proto__' ? undefined : ELEMENT.takes(value)) };
const VALUE: Kind = { good: 1, takes: (value) => attempt(() => toValue(value)) };
const FIELDS: Kind = { good: { a: 1 }, takes: (value) => isPlain(value) && attempt(() => toValue(value)) };
const META: Kind = optional({
  good: {},
  takes: (value) => VALUE.takes(value) === true && JSON.stringify(value).length < 4_000,
});
const BYTES: Kind = {
  good: new Uint8Array([0, 0]),
  takes: (value) => (ArrayBuffer.isView(value) ? undefined : false),
};
const SHARES: Kind = { good: [0.5], takes: (value) => isArray(value) && value.every(SHARE.takes) };
const LISTENER: Kind = { good: () => undefined, takes: (value) => typeof value === 'function' };
const ZONE: Kind = { good: 'Europe/Berlin', takes: () => false };
const CURSOR = optional({ good: undefined, takes: (value) => (value === '' ? undefined : false) });
/** Calls with valid time limits may end before their answer arrives. */
const LIMITS = {
  timeout: number(10_000, (n) => (n > 0 ? undefined : false)),
  signal: { good: new AbortController().signal, takes: () => false },
};
const CALL = options(LIMITS);
/** A number above 0 exceeds the regions of the test. */
const REGIONS = number(0, (n) => Number.isSafeInteger(n) && n >= 0 && (n === 0 || undefined));
const WRITE = options({ durable: REGIONS, ...LIMITS });
const TTL = number(60_000, (n) => n > 0);
const KEY_WRITE = options({ durable: REGIONS, ttl: TTL, ...LIMITS });
const WRITE_AT = options({ ttl: TTL, durable: REGIONS, at: MOMENT, ...LIMITS });
const RIGHTS = options({ ttl: TTL, durable: REGIONS, timeoutMs: number(0, (n) => n >= 0 && n < 2 ** 31), ...LIMITS });
const PAGE = options({
  limit: number(1, (n) => n === Number.POSITIVE_INFINITY || COUNT.takes(n)),
  after: ELEMENT,
  ...LIMITS,
});
const KEY: Kind = {
  good: 'key',
  takes: (value) =>
    typeof value === 'string' &&
    value.length <= 1024 &&
    value !== '' &&
    !value.startsWith('\u0000') &&
    (isDigits(value) || undefined),
};
const SETTING = number(1, (n) => Number.isSafeInteger(n) && n >= 1);
const BOUND = SAFE;
const NONE: Method = [CALL];

const SET = {
  add: [ELEMENT, KEY_WRITE],
  delete: [ELEMENT, WRITE],
  clear: [WRITE],
  has: [ELEMENT, CALL],
  values: NONE,
  size: NONE,
  subscribe: [LISTENER, CALL],
  subscribeSize: [LISTENER, CALL],
};

/** Operands that a method with this format takes, if their values are right. */
const OPERANDS: Readonly<Record<ShapeName, Method>> = {
  none: [],
  integer: [SAFE],
  count: [COUNT],
  number: [FINITE],
  value: [VALUE],
  fields: [FIELDS],
  numbers: [SHARES],
  text: [TEXT],
  page: [TEXT, ELEMENT, COUNT],
  element: [ELEMENT],
  bytes: [BYTES],
  update: [BYTES],
  entry: [VALUE],
  names: [ELEMENT, COUNT],
  'integer at': [SAFE, MOMENT],
  range: [FINITE, FINITE],
  series: [FINITE, FINITE, FINITE],
  'named value': [ELEMENT, VALUE],
  'named element': [ELEMENT, ELEMENT],
  'named integer': [ELEMENT, SAFE],
  'named number': [ELEMENT, FINITE],
  'named ttl': [ELEMENT, FINITE],
  'named time': [ELEMENT, FINITE],
};

/** The methods of a type without an entry below, as its schema describes them. */
function methodsFrom(type: BuiltIn): Readonly<Record<string, Method>> {
  const { writes, reads, live }: Methods = SCHEMA[type];
  const operands = ({ takes = 'none' }: { readonly takes?: ShapeName }): Method => OPERANDS[takes].map(unsure);
  const each = <T>(all: Readonly<Record<string, T>> = {}, show: (one: T) => Method): [string, Method][] =>
    Object.entries(all).map(([name, one]) => [name, show(one)]);
  return Object.fromEntries([
    ...each(writes, (method) => [...operands(method), WRITE]),
    ...each(reads, (method) => [...operands(method), CALL]),
    ...each(live, (read) => [LISTENER, ...operands(reads?.[read] ?? {}), CALL]),
  ]);
}

/** A write that needs an existing element of a list. */
const BESIDE: Method = [unsure(ELEMENT), unsure(VALUE), unsure(WRITE)];

const STREAM_ID: Kind = { ...unsure(ELEMENT), good: '1700000000000-5' };

interface Subject {
  open(this: void, db: Database, key: string): object;
  readonly methods: Readonly<Record<string, Method>>;
}

export const SUBJECTS: Readonly<Record<string, Subject>> = {
  ...Object.fromEntries(
    TYPE_NAMES.map((type) => [type, { open: (db, key) => db[type](key), methods: methodsFrom(type) }]),
  ),
  counter: {
    open: (db, key) => db.counter(key),
    methods: {
      increment: [AMOUNT, KEY_WRITE],
      decrement: [AMOUNT, WRITE],
      reset: [WRITE],
      take: [WRITE],
      settledValue: [CALL],
      delete: [WRITE],
      value: NONE,
      subscribe: [LISTENER, CALL],
    },
  },
  decimals: {
    open: (db, key) => db.counter(key, { scale: 2 }),
    methods: {
      increment: [DECIMAL, WRITE],
      decrement: [DECIMAL, WRITE],
      reset: [WRITE],
      take: [WRITE],
      settledValue: [CALL],
      delete: [WRITE],
      value: NONE,
      subscribe: [LISTENER, CALL],
    },
  },
  gauge: {
    open: (db, key) => db.gauge(key),
    methods: { add: [SAFE, WRITE], set: [SAFE, WRITE], value: NONE, subscribe: [LISTENER, CALL] },
  },
  register: {
    open: (db, key) => db.register(key),
    methods: {
      set: [VALUE, KEY_WRITE],
      increment: [AMOUNT, WRITE],
      delete: [WRITE],
      get: NONE,
      values: NONE,
      subscribe: [LISTENER, CALL],
    },
  },
  set: { open: (db, key) => db.set(key), methods: SET },
  map: {
    open: (db, key) => db.map(key),
    methods: {
      set: [FIELD, VALUE, WRITE],
      increment: [FIELD, AMOUNT, WRITE],
      enable: [FIELD, WRITE],
      disable: [FIELD, WRITE],
      add: [FIELD, ELEMENT, WRITE],
      remove: [FIELD, ELEMENT, WRITE],
      delete: [FIELD, WRITE],
      clear: [WRITE],
      assign: [FIELDS, WRITE],
      expire: [FIELD, number(1000, (n) => n > 0), WRITE],
      expireAt: [FIELD, number(1_700_000_000_000, (n) => n >= 946_684_800_000), WRITE],
      persist: [FIELD, WRITE],
      ttl: [FIELD, CALL],
      expiryTime: [FIELD, CALL],
      get: [FIELD, CALL],
      has: [FIELD, CALL],
      type: [FIELD, CALL],
      fields: NONE,
      entries: NONE,
      value: NONE,
      size: NONE,
      subscribe: [LISTENER, CALL],
      subscribeField: [LISTENER, FIELD, CALL],
    },
  },
  sorted: {
    open: (db, key) => db.sorted(key),
    methods: {
      set: [ELEMENT, SCORE, WRITE],
      increment: [ELEMENT, optional(ADDEND), WRITE],
      delete: [ELEMENT, WRITE],
      clear: [WRITE],
      score: [ELEMENT, CALL],
      has: [ELEMENT, CALL],
      rank: [ELEMENT, CALL],
      top: [optional(COUNT), CALL],
      range: [COUNT, COUNT, CALL],
      rangeByScore: [BORDER, BORDER, optional(COUNT), CALL],
      count: [BORDER, BORDER, CALL],
      size: NONE,
      subscribe: [LISTENER, optional(COUNT), CALL],
      subscribeRank: [LISTENER, ELEMENT, CALL],
    },
  },
  list: {
    open: (db, key) => db.list(key),
    methods: { ...methodsFrom('list'), insertBefore: BESIDE, insertAfter: BESIDE, set: BESIDE },
  },
  stream: {
    open: (db, key) => db.stream(key),
    methods: {
      ...methodsFrom('stream'),
      delete: [STREAM_ID, WRITE],
      get: [STREAM_ID, CALL],
      since: [CURSOR, CALL],
      subscribeSince: [LISTENER, CURSOR, CALL],
      last: [optional(COUNT), CALL],
      subscribe: [LISTENER, optional(COUNT), CALL],
    },
  },
  presence: {
    open: (db, key) => db.presence(key),
    methods: {
      join: [ELEMENT, META, WRITE],
      leave: [ELEMENT, WRITE],
      members: [PAGE],
      count: NONE,
      has: [ELEMENT, CALL],
      get: [ELEMENT, CALL],
      subscribe: [LISTENER, PAGE],
      subscribeCount: [LISTENER, CALL],
      watch: [LISTENER, PAGE],
    },
  },
  log: {
    open: (db, key) => db.log(key),
    methods: {
      append: [VALUE, WRITE_AT],
      last: [optional(COUNT), CALL],
      since: [CURSOR, CALL],
      subscribeSince: [LISTENER, CURSOR, CALL],
      raiseCap: [number(500, (n) => Number.isInteger(n) && n >= 1 && n <= 1_000_000), WRITE],
      size: NONE,
      clear: [WRITE],
      subscribe: [LISTENER, optional(COUNT), CALL],
    },
  },
  window: {
    open: (db, key) => db.window(key),
    methods: {
      add: [AMOUNT, WRITE_AT],
      clear: [WRITE],
      sum: [FINITE, FINITE, CALL],
      series: [unsure(FINITE), unsure(FINITE), unsure(FINITE), CALL],
      recent: [unsure(FINITE), unsure(FINITE), CALL],
      today: [ZONE, CALL],
      days: [ZONE, POSITIVE, CALL],
      subscribe: [LISTENER, unsure(FINITE), unsure(FINITE), CALL],
      subscribeToday: [LISTENER, ZONE, CALL],
    },
  },
  bounded: {
    open: (db, key) => db.bounded(key, { min: 0, max: 1_000, initial: 500 }),
    methods: {
      increment: [optional(POSITIVE), RIGHTS],
      decrement: [optional(POSITIVE), RIGHTS],
      transfer: [unsure(ELEMENT), unsure(POSITIVE), unsure(WRITE)],
      transferUp: [unsure(ELEMENT), unsure(POSITIVE), unsure(WRITE)],
      recover: [unsure(POSITIVE), unsure(WRITE)],
      raiseMax: [unsure(SAFE), unsure(WRITE)],
      lowerMin: [unsure(SAFE), unsure(WRITE)],
      recoverUp: [unsure(POSITIVE), unsure(WRITE)],
      delete: [WRITE],
      forceDelete: [WRITE],
      value: NONE,
      available: NONE,
      availableUp: NONE,
      lost: NONE,
      subscribe: [LISTENER, CALL],
      subscribeAvailable: [LISTENER, CALL],
      subscribeAvailableUp: [LISTENER, CALL],
    },
  },
  doc: {
    open: (db, key) => db.doc(key),
    methods: {
      apply: [BYTES, WRITE],
      json: NONE,
      update: [optional(BYTES), CALL],
      delete: [WRITE],
      subscribe: [LISTENER, CALL],
    },
  },
  unique: {
    open: (db, key) => db.unique(key),
    methods: { add: [ELEMENT, WRITE], clear: [WRITE], count: NONE, subscribe: [LISTENER, CALL] },
  },
  quantiles: {
    open: (db, key) => db.quantiles(key),
    methods: {
      add: [QUANTITY, optional(POSITIVE), WRITE],
      clear: [WRITE],
      quantile: [SHARE, CALL],
      quantiles: [SHARES, CALL],
      summary: NONE,
      subscribe: [LISTENER, SHARES, CALL],
    },
  },
  top: {
    open: (db, key) => db.top(key),
    methods: {
      add: [TOP_ITEM, optional(POSITIVE), WRITE],
      clear: [WRITE],
      largest: [optional(COUNT), CALL],
      total: NONE,
      subscribe: [LISTENER, optional(COUNT), CALL],
    },
  },
  'a handle of any type': { open: (db, key) => db.open('set', key), methods: SET },
};

/** The session token of a store without writes. */
const NO_WRITES = new Engine({ node: 'n', incarnation: 1, clock: () => 0 }).token();

/** The methods of the database itself. */
const ANY_TEXT = { good: 'p', takes: (value: unknown) => typeof value === 'string' };

export const DATABASE: Readonly<Record<string, Method>> = {
  ...Object.fromEntries(TYPE_NAMES.map((type) => [type, [KEY, options({})]])),
  counter: [KEY, options({ scale: number(1, (n) => Number.isInteger(n) && n >= 0 && n <= 9) })],
  log: [KEY, options({ cap: SETTING })],
  window: [KEY, options({ bucket: SETTING, keep: SETTING })],
  changes: [optional(ANY_TEXT), options({ cursor: optional(ANY_TEXT) })],
  bounded: [KEY, options({ min: BOUND, max: BOUND })],
  totals: [unsure(TEXT), options({})],
  top: [KEY, options({ items: SETTING })],
  open: [{ good: 'counter', takes: () => false }, KEY, options({ scale: COUNT })],
  delete: [unsure(KEY), WRITE],
  expire: [unsure(KEY), TTL, WRITE],
  expireAt: [unsure(KEY), number(1_700_000_000_000, (n) => n >= 946_684_800_000), WRITE],
  persist: [unsure(KEY), WRITE],
  ttl: [unsure(KEY), CALL],
  leases: [optional(TEXT), CALL],
  settings: [unsure(KEY), CALL],
  keys: [optional(TEXT), PAGE],
  version: [unsure(KEY), CALL],
  token: [CALL],
  waitFor: [
    { good: NO_WRITES, takes: (value) => (typeof value === 'string' || value === undefined ? undefined : false) },
    CALL,
  ],
  fresh: [CALL],
  settled: [CALL],
  deletePrefix: [{ good: 'other/', takes: () => undefined }, options({})],
  lease: [unsure(KEY), { good: 0, takes: () => undefined }, WRITE],
  reauthenticate: [{ good: undefined, takes: () => undefined }],
  snapshot: [CALL],
  collection: [{ ...KEY, good: 'c', takes: (value) => (KEY.takes(value) === true ? undefined : false) }, options({})],
  transaction: [
    { good: () => undefined, takes: (value) => (typeof value === 'function' ? undefined : false) },
    options({
      if: options({ a: { good: '0', takes: (value) => value === '0' } }),
      durable: REGIONS,
      timeoutMs: number(0, (n) => n >= 0 && n < 2 ** 31),
      ...LIMITS,
    }),
  ],
  on: [{ good: 'error', takes: () => false }, LISTENER],
};
