/**
 * The table of the built-in data types and their methods. In messages, a *tag* identifies a type, a *code* identifies a
 * method, and the *operands* are the method's arguments. A node executes a method on a *handle*, the class with the API
 * of the type (`src/store/data-types/handles`).
 *
 * The protocol, the SDK and the console are all driven by this table. It contains only data, so that a client can
 * import it without the implementations of the types.
 *
 * Example: `counter.increment(5)` travels as the code 1, the key, and one integer.
 *
 * Tags and codes are unique and permanent, and their order means nothing. A new method takes any code that is unused
 * both here and in protocol/methods.ts, including its `ItemCode`; a test refuses a duplicate. Some tags are reserved:
 * 16 for the expiry of keys (expiry.ts), 12 for an earlier encoding of docs, and 64 to 255 for custom types.
 */
interface Method {
  /** The number of the method in messages. */
  readonly code: number;
  /**
   * The layout of the operands in messages (protocol/operands.ts); absent without operands. A layout is named after its
   * first use, and other methods share it: 'range' is any two numbers, and 'series' any three. A 'named' layout begins
   * with a name, such as a field: `map.increment(field, n)` takes 'named integer'.
   */
  readonly takes?: string;
  /** The method of the store's handle that executes it, if that has another name. */
  readonly handleMethod?: string;
  /** Set if the write adds no content, and so refuses `ttl` and `expireAt`. Implied by `effect: 'delete'`. */
  readonly noExpiry?: true;
  /** Replaces the last operand if the caller leaves it out. */
  readonly defaultOperand?: unknown;
  /** Names of the operands in error messages. By default, the layout (`takes`) provides them. */
  readonly operandNames?: readonly string[];
}

/** `effect` is the permission that a write requires. It defaults to 'write', but is mandatory without operands. */
type Write = Method & ({ readonly takes: string } | { readonly effect: 'write' | 'delete' });

interface Type {
  /** The number of the type in messages. */
  readonly tag: number;
  /** Whether each client session writes its own contribution (share), which is removed when the session ends. */
  readonly writesShares?: boolean;
  readonly writes: Readonly<Record<string, Write>>;
  readonly reads: Readonly<Record<string, Method>>;
  /** Maps each subscription method to the read that it runs again after a change. */
  readonly live: Readonly<Record<string, string>>;
}

const TYPES = {
  counter: {
    tag: 1,
    writes: {
      increment: { code: 1, takes: 'integer', handleMethod: 'incrementUnits' },
      reset: { code: 2, effect: 'write', noExpiry: true },
      take: { code: 28, effect: 'write', noExpiry: true },
      delete: { code: 14, effect: 'delete' },
    },
    reads: { value: { code: 32 } },
    live: { subscribe: 'value' },
  },
  gauge: {
    tag: 2,
    writesShares: true,
    writes: { add: { code: 3, takes: 'integer' }, set: { code: 4, takes: 'integer' } },
    reads: { value: { code: 33 } },
    live: { subscribe: 'value' },
  },
  register: {
    tag: 3,
    writes: {
      set: { code: 5, takes: 'value' },
      increment: { code: 76, takes: 'integer', defaultOperand: 1 },
      delete: { code: 15, effect: 'delete' },
    },
    reads: { get: { code: 34 }, values: { code: 35 } },
    live: { subscribe: 'get' },
  },
  set: {
    tag: 4,
    writes: {
      add: { code: 6, takes: 'element' },
      delete: { code: 7, takes: 'element', noExpiry: true },
      clear: { code: 8, effect: 'delete' },
    },
    reads: { has: { code: 36, takes: 'element' }, values: { code: 37 }, size: { code: 38 } },
    live: { subscribe: 'values', subscribeSize: 'size' },
  },
  log: {
    tag: 5,
    writes: {
      append: { code: 9, takes: 'entry' },
      clear: { code: 10, effect: 'delete' },
      raiseCap: { code: 23, takes: 'count', operandNames: ['cap'], noExpiry: true },
    },
    reads: {
      last: { code: 39, takes: 'count', defaultOperand: 10 },
      since: { code: 40, takes: 'text', operandNames: ['cursor'] },
      size: { code: 41 },
    },
    live: { subscribe: 'last' },
  },
  window: {
    tag: 6,
    writes: { add: { code: 11, takes: 'integer at', handleMethod: 'addUnits' }, clear: { code: 13, effect: 'delete' } },
    reads: {
      sum: { code: 42, takes: 'range' },
      series: { code: 43, takes: 'series' },
      today: { code: 45, takes: 'text', operandNames: ['timeZone'] },
      days: { code: 46, takes: 'named integer', operandNames: ['timeZone', 'count'] },
      recent: { code: 47, takes: 'range', operandNames: ['span', 'step'] },
    },
    live: { subscribe: 'recent', subscribeToday: 'today' },
  },
  flag: {
    tag: 7,
    writes: { enable: { code: 70, effect: 'write' }, disable: { code: 71, effect: 'write', noExpiry: true } },
    reads: { enabled: { code: 72 } },
    live: { subscribe: 'enabled' },
  },
  map: {
    tag: 8,
    writes: {
      set: { code: 80, takes: 'named value' },
      increment: { code: 81, takes: 'named integer', defaultOperand: 1 },
      enable: { code: 82, takes: 'element' },
      disable: { code: 83, takes: 'element', noExpiry: true },
      add: { code: 84, takes: 'named element' },
      remove: { code: 85, takes: 'named element', noExpiry: true },
      delete: { code: 86, takes: 'element', noExpiry: true },
      clear: { code: 87, effect: 'delete' },
      assign: { code: 88, takes: 'fields', operandNames: ['fields'] },
      expire: { code: 108, takes: 'named ttl', operandNames: ['an element or field', 'ms'], noExpiry: true },
      expireAt: { code: 109, takes: 'named time', operandNames: ['an element or field', 'time'], noExpiry: true },
      persist: { code: 110, takes: 'element', noExpiry: true },
    },
    reads: {
      get: { code: 89, takes: 'element' },
      has: { code: 90, takes: 'element' },
      type: { code: 91, takes: 'element' },
      fields: { code: 92 },
      entries: { code: 93 },
      size: { code: 95 },
      ttl: { code: 111, takes: 'element' },
      expiryTime: { code: 123, takes: 'element' },
    },
    live: { subscribe: 'entries', subscribeField: 'get' },
  },
  sorted: {
    tag: 9,
    writes: {
      set: { code: 96, takes: 'named number', operandNames: ['an element or field', 'score'] },
      increment: { code: 97, takes: 'named number', defaultOperand: 1 },
      delete: { code: 98, takes: 'element', noExpiry: true },
      clear: { code: 99, effect: 'delete' },
    },
    reads: {
      score: { code: 100, takes: 'element' },
      has: { code: 101, takes: 'element' },
      rank: { code: 102, takes: 'element' },
      top: { code: 103, takes: 'count', defaultOperand: 10 },
      range: { code: 104, takes: 'range' },
      rangeByScore: {
        code: 105,
        takes: 'series',
        // Number.MAX_SAFE_INTEGER: no limit.
        defaultOperand: 9_007_199_254_740_991,
        operandNames: ['from', 'to', 'limit'],
      },
      count: { code: 106, takes: 'range' },
      size: { code: 107 },
    },
    live: { subscribe: 'top', subscribeRank: 'rank' },
  },
  bounded: {
    tag: 10,
    writes: {
      increment: { code: 112, takes: 'integer', defaultOperand: 1 },
      decrement: { code: 113, takes: 'integer', defaultOperand: 1 },
      transfer: { code: 114, takes: 'named integer', operandNames: ['node', 'n'], noExpiry: true },
      transferUp: { code: 115, takes: 'named integer', operandNames: ['node', 'n'], noExpiry: true },
      recover: { code: 116, takes: 'integer', noExpiry: true },
      recoverUp: { code: 117, takes: 'integer', noExpiry: true },
      raiseMax: { code: 124, takes: 'integer', operandNames: ['max'], noExpiry: true },
      lowerMin: { code: 125, takes: 'integer', operandNames: ['min'], noExpiry: true },
      delete: { code: 122, effect: 'delete' },
      forceDelete: { code: 126, effect: 'delete' },
    },
    reads: { value: { code: 118 }, available: { code: 119 }, availableUp: { code: 120 }, lost: { code: 121 } },
    live: { subscribe: 'value', subscribeAvailable: 'available', subscribeAvailableUp: 'availableUp' },
  },
  presence: {
    tag: 11,
    writesShares: true,
    writes: { join: { code: 128, takes: 'named value', defaultOperand: {} }, leave: { code: 129, takes: 'element' } },
    reads: {
      count: { code: 130 },
      has: { code: 131, takes: 'element' },
      get: { code: 132, takes: 'element' },
      members: { code: 133, takes: 'names', handleMethod: 'page' },
    },
    live: { subscribe: 'members', subscribeCount: 'count' },
  },
  doc: {
    tag: 20,
    writes: {
      apply: { code: 144, takes: 'update', operandNames: ['update'] },
      delete: { code: 147, effect: 'delete' },
    },
    reads: {
      json: { code: 145, handleMethod: 'toJson' },
      update: { code: 146, takes: 'bytes', operandNames: ['stateVector'] },
    },
    live: { subscribe: 'json' },
  },
  unique: {
    tag: 13,
    writes: { add: { code: 160, takes: 'element' }, clear: { code: 161, effect: 'delete' } },
    reads: { count: { code: 168 } },
    live: { subscribe: 'count' },
  },
  quantiles: {
    tag: 14,
    writes: {
      add: { code: 176, takes: 'range', defaultOperand: 1, operandNames: ['value', 'n'] },
      clear: { code: 177, effect: 'delete' },
    },
    reads: {
      quantile: { code: 184, takes: 'number', operandNames: ['share'] },
      quantiles: { code: 185, takes: 'numbers', operandNames: ['shares'] },
      summary: { code: 186 },
    },
    live: { subscribe: 'quantiles' },
  },
  top: {
    tag: 15,
    writes: { add: { code: 192, takes: 'named integer', defaultOperand: 1 }, clear: { code: 193, effect: 'delete' } },
    reads: { largest: { code: 200, takes: 'count', defaultOperand: 10 }, total: { code: 201 } },
    live: { subscribe: 'largest' },
  },
  peak: {
    tag: 17,
    writes: { report: { code: 73, takes: 'integer' }, clear: { code: 74, effect: 'delete' } },
    reads: { value: { code: 75 } },
    live: { subscribe: 'value' },
  },
  list: {
    tag: 18,
    writes: {
      append: { code: 148, takes: 'value' },
      prepend: { code: 149, takes: 'value' },
      insertBefore: { code: 150, takes: 'named value' },
      insertAfter: { code: 151, takes: 'named value' },
      set: { code: 152, takes: 'named value' },
      delete: { code: 153, takes: 'element', noExpiry: true },
      clear: { code: 154, effect: 'delete' },
    },
    reads: {
      get: { code: 155, takes: 'element' },
      values: { code: 156 },
      range: { code: 157, takes: 'range' },
      size: { code: 158 },
    },
    live: { subscribe: 'values' },
  },
  stream: {
    tag: 19,
    writes: {
      append: { code: 159, takes: 'value' },
      trim: { code: 162, takes: 'count', noExpiry: true },
      delete: { code: 163, takes: 'element', noExpiry: true },
      clear: { code: 164, effect: 'delete' },
    },
    reads: {
      get: { code: 165, takes: 'element' },
      since: { code: 170, takes: 'text', operandNames: ['cursor'] },
      last: { code: 167, takes: 'count', defaultOperand: 10 },
      size: { code: 169 },
    },
    live: { subscribe: 'last' },
  },
} as const;

/** Does not compile if a method lacks a part of its declaration. */
type Checked<Types extends Readonly<Record<string, Type>>> = Types;

export type Schema = Checked<typeof TYPES>;

export const SCHEMA: Schema = TYPES;

/** The name of a built-in type. */
export type BuiltIn = keyof Schema;

export const TYPE_NAMES: readonly BuiltIn[] = Object.keys(SCHEMA) as BuiltIn[];
