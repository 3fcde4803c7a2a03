import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { build, type Rolldown } from 'vite';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { connect, type Database } from '../../src/client/index.js';
import { createNode, type MerganserNode } from '../../src/node/index.js';
import { DelayedLink } from '../../src/node/runtime/delayed-link.js';
import { blocksOf, root } from '../example-code.js';
import { browser, PATIENT } from './running.js';
import { nginxBefore } from './nginx.js';

let node: MerganserNode;
let db: Database;
let chromium: Awaited<ReturnType<typeof browser>>;

beforeAll(async () => {
  chromium = await browser();
  node = await createNode({ listen: '127.0.0.1:0', region: 'north' });
  db = await connect(String(node.url), PATIENT);
});

afterAll(async () => {
  await chromium?.stop();
  await db?.close();
  await node?.close();
});

/** Bundles a page, as an application does, and serves it. Returns its address. */
async function pageWith(main: string): Promise<{ readonly url: string; close(): void }> {
  const [example = '', note = ''] = blocksOf('docs/build/react.md', 'tsx');
  mkdirSync(join(root, '.cache'), { recursive: true });
  const folder = mkdtempSync(join(root, '.cache', 'react-'));
  writeFileSync(join(folder, 'queue.tsx'), example.replace('ws://127.0.0.1:7400', String(node.url)));
  writeFileSync(join(folder, 'note.tsx'), note);
  writeFileSync(join(folder, 'main.tsx'), main);
  const { output } = (await build({
    root: folder,
    configFile: false,
    logLevel: 'warn',
    build: { write: false, modulePreload: false, rolldownOptions: { input: join(folder, 'main.tsx') } },
  })) as Rolldown.RolldownOutput;
  rmSync(folder, { recursive: true });
  const files = new Map(output.map((file) => [`/${file.fileName}`, file.type === 'chunk' ? file.code : file.source]));
  const entry = output.find((file) => file.type === 'chunk' && file.isEntry)?.fileName;
  const server = createServer(({ url = '' }, response) => {
    if (url === '/')
      response
        .setHeader('content-type', 'text/html')
        .end(`<div id="root"></div><script type="module" src="/${entry}"></script>`);
    else response.setHeader('content-type', 'text/javascript').end(files.get(url));
  }).listen(0, '127.0.0.1');
  await new Promise((resolve) => void server.once('listening', resolve));
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`, close: () => void server.close() };
}

it('the components of docs/build/react.md show live data in strict mode', async () => {
  await db.collection('calls').set('c1', { from: '+361', state: 'queued', at: 2 });
  await db.collection('calls').set('c2', { from: '+362', state: 'queued', at: 1 });
  const page = await pageWith(`
    import { StrictMode, useState } from 'react';
    import { createRoot } from 'react-dom/client';
    import { Queue, State } from './queue.js';
    function App() {
      const [isShown, show] = useState(true);
      return <StrictMode>
        <button id="toggle" onClick={() => show(!isShown)}>toggle</button>
        {isShown && <Queue agent="ann" />}
        <State id="c1" />
      </StrictMode>;
    }
    createRoot(document.getElementById('root')).render(<App />);`);
  const tab = await chromium.context.newPage();
  const problems: string[] = [];
  tab.on('pageerror', (error) => problems.push(error.message));
  tab.on('console', (message) => message.type() === 'error' && problems.push(message.text()));
  await tab.goto(page.url);
  const shown = (selector: string): Promise<string[]> => tab.locator(selector).allTextContents();
  await expect.poll(() => shown('li')).toEqual(['+362 Answer', '+361 Answer']);
  await expect.poll(() => shown('p')).toEqual(['1 agents, 0 calls answered', 'queued']);
  expect(node.store.presence('agents').members()).toMatchObject([{ member: 'ann' }]);
  await tab.locator('li button').first().click();
  await expect.poll(() => shown('li')).toEqual(['+361 Answer']);
  await expect.poll(() => shown('p')).toEqual(['1 agents, 1 calls answered', 'queued']);
  node.store.collection('calls').delete('c1');
  await expect.poll(() => shown('li')).toEqual([]);
  await expect.poll(() => shown('p')).toEqual(['1 agents, 1 calls answered', 'deleted']);
  await tab.locator('#toggle').click();
  await expect.poll(() => node.store.presence('agents').count()).toBe(0);
  await tab.locator('#toggle').click();
  await expect.poll(() => shown('p')).toEqual(['1 agents, 1 calls answered', 'deleted']);
  expect(problems).toEqual([]);
  await tab.close();
  page.close();
});

it('a member stays present until the last component that announces it has gone', async () => {
  const page = await pageWith(`
    import { StrictMode, useState } from 'react';
    import { createRoot } from 'react-dom/client';
    import { Queue } from './queue.js';
    function App() {
      const [shown, show] = useState(2);
      return <StrictMode>
        <button id="fewer" onClick={() => show(shown - 1)}>fewer</button>
        {shown > 0 && <Queue agent="bea" />}
        {shown > 1 && <Queue agent="bea" />}
        {shown > 0 && <Queue agent={'shown ' + shown} />}
      </StrictMode>;
    }
    createRoot(document.getElementById('root')).render(<App />);`);
  const tab = await chromium.context.newPage();
  await tab.goto(page.url);
  const members = (): string[] =>
    node.store
      .presence('agents')
      .members()
      .map(({ member }) => member);
  await expect.poll(members).toEqual(['bea', 'shown 2']);
  await tab.locator('#fewer').click();
  // The page announces this member after it has removed the second component.
  await expect.poll(members).toEqual(['bea', 'shown 1']);
  await tab.locator('#fewer').click();
  await expect.poll(members).toEqual([]);
  await tab.close();
  page.close();
});

it('a query that changes with each rendering ends its component with an error', async () => {
  const page = await pageWith(`
    import { createRoot } from 'react-dom/client';
    import { createClient } from 'merganser/client';
    import { useQuery } from 'merganser/react';
    const events = createClient('${node.url}').collection('events');
    let draws = 0;
    function Recent() {
      return <p>{useQuery(events, { at: { gte: draws++ } })?.length}</p>;
    }
    createRoot(document.getElementById('root')).render(<Recent />);`);
  const tab = await chromium.context.newPage();
  const error = tab.waitForEvent('pageerror');
  await tab.goto(page.url);
  expect((await error).message).toContain('the query changes with each rendering');
  await tab.close();
  page.close();
});

it('a component can select many documents in a row that other components show already', async () => {
  const ids = Array.from({ length: 60 }, (_, i) => `${i}`);
  for (const id of ids) node.store.collection('rows').set(id, { id });
  const page = await pageWith(`
    import { useState } from 'react';
    import { flushSync } from 'react-dom';
    import { createRoot } from 'react-dom/client';
    import { createClient } from 'merganser/client';
    import { useDocument } from 'merganser/react';
    const rows = createClient('${node.url}').collection('rows');
    function Row({ id }) {
      return <li>{useDocument(rows, id)?.id}</li>;
    }
    function Detail() {
      const [selected, select] = useState('0');
      globalThis.select = (id) => flushSync(() => select(id));
      return <p>{useDocument(rows, selected)?.id}</p>;
    }
    createRoot(document.getElementById('root')).render(
      <>{${JSON.stringify(ids)}.map((id) => <Row key={id} id={id} />)}<Detail /></>);`);
  const tab = await chromium.context.newPage();
  await tab.goto(page.url);
  await expect.poll(() => tab.locator('li').allTextContents()).toEqual(ids);
  await tab.evaluate(`${JSON.stringify(ids)}.forEach(select)`);
  expect(await tab.locator('p').allTextContents()).toEqual(['59']);
  await tab.close();
  page.close();
});

it('a component that was hidden for long shows each new value without a gap', async () => {
  const page = await pageWith(`
    import { Activity, useState } from 'react';
    import { createRoot } from 'react-dom/client';
    import { createClient } from 'merganser/client';
    import { useValue } from 'merganser/react';
    const db = (globalThis.db = createClient('${node.url}'));
    globalThis.drawn = [];
    function Count() {
      const value = useValue(db.counter('hidden'));
      drawn.push(value);
      return <p>{value}</p>;
    }
    const count = <Count />;
    function App() {
      const [isShown, show] = useState(true);
      return <><button onClick={() => show(!isShown)}>toggle</button><Activity mode={isShown ? 'visible' : 'hidden'}>{count}</Activity></>;
    }
    createRoot(document.getElementById('root')).render(<App />);`);
  const tab = await chromium.context.newPage();
  await tab.goto(page.url);
  const subscriptions = (): Promise<unknown> => tab.evaluate('db.status().subscriptions');
  await expect.poll(() => tab.locator('p').textContent()).toBe('0');
  await tab.locator('button').click();
  await expect.poll(subscriptions).toBe(0);
  await db.counter('hidden').increment();
  await tab.locator('button').click();
  await expect.poll(() => tab.locator('p').textContent()).toBe('1');
  // The page has only one subscription once the second has passed for which an earlier one could remain.
  await expect.poll(subscriptions).toBe(1);
  await tab.evaluate('drawn.length = 0');
  await db.counter('hidden').increment();
  await expect.poll(() => tab.locator('p').textContent()).toBe('2');
  expect(await tab.evaluate('drawn')).toEqual([2]);
  await tab.close();
  page.close();
});

it('a refused query does not share the subscription of a query with the same JSON', async () => {
  await db.collection('times').set('none', { n: 1 });
  const page = await pageWith(`
    import { createRoot } from 'react-dom/client';
    import { createClient } from 'merganser/client';
    import { useQuery } from 'merganser/react';
    const times = createClient('${node.url}').collection('times');
    const Found = ({ at }) => <p>{useQuery(times, { at })?.length}</p>;
    createRoot(document.getElementById('root')).render(<><Found at={null} /><Found at={NaN} /></>);`);
  const tab = await chromium.context.newPage();
  const error = tab.waitForEvent('pageerror');
  await tab.goto(page.url);
  expect((await error).message).toContain('NaN');
  await tab.close();
  page.close();
});

it("a component's signal does not end the subscription of another component", async () => {
  const page = await pageWith(`
    import { createRoot } from 'react-dom/client';
    import { createClient } from 'merganser/client';
    import { useValue } from 'merganser/react';
    const db = createClient('${node.url}');
    // The signals come from another realm.
    const { AbortController } = document.body.appendChild(document.createElement('iframe')).contentWindow;
    const [first, second] = [(globalThis.first = new AbortController()), new AbortController()];
    const Count = ({ signal }) => <p>{useValue(db.counter('signalled'), { signal })}</p>;
    createRoot(document.getElementById('root')).render(<><Count signal={first.signal} /><Count signal={second.signal} /></>);`);
  const tab = await chromium.context.newPage();
  await tab.goto(page.url);
  await expect.poll(() => tab.locator('p').allTextContents()).toEqual(['0', '0']);
  await tab.evaluate('first.abort()');
  await db.counter('signalled').increment();
  await expect.poll(() => tab.locator('p').allTextContents()).toEqual(['0', '1']);
  await tab.close();
  page.close();
});

it('the last argument of each hook is the options of its subscription', async () => {
  const page = await pageWith(`
    import { createRoot } from 'react-dom/client';
    import { createClient } from 'merganser/client';
    import { useDocument, usePresence, useQuery } from 'merganser/react';
    const db = (globalThis.db = createClient('${node.url}'));
    const { signal } = (globalThis.ending = new AbortController());
    function All() {
      useQuery(db.collection('ended'), {}, { signal });
      useDocument(db.collection('ended'), 'c1', { signal });
      usePresence(db.presence('ended'), undefined, undefined, { signal });
    }
    createRoot(document.getElementById('root')).render(<All />);`);
  const tab = await chromium.context.newPage();
  await tab.goto(page.url);
  await expect.poll(() => tab.evaluate('db.status().subscriptions')).toBe(3);
  expect(await tab.evaluate('ending.abort(), db.status().subscriptions')).toBe(0);
  await tab.close();
  page.close();
});

it('a hook subscribes to nothing until its argument is known', async () => {
  await db.collection('orders').set('o1', { buyer: 'ann' });
  await db.collection('buyers').set('ann', { city: 'Rome' });
  const page = await pageWith(`
    import { createRoot } from 'react-dom/client';
    import { createClient } from 'merganser/client';
    import { useDocument, useQuery, useValue } from 'merganser/react';
    const db = (globalThis.db = createClient('${node.url}'));
    function Order() {
      const order = useDocument(db.collection('orders'), 'o1');
      const buyer = useDocument(db.collection('buyers'), order?.buyer);
      const neighbours = useQuery(db.collection('buyers'), buyer ? { city: buyer.city } : null);
      const visits = useValue(buyer ? db.counter('visits/' + buyer.city) : null);
      return <p>{[order === null, buyer?.city, neighbours?.length, visits].map(String).join()}</p>;
    }
    createRoot(document.getElementById('root')).render(<Order />);`);
  const tab = await chromium.context.newPage();
  await tab.goto(page.url);
  const shown = (): Promise<string[]> => tab.locator('p').allTextContents();
  await expect.poll(shown).toEqual(['false,Rome,1,0']);
  await db.collection('orders').delete('o1');
  await expect.poll(shown).toEqual(['true,undefined,undefined,undefined']);
  await tab.close();
  page.close();
});

it('a change of one document of a query draws only its own row again', async () => {
  const rows = db.collection('lines');
  await Promise.all([rows.set('a', { n: 1, tags: ['x'] }), rows.set('b', { n: 2, tags: ['y'] })]);
  const page = await pageWith(`
    import { memo, useRef } from 'react';
    import { createRoot } from 'react-dom/client';
    import { createClient } from 'merganser/client';
    import { useQuery } from 'merganser/react';
    const rows = createClient('${String(node.url)}').collection('lines');
    const changeInPlace = (doc) => rows.set('b', Object.assign(doc, { n: 0 }));
    const Row = memo(({ doc }) => <li onClick={() => changeInPlace(doc)}>{doc.n}, drawn {++useRef(0).current}</li>);
    const App = () => useQuery(rows, { order: 'n' })?.map(({ id, doc }) => <Row key={id} doc={doc} />);
    createRoot(document.getElementById('root')).render(<App />);`);
  const tab = await chromium.context.newPage();
  await tab.goto(page.url);
  const shown = (): Promise<string[]> => tab.locator('li').allTextContents();
  await expect.poll(shown).toEqual(['1, drawn 1', '2, drawn 1']);
  await rows.update('a', { n: 3 });
  await expect.poll(shown).toEqual(['2, drawn 1', '3, drawn 2']);
  await tab.locator('li').first().click();
  await expect.poll(shown).toEqual(['0, drawn 2', '3, drawn 2']);
  await tab.close();
  page.close();
});

it('a page without HTTPS connects through the nginx of the manual, and its hooks report errors and the connection', async () => {
  const guarded = await createNode({
    listen: '127.0.0.1:0',
    region: 'south',
    allowHosts: ['app.example'],
    insecure: true,
  });
  guarded.store.counter('calls').increment(7);
  guarded.store.set('wrong').add('text');
  const page = await pageWith(`
    import { createRoot } from 'react-dom/client';
    import { createClient } from 'merganser/client';
    import { useConnection, useError, useValue } from 'merganser/react';
    const db = createClient('/db/');
    function App() {
      const [calls, wrong] = [useValue(db.counter('calls')), useValue(db.counter('wrong'))];
      const [error, { state, region }] = [useError(db.counter('wrong')), useConnection(db)];
      return <p>{[isSecureContext, state, region, calls, error?.code ?? wrong].join(' ')}</p>;
    }
    createRoot(document.getElementById('root')).render(<App />);`);
  const port = await nginxBefore(String(guarded.url), `proxy_pass ${page.url};`);
  const other = await browser(['--host-resolver-rules=MAP app.example 127.0.0.1']);
  onTestFinished(async () => {
    page.close();
    await Promise.all([other.stop(), guarded.close()]);
  });
  const tab = await other.context.newPage();
  await tab.goto(`http://app.example:${port}/`);
  const text = () => tab.locator('p').textContent();
  await expect.poll(text).toBe('false connected south 7 TYPE_CONFLICT');
  guarded.store.delete('wrong');
  guarded.store.counter('wrong').increment();
  await expect.poll(text).toBe('false connected south 7 1');
  await guarded.close();
  await expect.poll(text).toBe('false connecting south 7 1');
});

it('the text field of docs/build/react.md keeps each keystroke on a slow link, and hooks take null', async () => {
  const link = new DelayedLink({ oneWayMs: 40 });
  onTestFinished(() => link.close());
  const port = await link.portTo(Number(new URL(String(node.url)).port));
  const page = await pageWith(`
    import { createRoot } from 'react-dom/client';
    import { createClient } from 'merganser/client';
    import { useConnection, useDocument, usePresence, useQuery } from 'merganser/react';
    import { Note } from './note.js';
    const db = createClient('ws://127.0.0.1:${port}');
    function App() {
      useQuery(null, {}), useDocument(null, 'a'), usePresence(null, 'ann'), useConnection(null);
      return <Note db={db} id="1" />;
    }
    createRoot(document.getElementById('root')).render(<App />);`);
  const tab = await chromium.context.newPage();
  await tab.goto(page.url);
  await tab.click('input');
  await tab.keyboard.type('call back', { delay: 30 });
  await tab.keyboard.type(' tomorrow', { delay: 85 });
  await expect.poll(() => db.register('notes/1').get()).toBe('call back tomorrow');
  await db.register('notes/1').set('done');
  await expect.poll(() => tab.inputValue('input')).toBe('done');
  await tab.close();
  page.close();
});
