/** The documents of a collection as a live table. */
import { type ReactNode, useState } from 'react';
import { rewordRemedy } from '../../base/index-remedy.js';
import { MerganserError } from '../../client/index.js';
import { PAGE_ROWS } from '../data/contents.js';
import { momentIn } from '../board/stored/field-roles.js';
import { brief, dateAndTime } from '../format.js';
import { saveFile } from '../request.js';
import { type Open, useForms } from '../ui/form.js';
import { useAction, useClient, useLive } from '../ui/hooks.js';
import { go, hrefOf, type Params } from '../ui/route.js';
import { Grid, Loading, Pager, Problem } from '../ui/widgets.js';
import { readColumnOrder } from './column-order.js';
import { selectionOf } from './conditions.js';
import { type Columns, columnsOf, documentForms, fieldOf, newDocumentId } from './document-forms.js';
import { DocumentSource, type Row } from './document-source.js';
import { filtersIn, withNextDirection } from './filters.js';
import { Plan, QueryBar } from './query-bar.js';

interface Props {
  readonly name: string;
  readonly params: Params;
}

/** Hashes of Redis can have thousands of fields. The page of the key shows all. */
const MAX_COLUMNS = 100;
/** The fields that are filtered seldom change their kind. */
const SELECTION_MS = 5000;
const INDEX_WORDS = { declare: 'with "New index"', scan: 'with "Read all documents"' };

export function Documents({ name, params }: Props): ReactNode {
  const client = useClient();
  const { db, permissions } = client;
  const source = new DocumentSource(client, name);
  const [cursors, turn] = useState<readonly Row[]>([]);
  const [dialog, open] = useForms(`collection ${name}`, documentForms(db, name));
  const { where, hints, query, found, error } = useRows(source, params, cursors);
  const { value: order } = useLive(() => readColumnOrder(name), [name], 10_000);
  const rows = (order && found?.slice(0, PAGE_ROWS)) ?? [];
  const lacksIndex = error instanceof MerganserError && error.code === 'MISSING_INDEX';
  const columns = columnsOf(rows, order ?? []).slice(0, MAX_COLUMNS);
  const mayWrite = permissions.allows('write', `${name}:`) && !name.includes(':');
  const filtered = filtersIn(params)
    .filter(({ comparison }) => comparison !== 'ne')
    .map(({ field }) => field);
  const suggested = new Set([...filtered, ...(params['order']?.replace(/^-/, '').split(',', 1) ?? [])]);
  return (
    <section className="card">
      <div className="toolbar">
        <h2 className="title">{name}</h2>
        {mayWrite && <button onClick={() => open('creation', columns, newDocumentId())}>New document</button>}
        {mayWrite && permissions.allows('delete', `${name}:`) && (
          <button onClick={() => open('index', [...suggested])}>New index</button>
        )}
        {found && order && (
          <ExportButton
            source={source}
            query={query && { where, scan: true, ...(params['order'] && { order: params['order'] }) }}
            order={order}
          />
        )}
      </div>
      <QueryBar
        params={params}
        fields={columns.map(({ field, example }) => (Array.isArray(example) ? `${field}[]` : field))}
      />
      <Problem error={lacksIndex ? rewordRemedy(error.message, INDEX_WORDS) : error} />
      {hints.map((hint) => (
        <p key={hint} className="notice">
          {hint}
        </p>
      ))}
      {error === undefined && (found === undefined || order === undefined) && <Loading />}
      {lacksIndex && <button onClick={() => go('collections', { ...params, scan: 'true' })}>Read all documents</button>}
      {found && <Plan source={source} counted={{ where, scan: params['scan'] !== undefined }} query={query} />}
      {rows.length > 0 && <Table name={name} params={params} rows={rows} columns={columns} open={open} />}
      <Pager cursors={cursors} turn={turn} next={(found?.length ?? 0) > PAGE_ROWS ? rows.at(-1) : undefined} />
      {dialog}
    </section>
  );
}

/** Reads the rows of a page, and one more, which tells whether there is a next page. */
function useRows(source: DocumentSource, params: Params, cursors: readonly Row[]) {
  const selection = useLive(() => selectionOf(source, filtersIn(params)), [source.name, params], SELECTION_MS);
  const { where, hints = [] } = selection.value ?? {};
  const query = where && queryOf(params, where, cursors);
  const { value: found, error = selection.error } = useLive(async () => {
    if (query !== undefined) return (await source.find(query)).slice(query.limit - PAGE_ROWS - 1);
    return where && source.page(cursors.at(-1)?.id ?? '', PAGE_ROWS + 1);
  }, [source.name, params, where, cursors]);
  return { where, hints, query, found, error };
}

interface ExportProps {
  readonly source: DocumentSource;
  readonly query: object | undefined;
  readonly order: readonly string[];
}

/** Saves all pages of the table, with its filters and order. */
function ExportButton({ source, query, order }: ExportProps): ReactNode {
  const { db } = useClient();
  const { run, isBusy, error } = useAction();
  const save = async (): Promise<void> => {
    const { exportFile } = await import('./export-file.js');
    saveFile(await exportFile(db, source, query, order), `${source.name}.csv`);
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

/** Undefined for all documents. */
function queryOf(
  params: Params,
  where: object,
  cursors: readonly Row[],
): { limit: number; [option: string]: unknown } | undefined {
  const { order, scan } = params;
  const selection = { where, scan: scan !== undefined };
  if (order !== undefined) return { ...selection, order, limit: PAGE_ROWS + 1, after: cursors.at(-1) ?? null };
  // A cursor needs an order, so the earlier pages are read again.
  return filtersIn(params).length === 0 ? undefined : { ...selection, limit: (cursors.length + 1) * PAGE_ROWS + 1 };
}

interface TableProps extends Props {
  readonly rows: readonly Row[];
  readonly columns: Columns;
  readonly open: Open<ReturnType<typeof documentForms>>;
}

function Table({ name, params, rows, columns, open }: TableProps): ReactNode {
  const { permissions } = useClient();
  const fields = columns.map(({ field }) => field);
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
              <button className="link" onClick={() => open('edit', columns, { id, doc })}>
                Edit
              </button>
            )}
            {permissions.allows('delete', `${name}:${id}`) && (
              <button className="link" onClick={() => open('deletion', { id, doc })}>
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
