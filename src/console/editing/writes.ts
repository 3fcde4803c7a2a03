/** Writes that keep what a person has not edited: the expiry of a register, and the types and expiries of fields. */
import type { Database, Transaction } from '../../client/index.js';
import type { FieldType } from '../../store/data-types/handles/map.js';
import { isPath } from '../../store/features/collections/field.js';
import type { Client } from '../ui/hooks.js';
import type { Write } from './save.js';

/** Without a `ttl`, the write would give the key the default expiry. With one, it needs the permission to delete. */
export async function registerWrite({ db, permissions }: Client, key: string, value: unknown): Promise<Write> {
  const ttl = await db.ttl(key);
  const takesDefault = ttl === undefined || (ttl === Infinity && !permissions.allows('delete', key));
  return (tx) => tx.register(key).set(value, takesDefault ? {} : { ttl });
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
  const fields = await Promise.all(
    Object.entries(changes).map(async ([field, value]) => {
      const [typed, expiry] = await Promise.all([
        typedWrite(db, key, field, value, table),
        db.map(key).expiryTime(field),
      ]);
      // `update` takes a name with a dot for a path.
      const isOfDocument = table !== undefined && typed === undefined && (table.isNew || !isPath(field));
      return { field, value, expiry, typed, isOfDocument };
    }),
  );
  const plain = Object.fromEntries(fields.filter((one) => one.isOfDocument).map(({ field, value }) => [field, value]));
  const hasPlain = Object.keys(plain).length > 0 || fields.length === 0;
  // Only the `set` of a document applies the policy by itself.
  const ttl = table?.isNew && !hasPlain ? (await db.collection(table.collection).policy()).ttl : undefined;
  const others = fields.filter(({ isOfDocument }) => !isOfDocument);
  return (tx) => {
    if (table?.isNew && hasPlain) tx.collection(table.collection).set(table.id, plain as never);
    // Removals come last: a map that is empty for a moment loses its expiry.
    for (const { field, value, typed } of others) {
      if (typed) typed(tx, key);
      // Unlike `set`, `assign` keeps the type of a field.
      else if (value !== undefined) tx.map(key).assign({ [field]: value });
    }
    if (table?.isNew === false && hasPlain) tx.collection(table.collection).update(table.id, plain as never);
    for (const { field, value } of others) if (value === undefined) tx.map(key).delete(field);
    for (const { field, expiry } of fields) if (expiry !== undefined) tx.map(key).expireAt(field, expiry);
    if (ttl !== undefined) tx.expire(key, ttl);
  };
}

/** Undefined unless the field needs a write of its own type. */
async function typedWrite(
  db: Database,
  key: string,
  field: string,
  value: unknown,
  table?: Table,
): Promise<ReturnType<Creation>> {
  const stored = await db.map(key).type(field);
  // A counter gets the difference. If two regions each assigned a number, the counter would have their sum.
  if (stored === 'counter' && typeof value === 'number')
    return CREATIONS.counter?.(field, value - ((await db.map(key).get<number>(field)) ?? 0));
  const column = stored === undefined ? await table?.typeOf(field) : undefined;
  return column && CREATIONS[column]?.(field, value);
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
