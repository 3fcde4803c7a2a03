/** The forms that change a collection. */
import type { Collection } from '../../client/collection.js';
import type { Database } from '../../client/index.js';
import type { AnyDocument, Entry } from '../../store/features/collections/collection.js';
import type { Form, Input } from '../ui/form.js';

/** The fields of the documents shown, each with one of its values. */
export type Columns = ReadonlyMap<string, unknown>;

/** @param order of the first columns. The others follow by name */
export function columnsOf(entries: readonly Entry<AnyDocument>[], order: readonly string[]): Columns {
  const columns = new Map<string, unknown>();
  for (const { doc } of entries)
    for (const [field, value] of Object.entries(doc)) columns.set(field, columns.get(field) ?? value);
  const names = [
    ...order.filter((name) => columns.has(name)),
    ...[...columns.keys()].sort((a, b) => a.localeCompare(b)),
  ];
  return new Map(names.map((name) => [name, columns.get(name)]));
}

export function fieldOf(doc: Readonly<Record<string, unknown>>, field: string): unknown {
  return Object.hasOwn(doc, field) ? doc[field] : undefined;
}

/** Writes only the fields that were touched, so that concurrent changes of the others stay. */
export function editForm(db: Database, name: string, columns: Columns, { id, doc }: Entry<AnyDocument>): Form {
  const inputs = inputsFor(columns, doc);
  const submit = async (values: readonly unknown[]): Promise<void> => {
    const changes = Object.entries(changesIn(inputs, values));
    // `update` takes a name with a dot for a path.
    const isDotted = ([field]: [string, unknown]): boolean => field.includes('.') && columns.has(field);
    if (!(await db.collection(name).update(id, Object.fromEntries(changes.filter((one) => !isDotted(one))))))
      throw new Error('the document was deleted meanwhile');
    const map = db.map(`${name}:${id}`);
    await Promise.all(
      changes
        .filter(isDotted)
        .map(async ([field, value]) => (value === undefined ? map.delete(field) : map.set(field, value))),
    );
  };
  return { title: `Edit ${id}`, inputs, submit };
}

export function creationForm(collection: Collection, columns: Columns): Form {
  const inputs = inputsFor(columns, {});
  const submit = async ([given, ...values]: readonly unknown[]): Promise<unknown> => {
    const doc = changesIn(inputs, values);
    const id = (given as string) || `${(doc['id'] as string | number | undefined) ?? ''}`;
    if (id === '') return collection.add(doc);
    if ((await collection.get(id)) !== undefined) throw new Error('a document has this id; choose another');
    return collection.set(id, doc);
  };
  return {
    title: 'New document',
    inputs: [{ label: 'Document id', kind: 'line', hint: 'empty for the field id, or a new one' }, ...inputs],
    submit,
  };
}

export function indexForm(collection: Collection, suggested: readonly string[]): Form {
  const submit = async ([text]: readonly unknown[]): Promise<void> => {
    const policy = await collection.policy();
    const fields = (text as string).split(',').map((field) => field.trim());
    await collection.configure({ ...policy, indexes: [...policy.indexes, fields] });
  };
  return {
    title: 'New index, in all regions',
    inputs: [{ label: 'Fields', kind: 'line', initial: suggested.join(', '), hint: 'state, at' }],
    submit,
  };
}

function inputsFor(columns: Columns, doc: AnyDocument): Input[] {
  return [
    ...Array.from(columns, ([label, example]): Input => ({
      label,
      kind: 'field',
      initial: fieldOf(doc, label),
      example,
    })),
    { label: 'New field', kind: 'line', hint: 'its name' },
    { label: 'Its value', kind: 'value' },
  ];
}

function changesIn(inputs: readonly Input[], values: readonly unknown[]): AnyDocument {
  const changes = inputs
    .slice(0, -2)
    .flatMap(({ label, initial }, i) => (values[i] === initial ? [] : [[label, values[i]]]));
  const [name, value] = values.slice(-2);
  if (name !== '') changes.push([name, value]);
  else if (value !== '') throw new TypeError('the new field needs a name');
  return Object.fromEntries(changes) as AnyDocument;
}
