/** The documents of a collection as a live table. */
import { type ReactNode, useState } from 'react';
import { rewordRemedy } from '../../base/index-remedy.js';
import type { Collection } from '../../client/collection.js';
import { MerganserError } from '../../client/index.js';
import type { AnyDocument, Entry } from '../../store/features/collections/collection.js';
import { PAGE_ROWS } from '../data/contents.js';
import { momentIn } from '../board/stored/field-roles.js';
import { brief, dateAndTime } from '../format.js';
import { saveFile } from '../request.js';
import { type Form, useForm } from '../ui/form.js';
import { useAction, useClient, useLive } from '../ui/hooks.js';
import { go, hrefOf, type Params } from '../ui/route.js';
import { Grid, Loading, Pager, Problem } from '../ui/widgets.js';
import { readColumnOrder } from './column-order.js';
import { columnsOf, creationForm, editForm, fieldOf, indexForm } from './document-forms.js';
import { conditionsIn, filtersIn, withNextDirection } from './filters.js';
import { Plan, QueryBar } from './query-bar.js';

type Row = Entry<AnyDocument>;

interface Props {
  readonly name: string;
  readonly params: Params;
}

/** Hashes of Redis can have thousands of fields. The page of the key shows all. */
const MAX_COLUMNS = 100;
const INDEX_WORDS = { declare: 'with "New index"', scan: 'with "Read all documents"' };

export function Documents({ name, params }: Props): ReactNode {
  const { db, permissions } = useClient();
  const [cursors, turn] = useState<readonly Row[]>([]);
  const [dialog, open] = useForm();
  const query = queryOf(params, cursors);
  const { value: found, error } = useLive(async () => {
    if (query === undefined) return pageByIds(db.collection(name), cursors.at(-1)?.id ?? '');
    return (await db.collection(name).find(query)).slice(query.limit - PAGE_ROWS - 1);
  }, [name, params, cursors]);
  const { value: order } = useLive(() => readColumnOrder(name), [name], 10_000);
  const rows = (order && found?.slice(0, PAGE_ROWS)) ?? [];
  const lacksIndex = error instanceof MerganserError && error.code === 'MISSING_INDEX';
  const columns = new Map([...columnsOf(rows, order ?? [])].slice(0, MAX_COLUMNS));
  const mayWrite = permissions.allows('write', `${name}:`) && !name.includes(':');
  const filtered = filtersIn(params)
    .filter(({ comparison }) => comparison !== 'ne')
    .map(({ field }) => field);
  const suggested = new Set([...filtered, ...(params['order']?.replace(/^-/, '').split(',', 1) ?? [])]);
  return (
    <section className="card">
      <div className="toolbar">
        <h2 className="title">{name}</h2>
        {mayWrite && <button onClick={() => open(creationForm(db.collection(name), columns))}>New document</button>}
        {mayWrite && permissions.allows('delete', `${name}:`) && (
          <button onClick={() => open(indexForm(db.collection(name), [...suggested]))}>New index</button>
        )}
        {found && order && <ExportButton name={name} params={params} order={order} />}
      </div>
      <QueryBar
        params={params}
        fields={Array.from(columns, ([field, value]) => (Array.isArray(value) ? `${field}[]` : field))}
      />
      <Problem error={lacksIndex ? rewordRemedy(error.message, INDEX_WORDS) : error} />
      {error === undefined && (found === undefined || order === undefined) && <Loading />}
      {lacksIndex && <button onClick={() => go('collections', { ...params, scan: 'true' })}>Read all documents</button>}
      {found && <Plan name={name} params={params} query={query} />}
      {rows.length > 0 && (
        <Table
          name={name}
          params={params}
          rows={rows}
          fields={[...columns.keys()]}
          open={open}
          edit={(row) => open(editForm(db, name, columns, row))}
        />
      )}
      <Pager cursors={cursors} turn={turn} next={(found?.length ?? 0) > PAGE_ROWS ? rows.at(-1) : undefined} />
      {dialog}
    </section>
  );
}

/** Saves all pages of the table, with its filters and order. */
function ExportButton({ name, params, order }: Props & { readonly order: readonly string[] }): ReactNode {
  const { db } = useClient();
  const { run, isBusy, error } = useAction();
  const save = async (): Promise<void> => {
    const { exportFile } = await import('./export-file.js');
    const query = queryOf(params, []) && {
      where: conditionsIn(params),
      scan: true,
      ...(params['order'] && { order: params['order'] }),
    };
    saveFile(await exportFile(db.collection(name), query, order), `${name}.csv`);
  };
  return (
    <>
      <button disabled={isBusy} onClick={() => run(save)}>
        {isBusy ? 'Exporting …' : 'Export CSV'}
      </button>
      <Problem error={error} />
    </>
  );
}

/** Undefined for all documents. One extra row tells whether there is a next page. */
function queryOf(params: Params, cursors: readonly Row[]): { limit: number; [option: string]: unknown } | undefined {
  const { order, scan } = params;
  const selection = { where: conditionsIn(params), scan: scan !== undefined };
  if (order !== undefined) return { ...selection, order, limit: PAGE_ROWS + 1, after: cursors.at(-1) ?? null };
  // A cursor needs an order, so the earlier pages are read again.
  return filtersIn(params).length === 0 ? undefined : { ...selection, limit: (cursors.length + 1) * PAGE_ROWS + 1 };
}

async function pageByIds(collection: Collection, after: string): Promise<Row[]> {
  const ids = await collection.keys('', { after, limit: PAGE_ROWS + 1 });
  return Promise.all(ids.map(async (id) => ({ id, doc: (await collection.get(id)) ?? {} })));
}

interface TableProps extends Props {
  readonly rows: readonly Row[];
  readonly fields: readonly string[];
  readonly open: (form: Form) => void;
  readonly edit: (row: Row) => void;
}

function Table({ name, params, rows, fields, open, edit }: TableProps): ReactNode {
  const { db, permissions } = useClient();
  const order = params['order']?.split(',') ?? [];
  // An import keeps the id as a field too.
  const idField = fields.find((field) => rows.every(({ id, doc }) => brief(fieldOf(doc, field)) === id));
  const others = fields.filter((field) => field !== idField);
  const title = (field: string): ReactNode => (
    <a href={hrefOf('collections', { ...params, order: withNextDirection(order, field).join() })}>
      {field}
      {order.includes(field) && ' ↑'}
      {order.includes(`-${field}`) && ' ↓'}
    </a>
  );
  const remove = (id: string): void =>
    open({
      title: `Delete ${id} in all regions`,
      action: 'Delete',
      inputs: [],
      submit: () => db.collection(name).delete(id),
    });
  return (
    <Grid titles={[idField === undefined ? 'document' : title(idField), ...others.map(title), '']}>
      {rows.map(({ id, doc }) => (
        <tr key={id} data-id={id}>
          <td>
            <a href={hrefOf('data', { prefix: `${name}:`, key: `${name}:${id}` })}>{brief(id)}</a>
          </td>
          {others.map((field) => (
            <td key={field} data-kind={typeof fieldOf(doc, field)}>
              {cellText(field, fieldOf(doc, field))}
            </td>
          ))}
          <td className="row-actions">
            {permissions.allows('write', `${name}:${id}`) && (
              <button className="link" onClick={() => edit({ id, doc })}>
                Edit
              </button>
            )}
            {permissions.allows('delete', `${name}:${id}`) && (
              <button className="link" onClick={() => remove(id)}>
                Delete
              </button>
            )}
          </td>
        </tr>
      ))}
    </Grid>
  );
}

/** A number that the name of its field marks as a time is shown as a local time. The page Data has the number. */
function cellText(field: string, value: unknown): string {
  const at = typeof value === 'number' ? momentIn(field, value) : undefined;
  return at === undefined ? brief(value) : dateAndTime(at);
}
