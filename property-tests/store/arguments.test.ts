/**
 * Calls every method of the store and its handles with a hostile value in each argument. If the value is valid, the change must
 * reach other regions. Otherwise the method must throw an error with a code, and leave the store unchanged and usable.
 *
 * A test compares the methods with the prototypes, so that new methods must be added here.
 */
import { isDeepStrictEqual } from 'node:util';
import { describe, expect, it } from 'vitest';
import { MerganserError } from '../../src/base/error.js';
import { Engine } from '../../src/store/engine.js';
import { HOSTILE, THROWS } from '../../test/hostile-values.js';
import { replicate } from './exchange.js';
import { type Method, methodsOf, NOW, type Subject, SUBJECTS } from './methods.js';

function newStore(node: string): Engine {
  return new Engine({ node, incarnation: 1, clock: () => NOW });
}

/** Everything that a refused call could have changed. */
function stateOf(store: Engine): unknown {
  let cells = 0;
  store.replica.cells.forEach(() => cells++);
  return { cells, digest: store.digest(), dot: store.dot, keys: store.keys(), size: store.size };
}

/** Codes of calls that are refused although their arguments are valid. */
const UNRELATED_CODES: ReadonlySet<string> = new Set(['COUNTER_OVERFLOW', 'INSUFFICIENT_RIGHTS']);

/** A call with one hostile argument. */
interface Call {
  readonly description: string;
  readonly operands: readonly unknown[];
  /** Undefined if unknown. */
  readonly isValid: boolean | undefined;
}

function* callsOf(method: Method): Generator<Call> {
  for (const [i, kind] of method.entries()) {
    const others = method.map(({ good }) => good);
    for (const field of Object.keys(kind.fields ?? {})) {
      const misspelt = { ...(kind.good as object), [`${field}s`]: 1 };
      yield {
        description: `${field}s for ${field}`,
        operands: others.with(i, misspelt),
        isValid: kind.takes(misspelt),
      };
    }
    for (const [name, value] of Object.entries(HOSTILE)) {
      yield {
        description: `${name} as argument ${i + 1}`,
        operands: others.with(i, value),
        isValid: kind.takes(value),
      };
      for (const [field, inner] of Object.entries(kind.fields ?? {})) {
        const options = { ...(kind.good as object), [field]: value };
        yield { description: `${name} as ${field}`, operands: others.with(i, options), isValid: inner.takes(value) };
      }
      if (kind.items === undefined) continue;
      const items = [...(kind.good as unknown[]), value];
      yield {
        description: `${name} in argument ${i + 1}`,
        operands: others.with(i, items),
        isValid: kind.items.takes(value),
      };
    }
  }
}

/** Returns the error code of a refused call, and undefined for an accepted one. Throws errors without a code. */
function outcome(target: object, method: string, operands: readonly unknown[]): string | undefined {
  try {
    const result = (target as Record<string, (...operands: readonly unknown[]) => unknown>)[method]?.(...operands);
    // The result of `watch` removes the watcher.
    if (typeof result === 'function') (result as () => void)();
  } catch (error) {
    if (operands.includes(THROWS)) return 'thrown by the caller';
    if (error instanceof MerganserError && error.message.length <= 250) return error.code;
    throw error;
  }
  return undefined;
}

/** Describes what is wrong with the outcome of a call; undefined if it is correct. */
function faultOf(store: Engine, target: object, method: string, { operands, isValid }: Call): string | undefined {
  const before = stateOf(store);
  let code: string | undefined;
  try {
    code = outcome(target, method, operands);
  } catch (error) {
    return String(error);
  }
  // A refusal for lack of rights records a request for more, which is a write.
  if (code !== undefined && code !== 'INSUFFICIENT_RIGHTS' && !isDeepStrictEqual(stateOf(store), before))
    return `${code} changed the store`;
  const isRefused = code !== undefined && !UNRELATED_CODES.has(code);
  return isRefused === (isValid ?? !isRefused) ? (code ?? 'accepted') : undefined;
}

/** Makes all calls of a method, on an existing key or on new ones, and checks that the store still watches, lists and replicates. */
function callAll({ type, open, fill, methods }: Subject, name: string, isUsed: boolean): unknown {
  const store = newStore('a');
  const other = newStore('b');
  other.increment('something');
  replicate(other, store);
  const faults: string[] = [];
  let unused = 0;
  for (const call of callsOf(methods[name] as Method)) {
    if (isUsed) fill(store, 'key');
    const fault = faultOf(store, open(store, isUsed ? 'key' : `unused ${unused++}`), name, call);
    if (fault !== undefined) faults.push(`${call.description}: ${fault}`);
  }
  let notified = 0;
  store.watch(type, 'key', () => notified++);
  store.notifyWatchers();
  fill(store, 'key');
  store.notifyWatchers();
  const keys = store.transaction((tx) => tx.keys());
  replicate(store, other);
  return { faults, notified, isListed: keys.includes('key'), isReplicated: other.digest() === store.digest() };
}

const GOOD = { faults: [], notified: 1, isListed: true, isReplicated: true };

describe.each(Object.entries(SUBJECTS))('of %s', (_, subject) => {
  it('every method is tested', () => {
    expect(Object.keys(subject.methods).toSorted()).toEqual(methodsOf(subject.open(newStore('a'), 'key')));
  });

  it.each(Object.keys(subject.methods).filter((name) => (subject.methods[name] as Method).length > 0))(
    '%s accepts valid arguments and refuses all others',
    (name) => {
      expect(callAll(subject, name, true)).toEqual(GOOD);
      expect(callAll(subject, name, false)).toEqual(GOOD);
    },
  );
});
