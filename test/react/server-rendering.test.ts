import { createElement, type ReactElement } from 'react';
import { renderToString } from 'react-dom/server';
import { expect, it } from 'vitest';
import { createClient } from '../../src/client/index.js';
import { useDocument, usePresence, useQuery, useValue } from '../../src/react/index.js';
import { aNode, urlOf } from '../node/nodes.js';

it('a server renders components without a connection', async () => {
  const node = await aNode();
  const db = createClient(urlOf(node));
  function Page(): ReactElement {
    const values = [
      useValue(db.counter('calls')),
      useQuery(db.collection('calls')),
      useDocument(db.collection('calls'), 'c1'),
      usePresence(db.presence('agents'), 'ann'),
    ];
    return createElement('p', null, values.map(String).join());
  }
  expect(renderToString(createElement(Page))).toBe('<p>undefined,undefined,undefined,undefined</p>');
  await new Promise((resolve) => void setImmediate(resolve));
  expect(node.status().clients.connections).toBe(0);
  expect(await db.counter('calls').value()).toBe(0);
  expect(node.status().clients.connections).toBe(1);
  await db.close();
});

it('a hook without a handle names what it takes', () => {
  const Page = (): ReactElement => createElement('p', null, String(useValue('calls' as never)));
  expect(() => renderToString(createElement(Page))).toThrow(
    "a hook takes a handle or a collection, as in useValue(db.counter('calls')), not calls",
  );
});
