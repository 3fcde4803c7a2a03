/** Commands with which tools find the keys that take much memory. */
import { listInSteps, type Steps } from '../../../base/steps.js';
import { dataTypeOf } from '../../../store/data-type.js';
import type { TypeName } from '../../../crdt/crdt.js';
import type { Engine } from '../../../store/engine.js';
import { ContainerHandle } from '../../../store/handles/container.js';
import { atLeast, type Commands, type Context, KEY_OF_SUBCOMMAND, withSubcommands } from '../command.js';
import { syntaxError } from '../redis-error.js';
import { FIRST_PAGE, scanElements } from '../scan.js';
import { bytesOf, isString, type Text, textsInSteps } from '../strings.js';

/** The fixed memory of each key or element (store/cells.ts). */
const CELL_BYTES = 64;
/** MEMORY USAGE measures this many elements by default, and assumes the same average size for the others. */
const DEFAULT_SAMPLES = 5;

export const MEMORY: Commands = {
  memory: withSubcommands(() => SUBCOMMANDS),
};

const SUBCOMMANDS: Commands = {
  stats: {
    arity: 2,
    run({ store, client: { permissions }, reply }) {
      permissions.checkMonitor();
      const { bytes } = store;
      const keys = store.replica.keyCounts.total;
      const values = {
        'total.allocated': process.memoryUsage.rss(),
        'keys.count': keys,
        'keys.bytes-per-key': keys === 0 ? 0 : Math.round(bytes / keys),
        'dataset.bytes': bytes,
      };
      reply.map(Object.keys(values).length);
      reply.fields(values);
    },
  },
  usage: {
    arity: atLeast(3),
    keys: KEY_OF_SUBCOMMAND,
    effects: ['read'],
    *run(context, request) {
      const hasSamples = request.count === 5 && request.word(3) === 'samples';
      if (request.count > 3 && !hasSamples) throw syntaxError();
      const samples = hasSamples ? request.integer(4) : DEFAULT_SAMPLES;
      // SAMPLES 0 means all elements.
      const bytes = yield* bytesOfKey(context, request.key(2), samples === 0 ? Number.POSITIVE_INFINITY : samples);
      if (bytes === undefined) context.reply.null();
      else context.reply.integer(bytes);
    },
  },
};

/** Approximate memory of a key; undefined if there is none. Types that Redis lacks count without their content. */
function* bytesOfKey({ store, strings }: Context, key: string, samples: number): Steps<number | undefined> {
  const type = store.type(key);
  if (type === undefined) return undefined;
  const bytes = CELL_BYTES + Buffer.byteLength(key);
  if (isString(type)) return bytes + strings.bytes(key).length;
  const handle: unknown = store.open(type, key);
  if (!(handle instanceof ContainerHandle)) return bytes;
  const sample = yield* sampleOf(store, key, type, samples);
  const sampleBytes = sample.reduce((sum, text) => sum + CELL_BYTES + bytesOf(text).length, 0);
  return bytes + Math.round((sampleBytes / Math.max(1, sample.length)) * handle.size());
}

/** The contents of the first elements of a key. The content of a field is its name and its value. */
function* sampleOf(store: Engine, key: string, type: TypeName, samples: number): Steps<readonly Text[]> {
  if (type === 'list' || type === 'stream') {
    const values = type === 'list' ? store.list(key) : store.stream(key);
    const found = yield* listInSteps(values.rangeInSteps(0, Math.min(samples, values.size())));
    return yield* textsInSteps(found.map(({ value }) => value));
  }
  const { names } = yield* scanElements(store, dataTypeOf(type).crdt.tag, key, { ...FIRST_PAGE, count: samples });
  if (type !== 'map') return names;
  const map = store.map(key);
  const values = names.map((field) => (map.type(field) === 'register' ? map.getInSteps(field) : map.get(field)));
  const texts = yield* textsInSteps(values);
  return names.map((field, i) => Buffer.concat([Buffer.from(field), bytesOf(texts[i] as Text)]));
}
