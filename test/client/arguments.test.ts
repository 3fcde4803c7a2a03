/**
 * Calls every method of every client handle with a hostile value in each argument, against a real node. A valid value must be accepted.
 * Otherwise the call must be refused with a code, leave no data behind, and disturb neither other clients nor its own connection. Methods that return a promise must
 * not throw.
 *
 * A test compares the methods with the prototypes, so that new methods must be added here.
 */
import { describe, expect, it } from 'vitest';
import { connect, type Database, MerganserError } from '../../src/client/index.js';
import { Handle } from '../../src/client/handle.js';
import { TYPE_NAMES } from '../../src/crdt/schema.js';
import type { MerganserNode } from '../../src/node/index.js';
import { HOSTILE, THROWS } from '../hostile-values.js';
import { aClient, aNode, urlOf } from '../node/nodes.js';
import { DATABASE, isPlain, type Method, SUBJECTS, type Verdict } from './methods.js';
import { engineOf } from '../../src/store/engine.js';
import { MAX_ELEMENT_BYTES } from '../../src/base/limits.js';

const NOT_ASKED = ['constructor', 'start', 'status', 'close', 'handle'];
/** All methods return a promise, except these, which return a handle or a function that cancels. */
const PROMISING = new RegExp(`^(?!subscribe|watch$|changes$|totals$|on$|open$|collection$|(${TYPE_NAMES.join('|')})$)`);

/** Returns the names of an object's methods. */
function methodsOf(object: object, end: object): string[] {
  const names = new Set<string>();
  for (let from = object; from !== end; from = Object.getPrototypeOf(from) as object)
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(from)))
      if (typeof value === 'function' && !NOT_ASKED.includes(name)) names.add(name);
  return [...names].toSorted();
}

/** A call with one hostile argument. */
interface Call {
  readonly what: string;
  readonly operands: readonly unknown[];
  readonly verdict: Verdict;
}

function callsOf(method: Method): Call[] {
  const good = method.map((kind) => kind.good);
  return method.flatMap((kind, i) =>
    Object.entries(HOSTILE).flatMap(([name, value]) => [
      { what: `${name} as argument ${i + 1}`, operands: good.with(i, value), verdict: kind.takes(value) },
      ...Object.entries(kind.fields ?? {}).map(([field, inner]) => {
        const verdict = inner.takes(value);
        const operands = good.with(i, { ...(kind.good as object), [field]: value });
        return {
          what: `${name} as ${field}`,
          operands,
          verdict: kind.takes({}) === undefined && verdict === true ? undefined : verdict,
        };
      }),
    ]),
  );
}

/** `taken`, `refused`, or a description of another outcome. */
type Outcome = string;

function known(error: unknown): Outcome {
  return error instanceof MerganserError && error.message.length < 1_000 ? 'refused' : `threw ${String(error)}`;
}

/** Returns the outcome of a call. */
async function outcome(target: object, method: string, operands: readonly unknown[], db: Database): Promise<Outcome> {
  let result: unknown;
  try {
    result = (target as Record<string, (...operands: readonly unknown[]) => unknown>)[method]?.(...operands);
  } catch (error) {
    return PROMISING.test(method) ? `threw at once ${String(error)}` : known(error);
  }
  if (typeof result === 'function') return followed(result as () => void, db);
  try {
    await result;
    return 'taken';
  } catch (error) {
    // The function of a transaction ends it with an error of its own.
    return method === 'transaction' && operands[0] === THROWS ? 'refused' : known(error);
  }
}

/** Returns the outcome of a subscription. The answer to a later request proves that the node has processed it. */
async function followed(stop: () => void, db: Database): Promise<Outcome> {
  let refused = false;
  const deaf = db.on('error', (error) => (refused ||= error instanceof MerganserError));
  await db.counter('other').value();
  await db.counter('other').value();
  stop();
  deaf();
  return refused ? 'refused' : 'taken';
}

function cellsOf(node: MerganserNode): number {
  let cells = 0;
  engineOf(node.store).replica.cells.forEach(() => cells++);
  return cells;
}

function misjudged({ what, verdict }: Call, came: Outcome): string[] {
  if (came === 'taken' ? verdict !== false : came === 'refused' && verdict !== true) return [];
  return [`${what}: ${came}`];
}

describe.each(Object.entries(SUBJECTS))('of %s', (_, subject) => {
  it(
    'every method accepts valid arguments, refuses all others, and leaves no data behind after a refusal',
    { timeout: 60_000 },
    async () => {
      const node = await aNode();
      const [db, other] = [await aClient(urlOf(node)), await aClient(urlOf(node))];
      const troubles: unknown[] = [];
      db.on('error', (error) => troubles.push(error));
      let lost = 0;
      db.on('disconnected', () => (lost += 1));
      expect(Object.keys(subject.methods).toSorted()).toEqual(methodsOf(subject.open(db, 'key'), Handle.prototype));
      // The first refused write creates the session's record at the node.
      await db.counter('other').increment();
      await expect(db.set('s').add('ä'.repeat(MAX_ELEMENT_BYTES / 2 + 1))).rejects.toMatchObject({
        code: 'KEY_TOO_LONG',
      });
      for (const [name, method] of Object.entries(subject.methods)) {
        const run = async (some: readonly Call[], key: (i: number) => string): Promise<string[]> => {
          const asked = some.map((call, i) => async () => {
            const came = await outcome(subject.open(db, key(i)), name, call.operands, db);
            return misjudged(call, came).map((wrong) => `${name} with ${wrong}`);
          });
          // Subscriptions are tested one by one, because their errors do not name the call.
          if (!/^(subscribe|watch)/.test(name)) return (await Promise.all(asked.map((ask) => ask()))).flat();
          const wrong: string[] = [];
          for (const ask of asked) wrong.push(...(await ask()));
          return wrong;
        };
        const calls = callsOf(method);
        const [cells, keys] = [cellsOf(node), node.store.keys()];
        expect(
          await run(
            calls.filter(({ verdict }) => verdict === false),
            (i) => `${name} ${i}`,
          ),
        ).toEqual([]);
        await other.counter('other').value();
        expect([name, node.store.keys()]).toEqual([name, keys]);
        // A watched key has a cell, and a subscription stays open if its value cannot be read.
        expect(/^(subscribe|watch)/.test(name) || cellsOf(node) <= cells).toBe(true);
        expect(
          await run(
            calls.filter(({ verdict }) => verdict !== false),
            () => name,
          ),
        ).toEqual([]);
      }
      const foreign = troubles.filter((error) => !(error instanceof MerganserError));
      expect(foreign.filter((error) => !String(error).includes('code of the caller ran'))).toEqual([]);
      expect(lost).toBe(0);
      expect(node.status().clients.faults).toBe(0);
      expect(await other.counter('other').increment()).toBeUndefined();
      expect(await db.counter('other').value()).toBe(2);
    },
  );
});

describe('of the database', () => {
  it('every method accepts valid arguments and refuses all others', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    expect(Object.keys(DATABASE).toSorted()).toEqual(methodsOf(db, Object.prototype));
    const wrong: string[] = [];
    for (const [name, method] of Object.entries(DATABASE))
      for (const call of callsOf(method)) {
        const came = await outcome(db, name, call.operands, db);
        wrong.push(...misjudged(call, came).map((what) => `${name} with ${what}`));
      }
    expect(wrong).toEqual([]);
    expect(node.store.keys()).toEqual([]);
    expect(() => db.set('k', 5 as never)).toThrow('to store a value, call register(key).set(value)');
    expect(() => db.log('k', { kap: 5 } as never)).toThrow('there is no option "kap"; did you mean cap?');
    expect(await db.counter('c').value()).toBe(0);
  });

  it('connect and close refuse invalid addresses, settings and time limits', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    const url = urlOf(node);
    const settings = [
      'durable',
      'durableTimeout',
      'timeout',
      'signal',
      'session',
      'maxQueued',
      'connectTimeout',
      'heartbeat',
    ];
    const wrong = Object.entries(HOSTILE).filter(([, value]) => value !== undefined);
    const attempts = wrong.flatMap(([what, value]): [string, () => Promise<unknown>][] => {
      const isText = typeof value === 'string';
      const isTime = typeof value === 'number' && value >= 0;
      const asAddress: [string, () => Promise<unknown>][] = [
        [`connect ${what}`, () => connect(value as string)],
        [`connect [${what}]`, () => connect([value as string])],
      ];
      const asTime = settings.map((name): [string, () => Promise<unknown>] => [
        name,
        () => connect(url, { [name]: value }),
      ]);
      const asOptions: [string, () => Promise<unknown>][] = [
        [`with ${what}`, () => connect(url, value as object)],
        [`close ${what}`, () => db.close(value as object)],
      ];
      return [...(isText ? [] : asAddress), ...(isTime ? [] : asTime), ...(isPlain(value) ? [] : asOptions)];
    });
    const taken: string[] = [];
    for (const [what, attempt] of attempts) {
      const came = await attempt().then(() => 'taken', known);
      if (came !== 'refused') taken.push(`${what}: ${came}`);
    }
    expect(taken).toEqual([]);
    await expect(connect(urlOf(node), { conectTimeout: 5 } as never)).rejects.toThrow(
      'there is no option "conectTimeout"; did you mean connectTimeout?',
    );
    expect(await db.counter('c').value()).toBe(0);
  });

  it('`open` distinguishes keys that differ only in their settings', async () => {
    const db = await aClient(urlOf(await aNode()));
    await db.log('k', { cap: 5 }).append(1);
    for (const odd of ['["k",{"cap":5}]', '["log","k",{"cap":5}]']) {
      expect(db.log(odd).key).toBe(odd);
      expect(await db.log(odd).size()).toBe(0);
    }
  });
});
