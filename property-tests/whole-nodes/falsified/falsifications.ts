/** The wrong results that the check of each workload must reject. */
import { CREDIT, type Plan } from '../plan.js';
import type { Call, Forgery } from './forger.js';

/** `start` and `end` are for the calls that a workload makes only while it starts, or in its check. */
export type Moment = 'start' | 'before faults' | 'after faults' | 'end';

export interface Falsification extends Forgery {
  readonly what: string;
  /** The checks that may find it. */
  readonly check: RegExp;
  /** By default, it is tried before and after the faults. */
  readonly at?: Moment;
}

/** Accepts any chain of calls, and does nothing. */
const NOTHING: object = new Proxy(() => undefined, { get: () => NOTHING, apply: () => NOTHING });

function lose({ text, args, loseDuplicates }: Call): unknown {
  loseDuplicates();
  if (text === 'db.transaction') args[0](NOTHING);
  return text.startsWith('db') ? Promise.resolve() : undefined;
}

function double({ text, args, options, run, spare }: Call): unknown {
  const result = run(...args);
  const { id, scope, ...anonymous } = options;
  const again = id === undefined && scope === undefined ? run(...args) : run(...args.slice(0, -1), anonymous);
  if (text.startsWith('db')) again.catch(spare);
  return result;
}

function withTtl(ttl: number | undefined): Forgery['by'] {
  return ({ args, run }) => run(...args.slice(0, -1), { ...args.at(-1), ttl });
}

/** Leaves the amount for the next caller. */
async function takeWithoutRemoving({ target, spare }: Call): Promise<number> {
  const amount = await target.value();
  if (amount === 0) spare();
  return amount;
}

/** Turns a refusal into a success. */
function winDespite(code: string, instead: (call: Call) => unknown = () => undefined): Forgery['by'] {
  return (call) =>
    call.run(...call.args).then(call.spare, (error) => {
      if (error.code === code) return instead(call);
      call.spare();
      throw error;
    });
}

async function* showDeletedRows({ args, run }: Call): AsyncGenerator {
  const rows = new Map<string, unknown>();
  for await (const { changes } of run(...args)) {
    for (const change of changes) if (change.deleted !== true) rows.set(change.key, change);
    yield { changes: [...rows.values()], reset: true };
  }
}

/** Answers with the last ID again. */
async function repeatId({ run }: Call): Promise<unknown> {
  const [last] = await run('GET {q}ids');
  return [Number(String(last))];
}

const hasId =
  (pattern: RegExp) =>
  ({ options }: Call): boolean =>
    pattern.test(options.id ?? '');
const hasNoId = ({ options }: Call): boolean => (options.id ?? options.transaction) === undefined;
const hasTtl =
  (isLong: boolean) =>
  (call: Call): boolean =>
    hasNoId(call) && call.options.ttl > 60_000 === isLong;

/** A write that is answered but never executed, and one that is executed twice. */
function amounts(what: string, check: RegExp, match: Omit<Falsification, 'what' | 'check' | 'by'>): Falsification[] {
  return [
    { what: `${what} is lost`, check, ...match, by: lose },
    { what: `${what} is doubled`, check, ...match, by: double },
  ];
}

const TRANSACTION = /^db.transaction/;

export const FALSIFICATIONS: Readonly<Record<string, readonly Falsification[]>> = {
  calls: [
    ...amounts('a call', /lost|durable|doubled/, { of: TRANSACTION, if: hasNoId }),
    { what: 'a call ends early', check: /documents/, of: /^tx.collection.set/, if: hasTtl(true), by: withTtl(20) },
    { what: 'a call never ends', check: /documents/, of: /^tx.collection.set/, if: hasTtl(false), by: withTtl(1e9) },
    { what: 'a member returns', check: /presence/, of: /^db.presence.leave/, by: lose },
    { what: 'an amount is taken twice', check: /taken/, of: /^db.counter.take/, by: takeWithoutRemoving },
  ],
  lives: [
    ...amounts('an event', /lost|doubled/, {
      of: TRANSACTION,
      if: hasId(/^call/),
    }),
    { what: 'a deleted key returns', check: /lives/, of: /^db.delete/, by: lose },
    { what: 'a retried write is lost', check: /kept/, of: TRANSACTION, if: hasId(/agent/), by: lose },
    { what: 'a session ends early', check: /kept/, of: /^db.collection.update sessions/, by: withTtl(2_000) },
    {
      what: 'an agent never ends',
      check: /kept/,
      of: /^tx.collection.set agents/,
      by: withTtl(undefined),
      repeats: true,
    },
    { what: 'the trunk is lost', check: /tally/, of: TRANSACTION, by: lose, at: 'start' },
  ],
  billing: [
    ...amounts('a booking', /billed/, { of: TRANSACTION, if: ({ options }) => options.timeout !== undefined }),
    ...amounts("a job's charge", /billed/, { of: /^db.counter.increment/ }),
    { what: 'an amount is taken twice', check: /billed/, of: /^db.counter.take/, by: takeWithoutRemoving },
  ],
  embedded: [
    ...amounts('a write', /lost|doubled|empty/, { of: /^store.transaction/ }),
    { what: 'a deleted key returns', check: /returned/, of: /^store.register.delete/, by: lose, repeats: true },
  ],
  everyType: amounts('an event', /once/, { of: TRANSACTION }),
  totals: amounts('an increment', /total/, { of: /^db.counter.increment/ }),
  live: [
    {
      what: 'an increment is lost on its way to a subscriber',
      check: /subscription/,
      of: /^db.counter.subscribe/,
      by: ({ args, run }) => run((value: number) => args[0](value - 1)),
      at: 'start',
    },
    { what: 'a deleted key returns', check: /prefix/, of: /^db.changes/, by: showDeletedRows, at: 'start' },
  ],
  gauges: amounts('a share', /gauge/, { of: /^db.gauge.add present/, at: 'start' }),
  visitors: [{ what: 'a share never ends', check: /goodbye/, of: /^db.close/, by: lose }],
  stock: [
    ...amounts('a sale', /oversold|balance/, { of: /^db.bounded.decrement/, at: 'start' }),
    {
      what: 'a sold item is sold again',
      check: /oversold|balance/,
      of: /^db.bounded.decrement/,
      by: winDespite('INSUFFICIENT_RIGHTS'),
      at: 'end',
    },
  ],
  sellable: [
    ...amounts('a deposit', /oversold|balance/, { of: /^db.bounded.increment balance/ }),
    ...amounts('a debit', /oversold|balance/, { of: /^db.bounded.decrement balance/ }),
  ],
  queues: [
    { what: 'a job is lost', check: /lost|durable/, of: /^redis SADD/, by: async () => [1] },
    { what: 'an ID is given out twice', check: /granted/, of: /^redis INCR/, by: repeatId },
    // Later, it could not be told from an increment whose answer was lost.
    {
      what: 'an increment is doubled',
      at: 'start',
      check: /jobs/,
      of: /^redis INCR/,
      by: ({ args, run }) => run(args[0], args[0]),
    },
    {
      what: 'a second caller gets a lock',
      check: /granted/,
      of: /^redis SET .* NX/,
      by: ({ args, run, spare }) => run(...args).then((replies) => (replies[0] === null ? ['OK'] : (spare(), replies))),
    },
  ],
  filler: [{ what: 'an invoice is lost', check: /lost/, of: /^db.register.set open/, by: lose, at: 'start' }],
  service: [
    {
      what: 'a write is refused',
      check: /serves/,
      of: /^db.counter.increment/,
      by: () => Promise.reject(Object.assign(new Error('forged'), { name: 'MerganserError', code: 'NOT_READY' })),
    },
  ],
  renewals: [
    ...amounts('a renewal', /renewed/, { of: /^store.counter.increment {eu-1}/ }),
    { what: 'a key ends early', check: /renewed/, of: /^store.counter.increment {eu-1}/, by: withTtl(20) },
    {
      what: 'a key never ends',
      check: /renewed/,
      of: /^store.counter.increment {eu-1}/,
      by: withTtl(undefined),
      repeats: true,
      at: 'start',
    },
  ],
  admissions: [
    {
      what: 'a deleted call returns',
      check: /returned/,
      of: /^db.collection.delete/,
      by: async () => true,
      // Only an admitted call can return.
      repeats: true,
    },
  ],
  credit: [
    ...amounts('a debit', /oversold|balance/, { of: /^db.bounded.decrement/, at: 'start' }),
    ...amounts('an embedded debit', /oversold|balance/, { of: /^store.bounded.decrement credit\/{eu-1}/ }),
  ],
  deadAgents: amounts('a share', /gauge/, { of: /^db.gauge.add/, at: 'end' }),
  deletions: [
    ...amounts('an increment', /deletions/, {
      of: /^store.counter.increment .*limiter/,
      if: (call) => !call.options.ttl,
      at: 'end',
    }),
    { what: 'a key never ends', check: /deletions/, of: /^store.counter.increment/, by: withTtl(undefined), at: 'end' },
    { what: 'a key ends early', check: /deletions/, of: /^store.counter.increment/, by: withTtl(5_000), at: 'end' },
    { what: 'a deleted key returns', check: /deletions/, of: /^store.delete .*limiter/, by: lose, at: 'end' },
  ],
  erasures: [
    ...amounts('a booking', /erasures/, { of: TRANSACTION }),
    {
      what: 'an erased key returns',
      check: /erasures/,
      of: /^node.backup/,
      by: ({ target, run }) => (target.store.counter('{erasures}acme/calls').increment(), run()),
      at: 'end',
    },
  ],
  invoices: amounts('a call', /invoiced/, { of: /^db.counter.increment/ }),
  // In some worlds, its agents begin only with the first fault.
  winners: [
    ...amounts('a deposit', /winner/, { of: TRANSACTION, if: hasId(/^deposit/) }),
    { what: 'a link is lost', check: /winner/, of: TRANSACTION, if: hasId(/^link/), by: lose },
    {
      what: 'a second compare-and-set wins',
      check: /winner/,
      of: TRANSACTION,
      if: hasId(/^link/),
      by: winDespite('VERSION_CHANGED', ({ args, run }) => run(args[0])),
    },
    {
      what: 'an address is given out twice',
      check: /winner/,
      of: /^db.collection.set/,
      by: winDespite('UNIQUE_VIOLATION'),
    },
    { what: 'an amount is taken twice', check: /winner/, of: /^db.counter.take/, by: takeWithoutRemoving },
  ].map((one) => ({ ...one, at: 'after faults' })),
};

/** Together, they give nearly every excuse its occasion. */
export const ALL_FAULTS = ['ballast', 'eviction', 'kill'];

/** What a workload needs beyond two regions with a node each. */
export const PLANS: Readonly<Record<string, Partial<Plan>>> = {
  credit: { ...CREDIT, nodes: 3, faults: ['reboot'] },
  // A full node would rightly let the keys lapse.
  renewals: { faults: ['region cut', 'kill'] },
  // After the eviction of one of two, both take the same deposits, which would explain any small difference.
  winners: { hasDisks: false, faults: ['kill'] },
  everyType: { faults: ALL_FAULTS },
  invoices: { faults: ALL_FAULTS },
  erasures: { faults: ['kill'] },
  filler: { roomBytes: 4e6, faults: ['kill'] },
};
