/** Compares the fast path of `set` in a collection with the general one: both must leave the same state. */
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { Writer } from '../../src/base/bytes.js';
import { NOT_WRITTEN, writeShortPrimitive } from '../../src/base/encoded-primitive.js';
import { MerganserError } from '../../src/base/error.js';
import { Engine } from '../../src/store/engine.js';
import { extent, runs } from '../runs.js';
import { RegisterFields } from '../../src/store/writes/elements/register-fields.js';

/** Times of one, four, five, seven and eight bytes. The first ones lie within seconds after the start of 2020. */
const TIMES = [0, 1_577_836_810_000, 1_577_836_900_000, 1_700_000_000_000, 1_800_000_000_000];
const NAMES = ['state', 'statf', 'é', 'a name that does not fit into the record'];
const IDS = ['a', 'b', 'c', 'é'];

const primitive = fc.oneof(
  fc.stringMatching(/^[ab]{0,11}$/),
  fc.constantFrom('x'.repeat(127), `${'x'.repeat(126)}y`, 'x'.repeat(128), 'é', 'abcé', '\ud800', true, false, null),
  fc.constantFrom(0, -0, 63, 64, -64, 8191, 8192, 2 ** 31 - 1, 2 ** 31, -(2 ** 31), 0.5, 0.1, Number.NaN, Infinity),
  fc.integer(),
  fc.double(),
);
const value = fc.oneof(
  { weight: 6, arbitrary: primitive },
  fc.constantFrom([1], [2], { a: ['é'] }, { a: undefined }, Uint8Array.of(1), undefined, 1n, 'x'.repeat(9000)),
);
const id = fc.constantFrom(...IDS);
const field = fc.oneof(
  { weight: 20, arbitrary: fc.constantFrom(...NAMES) },
  fc.constantFrom('', '__proto__', '\ud800', 'n'.repeat(70_000)),
);
const step = fc.oneof(
  { weight: 12, arbitrary: fc.record({ kind: fc.constant('change'), id, field, value }) },
  fc.record({ kind: fc.constantFrom('delete', 'expire', 'persist', 'set with ttl', 'reverse', 'snapshot'), id }),
  fc.record({ kind: fc.constantFrom('increment', 'remove'), id, field }),
  fc.record({ kind: fc.constant('clock'), id, time: fc.constantFrom(...TIMES) }),
);
type Step = { kind: string; id: string; field?: string; value?: unknown; time?: number };

class Subject {
  #now = 0;
  readonly store: Engine = new Engine({ node: 'a', incarnation: 1, clock: () => this.#now });
  readonly #calls = this.store.collection<Record<string, unknown>>('c', { indexes: ['state', ['statf', 'é']] });
  /** The documents that the next `set` writes. */
  readonly #docs = new Map(IDS.map((each) => [each, new Map<string, unknown>(NAMES.map((name) => [name, 1]))]));
  #snapshot: ReturnType<Engine['snapshot']> | undefined;

  constructor(now: number) {
    this.#now = now;
  }

  /** The result of a step or the code of its error, and the state after it. */
  run(each: Step): unknown {
    let result: unknown;
    try {
      result = this.#act(each);
    } catch (error) {
      if (!(error instanceof MerganserError)) throw error;
      result = error.code;
    }
    const doc = this.#calls.get(each.id);
    const found = [{ order: 'state' }, { order: 'statf' }].map((query) => this.#calls.find(query));
    const key = `c:${each.id}`;
    return [result, doc, found, this.store.ttl(key), this.store.map(key).fields(), this.store.keys(), this.store.vv()];
  }

  #act({ kind, id: name, field: fieldName = '', value: given, time = 0 }: Step): unknown {
    const { store } = this;
    const key = `c:${name}`;
    const fields = this.#docs.get(name) as Map<string, unknown>;
    const doc = { ...Object.fromEntries(fields), ...(kind === 'change' && { [fieldName]: given }) };
    if (kind === 'change') this.#calls.set(name, doc);
    if (kind === 'change') return void fields.set(fieldName, given);
    if (kind === 'set with ttl') return this.#calls.set(name, doc, { ttl: 1000 });
    if (kind === 'reverse') return this.#calls.set(name, Object.fromEntries([...fields].toReversed()));
    if (kind === 'delete') return this.#calls.delete(name);
    if (kind === 'expire') return store.expire(key, 1000);
    if (kind === 'persist') return store.persist(key);
    if (kind === 'increment') return store.map(key).increment(fieldName, 1);
    if (kind === 'remove') return store.map(key).delete(fieldName);
    if (kind === 'clock') return void (this.#now = time);
    const last = this.#snapshot;
    const content = last?.collection('c').find();
    last?.close();
    this.#snapshot = last === undefined ? store.snapshot() : undefined;
    return content;
  }
}

test('set has the same results with and without its fast path', async () => {
  const create = vi.spyOn(RegisterFields.prototype, 'prepare');
  const run = (now: number, steps: readonly Step[]): unknown[] => {
    const subject = new Subject(now);
    return steps.map((each) => subject.run(each));
  };
  let created = 0;
  await fc.assert(
    fc.property(fc.constantFrom(...TIMES), fc.array(step, { maxLength: 40, size: 'max' }), (now, steps) => {
      create.mockReset();
      const fast = run(now, steps);
      created += create.mock.results.filter((result) => result.value === true).length;
      create.mockReturnValue(false);
      expect(fast).toEqual(run(now, steps));
    }),
    runs(extent(15, 150)),
  );
  create.mockRestore();
  expect(created).toBeGreaterThan(20);
});

test('a short primitive is written as a Writer writes it', async () => {
  const bytes = new Uint8Array(256);
  await fc.assert(
    fc.property(primitive, (given) => {
      const end = writeShortPrimitive(new DataView(bytes.buffer), 3, given);
      const isShort = typeof given === 'string' ? /^[a-z]{0,127}$/.test(given) : Number.isFinite(Number(given));
      const writer = new Writer();
      writer.any(given);
      expect(end === NOT_WRITTEN ? undefined : bytes.slice(3, end)).toEqual(isShort ? writer.finish() : undefined);
    }),
    runs(2000),
  );
});
