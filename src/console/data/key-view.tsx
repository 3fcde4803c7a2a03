/** One key, live, with the changes that its type and the permissions allow. */
import { type ReactNode, useState } from 'react';
import { asJson, brief, count, reasonOf } from '../format.js';
import { type Form, useForm } from '../ui/form.js';
import { useAction, useClient, useLive } from '../ui/hooks.js';
import { Grid, Pager, Problem } from '../ui/widgets.js';
import { type Content, CONTENTS, PAGE_ROWS, type Row } from './contents.js';
import { type Edit, EDITS } from './edits.js';
import { readLine } from './key-values.js';
import { SingleWindow } from '../board/window-plot.js';
import { formatDuration, formatSeconds } from '../../base/units.js';
import type { KeySettings } from '../../client/index.js';

const MAX_SHOWN_CHARACTERS = 100_000;

export function KeyView({ name, back }: { readonly name: string; readonly back: string }): ReactNode {
  const { db } = useClient();
  const [cursors, turn] = useState<readonly number[]>([]);
  const [dialog, open] = useForm();
  const from = cursors.at(-1) ?? 0;
  const { value: shown, error } = useLive(async () => {
    const ttl = await db.ttl(name);
    if (ttl === undefined) return null;
    const [type, line] = await readLine(db, name);
    // A key that cannot be shown can still be deleted.
    const content = CONTENTS[type]?.(db, name, from, from + PAGE_ROWS).catch((cause: unknown): Content => ({
      note: reasonOf(cause),
    }));
    return { type, line, ttl, settings: await db.settings(name), ...(await content) };
  }, [name, from]);
  return (
    <section className="card" data-view="key">
      <a className="back" href={back}>
        ‹ Keys
      </a>
      <h2 className="title">{name}</h2>
      <Problem error={error} />
      {shown === null && <p className="note">There is no such key.</p>}
      {shown && (
        <>
          <p className="tags">
            <a className="tag" href={`./docs/reference/types/${shown.type}.html`}>
              {shown.type}
            </a>
            {shown.size !== undefined && <span>size {count(shown.size)}</span>}
            {shown.settings && settingsTexts(shown.settings).map((text) => <span key={text}>{text}</span>)}
            <span>
              {shown.ttl === Infinity ? 'never expires' : `expires in ${formatSeconds(Math.ceil(shown.ttl / 1000))}`}
            </span>
          </p>
          <KeyActions name={name} type={shown.type} value={shown.value} open={open} back={back} />
          {shown.value !== undefined && <pre className="value">{textOf(shown.value)}</pre>}
          {shown.value === undefined && shown.rows === undefined && <output className="figure">{shown.line}</output>}
          {shown.rows && <Rows name={name} content={shown} open={open} />}
          {shown.settings?.type === 'window' && <SingleWindow name={name} {...shown.settings} />}
          <p className="note">{shown.note}</p>
          <Pager
            cursors={cursors}
            turn={turn}
            next={from + PAGE_ROWS < (shown.size ?? 0) ? from + PAGE_ROWS : undefined}
          />
        </>
      )}
      {dialog}
    </section>
  );
}

function settingsTexts(all: KeySettings): string[] {
  const { type: _, ...settings } = all;
  return Object.entries(settings).map(([name, n]) =>
    n === true ? name : `${name} ${name === 'bucket' || name === 'keep' ? formatDuration(n) : count(n)}`,
  );
}

function textOf(value: unknown): string {
  const text = typeof value === 'string' ? value : asJson(value, 2);
  return text.length > MAX_SHOWN_CHARACTERS ? `${text.slice(0, MAX_SHOWN_CHARACTERS)} …` : text;
}

interface Props {
  readonly name: string;
  readonly open: (form: Form) => void;
}

function KeyActions({
  name,
  type,
  value,
  open,
  back,
}: Props & { type: string; value: unknown; back: string }): ReactNode {
  const { db, permissions } = useClient();
  const { run, error } = useAction();
  const mayWrite = permissions.allows('write', name);
  // Gauges and presences end with the sessions of their clients.
  const mayDelete = permissions.allows('delete', name) && type !== 'gauge' && type !== 'presence';
  const change = (edit: Edit): void => {
    if (edit.inputs.length === 0) return run(() => edit.apply(db, name));
    const inputs = edit.inputs.map((input) => ({ ...input, initial: value }));
    const submit = async (given: readonly unknown[]): Promise<void> => {
      // An untouched value must not replace a newer one.
      if (given[0] === value) return;
      if ((await db.ttl(name)) === undefined) throw new Error('the key has expired or was deleted meanwhile');
      await edit.apply(db, name, ...given);
    };
    open({ title: `${edit.label}: ${name}`, inputs, submit });
  };
  const expire = async (text: string): Promise<void> => {
    if (text === '') return db.persist(name);
    // A bare number would mean milliseconds, and delete the key at once.
    if (!Number.isNaN(Number(text))) throw new TypeError(`add a unit, as in ${text}s, ${text}min or ${text}h`);
    return db.expire(name, text);
  };
  const expiry: Form = {
    title: `Expiry of ${name}`,
    inputs: [{ label: 'Expires in', kind: 'line', hint: '30min, 1h30m or 7d; empty for never' }],
    submit: ([text]) => expire((text as string).trim()),
  };
  const removal: Form = {
    title: `Delete ${name}`,
    note: 'The key and its value are removed in all regions. This cannot be undone.',
    action: 'Delete',
    inputs: [],
    async submit() {
      await db.delete(name);
      location.hash = back;
    },
  };
  return (
    <>
      <div className="toolbar">
        {mayWrite &&
          EDITS[type]?.map((edit) => (
            <button key={edit.label} onClick={() => change(edit)}>
              {edit.label}
            </button>
          ))}
        {mayDelete && <button onClick={() => open(expiry)}>Expire</button>}
        {mayDelete && (
          <button className="danger" onClick={() => open(removal)}>
            Delete key
          </button>
        )}
      </div>
      <Problem error={error} />
    </>
  );
}

function Rows({ name, content: { titles = [], rows = [] }, open }: Props & { content: Content }): ReactNode {
  const mayWrite = useClient().permissions.allows('write', name);
  const edit = ({ cells, set }: Row): void =>
    open({
      title: `Edit ${brief(cells.at(-2))}`,
      inputs: [{ label: 'Value', kind: titles.at(-1) === 'score' ? 'number' : 'value', initial: cells.at(-1) }],
      submit: async ([value]) => value === cells.at(-1) || set?.(value),
    });
  const remove = (row: Row): void =>
    open({
      title: `Remove ${row.cells.map(brief).join(' · ')}`,
      action: 'Remove',
      inputs: [],
      submit: async () => row.remove?.(),
    });
  return (
    <Grid titles={[...titles, '']}>
      {rows.map((row, i) => (
        <tr key={i}>
          {row.cells.map((cell, at) => (
            <td key={at}>
              <div className="whole">{typeof cell === 'string' ? textOf(cell) : textOf(asJson(cell))}</div>
            </td>
          ))}
          <td className="row-actions">
            {mayWrite && row.set && (
              <button className="link" onClick={() => edit(row)}>
                Edit
              </button>
            )}
            {mayWrite && row.remove && (
              <button className="link" onClick={() => remove(row)}>
                Remove
              </button>
            )}
          </td>
        </tr>
      ))}
    </Grid>
  );
}
