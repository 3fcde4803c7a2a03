/** The changes that the console offers for the keys of each type. The first one also creates a key. */
import type { Database } from '../../client/index.js';
import type { Write } from '../editing/save.js';
import { fieldsWrite, registerWrite } from '../editing/writes.js';
import type { Input } from '../ui/form.js';
import type { Client } from '../ui/hooks.js';

export interface Change {
  readonly label: string;
  readonly inputs: readonly Input[];
  prepare(client: Client, key: string, ...values: readonly unknown[]): Promise<Write>;
  /** Reads the value that the change replaces: that of the key, or of the element that the first input names. */
  replaced?(db: Database, key: string, element: string): Promise<unknown>;
}

const VALUE: Input = { label: 'Value', kind: 'value' };
const AMOUNT: Input = { label: 'Amount', kind: 'number' };
const ELEMENT: Input = { label: 'Element', kind: 'line' };

function method(type: string, name: string, label: string, ...inputs: readonly Input[]): Change {
  const prepare = async ({ db }: Client, key: string, ...values: readonly unknown[]): Promise<Write> => {
    const { scale, bucket } = (await db.settings(key)) ?? {};
    const options = type === 'window' ? { scale, bucket } : type === 'counter' ? { scale } : {};
    return (tx) => {
      const handle = tx.open<Record<string, (...given: unknown[]) => Promise<void>>>(type, key, options);
      handle[name]?.(...values);
    };
  };
  return { label, inputs, prepare };
}

/** Gauges and presences belong to the sessions of clients, and docs need the library of their application. */
export const CHANGES: Readonly<Record<string, readonly Change[]>> = {
  register: [{ label: 'Edit', inputs: [VALUE], prepare: registerWrite, replaced: (db, key) => db.register(key).get() }],
  counter: [method('counter', 'increment', 'Add', { ...AMOUNT, hint: 'a negative number subtracts' })],
  map: [
    {
      label: 'Set field',
      inputs: [{ label: 'Field', kind: 'line' }, VALUE],
      prepare: ({ db }, key, field: string, value) => fieldsWrite(db, key, { [field]: value }),
      replaced: (db, key, field) => db.map(key).get(field),
    },
  ],
  set: [method('set', 'add', 'Add', ELEMENT)],
  sorted: [
    {
      ...method('sorted', 'set', 'Set score', { label: 'Member', kind: 'line' }, { label: 'Score', kind: 'number' }),
      replaced: (db, key, member) => db.sorted(key).score(member),
    },
  ],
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
  window: [method('window', 'add', 'Add', AMOUNT)],
  unique: [method('unique', 'add', 'Add', ELEMENT)],
  quantiles: [method('quantiles', 'add', 'Add', AMOUNT)],
  top: [method('top', 'add', 'Add', ELEMENT, AMOUNT)],
  peak: [method('peak', 'report', 'Report', AMOUNT)],
};
