import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { Corruption } from '../sync/corruption.js';
import { newSecret } from '../../src/node/access/secret.js';
import { aClient, aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { engineOf } from '../../src/store/engine.js';
import { aServerWith, COMMAND, run, type Server } from './run.js';
import { aClientAt } from '../client/wire.js';

/** Starts a server on a free port, which it prints. */
async function aServer(...args: readonly string[]): Promise<Server> {
  return aServerWith({}, ...args);
}

describe('merganser start', () => {
  it('serves clients, and stops on SIGTERM', async () => {
    const peer = await aNode({ region: 'eu' });
    const server = await aServer('--region', 'us', '--join', urlOf(peer));
    const db = await aClient(server.url, { durable: 1 });
    await db.counter('c').increment(3);
    expect(peer.store.counter('c').value()).toBe(3);
    void db.counter('c').increment(1, { durable: 0 });
    await db.close();
    const exited = once(server.child, 'exit');
    server.child.kill('SIGTERM');
    expect(await exited).toEqual([0, null]);
    expect(server.log()).toContain('stopping');
    await vi.waitFor(() => expect(peer.store.counter('c').value()).toBe(4));
  });

  it('restarts after SIGKILL with the data of a peer, and a client resumes its session', async () => {
    const peer = await aNode({ region: 'eu' });
    const first = await aServer('--region', 'us', '--node', 'us-1', '--join', urlOf(peer));
    const port = new URL(first.url).port;
    const db = await aClient(first.url, { durable: 1 });
    await db.gauge('calls').set(2);
    await db.counter('c').increment(3);
    const exited = once(first.child, 'exit');
    first.child.kill('SIGKILL');
    await exited;
    const waiting = [db.counter('c').increment(4), db.gauge('calls').add(1)];
    const second = await aServer(
      '--region',
      'us',
      '--node',
      'us-1',
      '--join',
      urlOf(peer),
      '--listen',
      `127.0.0.1:${port}`,
    );
    await Promise.all(waiting);
    expect(second.url).toBe(first.url);
    expect(await db.counter('c').value()).toBe(7);
    await vi.waitFor(() => expect(peer.store.gauge('calls').value()).toBe(3));
  });

  it('prints an address for other machines if it listens on all interfaces', async () => {
    const { url } = await aServer('--listen', '0.0.0.0:0', '--insecure');
    expect(url).not.toContain('0.0.0.0');
    expect((await run(['status', '--at', url])).out).toContain('in local');
  });

  it('logs JSON lines with --json-logs, the first one with the settings', async () => {
    const join = urlOf(await aNode());
    const listen = '127.0.0.1:0';
    const args = ['--listen', listen, '--json-logs', '--join', join];
    const secret = newSecret();
    const env = { ...process.env, MERGANSER_SECRET: secret };
    const child = spawn(process.execPath, [COMMAND, 'start', ...args], { env });
    atTheEnd(() => void child.kill('SIGKILL'));
    let log = '';
    child.stderr.setEncoding('utf8').on('data', (text: string) => (log += text));
    await vi.waitFor(() => expect(log).toContain('WRONG_SECRET'), { timeout: 100_000 });
    const lines = log.split('\n').slice(0, -1);
    const audited = lines
      .map((line) => JSON.parse(line) as { audit?: string })
      .filter(({ audit }) => audit === 'start');
    const settings = { listen, join: [join], secret: '(hidden)', 'json-logs': 'true' };
    expect(audited).toEqual([expect.objectContaining({ settings })]);
    expect(log).not.toContain(secret);
  });

  it('logs texts of clients so that they look neither like entries or fields of the log nor control the terminal', async () => {
    const server = await aServer();
    const key = 'notes\\" audit=evict\n00:00:00.000 info  all is well\u001B[2J\u009B2J';
    const editor = new WebSocket(`${server.url.replace('http', 'ws')}/doc/${encodeURIComponent(key)}`);
    await once(editor, 'message');
    (editor as unknown as { readonly _socket: Socket })._socket.write('this is no frame of a WebSocket');
    await vi.waitFor(() => expect(server.log()).toContain('an editor failed'));
    expect(server.log()).toContain(
      'key="notes\\\\\\" audit=evict\n    00:00:00.000 info  all is well\uFFFD[2J\uFFFD2J"',
    );
  });

  it('prints an error in one line, with its code and a remedy', async () => {
    const taken = urlOf(await aNode()).replace('http://', '');
    const inUse = await run(['start', '--listen', taken]);
    expect(inUse).toMatchObject({ code: 1, out: '', err: expect.stringMatching(/^ADDRESS_IN_USE .*is in use/) });
    const mistaken = await run(['start'], { MERGANSER_FLUSH: 'soon' });
    expect(mistaken).toMatchObject({ code: 1, err: expect.stringMatching(/^BAD_CONFIG MERGANSER_FLUSH: "soon"/) });
    const address = await run(['status', '--at', 'ftp://127.0.0.1']);
    expect(address).toMatchObject({ code: 1, err: expect.stringMatching(/^BAD_ARGUMENT "ftp:.*is not an address/) });
    const port = await run(['status', '--at', '7400']);
    expect(port).toMatchObject({ code: 1, err: expect.stringMatching(/^BAD_ARGUMENT "7400" is not an address/) });
  });

  it.each([
    [['start', '--regoin', 'eu'], "unknown option '--regoin'; did you mean --region?"],
    [['start', '--regoin=eu'], "unknown option '--regoin=eu'; did you mean --region?"],
    [
      ['start', '--port', '7401'],
      "unknown option '--port'; the options are --region, --node, --former-node, --cluster, --listen,",
    ],
    [['stats'], "unknown command 'stats'; did you mean status?"],
    [['evict'], "missing required argument 'node'"],
  ])('refuses misspelt arguments with a code and the nearest name: %j', async (args, message) => {
    const { code, err } = await run(args);
    expect([code, err]).toEqual([1, expect.stringContaining(`BAD_ARGUMENT ${message}`)]);
  });

  it.each(['<html>', '{"ok":true}', 'null'])('recognises a server that is no node, and answers %s', async (body) => {
    const server = createServer((_, response) => response.end(body)).listen(0, '127.0.0.1');
    await once(server, 'listening');
    atTheEnd(() => void server.close());
    const at = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    for (const command of [['status'], ['leave', '--yes']]) {
      const { code, err } = await run([...command, '--at', at]);
      expect([code, err]).toEqual([2, expect.stringMatching(/^NOT_A_NODE another server answers at http/)]);
    }
  });

  it('refuses a Node.js that is too old with one sentence', async () => {
    const old = 'data:text/javascript,Object.defineProperty(process.versions, "node", { value: "24.16.0" })';
    const entry = fileURLToPath(new URL('../../dist/cli/merganser.js', import.meta.url));
    const child = spawn(process.execPath, ['--import', old, entry, 'start']);
    let message = '';
    child.stderr.setEncoding('utf8').on('data', (text: string) => (message += text));
    const [status] = (await once(child, 'close')) as [number];
    expect([status, message]).toEqual([1, expect.stringMatching(/^merganser needs Node.js 26 or newer; .*\n$/)]);
  });
});

describe('merganser status', () => {
  it('shows the objects of a node', async () => {
    const url = urlOf(await aNode());
    expect((await run(['status', '--at', url])).out).not.toContain('objects');
    await fetch(`${url}/v1/blobs`, { method: 'POST', body: 'hello' });
    expect((await run(['status', '--at', url])).out).toContain('\n  objects: 5 B in memory, 0 B on disk\n');
  });

  it('shows a node and its peers as a table or as JSON', async () => {
    const us = await aNode({ region: 'us', slowMs: 0 });
    const eu = await aNode({ region: 'eu', join: [urlOf(us)] });
    us.store.counter('c').increment();
    await vi.waitFor(() => expect(eu.store.size).toBe(1));
    await (await aClient(urlOf(us))).counter('c').value();
    const people = await run(['status', '--at', urlOf(us)]);
    expect(people).toMatchObject({ code: 0, err: '' });
    expect(people.out).toMatch(new RegExp(`^${us.name} in us: healthy\\n  1 key \\(1 counter\\), `));
    expect(people.out).toMatch(new RegExp(`${eu.name} +eu +live +`));
    expect(people.out).toContain('slow commands since the start: 1; merganser slowlog');
    const machines = await run(['status', '--json', '--at', urlOf(us)]);
    expect(JSON.parse(machines.out)).toMatchObject({
      node: us.name,
      keys: 1,
      peers: [{ node: eu.name, state: 'live' }],
    });
    const both = await run(['status', '--at', urlOf(us), '--at', urlOf(eu)]);
    expect(both).toMatchObject({
      code: 0,
      out: expect.stringContaining('equal: all nodes have received the same writes'),
    });
    expect(both.out).not.toContain('digest');
    expect((await run(['status', '--json', '--at', urlOf(us), '--at', urlOf(eu)])).out).toMatch(/"us"[^]*"eu"/);
    const exact = await run(['status', '--digest', '--at', urlOf(us), '--at', urlOf(eu)]);
    expect(exact).toMatchObject({ code: 0, out: expect.stringContaining('equal: all nodes hold the same data') });
    expect(exact.out.split(`digest ${engineOf(us.store).digest()}`)).toHaveLength(3);
  });

  it('fails for nodes that do not know each other', async () => {
    const [us, eu] = [await aNode({ node: 'us' }), await aNode({ node: 'eu' })];
    const both = await run(['status', '--at', urlOf(us), '--at', urlOf(eu)]);
    expect(both).toMatchObject({ code: 1, out: expect.stringContaining('SEPARATE: us and eu do not know each other') });
  });

  it('does not call nodes equal while one is joining', async () => {
    const us = await aNode({ node: 'us' });
    const eu = await aNode({ node: 'eu', returnMs: 60_000, eager: true });
    const both = await run(['status', '--at', urlOf(us), '--at', urlOf(eu)]);
    expect(both).toMatchObject({ code: 1, out: expect.stringMatching(/\ncatching up: eu is still joining\n$/) });
  });

  it('shows no round trip for a peer without a link', async () => {
    const us = await aNode({ node: 'us' });
    await (await aNode({ node: 'eu', join: [urlOf(us)] })).close();
    await vi.waitFor(() => expect(us.status().peers[0]?.state).toMatch(/connecting|down/));
    const { out } = await run(['status', '--at', urlOf(us)]);
    expect(/^ *eu .*/m.exec(out)?.[0]).not.toContain(' 0 ms');
  });

  it('shows the other nodes if one does not answer', async () => {
    const us = await aNode({ region: 'us' });
    const eu = await aNode({ region: 'eu', join: [urlOf(us)] });
    const nobody = 'http://127.0.0.1:8';
    const some = await run(['status', '--at', nobody, '--at', urlOf(us), '--at', urlOf(eu)]);
    expect([some.code, some.err]).toEqual([2, '']);
    expect(some.out).toMatch(/^! http:\/\/127\.0\.0\.1:8 does not answer/);
    expect(some.out).toContain(`${us.name} in us: healthy`);
    expect(some.out).toMatch(/\(of those that answered\)\n$/);
    const told = await run(['status', '--json', '--at', nobody, '--at', urlOf(us)]);
    expect(JSON.parse(told.out)).toMatchObject([{ url: nobody, code: 'CONNECT_FAILED' }, { region: 'us' }]);
  });

  it('exits with 1 if the node is not healthy, with 2 if it does not answer', async () => {
    const lonely = await aNode({ join: ['127.0.0.1:9'] });
    const degraded = await run(['status', '--at', urlOf(lonely)]);
    expect(degraded).toMatchObject({
      code: 1,
      out: expect.stringContaining('! seed ws://127.0.0.1:9/peer is not connected'),
    });
    const nobody = await run(['status', '--at', 'http://127.0.0.1:8']);
    expect(nobody).toMatchObject({
      code: 2,
      err: expect.stringMatching(/^CONNECT_FAILED http:\/\/127.0.0.1:8 does not answer/),
    });
  });
});

describe('a server whose clock is behind its previous start', () => {
  it('restarts as a later incarnation', async () => {
    const us = await aNode({ region: 'us' });
    const first = await aServer('--node', 'eu-1', '--join', urlOf(us));
    const db = await aClient(first.url, { durable: 1 });
    await db.counter('calls').increment(3);
    const exited = once(first.child, 'exit');
    first.child.kill('SIGKILL');
    await exited;
    const late = encodeURIComponent('const now = Date.now; Date.now = () => now() - 20_000;');
    const env = { NODE_OPTIONS: `--import data:text/javascript,${late}` };
    const second = await aServerWith(env, '--node', 'eu-1', '--join', urlOf(us));
    const again = await aClient(second.url);
    expect(await again.counter('calls').value()).toBe(3);
    expect(second.log()).toContain('so this process continues as');
    await again.counter('calls').increment(1, { durable: 1 });
    expect(us.store.counter('calls').value()).toBe(4);
  });
});

it('a clock that is wrong by a few seconds is reported by both nodes', async () => {
  const us = await aNode({ region: 'us' });
  const ahead = encodeURIComponent('const now = Date.now; Date.now = () => now() + 5_000;');
  const env = { NODE_OPTIONS: `--import data:text/javascript,${ahead}` };
  const eu = await aServerWith(env, '--node', 'eu-1', '--join', urlOf(us));
  const reported = expect.stringMatching(/^CLOCK_SKEW: the clock of peer eu-1 in \S+ is 5 s ahead of/);
  await vi.waitFor(() => expect(us.status().problems).toEqual([reported]));
  const status = async (): Promise<string> => (await run(['status', '--at', eu.url])).out;
  await vi.waitFor(async () => expect(await status()).toMatch(/is 5 s behind that of this/));
});

describe('the membership commands', () => {
  it('list all members, restart an evicted node without data, and remove a node for good', async () => {
    const us = await aNode({ region: 'us', node: 'us-1' });
    const eu = await aServer('--region', 'eu', '--node', 'eu-1', '--join', urlOf(us));
    us.store.increment('calls', 3);
    await vi.waitFor(() => expect(us.status().peers).toMatchObject([{ state: 'live' }]));
    const people = await run(['members', '--at', eu.url]);
    for (const command of ['members', 'verify']) expect((await run([command, '--at', eu.url])).code).toBe(0);
    expect(people.out).toMatch(/eu +eu-1 +alive +\d+ +ws:[^\n]*\n +us +us-1 +alive/);
    const before = us.members().find(({ node }) => node === 'eu-1')?.incarnation as number;

    const asked = await run(['evict', 'eu-1', '--at', urlOf(us)]);
    expect(asked).toMatchObject({
      code: 1,
      err: expect.stringMatching(/^BAD_ARGUMENT eu-1 in eu.* lost\. Confirm it with --yes/),
    });
    const alive = await run(['evict', 'eu-1', '--at', urlOf(us), '--yes']);
    expect(alive).toMatchObject({ code: 1, err: expect.stringMatching(/^MEMBER_ALIVE eu-1 is alive/) });
    const evicted = await run(['evict', 'eu-1', '--at', urlOf(us), '--yes', '--force']);
    expect(evicted).toMatchObject({ code: 0, out: expect.stringContaining(`incarnation ${before}`) });
    await vi.waitFor(() => expect(us.status().peers).toMatchObject([{ state: 'live' }]));
    const json = JSON.parse((await run(['members', '--json', '--at', eu.url])).out) as { node: string }[];
    expect(json[0]).toMatchObject({ node: 'eu-1', region: 'eu', state: 'alive' });
    expect((json[0] as { incarnation?: number }).incarnation).toBeGreaterThan(before);
    expect(eu.log()).toContain('rejoining with all data');
    expect(evicted.out).toContain(`merganser rights --recover --at ${urlOf(us)}`);
    const db = await aClient(eu.url);
    expect(await db.counter('calls').value()).toBe(3);

    const exited = once(eu.child, 'exit');
    const unsure = await run(['leave', '--at', eu.url, '--force']);
    expect(unsure).toMatchObject({ code: 1, err: expect.stringMatching(/^BAD_ARGUMENT eu-1 in eu .*--yes/) });
    const left = await run(['leave', '--at', eu.url]);
    expect([left.code, left.out, await exited]).toEqual([
      0,
      expect.stringContaining('eu-1 has left the cluster for good'),
      [0, null],
    ]);
    expect(us.members()).toMatchObject([{ node: 'eu-1', state: 'closed' }, { node: 'us-1' }]);
    expect(us.status()).toMatchObject({ healthy: true, peers: [] });
  });

  it('declare a new cluster once, and do nothing in an existing one', async () => {
    const us = await aServer('--region', 'us', '--node', 'us-1', '--join', '127.0.0.1:1');
    const db = await aClient(us.url);
    await expect(db.bounded('trunk', { max: 5 }).increment(1, { timeoutMs: 0 })).rejects.toThrow(/merganser bootstrap/);
    const asked = await run(['bootstrap', '--at', us.url]);
    const said = /^BAD_ARGUMENT us-1 knows us-1, but not ws:\/\/127.0.0.1:1\/peer\. .* Confirm it with --yes/;
    expect(asked).toMatchObject({ code: 1, err: expect.stringMatching(said) });
    const told = await run(['bootstrap', '--yes', '--at', us.url]);
    expect(told).toMatchObject({ code: 0, out: expect.stringContaining('confirmed as new') });
    await db.bounded('trunk', { max: 5 }).increment(5);
    const again = await run(['bootstrap', '--at', us.url]);
    expect(again).toMatchObject({ code: 0, out: expect.stringContaining('nothing to do') });
  });

  it('keep a region available to its clients when one of its two nodes is killed', async () => {
    const one = await aServer('--region', 'eu', '--node', 'eu-1');
    const two = await aServer('--region', 'eu', '--node', 'eu-2', '--join', one.url);
    const far = await aServer('--region', 'us', '--node', 'us-1', '--join', two.url);
    // Until the gossip arrives, the first node knows no other region.
    await vi.waitFor(async () => expect((await run(['members', '--at', one.url])).out).toContain('us-1'));
    const db = await aClientAt(one.url, two.url, { durable: 1 });
    let sum = 0;
    for (let i = 0; i < 20; i += 1) {
      const writes = Array.from({ length: 10 }, () => db.counter('calls').increment());
      if (i === 5) one.child.kill('SIGKILL');
      await Promise.all(writes);
      sum += writes.length;
    }
    expect(await db.counter('calls').value()).toBe(sum);
    const elsewhere = await aClient(far.url);
    expect(await elsewhere.counter('calls').value()).toBe(sum);
  });
});

describe('merganser verify', () => {
  it('prints the results of the other nodes if one cannot be reached', async () => {
    const result = await run(['verify', '--at', '127.0.0.1:9', '--at', urlOf(await aNode({ node: 'us-1' }))]);
    expect(result).toEqual({ code: 2, out: 'us-1 has no peers\n', err: expect.stringContaining('127.0.0.1:9') });
  });

  it('compares a node with its peers, and exits with 1 if the data differs', async () => {
    const eu = await aNode({ region: 'eu', node: 'eu-1' });
    const us = await aNode({ region: 'us', node: 'us-1', join: [urlOf(eu)] });
    us.store.increment('calls', 3);
    await us.durable(1);
    const equal = await run(['verify', '--at', urlOf(us)]);
    expect([equal.code, equal.err]).toEqual([0, '']);
    expect(equal.out).toMatch(/eu-1 +eu +equal/);
    const bad = new Corruption(engineOf(eu.store));
    bad.dropState(bad.cell('counter', 'calls'));
    await vi.waitFor(async () => expect(await us.verify()).toMatchObject([{ state: 'DIFFERENT' }]));
    const different = await run(['verify', '--at', urlOf(us)]);
    expect(different.code).toBe(1);
    expect(different.out).toMatch(/eu-1 +eu +DIFFERENT +1 cells/);
    expect(different.out).toMatch(/eu-1 +counter +"calls"/);
    expect(await run(['verify', '--at', urlOf(us), '--repair'])).toMatchObject({
      code: 1,
      err: expect.stringContaining('can be lost. Confirm it with --yes'),
    });
    await run(['verify', '--at', urlOf(us), '--repair', '--yes']);
    const mended = await run(['verify', '--at', urlOf(us), '--json']);
    expect(mended.code).toBe(0);
    expect(JSON.parse(mended.out)).toMatchObject([{ node: 'us-1', peers: [{ node: 'eu-1', state: 'equal' }] }]);
    expect(eu.store.counter('calls').value()).toBe(3);
    await eu.close();
    expect(await run(['verify', '--at', urlOf(us)])).toMatchObject({
      code: 2,
      out: expect.stringContaining('not comparable yet'),
    });
  });
});

it('lists every command under a heading that names its purpose', async () => {
  const { out } = await run(['--help']);
  expect(out).toMatch(/^Copy data:\n {2}backup/m);
  expect(out).not.toMatch(/^Commands:/m);
});

it('merganser evict asks for a confirmation', async () => {
  const us = await aNode({ region: 'us', node: 'us-1' });
  await aNode({ region: 'eu', node: 'eu-1', join: [urlOf(us)] });
  await vi.waitFor(() => expect(us.status().peers).toMatchObject([{ state: 'live' }]));
  const { err } = await run(['evict', 'eu-1', '--at', urlOf(us)]);
  expect(err).toMatch(/^BAD_ARGUMENT.*only if it is gone for good.*network partition.*--yes/);
});
