import { Redis } from 'ioredis';
import { expect, it, onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import * as Y from 'yjs';
import { connect } from '../../../src/client/index.js';
import type { MerganserNode } from '../../../src/node/index.js';
import { urlOf } from '../nodes.js';
import { aClosedNode, ask, aToken } from './credentials.js';

async function aRedis(node: MerganserNode, name: string, allow: string[]) {
  const redis = new Redis({
    port: Number(new URL(urlOf(node)).port),
    host: '127.0.0.1',
    password: await aToken(node, name, allow),
  });
  onTestFinished(() => redis.disconnect());
  return (line: string, ...more: string[]) => redis.call(...(line.split(' ') as [string]), ...more);
}

it('needs only read for the sources of commands that store a result', async () => {
  const node = await aClosedNode();
  const owner = await aRedis(node, 'owner', ['admin']);
  const tenant = await aRedis(node, 'tenant', ['read:s:*', 'read,write,delete:t:*']);
  for (const line of ['set s:text a', 'sadd s:set 1', 'zadd s:rank 1 a', 'pfadd s:seen a', 'geoadd s:geo 1 1 a'])
    await owner(line);
  const lines = [
    'copy s:text TO',
    'sinterstore TO s:set',
    'zunionstore TO 1 s:rank',
    'zrangestore TO s:rank 0 -1',
    'pfmerge TO s:seen',
    'bitop not TO s:text',
    'sort s:set store TO',
    'geosearchstore TO s:geo frommember a byradius 1 km',
    'georadius s:geo 1 1 1 km store TO',
    'georadiusbymember s:geo a 1 km storedist TO',
  ];
  for (const [i, line] of lines.entries()) {
    await tenant(line.replace('TO', `t:${i}`));
    expect(await owner(`exists t:${i}`)).toBe(1);
    await expect(tenant(line.replace('TO', 's:new'))).rejects.toThrow('write:s:new');
    await expect(tenant(line.replace('s:', 'x:').replace('TO', 't:new'))).rejects.toThrow('read:x:');
  }
});

it('opens a collection with the policy that it has, and with no other', async () => {
  const node = await aClosedNode();
  node.store.collection('calls', { indexes: ['agent'], unique: ['number'] }).set('1', { agent: 'ann', number: 1 });
  const db = await connect(urlOf(node), { token: await aToken(node, 'reader', ['read:calls:*']) });
  onTestFinished(() => db.close());
  expect(await db.collection('calls', { indexes: ['agent'], unique: ['number'] }).count({})).toBe(1);
  for (const policy of [{ indexes: ['queue'] }, { unique: ['agent'] }, { ttl: 1000 }])
    await expect(db.collection('calls', policy).count({})).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
});

it('exports a readable prefix, and nothing else', async () => {
  const node = await aClosedNode();
  for (const key of ['a/1', 'b/1']) node.store.counter(key).increment();
  const headers = { authorization: `Bearer ${await aToken(node, 'reader', ['read:a/*'])}` };
  const exported = (query: string) => ask(`${urlOf(node)}/v1/export${query}`, { headers });
  expect((await exported('?prefix=a/')).body).toMatchObject({ key: 'a/1' });
  for (const query of ['', '?prefix=a', '?prefix=b/', '?follow']) expect((await exported(query)).status).toBe(403);
});

it('shows a doc to a viewer, and ignores its edits', async () => {
  const node = await aClosedNode();
  const edit = (text: string) => {
    const doc = new Y.Doc();
    doc.getText('t').insert(0, text);
    return Y.encodeStateAsUpdate(doc);
  };
  node.store.doc('notes').apply(edit('kept'));
  const socket = new WebSocket(`${urlOf(node)}/doc/notes`, ['merganser', await aToken(node, 'viewer', ['read:notes'])]);
  onTestFinished(() => socket.terminate());
  await new Promise((resolve) => socket.once('open', resolve));
  const update = edit('forged');
  socket.send(Uint8Array.of(0, 2, update.length, ...update));
  socket.send(Uint8Array.of(0, 0, 1, 0));
  const state = await new Promise<string>((resolve) =>
    socket.on('message', (message: Buffer) => message[0] === 0 && message[1] === 1 && resolve(message.toString())),
  );
  expect([state.includes('kept'), state.includes('forged')]).toEqual([true, false]);
});

it('interrupts the scripts of a reader early, also in a transaction', async () => {
  const node = await aClosedNode({ readScriptMs: 50 });
  const reader = await aRedis(node, 'reader', ['read:stats']);
  await expect(reader('eval', 'while true do end', '0')).rejects.toThrow('after 50 ms');
  await reader('multi');
  for (let i = 0; i < 2; i++) await reader('eval', 'while true do end', '0');
  expect(String(((await reader('exec')) as unknown[])[1])).toContain('used up their time');
  expect(await reader('eval', 'return 1', '0')).toBe(1);
});
