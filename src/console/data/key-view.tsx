/** One key, live, with the changes that its type and the permissions allow. */
import { type ReactNode, useState } from 'react';
import { useSaving } from '../editing/saving.js';
import { asJson, count, textOf } from '../format.js';
import { type Open, useForms } from '../ui/form.js';
import { useClient, useLive } from '../ui/hooks.js';
import { Grid, Pager, Problem } from '../ui/widgets.js';
import { PAGE_ROWS, readKey, type ShownKey } from './contents.js';
import { CHANGES, ELEMENTS } from './edits.js';
import { changeForm, keyForms } from './key-forms.js';
import { SingleWindow } from '../board/window-plot.js';
import { formatDuration, formatSeconds } from '../../base/units.js';
import type { KeySettings } from '../../client/index.js';

export function KeyView({ name, back }: { readonly name: string; readonly back: string }): ReactNode {
  const client = useClient();
  const [cursors, turn] = useState<readonly number[]>([]);
  const [dialog, open] = useForms(`key ${name}`, keyForms(client, back));
  const from = cursors.at(-1) ?? 0;
  const { value: shown, error } = useLive(() => readKey(client.db, name, from), [name, from]);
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
          <KeyActions shown={shown} open={open} />
          {shown.value !== undefined && <pre className="value">{textOf(shown.value)}</pre>}
          {shown.value === undefined && shown.rows === undefined && <output className="figure">{shown.line}</output>}
          {shown.rows && <Rows shown={shown} open={open} />}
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

interface Props {
  readonly shown: ShownKey;
  readonly open: Open<ReturnType<typeof keyForms>>;
}

function KeyActions({ shown, open }: Props): ReactNode {
  const client = useClient();
  const { permissions } = client;
  const { run, refusal } = useSaving();
  const { name, type } = shown;
  const mayWrite = permissions.allows('write', name);
  // Gauges and presences end with the sessions of their clients.
  const mayDelete = permissions.allows('delete', name) && type !== 'gauge' && type !== 'presence';
  const begin = (index: number): void => {
    const { inputs, submit } = changeForm(client, shown, index);
    if (inputs.length > 0) open('change', shown, index);
    else run((saver) => submit([], saver));
  };
  return (
    <>
      <div className="toolbar">
        {mayWrite &&
          CHANGES[type]?.map((change, i) => (
            <button key={change.label} onClick={() => begin(i)}>
              {change.label}
            </button>
          ))}
        {mayDelete && <button onClick={() => open('expiry', name, shown.ttl, shown.readAt)}>Expire</button>}
        {mayDelete && (
          <button className="danger" onClick={() => open('deletion', shown)}>
            Delete key
          </button>
        )}
      </div>
      {refusal}
    </>
  );
}

function Rows({ shown, open }: Props): ReactNode {
  const { name, type, titles = [], rows = [] } = shown;
  const mayWrite = useClient().permissions.allows('write', name);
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
            {mayWrite && ELEMENTS[type]?.set && (
              <button className="link" onClick={() => open('row', name, type, row)}>
                Edit
              </button>
            )}
            {mayWrite && row.element !== undefined && (
              <button className="link" onClick={() => open('removal', name, type, row)}>
                Remove
              </button>
            )}
          </td>
        </tr>
      ))}
    </Grid>
  );
}
