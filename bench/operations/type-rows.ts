/** The methods of the data types. Each entry yields its rows for the SDK, for an embedded store and for HTTP. */
import * as Y from 'yjs';
import { type BuiltIn, SCHEMA } from '../../src/crdt/schema.js';
import { concernsElement, KINDS, namesOf } from '../../src/node/frontends/rest/operand-kinds.js';
import { RESOURCES } from '../../src/node/frontends/rest/resources.js';
import type { Method } from '../../src/protocol/methods.js';
import type { Cost, Row } from './row.js';
import { SETTINGS, type World } from './world.js';

/** An operand, or a function that returns it for a call. */
type Entry = readonly [cost: Cost, ...operands: unknown[]] | readonly [cost: Cost, notTimed: { because: string }];

const member = (i: number): string => `m${i}`;
const entry = (i: number): string => `1-${i}`;
const item = (i: number, { store }: World): string => store.list('list').range(i, i + 1)[0].id;
const ago = (ms: number) => (): number => Date.now() - ms;
const nearEnd = (_: number, { size }: World): number => size - 10;
const end = (_: number, { size }: World): number => size;
const OF_A_CLUSTER = { because: 'it needs a second node' };

function update(): Uint8Array {
  const doc = new Y.Doc();
  doc.getText('body').insert(0, 'x');
  return Y.encodeStateAsUpdate(doc);
}

/** The first write of a type also serves to time its subscriptions. */
const METHODS: { readonly [Type in BuiltIn]: Readonly<Record<string, Entry>> } = {
  counter: { increment: ['1', 1], reset: ['1'], take: ['1'], delete: ['1'], value: ['1'], subscribe: ['1'] },
  gauge: { add: ['1', 1], set: ['1', 1], value: ['1'], subscribe: ['1'] },
  register: {
    set: ['k', member],
    increment: ['1', { because: 'it needs a number, which has no size' }],
    delete: ['1'],
    get: ['n'],
    values: ['n'],
    subscribe: ['n'],
  },
  flag: { enable: ['1'], disable: ['1'], enabled: ['1'], subscribe: ['1'] },
  peak: { report: ['1', (i) => i + 2], clear: ['1'], value: ['1'], subscribe: ['1'] },
  bounded: {
    increment: ['1', 1],
    decrement: ['1', 1],
    transfer: ['1', OF_A_CLUSTER],
    transferUp: ['1', OF_A_CLUSTER],
    recover: ['1', OF_A_CLUSTER],
    recoverUp: ['1', OF_A_CLUSTER],
    raiseMax: ['1', { because: 'it changes the settings of its key' }],
    lowerMin: ['1', { because: 'it changes the settings of its key' }],
    delete: ['1'],
    forceDelete: ['1', OF_A_CLUSTER],
    value: ['1'],
    available: ['1'],
    availableUp: ['1'],
    lost: ['1'],
    subscribe: ['1'],
    subscribeAvailable: ['1'],
    subscribeAvailableUp: ['1'],
  },
  set: {
    add: ['1', (i) => `new${i}`],
    delete: ['1', member],
    clear: ['n'],
    has: ['1', member],
    values: ['n'],
    size: ['1'],
    subscribe: ['n'],
    subscribeSize: ['1'],
  },
  map: {
    set: ['1', member, 'x'],
    increment: ['1', 'count', 1],
    enable: ['1', 'on'],
    disable: ['1', 'on'],
    add: ['1', 'tags', member],
    remove: ['1', 'tags', member],
    delete: ['1', member],
    clear: ['n'],
    assign: ['k', { a: 1, b: 2 }],
    expire: ['log n', member, 60_000],
    expireAt: ['log n', member, ago(-60_000)],
    persist: ['log n', member],
    get: ['1', member],
    has: ['1', member],
    type: ['1', member],
    fields: ['n log n'],
    entries: ['n log n'],
    size: ['1'],
    ttl: ['1', member],
    expiryTime: ['1', member],
    subscribe: ['n'],
    subscribeField: ['1', 'm0'],
  },
  sorted: {
    set: ['log n', member, 1e6],
    increment: ['log n', member, 1],
    delete: ['log n', member],
    clear: ['n'],
    score: ['1', member],
    has: ['1', member],
    rank: ['log n', member],
    top: ['log n + k', 10],
    range: ['log n + k', nearEnd, end],
    rangeByScore: ['log n + k', 5, 1e6, 10],
    count: ['log n', 5, 1e6],
    size: ['1'],
    subscribe: ['log n + k'],
    subscribeRank: ['log n', 'm0'],
  },
  list: {
    append: ['log n', 'x'],
    prepend: ['log n', 'x'],
    insertBefore: ['log n', item, 'x'],
    insertAfter: ['log n', item, 'x'],
    set: ['1', item, 'x'],
    delete: ['log n', item],
    clear: ['n'],
    get: ['1', item],
    values: ['n'],
    range: ['log n + k', nearEnd, end],
    size: ['1'],
    subscribe: ['n'],
  },
  stream: {
    append: ['log n', 'x'],
    trim: ['k log n', (i, { size }) => size - 1 - i],
    delete: ['log n', entry],
    clear: ['n'],
    get: ['1', entry],
    since: ['log n + k', { because: 'its pages have a fixed size' }],
    last: ['log n + k', 10],
    size: ['1'],
    subscribe: ['log n + k'],
  },
  log: {
    append: ['1', 'x'],
    clear: ['n'],
    raiseCap: ['1', SETTINGS.log.cap],
    last: ['k', 10],
    since: ['log n + k', { because: 'its pages have a fixed size' }],
    size: ['1'],
    subscribe: ['k'],
  },
  window: {
    add: ['1', 1],
    clear: ['n'],
    sum: ['n', ago(3_600_000), ago(0)],
    series: ['n', ago(600_000), ago(0), 60_000],
    today: ['n', 'UTC'],
    days: ['n', 'UTC', 1],
    recent: ['n', 600_000, 60_000],
    subscribe: ['n', 600_000, 60_000],
    subscribeToday: ['n', 'UTC'],
  },
  presence: {
    join: ['log n', (i) => `new${i}`, {}],
    leave: ['log n', (i) => `new${i}`],
    count: ['1'],
    has: ['1', member],
    get: ['1', member],
    members: ['n'],
    subscribe: ['n'],
    subscribeCount: ['1'],
  },
  doc: { apply: ['n', update], delete: ['n'], json: ['n'], update: ['n'], subscribe: ['n'] },
  unique: { add: ['1', (i) => `new${i}`], clear: ['1'], count: ['1'], subscribe: ['1'] },
  quantiles: {
    add: ['1', 5],
    clear: ['1'],
    quantile: ['1', 0.5],
    quantiles: ['k', [0.5]],
    summary: ['1'],
    subscribe: ['k', [0.5]],
  },
  top: { add: ['1', member, 1], clear: ['1'], largest: ['k', 10], total: ['1'], subscribe: ['k'] },
};

/** An embedded store names these methods differently, or lacks them. */
const EMBEDDED_NAMES: Readonly<Record<string, string>> = { 'doc.json': 'toJSON' };

function rowsOf(type: BuiltIn, name: string, [cost, ...given]: Entry): Row[] {
  const { writes, reads, live, writesShares } = SCHEMA[type];
  const row = { group: type, name, cost, uses: [type], covers: [`${type}.${name}`] };
  if (given[0]?.because !== undefined) return [{ ...row, via: 'sdk', run: given[0].because }];
  const operands = (world: World, i: number): unknown[] =>
    given.map((one) => (typeof one === 'function' ? one(i, world) : one));
  const handle = (source: object): object => source[type](type, SETTINGS[type]);
  if (name in live) {
    const [write] = rowsOf(type, ...Object.entries(METHODS[type])[0]);
    // A client's write is confirmed once its own subscriptions have got it.
    const around = (world: World): Promise<() => void> =>
      new Promise((resolve) => {
        const unsubscribe = handle(world.db)[name](() => resolve(unsubscribe), ...operands(world, 0));
      });
    return [{ ...row, via: 'sdk', around, run: write.run }];
  }
  const embeddedName = EMBEDDED_NAMES[`${type}.${name}`] ?? name;
  const rows: Row[] = [
    { ...row, via: 'sdk', run: (world, i) => handle(world.db)[name](...operands(world, i)) },
    { ...row, via: 'embedded', run: (world, i) => handle(world.store)[embeddedName](...operands(world, i)) },
  ];
  // HTTP has no connection that could hold a share.
  if (name in writes && writesShares === true) return rows;
  return rows.concat(httpRows(type, row, name in writes, writes[name] ?? reads[name], operands));
}

/** A method is called by its name, and also by a verb if it has one. */
function httpRows(
  type: BuiltIn,
  row: Omit<Row, 'via' | 'run'>,
  isWrite: boolean,
  method: Method,
  operands: (world: World, i: number) => unknown[],
): Row[] {
  const { name } = row;
  const resource = RESOURCES[type];
  const hasElement = resource.element !== undefined && concernsElement(method);
  const ownVerb = Object.entries(hasElement ? resource.element : resource.key).find(([, one]) => one === name)?.[0];
  const route = `/v1/${resource.path}/{key}${hasElement ? '/{element}' : ''}`;
  const request = (verb: string, world: World, i: number): Promise<Response> => {
    const all = operands(world, i);
    const path = route.replace('{key}', type).replace('{element}', encodeURIComponent(String(all[0])));
    const [first, ...further] = all.slice(hasElement ? 1 : 0);
    const named = Object.fromEntries(
      further.map((one, at) => [namesOf(method)[all.length - further.length + at], one]),
    );
    const query = new URLSearchParams({ ...SETTINGS[type], ...(!isWrite && { [name]: first ?? '', ...named }) });
    const address = `${path}?${`${query}`.replace(/=(?=&|$)/g, '')}`;
    if (verb === 'GET' || verb === 'DELETE') return world.http(verb, address, undefined, {}, /* no expiry */ 404);
    if (KINDS[method.takes ?? 'none'][0] === 'bytes')
      return world.http(verb, address, first, { 'content-type': 'application/octet-stream' });
    return world.http(verb, address, JSON.stringify(verb === 'PUT' ? first : { [name]: first ?? true, ...named }));
  };
  const verbs = new Set([isWrite ? 'POST' : 'GET', ...(ownVerb === undefined ? [] : [ownVerb])]);
  return Array.from(verbs, (verb) => ({
    ...row,
    via: 'http',
    covers: [`${verb} ${route}`],
    run: (world, i) => request(verb, world, i),
  }));
}

export const TYPE_ROWS: readonly Row[] = Object.entries(METHODS).flatMap(([type, methods]) =>
  Object.entries(methods).flatMap(([name, one]) => rowsOf(type as BuiltIn, name, one)),
);
