/** The forms that change a key or one of its rows. Each edit depends on the key as the page showed it. */
import { formatSeconds } from '../../base/units.js';
import type { Database } from '../../client/index.js';
import { versionOf } from '../editing/save.js';
import { brief, dateAndTime } from '../format.js';
import type { Form } from '../ui/form.js';
import type { Client } from '../ui/hooks.js';
import { readKey, type Row, type ShownKey } from './contents.js';
import { type Change, CHANGES, type Elements, ELEMENTS } from './edits.js';

/** Stands for an element that does not exist yet, in a key that does. */
const NO_ELEMENT = '(none)';

/** Two readings of one expiry differ by the delays of their answers. */
const SAME_EXPIRY_MS = 5000;

/** @param back the address of the page that follows a deletion */
export function keyForms(client: Client, back: string) {
  return {
    change: changeForm.bind(undefined, client),
    expiry: expiryForm.bind(undefined, client.db),
    deletion: deletionForm.bind(undefined, client.db, back),
    row: rowForm.bind(undefined, client),
    removal: rowRemovalForm.bind(undefined, client.db),
  };
}

/** @param index of the change among those of the type */
export function changeForm(client: Client, { name, type, value, rows }: ShownKey, index: number): Form {
  const [{ db, permissions }, change] = [client, CHANGES[type]?.[index] as Change];
  const submit: Form['submit'] = async (given, { save }) => {
    const prepare = () => change.prepare(client, name, ...given);
    if (change.replaces === undefined)
      return save({ key: name, seen: type, read: async () => (await db.settings(name))?.type, merges: true, prepare });
    const edit = { key: name, wanted: given.at(-1), prepare, mayGainExpiry: !permissions.allows('delete', name) };
    // An untouched value must not replace a newer one.
    if (change.replaces === 'value')
      return given[0] !== value && save({ ...edit, seen: value, read: () => db.register(name).get() });
    const element = given[0] as string;
    const row = rows?.find((one) => one.element === element);
    const read = async (): Promise<unknown> => {
      const now = await ELEMENTS[type]?.read(db, name, element);
      return now === undefined && (await db.settings(name)) !== undefined ? NO_ELEMENT : now;
    };
    return save({ ...edit, element, seen: row === undefined ? NO_ELEMENT : row.cells.at(-1), read });
  };
  const inputs = change.inputs.map((input) => ({ ...input, initial: value }));
  return { title: `${change.label}: ${name}`, inputs, submit };
}

function expiryForm(db: Database, name: string, ttl: number, readAt: number): Form {
  const textOf = (end: number): string => (end === Infinity ? 'never' : dateAndTime(end));
  const read = async (): Promise<unknown> => {
    const left = await db.ttl(name);
    if (left === undefined) return undefined;
    const [before, now] = [readAt + ttl, Date.now() + left];
    return textOf(Math.abs(now - before) < SAME_EXPIRY_MS ? before : now);
  };
  const initial = ttl === Infinity ? 'never' : formatSeconds(Math.ceil(ttl / 1000));
  const submit: Form['submit'] = async ([given], { save }) => {
    const text = (given as string).trim();
    if (text === initial) return;
    if (text === '') throw new TypeError('enter a time such as 30min, or never');
    // A bare number would mean milliseconds, and delete the key at once.
    if (!Number.isNaN(Number(text))) throw new TypeError(`add a unit, as in ${text}s, ${text}min or ${text}h`);
    await save({
      key: name,
      seen: textOf(readAt + ttl),
      read,
      wanted: text,
      // The version of a key does not cover its expiry.
      merges: true,
      prepare: () => (tx) => (text === 'never' ? tx.persist(name) : tx.expire(name, text)),
    });
  };
  const hint = '30min, 1h30m, 7d or never';
  return { title: `Expiry of ${name}`, inputs: [{ label: 'Expires in', kind: 'line', initial, hint }], submit };
}

function deletionForm(db: Database, back: string, shown: ShownKey): Form {
  const { name: key, from } = shown;
  const contentOf = (one: ShownKey | null, version: string | undefined): unknown =>
    one === null
      ? undefined
      : { size: one.size, version, value: one.value ?? one.rows?.map(({ cells }) => cells) ?? one.line };
  // The version also covers the rows on other pages.
  const opened = versionOf(db, key).catch(() => undefined);
  return {
    title: `Delete ${key}`,
    note: 'The key and its value are removed in all regions. This cannot be undone.',
    action: 'Delete',
    inputs: [],
    async submit(_, { save }) {
      const read = async (): Promise<unknown> => contentOf(await readKey(db, key, from), await versionOf(db, key));
      await save({ key, seen: contentOf(shown, await opened), read, prepare: () => (tx) => tx.delete(key) });
      location.hash = back;
    },
  };
}

function rowForm(client: Client, key: string, type: string, { cells, element = '' }: Row): Form {
  const [seen, elements] = [cells.at(-1), ELEMENTS[type] as Required<Elements>];
  const read = (): Promise<unknown> => elements.read(client.db, key, element);
  return {
    title: `Edit ${brief(cells.at(-2))}`,
    inputs: [{ label: 'Value', kind: type === 'sorted' ? 'number' : 'value', initial: seen }],
    submit: async ([wanted], { save }) =>
      wanted !== seen &&
      save({ key, element, seen, read, wanted, prepare: () => elements.set(client, key, element, wanted) }),
  };
}

function rowRemovalForm(db: Database, key: string, type: string, { cells, element = '' }: Row): Form {
  const elements = ELEMENTS[type] as Elements;
  const read = (): Promise<unknown> => elements.read(db, key, element);
  return {
    title: `Remove ${cells.map(brief).join(' · ')}`,
    action: 'Remove',
    inputs: [],
    submit: (_, { save }) =>
      save({ key, element, seen: cells.at(-1), read, prepare: () => (tx) => elements.remove(tx, key, element) }),
  };
}
