/** The changes that the console offers for the keys of each type. The first one also creates a key. */
import type { Database, Transaction } from '../../client/index.js';
import type { Write } from '../editing/save.js';
import { fieldsWrite, registerWrite } from '../editing/writes.js';
import type { Input } from '../ui/form.js';
import type { Client } from '../ui/hooks.js';

export interface Change {
  readonly label: string;
  readonly inputs: readonly Input[];
  prepare(client: Client, key: string, ...values: readonly unknown[]): Promise<Write>;
  /** The value of the key, or the element that the first input names. Other changes merge with all writes. */
  readonly replaces?: 'value' | 'element';
}

export interface Elements {
  /** Reads the last cell of an element's row; undefined if it is gone. */
  read(db: Database, key: string, element: string): Promise<unknown>;
  /** Replaces that cell. */
  set?(client: Client, key: string, element: string, value: unknown): Promise<Write>;
  remove(tx: Transaction, key: string, element: string): unknown;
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

function setField({ db }: Client, key: string, field: string, value: unknown): Promise<Write> {
  return fieldsWrite(db, key, { [field]: value });
}

export const ELEMENTS: Readonly<Record<string, Elements>> = {
  map: {
    read: (db, key, field) => db.map(key).get(field),
    set: setField,
    remove: (tx, key, field) => tx.map(key).delete(field),
  },
  set: {
    read: async (db, key, element) => ((await db.set(key).has(element)) ? element : undefined),
    remove: (tx, key, element) => tx.set(key).delete(element),
  },
  sorted: {
    read: (db, key, member) => db.sorted(key).score(member),
    set: async (_, key, member, score: number) => (tx) => tx.sorted(key).set(member, score),
    remove: (tx, key, member) => tx.sorted(key).delete(member),
  },
  list: {
    read: (db, key, id) => db.list(key).get(id),
    set: async (_, key, id, value) => (tx) => tx.list(key).set(id, value),
    remove: (tx, key, id) => tx.list(key).delete(id),
  },
  stream: { read: (db, key, id) => db.stream(key).get(id), remove: (tx, key, id) => tx.stream(key).delete(id) },
};

/** Gauges and presences belong to the sessions of clients, and docs need the library of their application. */
export const CHANGES: Readonly<Record<string, readonly Change[]>> = {
  register: [{ label: 'Edit', inputs: [VALUE], prepare: registerWrite, replaces: 'value' }],
  counter: [method('counter', 'increment', 'Add', { ...AMOUNT, hint: 'a negative number subtracts' })],
  map: [
    {
      label: 'Set field',
      inputs: [{ label: 'Field', kind: 'line' }, VALUE],
      prepare: setField,
      replaces: 'element',
    },
  ],
  set: [method('set', 'add', 'Add', ELEMENT)],
  sorted: [
    {
      ...method('sorted', 'set', 'Set score', { label: 'Member', kind: 'line' }, { label: 'Score', kind: 'number' }),
      replaces: 'element',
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
