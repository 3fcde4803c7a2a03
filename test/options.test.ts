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
  /InSteps$|^(constructor|toJSON|start|newShare|page|incrementUnits|isLive|expiring|readableCell|writableCell|elementCell|writableElementCell|removeElement|mergedContainer|sortedIndex|cellsIn|valueIn|writeValue|newUniqueNumber|readAfter|history|setHistory|rankOf|countBefore|rangeOf|valuesOf|removeCell|nextEntries|removeRange|writeTrace|observeShared|tooLarge)$/;

function methodsOf(object: object): Map<string, Callable> {
  const methods = new Map<string, Callable>();
  for (let from = object; from !== Object.prototype; from = Object.getPrototypeOf(from) as object)
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(from)))
      if (typeof value === 'function' && !INTERNAL.test(name) && !methods.has(name))
        methods.set(name, value as Callable);
  return methods;
}

/** The names of a method's parameters, from its source. */
function parametersOf(method: Callable, methodName: string): string[] {
  const source = method.toString();
  const list = /\((?<list>.*?)\) \{/s.exec(source)?.groups?.list ?? '';
  // The SDK makes or wraps these methods, so only the number of their parameters is known.
  const first = list.startsWith('listener')
    ? 'listener'
    : methodName.endsWith('crement') && method.length === 2
      ? 'n'
      : 'k';
  if (list.endsWith('...given')) return Array.from({ length: method.length }, (_, i) => (i === 0 ? first : 'k'));
  return list.split(',').map((parameter) => /\w*/.exec(parameter.trim())?.[0] ?? '');
}

const OPERANDS: Readonly<Record<string, unknown>> = { type: 'register', listener: () => undefined, n: 1 };

/** The message with which the method refuses an unknown option in the place of its last parameter. */
async function refusal(object: object, method: Callable, methodName = ''): Promise<string> {
  const operands = parametersOf(method, methodName)
    .slice(0, -1)
    .map((name) => OPERANDS[name] ?? 'k');
  try {
    await method.call(object, ...operands, { consistency: 1 });
    return 'none';
  } catch (error) {
    const { code, message } = error as { code?: string; message: string };
    return `${code} ${message}`;
  }
}

async function accepting(object: object): Promise<string[]> {
  const accepted: string[] = [];
  for (const [name, method] of methodsOf(object)) {
    const message = await refusal(object, method, name);
    if (!message.startsWith('BAD_ARGUMENT there is no option "consistency"')) accepted.push(`${name}: ${message}`);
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

it('of the SDK', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  await expect(connect(urlOf(node), { consistency: 1 } as never)).rejects.toThrow('there is no option "consistency"');
  expect(await accepting(db)).toEqual([]);
  for (const type of TYPE_NAMES) {
    const open = (db as unknown as Record<string, (key: string) => object>)[type]?.bind(db);
    expect([type, await accepting(open?.('k') ?? {})]).toEqual([type, []]);
  }
});

it('of collections and their snapshots', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  const [calls, snapshot] = [node.store.collection('calls'), node.store.snapshot().collection('calls')];
  const options = { consistency: 1 } as never;
  const sdkSnapshot = await db.snapshot();
  for (const call of [
    () => calls.find({}, options),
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
