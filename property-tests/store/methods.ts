/** All methods of the store and its handles, with the values that each argument accepts. */
import * as Y from 'yjs';
import { utf8 } from '../../src/base/text.js';
import {
  MAX_AHEAD_MS,
  MAX_ELEMENT_BYTES,
  MAX_KEY_BYTES,
  MAX_TOP_ITEM_BYTES,
  MAX_VALUE_BYTES,
} from '../../src/base/limits.js';
import type { BuiltIn } from '../../src/crdt/crdt.js';
import { SCHEMA, TYPE_NAMES } from '../../src/crdt/schema.js';
import type { Methods } from '../../src/protocol/methods.js';
import type { ShapeName } from '../../src/protocol/operands.js';
import type { Engine } from '../../src/store/engine.js';
import { Random } from '../../src/testing/random.js';
import { onStoreOf, subjectOf } from '../../src/testing/subjects.js';
import { REVOKED, THROWS } from '../../test/hostile-values.js';

/** The values that an argument accepts. */
export interface Kind {
  /** A valid value. */
  readonly good: unknown;
  /** Returns whether a value is valid; undefined if that is unknown. */
  takes(this: void, value: unknown): boolean | undefined;
  /** For an object with options: the values of each option. */
  readonly fields?: Readonly<Record<string, Kind>>;
  /** For an array: the values of its items. */
  readonly items?: Kind;
}

export type Method = readonly Kind[];

export interface Subject {
  /** The type under which a key can be watched. */
  readonly type: BuiltIn;
  open(this: void, store: Engine, key: string): object;
  /** Changes the key, whatever its content. */
  fill(this: void, store: Engine, key: string): void;
  readonly methods: Readonly<Record<string, Method>>;
}

export const NOW = 1_700_000_000_000;

/** Methods that handles call on each other. */
const INTERNAL = [
  'constructor',
  'writableCell',
  'readableCell',
  'mergedContainer',
  'elementCell',
  'writableElementCell',
  'isLive',
  'removeElement',
  'sortedIndex',
  'expiring',
  'tooLarge',
  'observeShared',
  'changesOf',
  'cellsIn',
  'nameAt',
  'valueIn',
  'writeValue',
  'newUniqueNumber',
  'countBefore',
  'rangeOf',
  'valuesOf',
  'removeCell',
  'removeRange',
  'nextEntries',
  'writeTrace',
  'clearExcept',
  'sample',
  'forEachCell',
  'deliver',
  'late',
  'settled',
  'countPending',
  'deleteConsumer',
  'setForClient',
  'updateForClient',
  'claimsOf',
];

function isInternal(name: string): boolean {
  return INTERNAL.includes(name) || /InSteps$|^(list|lazy)[A-Z]/.test(name);
}

/** Returns the names of an object's public methods. */
export function methodsOf(object: object): string[] {
  const names = new Set<string>();
  for (let from = object; from !== Object.prototype; from = Object.getPrototypeOf(from) as object)
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(from)))
      if (typeof value === 'function' && !isInternal(name)) names.add(name);
  return [...names].sort();
}

const bytesOf = (text: string): number => utf8(text).length;
const isText = (value: unknown): value is string => typeof value === 'string' && !/[\ud800-\udfff]/u.test(value);
const isPlain = (value: unknown): boolean =>
  typeof value === 'object' &&
  value !== null &&
  value !== REVOKED &&
  [Object.prototype, null].includes(Object.getPrototypeOf(value) as null);

const optional = (kind: Kind): Kind => ({ ...kind, takes: (value) => value === undefined || kind.takes(value) });
const options = (fields: Readonly<Record<string, Kind>>): Kind => {
  const good = Object.fromEntries(Object.entries(fields).map(([name, kind]) => [name, kind.good]));
  const isKnown = (value: object): boolean => Object.keys(value).every((name) => Object.hasOwn(fields, name));
  return optional({ good, takes: (value) => isPlain(value) && isKnown(value as object), fields });
};
const whole = (good: number, min: number, max: number = Number.MAX_SAFE_INTEGER): Kind => ({
  good,
  takes: (value) => Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max,
});

const number = (good: number, takes: (n: number) => boolean): Kind => ({
  good,
  takes: (value) => typeof value === 'number' && takes(value),
});
const among = (good: unknown, ...taken: readonly unknown[]): Kind => ({
  good,
  takes: (value) => value === good || taken.includes(value),
});

const isValue = (value: unknown, depth = 0): boolean => {
  if (value === REVOKED) return false;
  if (value === null || typeof value === 'boolean' || value instanceof Uint8Array) return true;
  if (typeof value === 'string') return bytesOf(value) < MAX_VALUE_BYTES;
  if (typeof value === 'number') return Number.isFinite(value);
  if (depth > 64) return false;
  if (Array.isArray(value)) return Array.from(value).every((item) => isValue(item, depth + 1));
  return isPlain(value) && Object.values(value as object).every((item) => isValue(item, depth + 1));
};

const KEY: Kind = {
  good: 'key',
  takes: (value) => isText(value) && value !== '' && !value.startsWith('\u0000') && bytesOf(value) <= MAX_KEY_BYTES,
};
const ELEMENT: Kind = { good: 'element', takes: (value) => isText(value) && bytesOf(value) <= MAX_ELEMENT_BYTES };
const TOP_ITEM: Kind = {
  ...ELEMENT,
  takes: (value) => ELEMENT.takes(value) && (value as string).length <= MAX_TOP_ITEM_BYTES,
};
const field = (good: string): Kind => ({ good, takes: (value) => ELEMENT.takes(value) && value !== '__proto__' });
const TEXT: Kind = { good: '', takes: (value) => typeof value === 'string' && !/\p{Surrogate}/u.test(value) };
const ANYTHING: Kind = { good: 'any', takes: () => true };
const VALUE: Kind = { good: 'value', takes: isValue };
const META: Kind = {
  good: 'meta',
  takes: (value) => isValue(value) && !(typeof value === 'string' && value.length > 4000),
};
const SESSION: Kind = { good: 's', takes: (value) => typeof value === 'string' && /^[ -~]{0,128}$/.test(value) };
const SAFE = whole(1, Number.MIN_SAFE_INTEGER);
const COUNT = whole(1, 0);
const POSITIVE = whole(1, 1);
const FINITE = number(1, Number.isFinite);
const FUNCTION: Kind = { good: () => {}, takes: (value) => typeof value === 'function' };
/** A function that is called at once, and whose exceptions reach the caller. */
const CALLED: Kind = { good: () => {}, takes: (value) => typeof value === 'function' && value !== THROWS };
const SHARE = number(0.5, (n) => n >= 0 && n <= 1);
const SCORE = number(1, (n) => !Number.isNaN(n));
const BOUND = number(1, (n) => !Number.isNaN(n));
/** A time that is at most slightly ahead of the clock. */
const AT = number(NOW, (n) => n <= NOW + MAX_AHEAD_MS && n > -1e300);
const LIMIT = number(1, (n) => n >= 0 && (n === Number.POSITIVE_INFINITY || Number.isSafeInteger(n)));
const TTL = number(1000, (n) => n > 0);
/** The options of writes that can set an expiry. */
const EXPIRY = options({ ttl: optional(TTL) });
const ZONE = among('Europe/Berlin');
/** The identifier of an entry of a stream. */
const ENTRY = among('1-0');
/** An argument of a method that refuses all calls if the group does not exist. */
const ofGroup = (good: unknown): Kind => ({ good, takes: () => undefined });

const required = (kind: Kind): Kind => ({ ...kind, takes: (value) => value !== undefined && kind.takes(value) });
const COLLECTION: Kind = {
  good: 'c',
  takes: (value) => KEY.takes(value) === true && bytesOf(value as string) <= 128 && !(value as string).includes(':'),
};
const INDEXES: Kind = {
  good: ['field'],
  takes: (value) => value !== REVOKED && Array.isArray(value) && value.length === 0,
};
const ID: Kind = {
  good: 'id',
  takes: (value) => isText(value) && value !== '' && bytesOf(value) <= MAX_KEY_BYTES - 'c:'.length,
};
const isFields = (value: unknown): value is object =>
  isPlain(value) && Object.values(value as object).every((each) => each === undefined || isValue(each));
const FIELDS: Kind = { good: { field: 1 }, takes: isFields, fields: { field: optional(VALUE) } };
const DOCUMENT: Kind = {
  good: { field: 1, other: 2 },
  takes: (value) => isFields(value) && Object.values(value).some((each) => each !== undefined),
  fields: { field: optional(VALUE) },
};
/** Only what happens to the store is checked. */
const QUERY: Kind = {
  good: { field: 1 },
  takes: () => undefined,
  fields: Object.fromEntries(
    ['field', 'where', 'order', 'limit', 'scan'].map((name) => [name, { good: undefined, takes: () => undefined }]),
  ),
};

/** With a span of a minute, any step of at least 1 ms gives at most 100,000 steps. */
function isStep(n: number): boolean {
  return n >= 60_000 && Number.isFinite(n);
}

function update(): Uint8Array {
  const doc = new Y.Doc();
  doc.getText('text').insert(0, 'x');
  return Y.encodeStateAsUpdate(doc);
}

/** Operands that a method with this format takes, if their values are right. */
const OPERANDS: Readonly<Record<ShapeName, readonly unknown[]>> = {
  none: [],
  integer: [1],
  count: [1],
  number: [1],
  value: ['value'],
  fields: [{ field: 1 }],
  numbers: [[0.5]],
  text: [''],
  page: ['', '', 1],
  element: ['element'],
  bytes: [new Uint8Array()],
  update: [update()],
  entry: ['value'],
  names: ['element', 1],
  'integer at': [1, NOW],
  range: [1, 1],
  series: [1, 1, 1],
  'named value': ['element', 'value'],
  'named element': ['element', 'element'],
  'named integer': ['element', 1],
  'named number': ['element', 1],
  'named ttl': ['element', 1000],
  'named time': ['element', NOW + 1000],
};

/** A type without an entry below, as its schema and its model describe it. */
function derived(type: BuiltIn): Subject {
  const { writes, reads }: Methods = SCHEMA[type];
  const methods = Object.entries({ ...writes, ...reads }).map(([name, { takes = 'none', handleMethod = name }]) => [
    handleMethod,
    OPERANDS[takes].map((good): Kind => ({ good, takes: () => undefined })),
  ]);
  return {
    type,
    open: (store, key) => store.open<object>(type, key),
    fill(store, key) {
      const random = Random.seeded(store.dot);
      const before = store.dot;
      while (store.dot === before || store.type(key) !== type)
        onStoreOf(type).perform(store, key, subjectOf(type).draw(random));
    },
    methods: Object.fromEntries(methods) as Subject['methods'],
  };
}

export const SUBJECTS: Readonly<Record<string, Subject>> = {
  ...Object.fromEntries(TYPE_NAMES.map((type) => [type, derived(type)])),
  store: {
    type: 'counter',
    open: (store) => store.publicStore,
    fill: (store, key) => store.increment(key),
    methods: {
      ...Object.fromEntries(TYPE_NAMES.map((type) => [type, [KEY]])),
      increment: [KEY, optional(SAFE), EXPIRY],
      expire: [KEY, TTL],
      expireAt: [KEY, number(NOW + 1000, (n) => n >= 946_684_800_000)],
      persist: [KEY],
      ttl: [KEY],
      settings: [KEY],
      leases: [optional(TEXT)],
      counter: [KEY, options({ scale: optional(whole(2, 0, 9)) })],
      log: [KEY, options({ cap: optional(whole(3, 1, 1_000_000)) })],
      window: [KEY, options({ bucket: optional(whole(60_000, 1)), keep: optional(whole(3_600_000, 1)) })],
      bounded: [
        KEY,
        options({
          min: optional(whole(0, Number.MIN_SAFE_INTEGER, 0)),
          max: optional(whole(480, 0)),
          initial: optional(whole(0, 0, 480)),
        }),
      ],
      top: [KEY, options({ items: optional(whole(3, 1, 10_000)) })],
      open: [among(...(TYPE_NAMES as [string, ...string[]])), KEY, options({})],
      collection: [COLLECTION, options({ indexes: optional(INDEXES) })],
      transaction: [CALLED],
      delete: [KEY],
      type: [KEY],
      keys: [optional(TEXT), options({ after: optional(TEXT), limit: optional(LIMIT) })],
      totals: [
        optional({ good: '', takes: (value) => isText(value) && value.length <= 1024 }),
        options({ top: optional(whole(1, 0, 10_000)) }),
      ],
      lease: [
        { good: 'switch', takes: (value) => typeof value === 'string' && undefined },
        { good: 1000, takes: (value) => ['number', 'string'].includes(typeof value) && undefined },
      ],
      token: [],
      version: [KEY],
      snapshot: [],
      watch: [among(...(TYPE_NAMES as [string, ...string[]])), KEY, FUNCTION],
    },
  },
  counter: {
    type: 'counter',
    open: (store, key) => store.counter(key),
    fill: (store, key) => store.counter(key).increment(),
    methods: {
      increment: [optional(SAFE), EXPIRY],
      decrement: [optional(SAFE), EXPIRY],
      incrementUnits: [SAFE],
      value: [],
      reset: [],
      take: [],
      delete: [],
    },
  },
  'counter with a scale': {
    type: 'counter',
    open: (store, key) => store.counter(key, { scale: 2 }),
    fill: (store, key) => store.counter(key, { scale: 2 }).increment(),
    methods: {
      increment: [optional(number(1.25, (n) => Math.abs(n) < 10)), EXPIRY],
      decrement: [optional(number(1.25, (n) => Math.abs(n) < 10)), EXPIRY],
      incrementUnits: [SAFE],
      value: [],
      reset: [],
      take: [],
      delete: [],
    },
  },
  gauge: {
    type: 'gauge',
    open: (store, key) => store.gauge(key),
    fill: (store, key) => store.gauge(key).set(7),
    methods: { add: [SAFE], set: [SAFE], share: [], newShare: [], value: [] },
  },
  'share of a gauge': {
    type: 'gauge',
    open: (store, key) => store.gauge(key).newShare(),
    fill: (store, key) => store.gauge(key).set(7),
    methods: { add: [SAFE], set: [SAFE], close: [], end: [] },
  },
  register: {
    type: 'register',
    open: (store, key) => store.register(key),
    fill: (store, key) => store.register(key).set(7),
    methods: { set: [VALUE, EXPIRY], increment: [optional(SAFE)], get: [], values: [], delete: [] },
  },
  set: {
    type: 'set',
    open: (store, key) => store.set(key),
    fill: (store, key) => store.set(key).add('element'),
    methods: { add: [ELEMENT, EXPIRY], delete: [ELEMENT], has: [ELEMENT], values: [], size: [], clear: [] },
  },
  log: {
    type: 'log',
    open: (store, key) => store.log(key),
    fill: (store, key) => store.log(key).append('x'),
    methods: {
      append: [VALUE, options({ at: optional(AT), ttl: optional(TTL) })],
      last: [optional(COUNT)],
      since: [among(undefined, '')],
      raiseCap: [whole(500, 1, 1_000_000)],
      size: [],
      clear: [],
    },
  },
  window: {
    type: 'window',
    open: (store, key) => store.window(key, { bucket: 60_000 }),
    fill: (store, key) => store.window(key).add(1),
    methods: {
      add: [optional(SAFE), optional(AT), EXPIRY],
      addUnits: [SAFE, optional(AT)],
      // A period or a step that is shorter than the bucket of a minute is refused.
      sum: [
        number(1, (n) => Number.isFinite(n) && (n <= 0 || n >= 1)),
        number(1, (n) => Number.isFinite(n) && (n <= 1 || n > 60_000)),
      ],
      // `from` is 0, `to` and `step` a minute. Also refused: an end long before the start, and more than 100,000 steps.
      series: [
        number(0, (n) => (n > -6e9 && n <= 0) || (n >= 60_000 && n < 120_000)),
        number(60_000, (n) => (n > -60_000 && n <= 0) || (n >= 60_000 && n < 1e8)),
        number(60_000, isStep),
      ],
      recent: [number(60_000, (n) => n > -60_000 && n <= 6e9), number(60_000, isStep)],
      today: [ZONE],
      days: [ZONE, whole(1, 1, 1)],
      clear: [],
    },
  },
  bounded: {
    type: 'bounded',
    open: (store, key) => store.bounded(key, { min: 0, max: 480 }),
    fill: (store, key) => store.bounded(key, { min: 0, max: 480 }).increment(),
    methods: {
      increment: [optional(POSITIVE), EXPIRY],
      decrement: [optional(POSITIVE), EXPIRY],
      value: [],
      available: [],
      availableUp: [],
      transfer: [among('b'), POSITIVE],
      transferUp: [among('b'), POSITIVE],
      lost: [],
      recover: [POSITIVE],
      raiseMax: [SAFE],
      lowerMin: [whole(1, 480 - Number.MAX_SAFE_INTEGER)],
      recoverUp: [POSITIVE],
      delete: [],
      forceDelete: [],
    },
  },
  map: {
    type: 'map',
    open: (store, key) => store.map(key),
    fill: (store, key) => store.map(key).set('field', 'x'),
    methods: {
      set: [field('field'), VALUE, EXPIRY],
      increment: [field('sum'), optional(SAFE), EXPIRY],
      enable: [field('flag'), EXPIRY],
      disable: [ELEMENT],
      expire: [ELEMENT, TTL],
      expireAt: [ELEMENT, number(NOW + 1000, (n) => n >= 946_684_800_000)],
      persist: [ELEMENT],
      ttl: [ELEMENT],
      expiryTime: [ELEMENT],
      add: [field('set'), ELEMENT, EXPIRY],
      remove: [ELEMENT, ELEMENT],
      get: [ELEMENT],
      has: [ELEMENT],
      type: [ELEMENT],
      delete: [ELEMENT],
      fields: [],
      entries: [],
      value: [],
      size: [],
      clear: [],
      assign: [FIELDS, EXPIRY],
    },
  },
  collection: {
    type: 'map',
    open: (store) => store.collection('c'),
    fill: (store, key) => store.map(key).set('field', 'x'),
    methods: {
      policy: [],
      buildIndexes: [],
      configure: [required(options({ indexes: optional(INDEXES), unique: optional(INDEXES), ttl: optional(TTL) }))],
      get: [ID],
      stampOf: [ID],
      set: [ID, DOCUMENT, EXPIRY],
      add: [DOCUMENT, EXPIRY],
      newId: [],
      update: [ID, FIELDS, EXPIRY],
      delete: [ID],
      find: [QUERY],
      findUnique: [QUERY],
      count: [QUERY],
      take: [
        QUERY,
        options({
          set: FIELDS,
          atLeastOnce: optional({ good: true, takes: (value) => typeof value === 'boolean' }),
        }),
      ],
      explain: [QUERY],
      totals: [QUERY, options({ top: optional(whole(1, 0, 10_000)) })],
      watch: [QUERY, FUNCTION],
      follow: [QUERY, FUNCTION],
      keys: [
        optional(TEXT),
        options({ after: optional(TEXT), before: optional(TEXT), match: optional(TEXT), limit: optional(LIMIT) }),
      ],
    },
  },
  sorted: {
    type: 'sorted',
    open: (store, key) => store.sorted(key),
    fill: (store, key) => store.sorted(key).set('element', 1),
    methods: {
      set: [ELEMENT, SCORE, EXPIRY],
      increment: [ELEMENT, optional(SCORE), EXPIRY],
      setLimitScore: [ELEMENT, SCORE],
      redisScore: [ELEMENT, SCORE],
      delete: [ELEMENT],
      has: [ELEMENT],
      score: [ELEMENT],
      rank: [ELEMENT],
      top: [optional(COUNT)],
      range: [COUNT, COUNT],
      rangeByScore: [BOUND, BOUND, optional(COUNT)],
      count: [BOUND, BOUND],
      size: [],
      clear: [],
    },
  },
  stream: {
    type: 'stream',
    open: (store, key) => store.stream(key),
    fill: (store, key) => store.stream(key).append('value'),
    methods: {
      append: [VALUE, EXPIRY],
      add: [VALUE, options({ id: among(undefined) })],
      get: [ENTRY],
      last: [optional(COUNT)],
      since: [among(undefined, '')],
      size: [],
      delete: [ENTRY],
      trim: [COUNT],
      clear: [],
      group: [ELEMENT],
      groups: [],
      countConsumers: [],
      readAfter: [ENTRY],
      rankOf: [ENTRY, among(true, false)],
      history: [],
      setHistory: [ENTRY, ENTRY, COUNT],
    },
  },
  'group of a stream': {
    type: 'stream',
    open: (store, key) => store.stream(key).group('g'),
    fill: (store, key) => store.stream(key).group('g').startAfter(),
    methods: {
      startAfter: [optional(ENTRY), optional(COUNT)],
      exists: [],
      size: [],
      clear: [],
      read: [ofGroup('ann'), ofGroup(1)],
      acknowledge: [ENTRY],
      pending: [],
      pendingEntry: [ENTRY],
      assign: [ENTRY, ELEMENT, optional(FINITE), optional(COUNT)],
      consumers: [],
      countConsumers: [],
      pendingBounds: [],
      hasConsumer: [ELEMENT],
      noteConsumer: [ofGroup('ann')],
      setConsumer: [ELEMENT, FINITE, optional(FINITE)],
      progress: [],
    },
  },
  presence: {
    type: 'presence',
    open: (store, key) => store.presence(key),
    fill: (store, key) => store.presence(key).join('element'),
    methods: {
      join: [ELEMENT, optional(META), optional(SESSION)],
      leave: [ELEMENT, optional(SESSION)],
      newShare: [],
      has: [ELEMENT],
      get: [ELEMENT],
      count: [],
      members: [options({ limit: optional(LIMIT), after: optional(ELEMENT) })],
      page: [optional(ELEMENT), LIMIT],
      size: [],
      clear: [],
    },
  },
  'share of a presence': {
    type: 'presence',
    open: (store, key) => store.presence(key).newShare(),
    fill: (store, key) => store.presence(key).join('element'),
    methods: { join: [ELEMENT, META], leave: [ELEMENT], has: [ANYTHING], entries: [], close: [], end: [] },
  },
  doc: {
    type: 'doc',
    open: (store, key) => store.doc(key),
    fill: (store, key) => store.doc(key).transact((doc) => doc.getText('text').insert(0, 'x')),
    methods: {
      transact: [CALLED, EXPIRY],
      apply: [{ good: update(), takes: () => false }, EXPIRY],
      read: [CALLED],
      toJSON: [],
      // The encoding begins with a count, followed by a client and a clock for each; the rest is not read.
      update: [
        optional({
          good: new Uint8Array([0]),
          takes: (value) => ArrayBuffer.isView(value) && (value.byteLength === 0 || (value as Uint8Array)[0] === 1),
        }),
      ],
      observe: [FUNCTION],
      delete: [],
    },
  },
  unique: {
    type: 'unique',
    open: (store, key) => store.unique(key),
    fill: (store, key) => store.unique(key).add(String(store.dot)),
    methods: { add: [ELEMENT, EXPIRY], count: [], clear: [] },
  },
  quantiles: {
    type: 'quantiles',
    open: (store, key) => store.quantiles(key),
    fill: (store, key) => store.quantiles(key).add(1),
    methods: {
      add: [number(1, (n) => Math.abs(n) <= 1e15), optional(POSITIVE), EXPIRY],
      quantile: [SHARE],
      quantiles: [
        {
          good: [0.5],
          takes: (value) => value !== REVOKED && Array.isArray(value) && value.length === 0,
          items: SHARE,
        },
      ],
      summary: [],
      clear: [],
    },
  },
  top: {
    type: 'top',
    open: (store, key) => store.top(key),
    fill: (store, key) => store.top(key).add('element'),
    methods: { add: [TOP_ITEM, optional(POSITIVE), EXPIRY], largest: [optional(COUNT)], total: [], clear: [] },
  },
};
