/** Compares access by the bytes of keys with handles: both must have the same results and leave the same state. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ANY_STRING } from '../../src/base/bytes.js';
import { EncodedPrimitive } from '../../src/base/encoded-primitive.js';
import { utf8 } from '../../src/base/text.js';
import { Engine } from '../../src/store/engine.js';
import { runs } from '../runs.js';

const START = 1_700_000_000_000;
const LONG = 'x'.repeat(2000);

const key = fc.constantFrom('a', 'b', 'a key that does not fit into the record of its cell');
const step = fc.oneof(
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('set'), key, text: fc.constantFrom('', '7', 'é', LONG) }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('increment'), key, n: fc.constantFrom(1, -3, 2 ** 52) }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('read'), key }) },
  fc.record({ kind: fc.constantFrom('delete', 'expire', 'increment text', 'add to set', 'abort', 'snapshot'), key }),
  fc.record({ kind: fc.constant('wait'), key, ms: fc.constantFrom(5, 20) }),
);
type Step = { kind: string; key: string; text?: string; n?: number; ms?: number };

class Subject {
  readonly #usesBytes: boolean;
  #now = START;
  readonly store: Engine = new Engine({ node: 'a', incarnation: 1, clock: () => this.#now });
  /** Number of calls that needed no handle. */
  quick = 0;
  #snapshot: ReturnType<Engine['snapshot']> | undefined;

  constructor(usesBytes: boolean) {
    this.#usesBytes = usesBytes;
  }

  /** The result of a step, or the code of its error. */
  run({ kind, key: name, text = '', n = 1, ms = 0 }: Step): unknown {
    const { store } = this;
    try {
      if (kind === 'set') return this.#set(name, text);
      if (kind === 'increment') return this.#increment(name, n);
      if (kind === 'read') return this.#read(name);
      if (kind === 'delete') return store.delete(name);
      if (kind === 'expire') return store.expire(name, 10);
      if (kind === 'increment text') return store.register(name).increment(n);
      if (kind === 'add to set') return store.set(name).add('x');
      if (kind === 'wait') return void (this.#now += ms);
      if (kind === 'snapshot') return this.#changeSnapshot();
      return store.transaction(() => {
        this.#set(name, 'aborted');
        throw new Error('aborted');
      });
    } catch (error) {
      return (error as { code?: string }).code ?? (error as Error).message;
    }
  }

  #set(name: string, text: string): void {
    const bytes = utf8(name + text);
    const end = utf8(name).length;
    if (this.#usesBytes && this.store.byteKeys.setText(bytes, 0, end, end, bytes.length)) this.quick++;
    else this.store.register(name).set(text);
  }

  #increment(name: string, n: number): number {
    const sum = this.#usesBytes ? this.store.byteKeys.increment(utf8(name), 0, utf8(name).length, n) : undefined;
    if (sum !== undefined) {
      this.quick++;
      return sum;
    }
    this.store.counter(name).increment(n);
    return this.store.counter(name).value();
  }

  #read(name: string): unknown {
    const value = new EncodedPrimitive();
    const isThere = this.#usesBytes ? this.store.byteKeys.read(utf8(name), 0, utf8(name).length, value) : undefined;
    if (isThere !== undefined) this.quick++;
    if (isThere === true) return value.kind === ANY_STRING ? value.value : value.number;
    if (isThere === false) return undefined;
    return this.content(name);
  }

  content(name: string, source: Pick<Engine, 'type' | 'open'> = this.store): unknown {
    const type = source.type(name);
    if (type === 'register') return source.open('register', name).get();
    return type === 'counter' ? source.open('counter', name).value() : undefined;
  }

  /** The content of the last snapshot, which is replaced by a new one. */
  #changeSnapshot(): unknown {
    const last = this.#snapshot;
    const content = last && ['a', 'b'].map((name) => this.content(name, last));
    last?.close();
    this.#snapshot = this.store.snapshot();
    return content;
  }
}

test('access by bytes has the same results as handles, and leaves the same state', () => {
  let quick = 0;
  fc.assert(
    fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
      const [bytes, handles] = [new Subject(true), new Subject(false)];
      for (const each of steps) expect(bytes.run(each)).toEqual(handles.run(each));
      expect(bytes.store.digest()).toBe(handles.store.digest());
      expect(bytes.store.vv()).toEqual(handles.store.vv());
      quick += bytes.quick;
    }),
    runs(300),
  );
  expect(quick).toBeGreaterThan(0);
});
