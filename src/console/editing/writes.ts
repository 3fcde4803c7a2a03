/** Writes that keep what a person has not edited: the expiry of a register, and the types and expiries of fields. */
import type { Database, Transaction } from '../../client/index.js';
import type { FieldType } from '../../store/data-types/handles/map.js';
import { isPath } from '../../store/features/collections/field.js';
import type { Write } from './save.js';

export async function registerWrite(db: Database, key: string, value: unknown): Promise<Write> {
  // Without a `ttl`, the write would remove the expiry of the key. With one, it needs the permission to delete.
  const ttl = (await db.ttl(key)) ?? Infinity;
  return (tx) => tx.register(key).set(value, ttl === Infinity ? {} : { ttl });
}

/** The document that a map is. Its plain fields are written as those of a document, which checks unique indexes. */
export interface Table {
  readonly collection: string;
  readonly id: string;
  readonly isNew: boolean;
  /** The type that other documents have for a field. */
  typeOf(field: string): Promise<FieldType | undefined>;
}

/** @param changes by field; undefined removes it */
export async function fieldsWrite(
  db: Database,
  key: string,
  changes: Readonly<Record<string, unknown>>,
  table?: Table,
): Promise<Write> {
  const map = db.map(key);
  const fields = await Promise.all(
    Object.entries(changes).map(async ([field, value]) => {
      const [stored, expiry] = await Promise.all([map.type(field), map.expiryTime(field)]);
      const column = stored === undefined ? await table?.typeOf(field) : undefined;
      const creation = column && CREATIONS[column]?.(field, value);
      // `update` takes a name with a dot for a path.
      const isOfDocument = table !== undefined && creation === undefined && (table.isNew || !isPath(field));
      return { field, value, expiry, creation, isOfDocument };
    }),
  );
  const plain = Object.fromEntries(fields.filter((one) => one.isOfDocument).map(({ field, value }) => [field, value]));
  return (tx) => {
    if (table !== undefined && (Object.keys(plain).length > 0 || fields.length === 0))
      tx.collection(table.collection)[table.isNew ? 'set' : 'update'](table.id, plain as never);
    for (const { field, value, expiry, creation, isOfDocument } of fields) {
      if (creation) creation(tx, key);
      else if (!isOfDocument && value === undefined) tx.map(key).delete(field);
      // Unlike `set`, `assign` keeps the type of a field.
      else if (!isOfDocument) tx.map(key).assign({ [field]: value });
      if (expiry !== undefined) tx.map(key).expireAt(field, expiry);
    }
  };
}

type Creation = (field: string, value: unknown) => ((tx: Transaction, key: string) => void) | undefined;

/** How a new field gets the type of its column. A value that does not fit that type becomes a plain field. */
const CREATIONS: Readonly<Partial<Record<FieldType, Creation>>> = {
  counter: (field, n) => (Number.isSafeInteger(n) ? (tx, key) => tx.map(key).increment(field, n as number) : undefined),
  flag: (field, isOn) =>
    typeof isOn === 'boolean' ? (tx, key) => tx.map(key)[isOn ? 'enable' : 'disable'](field) : undefined,
  set: (field, elements) =>
    Array.isArray(elements) && elements.every((element) => typeof element === 'string')
      ? (tx, key) => elements.forEach((element) => tx.map(key).add(field, element))
      : undefined,
};
