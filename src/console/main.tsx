/**
 * The console: the web pages that every node serves at `/`. It is an ordinary client of the SDK, connected to the node
 * that served it. Pages with forms are React components; status-cards.ts adds the cards that follow `/status`.
 */
import type { ReactNode } from 'react';
import { createRoot } from 'react-dom/client';
import { randomId } from '../client/connect-options.js';
import { createClient } from '../client/index.js';
import { CONSOLE_SESSION } from '../node/service/activity.js';
import { ActivityTiles } from './activity-tiles.js';
import { CollectionsPage } from './collections/collections-page.js';
import { DataPage } from './data/data-page.js';
import { h, setAttributes } from './dom.js';
import { logIn } from './login.js';
import { ObjectsPage } from './objects-page.js';
import { PromptPage } from './prompt-page.js';
import { StatusCards } from './status-cards.js';
import { accessToken, forgetToken } from './status.js';
import { ClientContext } from './ui/hooks.js';
import { currentRoute, hrefOf, type Params } from './ui/route.js';

interface Page {
  readonly name: string;
  readonly title: string;
  readonly Content?: (props: { readonly params: Params }) => ReactNode;
  readonly needsMonitor?: true;
}

const PAGES: readonly Page[] = [
  { name: 'overview', title: 'Overview', Content: ActivityTiles, needsMonitor: true },
  { name: 'data', title: 'Data', Content: DataPage },
  { name: 'collections', title: 'Collections', Content: CollectionsPage },
  { name: 'objects', title: 'Objects', Content: ObjectsPage },
  { name: 'cluster', title: 'Cluster', needsMonitor: true },
  { name: 'prompt', title: 'Prompt', Content: PromptPage },
];

async function start(root: Element): Promise<void> {
  const permissions = await logIn(root);
  const session = CONSOLE_SESSION + randomId();
  const db = createClient(new URL('client', location.href).href, { token: accessToken(), session });
  db.on('error', (error) => console.warn(error.message));
  const pages = PAGES.filter(({ needsMonitor }) => permissions.mayMonitor || needsMonitor !== true);
  const links = pages.map(({ name, title }) => h('a', { href: hrefOf(name) }, title));
  const logOut = h('button', { class: 'link', hidden: accessToken() === undefined }, 'Use another token');
  logOut.addEventListener('click', () => {
    forgetToken();
    location.reload();
  });
  const content = h('div', { class: 'content' });
  const body = h('div', { class: 'body' }, content);
  root.append(h('nav', {}, ...links, h('a', { href: './docs/', class: 'manual' }, 'Manual'), logOut), body);
  const cards = permissions.mayMonitor ? new StatusCards(root, body, db, permissions) : undefined;
  const view = createRoot(content);
  const show = (): void => {
    const { page: wanted, params } = currentRoute();
    const { name, Content } = (pages.find((page) => page.name === wanted) ?? pages[0]) as Page;
    for (const link of links) setAttributes(link, { 'aria-current': link.hash === hrefOf(name) && 'page' });
    cards?.showPage(name);
    view.render(<ClientContext value={{ db, permissions }}>{Content && <Content params={params} />}</ClientContext>);
  };
  addEventListener('hashchange', show);
  show();
}

void start(document.querySelector('#page') as Element);
