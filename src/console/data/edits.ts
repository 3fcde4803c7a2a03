/** The changes that the console offers for the keys of each type. The first one also creates a key. */
import type { Database } from '../../client/index.js';
import type { Input } from '../ui/form.js';

export interface Edit {
  readonly label: string;
  readonly inputs: readonly Input[];
  apply(db: Database, key: string, ...values: readonly unknown[]): Promise<unknown>;
}

const VALUE: Input = { label: 'Value', kind: 'value' };
const AMOUNT: Input = { label: 'Amount', kind: 'number' };
const ELEMENT: Input = { label: 'Element', kind: 'line' };

function method(type: string, name: string, label: string, ...inputs: readonly Input[]): Edit {
  return { label, inputs, apply: async (db, key, ...values) => db.open(type, key)[name]?.(...values) };
}

/** Gauges and presences belong to the sessions of clients, and docs need the library of their application. */
export const EDITS: Readonly<Record<string, readonly Edit[]>> = {
  register: [
    {
      label: 'Edit',
      inputs: [VALUE],
      async apply(db, key, value) {
        // Without a `ttl`, the write would remove the expiry of the key. With one, it needs the permission to delete.
        const ttl = (await db.ttl(key)) ?? Infinity;
        await db.register(key).set(value, ttl === Infinity ? {} : { ttl });
      },
    },
  ],
  counter: [
    {
      label: 'Add',
      inputs: [{ ...AMOUNT, hint: 'a negative number subtracts' }],
      apply: async (db, key, n: number) => db.counter(key, await optionsOf(db, key)).increment(n),
    },
  ],
  map: [{ label: 'Set field', inputs: [{ label: 'Field', kind: 'line' }, VALUE], apply: setField }],
  set: [method('set', 'add', 'Add', ELEMENT)],
  sorted: [method('sorted', 'set', 'Set score', { label: 'Member', kind: 'line' }, { label: 'Score', kind: 'number' })],
  list: [method('list', 'append', 'Append', VALUE), method('list', 'prepend', 'Prepend', VALUE)],
  stream: [method('stream', 'append', 'Append', VALUE)],
  log: [method('log', 'append', 'Append', VALUE)],
  flag: [method('flag', 'enable', 'Turn on'), method('flag', 'disable', 'Turn off')],
  bounded: [
    method('bounded', 'increment', 'Add', AMOUNT),
    method('bounded', 'decrement', 'Subtract', AMOUNT),
    method('bounded', 'raiseMax', 'Raise max', { label: 'Max', kind: 'number' }),
    method('bounded', 'lowerMin', 'Lower min', { label: 'Min', kind: 'number' }),
  ],
  window: [
    {
      label: 'Add',
      inputs: [AMOUNT],
      apply: async (db, key, n: number) => db.window(key, await optionsOf(db, key)).add(n),
    },
  ],
  unique: [method('unique', 'add', 'Add', ELEMENT)],
  quantiles: [method('quantiles', 'add', 'Add', AMOUNT)],
  top: [method('top', 'add', 'Add', ELEMENT, AMOUNT)],
  peak: [method('peak', 'report', 'Report', AMOUNT)],
};

async function optionsOf(db: Database, key: string): Promise<object> {
  const { scale, bucket } = (await db.settings(key)) ?? {};
  return { scale, bucket };
}

/** A field that is a counter or a flag keeps its type. */
export async function setField(db: Database, key: string, field: string, value: unknown): Promise<void> {
  const map = db.map(key);
  const type = await map.type(field);
  if (type === 'counter' && typeof value === 'number')
    return map.increment(field, value - ((await map.get<number>(field)) ?? 0));
  if (type === 'flag' && typeof value === 'boolean') return value ? map.enable(field) : map.disable(field);
  return map.set(field, value);
}
