/** Compares access by the bytes of keys with handles: both must have the same results and leave the same state. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { decodeSpan, type Span } from '../../src/base/span.js';
import { fromUtf8, utf8 } from '../../src/base/text.js';
import { NO_CELL } from '../../src/store/replica/cells/cells.js';
import { Engine } from '../../src/store/engine.js';
import { extent, runs } from '../runs.js';

const START = 1_700_000_000_000;
const LONG = 'x'.repeat(2000);

const key = fc.constantFrom('a', 'b', 'a key that does not fit into the record of its cell');
const step = fc.oneof(
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant('set'),
      key,
      text: fc.constantFrom('', '7', 'é', LONG, LONG.repeat(5)),
      ms: fc.constantFrom(0, 10),
      isText: fc.boolean(),
    }),
  },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('increment'), key, n: fc.constantFrom(1, -3, 2 ** 52) }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('read'), key }) },
  fc.record({
    kind: fc.constantFrom('delete', 'expire', 'ttl', 'increment text', 'add to set', 'abort', 'snapshot'),
    key,
  }),
  fc.record({ kind: fc.constant('wait'), key, ms: fc.constantFrom(5, 20) }),
);
type Step = { kind: string; key: string; text?: string; n?: number; ms?: number; isText?: boolean };

function rangeOf(text: string): Span {
  const bytes = utf8(`<${text}>`);
  return { bytes, start: 1, end: bytes.length - 1 };
}

class Subject {
  readonly #usesBytes: boolean;
  #now = START;
  readonly store: Engine = new Engine({ node: 'a', incarnation: 1, clock: () => this.#now });
  /** Number of calls that needed no handle. */
  quick = 0;
  #snapshot: ReturnType<Engine['snapshot']> | undefined;

  constructor(usesBytes: boolean, hasSettings: boolean) {
    if (hasSettings) Object.assign(this.store, { cachePrefixes: ['a'], defaultTtls: { b: 15 } });
    this.#usesBytes = usesBytes;
  }

  /** The result of a step, or the code of its error. */
  run({ kind, key: name, text = '', n = 1, ms = 0, isText = true }: Step): unknown {
    const { store } = this;
    try {
      if (kind === 'set') return this.#set(name, text, isText, ms);
      if (kind === 'ttl') return this.#usesBytes ? store.byteKeys.ttl(rangeOf(name)) : store.ttl(name);
      if (kind === 'increment') return this.#increment(name, n);
      if (kind === 'read') return this.#read(name);
      if (kind === 'delete')
        return (this.#usesBytes && store.byteKeys.deleteRegister(rangeOf(name))) || store.delete(name);
      if (kind === 'expire')
        return this.#usesBytes ? store.byteKeys.expire(rangeOf(name), { ttl: 10 }) : store.expire(name, 10);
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

  #set(name: string, text: string, isText = true, ttl = 0): void {
    const options = ttl === 0 ? undefined : { ttl };
    if (this.#usesBytes && this.store.byteKeys.set(rangeOf(name), rangeOf(text), isText, options)) this.quick++;
    else this.store.register(name).set(isText ? text : utf8(text), options);
  }

  #increment(name: string, n: number): number {
    const sum = this.#usesBytes ? this.store.byteKeys.increment(rangeOf(name), n) : undefined;
    if (sum !== undefined) {
      this.quick++;
      return sum;
    }
    this.store.counter(name).increment(n);
    return this.store.counter(name).value();
  }

  #read(name: string): unknown {
    const { byteKeys } = this.store;
    const cell = this.#usesBytes ? byteKeys.find(rangeOf(name)) : undefined;
    if (cell === NO_CELL) return undefined;
    const stored = cell === undefined ? undefined : byteKeys.stringIn(cell);
    if (stored !== undefined) return decodeSpan(stored);
    const value = (cell === undefined ? undefined : byteKeys.countIn(cell)) ?? this.content(name);
    return value instanceof Uint8Array ? fromUtf8(value) : value;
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

test('access by bytes has the same results as handles, and leaves the same state', async () => {
  let quick = 0;
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: 'max' }), fc.boolean(), (steps, hasSettings) => {
      const [bytes, handles] = [new Subject(true, hasSettings), new Subject(false, hasSettings)];
      for (const each of steps) expect(bytes.run(each)).toEqual(handles.run(each));
      expect(bytes.store.digest()).toBe(handles.store.digest());
      expect(bytes.store.vv()).toEqual(handles.store.vv());
      expect(bytes.store.isCached('a')).toBe(handles.store.isCached('a'));
      quick += bytes.quick;
    }),
    runs(extent(40, 120)),
  );
  expect(quick).toBeGreaterThan(0);
});
