/**
 * The changes that the console offers for the keys of each type. Input that is valid JSON is parsed, and other input is
 * taken as a string: `2` becomes a number, and `ann` a string.
 */
import type { Database } from '../client/index.js';
import { checkIntegers } from '../store/export/json-encoder.js';
import { scaleOf } from './key-values.js';

export interface Edit {
  readonly label: string;
  /** The placeholder of the input field; undefined if the edit needs no input. */
  readonly input?: string;
  readonly apply: (db: Database, key: string, text: string) => Promise<unknown>;
}

/**
 * The edits by type. Other types cannot be changed here. For example, gauges and presences belong to the sessions of
 * clients, and docs need the library of their application.
 */
const EDITS: Readonly<Record<string, readonly Edit[]>> = {
  counter: [
    {
      label: 'Add',
      input: 'a number; a negative one subtracts',
      // Open the counter with its existing scale (number of decimal places), which `scaleOf` finds out from the node.
      apply: async (db, key, text) => db.counter(key, { scale: await scaleOf(db, key) }).increment(numberIn(text)),
    },
  ],
  register: [
    {
      label: 'Replace',
      input: 'the new value',
      // Without a `ttl`, the write would remove the expiry of the key.
      apply: async (db, key, text) => db.register(key).set(valueIn(text), { ttl: await db.ttl(key) }),
    },
  ],
  flag: [
    { label: 'Turn on', apply: (db, key) => db.flag(key).enable() },
    { label: 'Turn off', apply: (db, key) => db.flag(key).disable() },
  ],
  set: [
    { label: 'Add', input: 'an element', apply: (db, key, text) => db.set(key).add(text) },
    { label: 'Remove', input: 'an element', apply: (db, key, text) => db.set(key).delete(text) },
  ],
  map: [
    {
      label: 'Set fields',
      input: '{"field": value}',
      apply: (db, key, text) =>
        Promise.all(Object.entries(fieldsIn(text)).map(([field, value]) => db.map(key).set(field, value))),
    },
  ],
  log: [{ label: 'Append', input: 'an entry', apply: (db, key, text) => db.log(key).append(valueIn(text)) }],
};

export function editsOf(type: string): readonly Edit[] {
  return EDITS[type] ?? [];
}

/**
 * Parses the input as JSON, or else takes it as a string. Errors: BAD_VALUE for an integer that would be rounded;
 * TypeError if the input is blank, or is malformed JSON that begins with `{` or `[`.
 */
function valueIn(text: string): unknown {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    const isBlankOrBrokenJson = /^\s*(?:[{[]|$)/.test(text);
    if (!isBlankOrBrokenJson) return text;
    throw new TypeError('enter valid JSON, or put a text in double quotes');
  }
  checkIntegers(text);
  return value;
}

function fieldsIn(text: string): object {
  const value = text.trim() === '' ? undefined : valueIn(text);
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value;
  throw new TypeError('enter an object such as {"name": "Ann"}');
}

function numberIn(text: string): number {
  const n = Number(text);
  if (text.trim() !== '' && Number.isFinite(n)) return n;
  throw new TypeError('enter a number');
}
