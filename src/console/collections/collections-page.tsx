/** The page "Collections": their names, beside the table of one. */
import { type ReactNode, useState } from 'react';
import { prefixesIn } from '../data/prefixes.js';
import { readableKeys } from '../data/readable-keys.js';
import { useDraft } from '../editing/drafts.js';
import { type Form, useForms } from '../ui/form.js';
import { type Client, useClient, useLive } from '../ui/hooks.js';
import { go, hrefOf, type Params } from '../ui/route.js';
import { Loading, Problem } from '../ui/widgets.js';
import { Documents } from './documents.js';
import { ImportDialog, type ImportDraft } from './import-dialog.js';

const BY_NAME: Form = {
  title: 'Open or begin a collection',
  action: 'Open',
  inputs: [{ label: 'Name', kind: 'line' }],
  submit: async ([name]) => go('collections', { name: name as string }),
};

export function CollectionsPage({ params }: { readonly params: Params }): ReactNode {
  const client = useClient();
  const { permissions } = client;
  const importing = useDraft<ImportDraft>('import');
  const [imported, setImported] = useState<{ name: string; summary: string }>();
  const [budget, setBudget] = useState(50);
  const [dialog, open] = useForms('collections', { byName: () => BY_NAME });
  const { value: list, error } = useLive(() => collectionsIn(client, budget), [budget], 3000);
  // The first collection stays chosen when another one sorts before it, because a dialog may be open.
  const [first, setFirst] = useState<string>();
  if (first === undefined && list?.names[0] !== undefined) setFirst(list.names[0]);
  const { name: chosen = first } = params;
  const done = (name: string, summary: string): void => {
    setImported({ name, summary });
    go('collections', { name });
  };
  return (
    <div className="browser">
      {imported && imported.name === chosen && <p className="notice good wide">{imported.summary}</p>}
      <aside className="card">
        <h2>Collections</h2>
        <ul className="tree">
          {list?.names.map((name) => (
            <li key={name}>
              <a href={hrefOf('collections', { name })} aria-current={name === chosen}>
                {name}
              </a>
            </li>
          ))}
          {list?.isComplete === false && (
            <li>
              <button className="link" onClick={() => setBudget(4 * budget)}>
                Look for more
              </button>
            </li>
          )}
        </ul>
        {list === undefined && error === undefined && <Loading />}
        <Problem error={error} />
        <div className="buttons">
          {permissions.allowsAny(['write']) && (
            <button className="primary" onClick={() => importing.begin({ settings: {} })}>
              Import a file
            </button>
          )}
          <button onClick={() => open('byName')}>Open by name</button>
          {chosen !== undefined && permissions.allowsAny(['write']) && (
            <button onClick={() => go('board', { collection: chosen, edit: '1' })}>Make a board</button>
          )}
        </div>
      </aside>
      {chosen !== undefined && (
        <Documents key={JSON.stringify([chosen, params])} name={chosen} params={{ ...params, name: chosen }} />
      )}
      {chosen === undefined && list && (
        <section className="card note">
          No collections yet. Import a CSV, JSON or .xlsx file: each record becomes a document.
        </section>
      )}
      {importing.draft && <ImportDialog done={done} drafting={importing} />}
      {dialog}
    </div>
  );
}

/** Collections need no declaration, so each prefix `NAME:` whose first key is a map counts as one. */
async function collectionsIn(client: Client, budget: number): Promise<{ names: string[]; isComplete: boolean }> {
  const { found, isComplete } = await prefixesIn(readableKeys.bind(undefined, client), '', /:/, budget);
  const sizes = await Promise.allSettled(Array.from(found.values(), async (key) => client.db.map(key).size()));
  const prefixes = new Set([
    // The collection of a token is listed while it is still empty.
    ...client.permissions.readablePrefixes,
    ...[...found.keys()].filter((_, i) => sizes[i]?.status === 'fulfilled'),
  ]);
  const names = [...prefixes].filter((prefix) => /^[^:]+:$/.test(prefix)).map((prefix) => prefix.slice(0, -1));
  return { names, isComplete };
}
