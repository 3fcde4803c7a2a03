/**
 * Every public method refuses an option that it does not have. The methods and the places of their options are read from the classes, so
 * the test covers new methods without being changed.
 */
import { expect, it } from 'vitest';
import { connect } from '../src/client/index.js';
import { TYPE_NAMES } from '../src/crdt/schema.js';
import { createNode, DelayedLink } from '../src/node/index.js';
import { aClient, aNode, urlOf } from './node/nodes.js';

type Callable = (...operands: readonly unknown[]) => unknown;

/** Methods of the engine, and those that are protected. `toJSON` is called by JSON.stringify, with a key. */
const INTERNAL =
  /InSteps$|^(list|lazy)[A-Z]|^(constructor|clearExcept|sample|forEachCell|deliver|late|settled|countPending|deleteConsumer|toJSON|start|newShare|page|incrementUnits|addUnits|isLive|expiring|readableCell|writableCell|elementCell|writableElementCell|removeElement|mergedContainer|sortedIndex|cellsIn|nameAt|valueIn|writeValue|newUniqueNumber|readAfter|history|setHistory|setLimitScore|redisScore|rankOf|countConsumers|hasConsumer|countBefore|rangeOf|valuesOf|removeCell|nextEntries|removeRange|writeTrace|observeShared|handle|promised|keyOf|write|document|dependentCalls|tooLarge)$/;

function methodsOf(object: object): Map<string, Callable> {
  const methods = new Map<string, Callable>();
  for (let from = object; from !== Object.prototype; from = Object.getPrototypeOf(from) as object)
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(from)))
      if (typeof value === 'function' && !INTERNAL.test(name) && !methods.has(name))
        methods.set(name, value as Callable);
  return methods;
}

const listener = (): void => undefined;
/** Operands by the name of their parameter; all others are texts. */
const OPERANDS: Readonly<Record<string, unknown>> = { type: 'register', listener, n: 1 };
/** The first operands of the SDK's methods, by their names. The SDK makes or wraps them, which hides their parameters. */
const SDK_OPERANDS: readonly [name: RegExp, ...operands: unknown[]][] = [
  [/^(subscribe|watch$)/, listener],
  [/^open$/, 'register'],
  [/^on$/, 'error', listener],
];
const COLLECTION_OPERANDS: typeof SDK_OPERANDS = [
  [/^(set|update)$/, 'k', { a: 1 }],
  [/^(add|find|findUnique|take|count|totals|explain|configure)$/, {}],
  [/^keys$/, 'k', {}],
  [/^watch$/, {}, listener],
  [/^subscribe$/, listener, {}],
];

/** The arguments of a method before its options, which are its last parameter. */
function operandsFor(object: object, method: Callable, methodName: string): unknown[] {
  const list = /\((?<list>.*?)\) \{/s.exec(method.toString())?.groups?.list ?? '';
  if (!/\.{3}(given|args)$/.test(list)) {
    const names = list.split(',').map((parameter) => /\w*/.exec(parameter.trim())?.[0] ?? '');
    return names.slice(0, -1).map((name) => OPERANDS[name] ?? 'k');
  }
  if (methodName.endsWith('crement') && method.length === 2) return [1];
  const table = 'explain' in object ? [...COLLECTION_OPERANDS, ...SDK_OPERANDS] : SDK_OPERANDS;
  const [, ...first] = table.find(([name]) => name.test(methodName)) ?? [];
  return Array.from({ length: method.length - 1 }, (_, i) => first[i] ?? 'k');
}

/** Arguments in the place of the options, and the beginning of the error for them. */
interface Mistake {
  readonly options: readonly object[];
  readonly error: string;
}

const UNKNOWN_OPTION = { options: [{ consistency: 1 }], error: 'BAD_ARGUMENT there is no option "consistency"' };
const SECOND_OPTIONS = { options: [{}, { durable: 1 }], error: 'BAD_ARGUMENT one argument too many' };

/** The message with which the method refuses the mistake. */
async function refusal(
  object: object,
  method: Callable,
  name = '',
  mistake: Mistake = UNKNOWN_OPTION,
): Promise<string> {
  try {
    await method.call(object, ...operandsFor(object, method, name), ...mistake.options);
    return 'none';
  } catch (error) {
    const { code, message } = error as { code?: string; message: string };
    return `${code} ${message}`;
  }
}

async function accepting(object: object, mistake: Mistake = UNKNOWN_OPTION): Promise<string[]> {
  const accepted: string[] = [];
  for (const [name, method] of methodsOf(object)) {
    const message = await refusal(object, method, name, mistake);
    if (!message.startsWith(mistake.error)) accepted.push(`${name}: ${message}`);
  }
  return accepted;
}

it('of an embedded node and its store', async () => {
  const node = await aNode();
  expect(await accepting(node)).toEqual([]);
  expect(await accepting(node.store)).toEqual([]);
  expect(await refusal({}, createNode as Callable)).toMatch(/^BAD_ARGUMENT there is no option "consistency"/);
  expect(() => new DelayedLink({ oneWayMs: 1, consistency: 1 } as never)).toThrow('there is no option "consistency"');
  expect(node.store.keys()).toEqual([]);
});

it.each(TYPE_NAMES)('of an embedded %s', async (type) => {
  const { store } = await aNode();
  expect(await accepting(store.open(type, 'k'))).toEqual([]);
  expect(() => store.open(type, 'k', { consistency: 1 })).toThrow('there is no option "consistency"');
  expect(store.keys()).toEqual([]);
});

it('of connect', async () => {
  const url = urlOf(await aNode());
  await expect(connect(url, { consistency: 1 } as never)).rejects.toThrow('there is no option "consistency"');
});

it.each([
  ['an unknown option', UNKNOWN_OPTION],
  ['a second object of options', SECOND_OPTIONS],
])('of the SDK, for %s', async (_, mistake) => {
  const db = await aClient(urlOf(await aNode()));
  expect(await accepting(db, mistake)).toEqual([]);
  expect(await accepting(db.collection('calls'), mistake)).toEqual([]);
  expect(await accepting(await db.snapshot(), mistake)).toEqual([]);
  for (const type of TYPE_NAMES) expect([type, await accepting(db[type]('k'), mistake)]).toEqual([type, []]);
  expect(await db.keys()).toEqual([]);
});

it('of a collection in a transaction of the SDK', async () => {
  const db = await aClient(urlOf(await aNode()));
  const declaring = db.transaction((tx) => void (tx.collection as Callable).call(tx, 'calls', { ttl: 1000 }));
  await expect(declaring).rejects.toThrow('a transaction cannot declare a policy');
  const twoObjects = db.transaction((tx) => {
    const calls = tx.collection('calls');
    (calls.set as Callable).call(calls, '1', { a: 1 }, ...SECOND_OPTIONS.options);
  });
  await expect(twoObjects).rejects.toThrow('one argument too many');
});

it('of collections and their snapshots', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  const [calls, snapshot] = [node.store.collection('calls'), node.store.snapshot().collection('calls')];
  const options = { consistency: 1 } as never;
  const sdkSnapshot = await db.snapshot();
  for (const call of [
    () => calls.find({}, options),
    () => calls.findUnique({}, options),
    () => snapshot.findUnique({}, options),
    () => calls.count({}, options),
    () => calls.explain({}, options),
    () => calls.configure({}, options),
    () => calls.watch({}, () => undefined, options),
    () => snapshot.find({}, options),
    () => snapshot.count({}, options),
    () => sdkSnapshot.collection('calls', options),
  ])
    expect(call).toThrow('there is no option "consistency"');
});

it('an argument too many is refused instead of ignored', async () => {
  const { store } = await aNode();
  expect(() => store.set('s').add('a', 'b' as never)).toThrow('one argument too many: "b"');
  expect(() => store.counter('c').increment(1, { durable: 1 } as never)).toThrow('call node.durable(regions)');
  expect([store.set('s').size(), store.counter('c').value()]).toEqual([0, 0]);
});
