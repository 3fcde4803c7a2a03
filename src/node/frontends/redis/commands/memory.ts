/** MEMORY STATS and MEMORY USAGE, which tools use to find large keys. */
import type { FrontendStore } from '../../../../store/api/frontend-store.js';
import { elementCountOf, tagOfType } from '../../../../store/api/key-types.js';
import type { TypeName } from '../../../../crdt/crdt.js';
import { atLeast, type Commands, type Context, KEY_OF_SUBCOMMAND, withSubcommands } from '../execution/command.js';
import { sumOver } from '../keys/keyspace.js';
import { syntaxError } from '../resp/redis-error.js';
import { FIRST_PAGE, scanElements } from '../keys/scan.js';
import { textOf } from '../strings/stored-text.js';
import { isString } from '../strings/strings.js';

/** The fixed memory of each key or element (store/replica/cells/cells.ts). */
const CELL_BYTES = 64;
/** MEMORY USAGE measures this many elements by default, and assumes the same average size for the others. */
const DEFAULT_SAMPLES = 5;

export const MEMORY: Commands = {
  memory: withSubcommands(() => SUBCOMMANDS),
};

const SUBCOMMANDS: Commands = {
  stats: {
    arity: 2,
    run({ server: { keyspaces }, client: { permissions }, reply }) {
      permissions.checkMonitor();
      const bytes = sumOver(keyspaces, ({ store }) => store.bytes);
      const keys = sumOver(keyspaces, ({ store }) => store.commands.keyCount());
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
    run(context, request) {
      const hasSamples = request.count === 5 && request.word(3) === 'samples';
      if (request.count > 3 && !hasSamples) throw syntaxError();
      const samples = hasSamples ? request.integer(4) : DEFAULT_SAMPLES;
      // SAMPLES 0 means all elements.
      const count = samples === 0 ? Number.POSITIVE_INFINITY : samples;
      const key = request.key(2);
      const bytes = bytesOfKey(context, key, count);
      if (bytes === undefined) context.reply.null();
      else context.reply.integer(bytes);
    },
  },
};

/**
 * Estimates the memory of a key; undefined if the key does not exist. For a container (a key with elements), measures a
 * sample and extrapolates. If the key is neither a string nor a container, its content is not counted.
 */
function bytesOfKey({ store, strings }: Context, key: string, samples: number): number | undefined {
  const type = store.type(key);
  if (type === undefined) return undefined;
  const bytes = CELL_BYTES + Buffer.byteLength(key);
  if (isString(type)) return bytes + strings.bytes(key).length;
  const size = elementCountOf(store, type, key);
  if (size === undefined) return bytes;
  const { names = [], values = [] } = sampleOf(store, key, type, samples);
  const count = Math.max(names.length, values.length);
  let sampleBytes = count * CELL_BYTES;
  for (let i = 0; i < count; i++) {
    const name = names[i] ?? '';
    // The sample of a map has only the field names, so read each value here. Its size is the length of its text in
    // Redis.
    const value = type === 'map' ? store.map(key).lazyGet(name) : values[i];
    const length = Buffer.byteLength(textOf(value) ?? '');
    sampleBytes += Buffer.byteLength(name) + length;
  }
  const bytesPerElement = sampleBytes / Math.max(1, count);
  return bytes + Math.round(bytesPerElement * size);
}

/** Samples the first elements of a key. Returns `values` for a list or stream, and `names` for other types. */
function sampleOf(
  store: FrontendStore,
  key: string,
  type: TypeName,
  samples: number,
): { readonly names?: readonly string[]; readonly values?: readonly unknown[] } {
  if (type === 'list' || type === 'stream') {
    const values = type === 'list' ? store.list(key) : store.stream(key);
    const found = values.listRange(0, Math.min(samples, values.size()));
    return { values: found.toArray().map(({ value }) => value) };
  }
  return scanElements(store, tagOfType(type), key, { ...FIRST_PAGE, count: samples });
}
