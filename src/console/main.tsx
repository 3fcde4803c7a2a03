/**
 * The console: the web pages that every node serves at `/`. It is an ordinary client of the SDK, connected to the node
 * that served it.
 */
import { type ReactNode, useSyncExternalStore } from 'react';
import { createRoot } from 'react-dom/client';
import type { Permissions } from '../node/access/permissions.js';
import { consoleClient } from './client.js';
import { ActivityTiles } from './activity-tiles.js';
import { CollectionsPage } from './collections/collections-page.js';
import { DataPage } from './data/data-page.js';
import { forgetDrafts } from './editing/drafts.js';
import { fetchPermissions, Login, reloadIfRefused } from './login.js';
import { ObjectsPage } from './objects-page.js';
import { PromptPage } from './prompt/prompt-page.js';
import { MonitoredPage } from './status/monitored-page.js';
import { accessToken, forgetToken } from './token.js';
import { ClientContext, useClient } from './ui/hooks.js';
import { Notice } from './ui/notice.js';
import { currentRoute, hrefOf, type Params } from './ui/route.js';
import { BoardPage } from './board/board-page.js';

interface Page {
  readonly name: string;
  readonly title: string;
  readonly Content?: (props: { readonly params: Params }) => ReactNode;
  readonly needsMonitor?: true;
}

const PAGES: readonly Page[] = [
  { name: 'overview', title: 'Overview', Content: ActivityTiles, needsMonitor: true },
  { name: 'data', title: 'Data', Content: DataPage },
  { name: 'board', title: 'Board', Content: BoardPage },
  { name: 'collections', title: 'Collections', Content: CollectionsPage },
  { name: 'objects', title: 'Objects', Content: ObjectsPage },
  { name: 'cluster', title: 'Cluster', needsMonitor: true },
  { name: 'prompt', title: 'Prompt', Content: PromptPage },
];

function onNavigation(listener: () => void): () => void {
  addEventListener('hashchange', listener);
  return () => removeEventListener('hashchange', listener);
}

function logOut(): void {
  forgetToken();
  forgetDrafts();
  location.reload();
}

function Console(): ReactNode {
  const { permissions } = useClient();
  useSyncExternalStore(onNavigation, () => location.hash);
  const { page: wanted, params } = currentRoute();
  const pages = PAGES.filter(({ needsMonitor }) => permissions.mayMonitor || needsMonitor !== true);
  const { name: page, Content } = (pages.find(({ name }) => name === wanted) ?? pages[0]) as Page;
  const nav = (
    <nav>
      {pages.map(({ name, title }) => (
        <a key={name} href={hrefOf(name)} aria-current={name === page ? 'page' : undefined}>
          {title}
        </a>
      ))}
      <a href="./docs/" className="manual">
        Manual
      </a>
      {accessToken() !== undefined && (
        <button className="link" onClick={logOut}>
          Use another token
        </button>
      )}
    </nav>
  );
  const content = <div className="content">{Content && <Content params={params} />}</div>;
  if (permissions.mayMonitor)
    return (
      <MonitoredPage page={page} nav={nav}>
        {content}
      </MonitoredPage>
    );
  return (
    <>
      {nav}
      <div className="body">{content}</div>
    </>
  );
}

const root = createRoot(document.querySelector('#page') as Element);

function open(permissions: Permissions): void {
  const db = consoleClient([new URL('client', location.href).href]);
  db.on('closed', () => void reloadIfRefused());
  root.render(
    <ClientContext value={{ db, permissions }}>
      <Console />
      <Notice />
    </ClientContext>,
  );
}

void fetchPermissions().then((permissions) =>
  permissions === undefined ? root.render(<Login done={open} />) : open(permissions),
);
