import { once } from 'node:events';
import * as encoding from 'lib0/encoding';
import { WebSocket } from 'ws';
import * as Y from 'yjs';
import { describe, expect, it, vi } from 'vitest';
import type { MerganserNode } from '../../../../src/node/index.js';
import { itAtSize } from '../../../at-size.js';
import { tangledUpdate } from '../../../store/data-types/yjs/tangled-update.js';
import { pauseWhen } from '../sdk/pauses.js';
import { aClient, aCluster, aNode, atTheEnd, urlOf } from '../../nodes.js';
import { anEditor as editorAt, type Editor, knows, textOf, until } from './editors.js';

function anEditor(node: MerganserNode, key: string): Editor {
  return editorAt(urlOf(node), key);
}

/** Returns an awareness message. */
function said(...states: readonly (readonly [client: number, json: string])[]): Uint8Array {
  const update = encoding.createEncoder();
  encoding.writeVarUint(update, states.length);
  for (const [client, json] of states) {
    encoding.writeVarUint(update, client);
    encoding.writeVarUint(update, 1);
    encoding.writeVarString(update, json);
  }
  const message = encoding.createEncoder();
  encoding.writeVarUint(message, 1);
  encoding.writeVarUint8Array(message, encoding.toUint8Array(update));
  return encoding.toUint8Array(message);
}

describe('an edited document', () => {
  it('has the same text for unmodified Yjs providers in two regions', async () => {
    const [east, west] = (await aCluster('east', 'west')) as [MerganserNode, MerganserNode];
    const [ann, bob] = [anEditor(east, 'notes/monday'), anEditor(west, 'notes/monday')];
    ann.doc.getText('body').insert(0, 'Hello');
    await until(bob.doc, () => textOf(bob) === 'Hello');
    bob.doc.getText('body').insert(5, ' world');
    ann.doc.getText('body').insert(0, '> ');
    await Promise.all([ann, bob].map((editor) => until(editor.doc, () => textOf(editor) === '> Hello world')));
    expect(east.store.doc('notes/monday').toJSON()).toEqual({ body: '> Hello world' });
    const third = anEditor(west, 'notes/monday');
    await until(third.doc, () => textOf(third) === '> Hello world');
    expect(west.status()).toMatchObject({ clients: { editors: 2, documents: 1 }, keysByType: { doc: 1 } });
  });

  it('can have any characters in its name', async () => {
    const node = await aNode();
    const names = ['100%', 'half 50% off', 'a%zz', 'übersicht/märz', '%E4', '__proto__'];
    const encoded = [...names, 'a%20b', 'what?', 'nr#5', 'a/../b', ' '];
    const editors = [
      ...names.map((name) => [name, name] as const),
      ...encoded.map((name) => [name, encodeURIComponent(name)] as const),
    ];
    for (const [name, path] of editors) {
      const editor = anEditor(node, path);
      editor.doc.getText('body').insert(0, 'x');
      const expected = names.includes(name) && path !== name ? 'xx' : 'x';
      await vi.waitFor(() => expect([name, node.store.doc(name).toJSON()]).toEqual([name, { body: expected }]));
    }
  });

  it('is available to later editors, and to readers as plain data', async () => {
    const [east, west] = (await aCluster('east', 'west')) as [MerganserNode, MerganserNode];
    const ann = anEditor(east, 'card');
    ann.doc.getMap('head').set('title', 'Greeting');
    const db = await aClient(urlOf(west));
    const seen: unknown[] = [];
    await new Promise<void>((resolve) => {
      db.doc('card').subscribe((json) => {
        seen.push(json);
        if (JSON.stringify(json) === '{"head":{"title":"Greeting"}}') resolve();
      });
    });
    const late = anEditor(west, 'card');
    await until(late.doc, () => late.doc.getMap('head').get('title') === 'Greeting');
    expect(await db.doc('card').json()).toEqual({ head: { title: 'Greeting' } });
    const copy = new Y.Doc();
    Y.applyUpdate(copy, await db.doc('card').update());
    expect(copy.getMap('head').toJSON()).toEqual({ title: 'Greeting' });
  });

  it('has the content that the client sent, even if the client reuses its buffer at once', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    const page = new Y.Doc();
    page.getText('body').insert(0, 'Hello');
    const buffer = Buffer.alloc(1024);
    const update = Y.encodeStateAsUpdate(page);
    buffer.set(update);
    const written = db.doc('page').apply(buffer.subarray(0, update.length));
    buffer.fill(0);
    await written;
    expect(await db.doc('page').json()).toEqual({ body: 'Hello' });
  });

  it('includes writes of the embedded store', async () => {
    const node = await aNode();
    const ann = anEditor(node, 'page');
    node.store.doc('page').transact((doc) => doc.getText('body').insert(0, 'from here'));
    await until(ann.doc, () => textOf(ann) === 'from here');
    expect(ann.doc.clientID).not.toBe(node.store.doc('page').read((doc) => doc.clientID));
  });

  it('shows editors to each other at the same node', async () => {
    const node = await aNode();
    const [ann, bob] = [anEditor(node, 'page'), anEditor(node, 'page')];
    ann.provider.awareness.setLocalStateField('name', 'Ann');
    await knows(bob, ann, 'Ann');
    ann.provider.destroy();
    await knows(bob, ann, undefined);
    expect([...bob.provider.awareness.getStates().keys()]).toEqual([bob.doc.clientID]);
  });

  it('shows editors to those in another region, until the editors or their node disconnect', async () => {
    const [east, west] = (await aCluster('east', 'west')) as [MerganserNode, MerganserNode];
    const key = `notes/${'x'.repeat(1000)}`;
    const [ann, bob] = [anEditor(east, key), anEditor(west, key)];
    ann.provider.awareness.setLocalStateField('name', 'Ann');
    await knows(bob, ann, 'Ann');
    bob.provider.awareness.setLocalStateField('name', 'Bob');
    await knows(ann, bob, 'Bob');
    ann.provider.awareness.setLocalStateField('name', 'Anna');
    await knows(bob, ann, 'Anna');
    const late = anEditor(west, key);
    await knows(late, ann, 'Anna');
    ann.provider.destroy();
    await Promise.all([knows(bob, ann, undefined), knows(late, ann, undefined)]);
    const cy = anEditor(east, key);
    cy.provider.awareness.setLocalStateField('name', 'Cy');
    await knows(bob, cy, 'Cy');
    await east.close();
    await knows(bob, cy, undefined);
    expect(west.store.keys()).toEqual([]);
  });

  it('shows large awareness states only at the same node', async () => {
    const [east, west] = (await aCluster('east', 'west')) as [MerganserNode, MerganserNode];
    const [ann, bea, bob] = [anEditor(east, 'page'), anEditor(east, 'page'), anEditor(west, 'page')];
    ann.provider.awareness.setLocalStateField('name', 'Ann');
    await knows(bob, ann, 'Ann');
    ann.provider.awareness.setLocalStateField('name', 'x'.repeat(5000));
    await Promise.all([knows(bea, ann, 'x'.repeat(5000)), knows(bob, ann, undefined)]);
    ann.provider.awareness.setLocalStateField('name', 'Ann again');
    await Promise.all([knows(bea, ann, 'Ann again'), knows(bob, ann, 'Ann again')]);
    const unnamed = 'y'.repeat(1024);
    const [cy, dan] = [anEditor(east, unnamed), anEditor(east, unnamed)];
    cy.provider.awareness.setLocalStateField('name', 'Cy');
    await knows(dan, cy, 'Cy');
    expect(dan.provider.awareness.getStates().get(cy.doc.clientID)).toEqual({ name: 'Cy' });
  });

  it('disconnects only the editor that sends invalid messages or edits a key of another type, with a code', async () => {
    const node = await aNode();
    node.store.counter('calls').increment();
    const ann = anEditor(node, 'page');
    const url = `${urlOf(node).replace('http', 'ws')}/doc`;
    const ended = (key: string, message?: Uint8Array): Promise<string> =>
      new Promise((resolve) => {
        const socket = new WebSocket(`${url}/${key}`);
        socket.on('open', () => message !== undefined && socket.send(message));
        socket.on('close', (code, reason) => resolve(`${code} ${reason.toString()}`));
      });
    expect(await ended('calls')).toBe('4400 TYPE_CONFLICT');
    expect(await ended('%00secret')).toBe('4400 BAD_KEY');
    expect(await ended('page', Uint8Array.of(9))).toBe('4400 MALFORMED_MESSAGE');
    expect(await ended('page', Uint8Array.of(0, 2, 4, 7, 7, 7, 7))).toBe('4400 BAD_VALUE');
    expect(await ended('page', Uint8Array.of(1, 200, 1))).toBe('4400 MALFORMED_MESSAGE');
    expect(await ended('page', said([7, `${'['.repeat(20_000)}${']'.repeat(20_000)}`]))).toBe('4400 BAD_VALUE');
    // One state, of client 7, whose clock decodes as Infinity.
    const endless = [1, 7, ...Array<number>(146).fill(0x80), 0x7f, 1, 0x31];
    expect(await ended('page', Uint8Array.of(1, endless.length, 1, ...endless))).toBe('4400 MALFORMED_MESSAGE');
    const invented = Array.from({ length: 10_001 }, (_, i): [number, string] => [i + 1, '1']);
    for (const message of [said(...invented), said([7, JSON.stringify('x'.repeat(300_000))])])
      expect(await ended('page', message)).toBe('4400 VALUE_TOO_LARGE');
    ann.doc.getText('body').insert(0, 'still here');
    const bob = anEditor(node, 'page');
    await until(bob.doc, () => textOf(bob) === 'still here');
  });

  it('closes no editor that echoes an awareness clock of 2^53', async () => {
    const node = await aNode();
    const ann = anEditor(node, 'page');
    const socket = new WebSocket(`${urlOf(node).replace('http', 'ws')}/doc/page`);
    atTheEnd(() => socket.terminate());
    await once(socket, 'open');
    // One state, of client 7, which is removed.
    const state = [1, 7, ...Array<number>(7).fill(0x80), 0x10, 4, ...Buffer.from('null')];
    socket.send(Uint8Array.of(1, state.length, ...state));
    socket.send(said([8, '{"name":"Bob"}']));
    const isClosed = (): boolean => socket.readyState !== WebSocket.OPEN;
    await vi.waitFor(() => expect(ann.provider.awareness.getStates().has(8) || isClosed()).toBe(true));
    expect(isClosed()).toBe(false);
  });

  itAtSize('refuses an update that would take too long, and disconnects only its sender', async () => {
    const node = await aNode();
    const [ann, eve] = [anEditor(node, 'page'), anEditor(node, 'page')];
    ann.doc.getText('body').insert(0, 'Hello');
    await until(eve.doc, () => textOf(eve) === 'Hello');
    const socket = eve.provider.ws as unknown as WebSocket;
    const closed = once(socket, 'close');
    const message = encoding.createEncoder();
    for (const kind of [0, 2]) encoding.writeVarUint(message, kind);
    encoding.writeVarUint8Array(message, tangledUpdate(4_000));
    socket.send(encoding.toUint8Array(message));
    expect(await closed).toEqual([4400, Buffer.from('TOO_MANY_CONFLICTS')]);
    ann.doc.getText('body').insert(5, ' world');
    const bob = anEditor(node, 'page');
    await until(bob.doc, () => textOf(bob) === 'Hello world');
    expect(ann.provider.wsconnected).toBe(true);
  });

  it('discards the awareness of an editor that sends an invalid message in the same turn', async () => {
    const node = await aNode();
    const ann = anEditor(node, 'page');
    const bob = anEditor(node, 'page');
    ann.provider.awareness.setLocalStateField('name', 'Ann');
    await knows(bob, ann, 'Ann');
    const bad = new WebSocket(`${urlOf(node).replace('http', 'ws')}/doc/page`);
    bad.on('open', () => bad.send(said([7, '{"name":"Eve"}'], [8, '{'])));
    expect(await once(bad, 'close')).toEqual([4400, Buffer.from('MALFORMED_MESSAGE')]);
    const late = anEditor(node, 'page');
    await knows(late, ann, 'Ann');
    expect(late.provider.awareness.getStates().has(7)).toBe(false);
  });

  it('leaves no timer behind after refusing an editor', async () => {
    const node = await aNode();
    node.store.counter('calls').increment();
    const begun = vi.spyOn(globalThis, 'setInterval');
    atTheEnd(() => begun.mockRestore());
    const socket = new WebSocket(`${urlOf(node).replace('http', 'ws')}/doc/calls`);
    await once(socket, 'close');
    expect(begun).not.toHaveBeenCalled();
  });
});

it('handles an awareness update with thousands of clients in steps', async () => {
  const node = await aNode();
  const socket = new WebSocket(`${urlOf(node).replace('http', 'ws')}/doc/page`);
  atTheEnd(() => socket.close());
  await once(socket, 'open');
  const parsed = vi.spyOn(JSON, 'parse');
  atTheEnd(() => parsed.mockRestore());
  const states = (): number => parsed.mock.calls.filter(([text]) => text === '"state"').length;
  const paused = pauseWhen(() => states() > 0);
  socket.send(said(...Array.from({ length: 2000 }, (_, i): [number, string] => [i + 1, '"state"'])));
  const resume = await paused;
  expect(states()).toBeLessThan(100);
  resume();
  await expect.poll(states).toBe(2000);
});

it('an edit that is on its way does not create a deleted doc again', async () => {
  const node = await aNode();
  const editor = anEditor(node, 'notes');
  editor.doc.getText('body').insert(0, 'first');
  await expect.poll(() => node.store.type('notes')).toBe('doc');
  editor.doc.getText('body').insert(0, 'late ');
  node.store.delete('notes');
  await expect.poll(() => node.status().clients.editors).toBe(0);
  expect(node.store.type('notes')).toBeUndefined();
});
