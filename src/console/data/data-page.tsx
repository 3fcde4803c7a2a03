/** The page "Data": a tree of prefixes, beside the keys of one prefix or a single key. */
import { type ReactNode, useEffect, useState } from 'react';
import { formatSeconds } from '../../base/units.js';
import { type Drafting, useDraft } from '../editing/drafts.js';
import { brief } from '../format.js';
import { type Form, FormDialog, type FormDraft } from '../ui/form.js';
import { useClient, useLive } from '../ui/hooks.js';
import { go, hrefOf, type Params } from '../ui/route.js';
import { Pager, Problem } from '../ui/widgets.js';
import { PAGE_ROWS } from './contents.js';
import { DeletePrefix } from './delete-prefix.js';
import { type Change, CHANGES } from './edits.js';
import { readLine } from './key-values.js';
import { KeyView } from './key-view.js';
import { prefixesIn } from './prefixes.js';
import { readableKeys } from './readable-keys.js';

export function DataPage({ params }: { readonly params: Params }): ReactNode {
  const { prefix = '', key } = params;
  return (
    <div className="browser">
      <aside className="card" data-secondary={key !== undefined}>
        <h2>Prefixes</h2>
        <ul className="tree">
          <Branch prefix="" parent="" chosen={prefix} />
        </ul>
      </aside>
      {key === undefined ? (
        <Keys prefix={prefix} />
      ) : (
        <KeyView key={key} name={key} back={hrefOf('data', { prefix })} />
      )}
    </div>
  );
}

/** The branches on the way to the chosen prefix are open. */
function Branch({ prefix, parent, chosen }: Readonly<Record<'prefix' | 'parent' | 'chosen', string>>): ReactNode {
  const isOpen = chosen.startsWith(prefix);
  return (
    <li>
      <a href={hrefOf('data', { prefix })} aria-current={prefix === chosen} aria-expanded={isOpen}>
        {prefix.slice(parent.length) || 'All keys'}
      </a>
      {isOpen && <Branches parent={prefix} chosen={chosen} />}
    </li>
  );
}

function Branches({ parent, chosen }: Readonly<Record<'parent' | 'chosen', string>>): ReactNode {
  const list = readableKeys.bind(undefined, useClient());
  const [budget, setBudget] = useState(30);
  const { value } = useLive(() => prefixesIn(list, parent, /[:/]/, budget), [parent, budget], 5000);
  return (
    <ul>
      {[...(value?.found.keys() ?? [])].map((prefix) => (
        <Branch key={prefix} prefix={prefix} parent={parent} chosen={chosen} />
      ))}
      {value?.isComplete === false && (
        <li>
          <button className="link" onClick={() => setBudget(4 * budget)}>
            Look for more
          </button>
        </li>
      )}
    </ul>
  );
}

function Keys({ prefix }: { readonly prefix: string }): ReactNode {
  const { permissions } = useClient();
  const creation = useDraft<Creation>('new key');
  // The address changes asynchronously, which would move the caret.
  const [typed, setTyped] = useState(prefix);
  useEffect(() => setTyped(prefix), [prefix]);
  const search = (text: string): void => {
    setTyped(text);
    location.replace(hrefOf('data', { prefix: text }));
  };
  return (
    <section className="card">
      <div className="toolbar">
        <input
          type="search"
          placeholder="Keys that begin with …"
          aria-label="Keys that begin with"
          spellCheck={false}
          autoCapitalize="off"
          value={typed}
          onChange={({ target }) => search(target.value)}
        />
        <button onClick={() => go('board', { prefix })}>As a board</button>
        <DeletePrefix key={prefix} prefix={prefix} />
        {permissions.allowsAny(['write']) && (
          <button className="primary" onClick={() => creation.begin({ prefix, type: 'register' })}>
            New key
          </button>
        )}
      </div>
      <KeyList key={prefix} prefix={prefix} />
      {creation.draft && <NewKey drafting={creation} />}
    </section>
  );
}

function KeyList({ prefix }: { readonly prefix: string }): ReactNode {
  const client = useClient();
  const { db } = client;
  const [cursors, turn] = useState<readonly string[]>([]);
  const { value: page, error } = useLive(async () => {
    const keys = await readableKeys(client, prefix, { limit: PAGE_ROWS + 1, after: cursors.at(-1) ?? '' });
    const rows = keys.slice(0, PAGE_ROWS).map(async (key) => {
      const [[type, line], ttl = Infinity] = await Promise.all([readLine(db, key), db.ttl(key)]);
      return { key, type, line, ttl };
    });
    return { rows: await Promise.all(rows), next: keys.length > PAGE_ROWS ? keys[PAGE_ROWS - 1] : undefined };
  }, [prefix, cursors]);
  return (
    <>
      <Problem error={error} />
      <table className="keys" data-list="keys" hidden={!page?.rows.length}>
        <thead>
          <tr>
            <th>key</th>
            <th>type</th>
            <th>value</th>
          </tr>
        </thead>
        <tbody>
          {page?.rows.map(({ key, type, line, ttl }) => (
            <tr key={key} data-key={key}>
              <td>
                <a href={hrefOf('data', { prefix, key })}>{brief(key)}</a>
              </td>
              <td>
                <small className="tag">
                  {ttl === Infinity ? type : `${type}, ${formatSeconds(Math.ceil(ttl / 1000))} left`}
                </small>
              </td>
              <td>{line}</td>
            </tr>
          ))}
        </tbody>
      </table>
      {page?.rows.length === 0 && (
        <p className="note">
          {prefix === '' ? (
            <>
              No keys yet. Create one, or <a href={hrefOf('collections')}>import a file</a>.
            </>
          ) : (
            'No key begins with this text.'
          )}
        </p>
      )}
      <Pager cursors={cursors} next={page?.next} turn={turn} />
    </>
  );
}

interface Creation extends FormDraft {
  readonly prefix: string;
  readonly type: string;
}

function NewKey({ drafting }: { readonly drafting: Drafting<Creation> }): ReactNode {
  const client = useClient();
  const { db } = client;
  const draft = drafting.draft as Creation;
  const { prefix, type } = draft;
  const change = CHANGES[type]?.[0] as Change;
  const create: Form['submit'] = async ([name, ...values], { save }) => {
    const key = name as string;
    await save({
      key,
      seen: undefined,
      read: () => db.settings(key),
      prepare: () => change.prepare(client, key, ...values),
    });
    go('data', { prefix, key });
  };
  // A bounded counter is created with its bounds, by the application.
  const types = Object.keys(CHANGES).filter((name) => name !== 'bounded');
  return (
    <FormDialog
      title="New key"
      action="Create"
      inputs={[{ label: 'Key', kind: 'line', initial: prefix }, ...change.inputs]}
      submit={create}
      drafting={drafting}
    >
      <label className="field">
        <span>Type</span>
        <select value={type} onChange={({ target }) => drafting.change({ ...draft, type: target.value })}>
          {types.map((name) => (
            <option key={name}>{name}</option>
          ))}
        </select>
      </label>
    </FormDialog>
  );
}
