/** The forms that change a collection. */
import { toTimestamp } from '../../base/hlc.js';
import { randomId } from '../../client/connect-options.js';
import type { Database } from '../../client/index.js';
import type { AnyDocument, Entry } from '../../store/features/collections/collection.js';
import { newIdOf } from '../../store/features/collections/key-parts.js';
import { cancellable } from '../editing/save.js';
import { fieldsWrite, type Table } from '../editing/writes.js';
import type { Form, Input } from '../ui/form.js';

/** The fields of the documents shown, each with the id and the value of a document that has it. */
export type Columns = readonly { readonly field: string; readonly id: string; readonly example: unknown }[];

/** As in the ids of `Collection.add`. */
const RANDOM_CHARACTERS = 16;

/** @param order of the first columns. The others follow by name */
export function columnsOf(entries: readonly Entry<AnyDocument>[], order: readonly string[]): Columns {
  const columns = new Map<string, Columns[number]>();
  for (const { id, doc } of entries)
    for (const [field, example] of Object.entries(doc))
      if (!columns.has(field) || (example !== null && columns.get(field)?.example === null))
        columns.set(field, { field, id, example });
  const names = [
    ...order.filter((name) => columns.has(name)),
    ...[...columns.keys()].sort((a, b) => a.localeCompare(b)),
  ];
  return [...new Set(names)].flatMap((name) => columns.get(name) ?? []);
}

export function fieldOf(doc: Readonly<Record<string, unknown>>, field: string): unknown {
  return Object.hasOwn(doc, field) ? doc[field] : undefined;
}

function tableOf(db: Database, collection: string, columns: Columns, id: string, isNew: boolean): Table {
  const typeOf: Table['typeOf'] = async (field) => {
    const holder = columns.find((column) => column.field === field);
    return holder && db.map(`${collection}:${holder.id}`).type(field);
  };
  return { collection, id, isNew, typeOf };
}

export function documentForms(db: Database, name: string) {
  return {
    creation: creationForm.bind(undefined, db, name),
    edit: editForm.bind(undefined, db, name),
    deletion: deletionForm.bind(undefined, db, name),
    index: indexForm.bind(undefined, db, name),
  };
}

/** A form keeps its id, so that a second attempt after an unknown outcome creates no second document. */
export function newDocumentId(): string {
  return newIdOf(toTimestamp(Date.now()), randomId().slice(0, RANDOM_CHARACTERS));
}

/** Compares and writes only the fields that were touched, so that concurrent changes of the others stay. */
function editForm(db: Database, name: string, columns: Columns, { id, doc }: Entry<AnyDocument>): Form {
  const [inputs, key] = [inputsFor(columns, doc), `${name}:${id}`];
  const submit: Form['submit'] = async (values, { save }) => {
    const wanted = changesIn(inputs, values);
    const touched = Object.keys(wanted);
    const partOf = (one: AnyDocument | undefined): object | undefined =>
      one && Object.fromEntries(touched.map((field) => [field, fieldOf(one, field)]));
    const read = async (): Promise<unknown> => partOf(await db.collection(name).get(id));
    const prepare = () => fieldsWrite(db, key, wanted, tableOf(db, name, columns, id, /* isNew */ false));
    const element = touched.length === 1 ? touched[0] : undefined;
    if (touched.length > 0) await save({ key, element, seen: partOf(doc), read, wanted, prepare });
  };
  return { title: `Edit ${id}`, inputs, submit };
}

function deletionForm(db: Database, name: string, { id, doc }: Entry<AnyDocument>): Form {
  const submit: Form['submit'] = (_, { save }) =>
    save({
      key: `${name}:${id}`,
      seen: byName(doc),
      read: async () => byName(await db.collection(name).get(id)),
      prepare: () => (tx) => tx.collection(name).delete(id),
    });
  return { title: `Delete ${id} in all regions`, action: 'Delete', inputs: [], submit };
}

/** A query and a single read list the fields in different orders. */
function byName(doc: AnyDocument | undefined): object | undefined {
  return doc && Object.fromEntries(Object.entries(doc).sort(([a], [b]) => (a < b ? -1 : 1)));
}

function creationForm(db: Database, name: string, columns: Columns, newId: string): Form {
  const inputs = inputsFor(columns, {});
  const submit: Form['submit'] = ([given, ...values], { save }) => {
    const doc = changesIn(inputs, values);
    const id = (given as string) || `${(doc['id'] as string | number | undefined) ?? ''}` || newId;
    const key = `${name}:${id}`;
    const prepare = () => fieldsWrite(db, key, doc, tableOf(db, name, columns, id, /* isNew */ true));
    return save({ key, seen: undefined, read: () => db.settings(key), prepare });
  };
  return {
    title: 'New document',
    inputs: [{ label: 'Document id', kind: 'line', hint: 'empty for the field id, or a new one' }, ...inputs],
    submit,
  };
}

function indexForm(db: Database, name: string, suggested: readonly string[]): Form {
  const submit: Form['submit'] = async ([text], { signal }) => {
    const fields = (text as string).split(',').map((field) => field.trim());
    // A declaration cannot be cancelled, so it is made only once the node answers.
    await db.collection(name).policy({ signal });
    // The node adds a declared index to the policy that it then has. The read waits for that.
    await cancellable(signal, () => db.collection(name, { indexes: [fields] }).policy({ signal }));
  };
  return {
    title: 'New index, in all regions',
    inputs: [{ label: 'Fields', kind: 'line', initial: suggested.join(', '), hint: 'state, at' }],
    submit,
  };
}

function inputsFor(columns: Columns, doc: AnyDocument): Input[] {
  return [
    ...columns.map(({ field, example }): Input => ({
      label: field,
      kind: 'field',
      initial: fieldOf(doc, field),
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
