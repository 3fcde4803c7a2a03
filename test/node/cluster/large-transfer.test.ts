/** Tests nodes that receive much data over a slow link from other processes. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { describe, expect, it, vi } from 'vitest';
import { createNode, DelayedLink, type MerganserNode, type NodeLog, type NodeStatus } from '../../../src/node/index.js';
import { aNode, atTheEnd, urlOf } from '../nodes.js';
import { engineOf } from '../../../src/store/engine.js';
import { extent } from '../../../property-tests/runs.js';

const KEYS = extent(100_000, 300_000);
/** Bytes per second, so that a transfer takes equally long for any number of keys. */
const SLOW = (KEYS / 300_000) * 2_000_000;

/** A program with a node that has this number of keys before it prints its address. */
const FILLED = `
  import { createNode } from 'merganser';
  const [name, keys, join, advertise] = process.argv.slice(1);
  const node = await createNode({
    node: name, region: name, listen: '127.0.0.1:0',
    ...(join !== '' && { join: [join] }), ...(advertise !== '' && { advertise: [advertise] }),
  });
  for (let i = 0; i < Number(keys); i++) node.store.increment('key/' + i, i + 1);
  console.log(node.url);
`;

interface Filled {
  readonly url: string;
  readonly child: ChildProcess;
}

async function filled(name: string, keys: number, join = '', advertise = ''): Promise<Filled> {
  const argv = ['--input-type=module', '-e', FILLED, name, String(keys), join, advertise];
  const child = spawn(process.execPath, argv, { stdio: ['ignore', 'pipe', 'inherit'] });
  atTheEnd(() => void child.kill('SIGKILL'));
  const [url] = (await once(child.stdout.setEncoding('utf8'), 'data')) as [string];
  return { url: url.trim(), child };
}

async function aLink(to: number): Promise<{ link: DelayedLink; door: string }> {
  const link = new DelayedLink({ oneWayMs: 20 });
  atTheEnd(() => link.close());
  return { link, door: `127.0.0.1:${await link.portTo(to)}` };
}

function portOf(url: string): number {
  return Number(new URL(url).port);
}

/** Resolves when about a third of a large frame has arrived. Returns the sender. */
async function underWay(node: MerganserNode): Promise<string> {
  return vi.waitFor(() => {
    const peer = node.status().peers.find(({ arriving }) => (arriving?.cells ?? 0) > KEYS / 3);
    if (peer === undefined) throw new Error('nothing comes');
    return peer.node;
  });
}

async function expectSame(node: MerganserNode, url: string): Promise<void> {
  await vi.waitFor(async () => {
    const there = (await (await fetch(`${url}/status?digest`)).json()) as NodeStatus & { digest: string; vv: object };
    expect(there.vv).toEqual(engineOf(node.store).vv());
    expect(there.digest).toBe(engineOf(node.store).digest());
  });
}

describe('a node that receives a large frame', { timeout: 90_000 }, () => {
  it('reports its progress, and continues where it stopped when its link is reset', async () => {
    const us = await filled('us', KEYS);
    const { link, door } = await aLink(portOf(us.url));
    link.throttle(SLOW);
    const eu = await aNode({ node: 'eu', region: 'eu', join: [door], advertise: [], eager: true });
    eu.store.increment('own', 7);
    expect(await underWay(eu)).toBe('us');
    const readyz = await fetch(`${urlOf(eu)}/readyz?verbose`);
    const joining = expect.stringMatching(
      new RegExp(
        String.raw`^receiving [3-9]\d % \(\d{${extent(2, 3)}},\d{3} of ${KEYS / 1000},\d{3} keys, \d+\.\d MB\) from us$`,
      ),
    );
    expect([readyz.status, await readyz.json()]).toMatchObject([503, { ready: false, joining }]);
    link.cut('reset');
    const before = link.status().carriedBytes;
    link.throttle(undefined);
    link.heal();
    await eu.ready();
    expect(eu.store.size).toBe(KEYS + 1);
    await expectSame(eu, us.url);
    const after = link.status().carriedBytes - before;

    const once = await aLink(portOf(us.url));
    const ap = await aNode({ node: 'ap', region: 'ap', join: [once.door], advertise: [] });
    expect(ap.store.size).toBe(KEYS + 1);
    const whole = once.link.status().carriedBytes;
    // A third had arrived; only messages in the sockets were lost.
    expect(after).toBeLessThan(0.75 * whole);
  });

  it('receives it from another node when the sender is killed, and forwards the writes that only it has', async () => {
    const us = await filled('us', KEYS);
    const first = await aLink(portOf(us.url));
    // No node knows its listener, so others reach it only through the second link.
    const second = new DelayedLink({ oneWayMs: 20 });
    atTheEnd(() => second.close());
    const ap = await filled('ap', 0, us.url.replace('http', 'ws'), 'none');
    const door = `127.0.0.1:${await second.portTo(portOf(ap.url))}`;
    for (const link of [first.link, second]) link.throttle(SLOW);
    const eu = await aNode({ node: 'eu', region: 'eu', join: [first.door, door], advertise: [], eager: true });
    for (let i = 0; i < 1000; i++) eu.store.increment(`own/${i}`, i);
    eu.store.increment('key/5', 1000);
    const sender = await underWay(eu);
    const [dying, staying] = sender === 'us' ? [us, ap] : [ap, us];
    dying.child.kill('SIGKILL');
    for (const link of [first.link, second]) link.throttle(undefined);
    await vi.waitFor(() => expect(eu.store.size).toBe(KEYS + 1000));
    expect(eu.store.counter('key/5').value()).toBe(1006);
    await expectSame(eu, staying.url);
  });
});

describe('a node that stops or leaves while it sends a large frame', { timeout: 60_000 }, () => {
  function logOf(): { log: NodeLog; failed: (what: string) => unknown } {
    const lines: { context: object; message: string }[] = [];
    const note = (context: object, message: string): void => void lines.push({ context, message });
    const quiet = (): void => undefined;
    const log = { debug: quiet, info: quiet, error: note, warn: quiet } as NodeLog;
    return { log, failed: (what) => lines.find(({ message }) => message.includes(what))?.context };
  }

  async function sending(log: NodeLog): Promise<{ us: MerganserNode; eu: MerganserNode; link: DelayedLink }> {
    const us = await createNode({ node: 'us', region: 'us', listen: '127.0.0.1:0', log });
    atTheEnd(() => us.close());
    for (let i = 0; i < KEYS; i++) us.store.increment(`key/${i}`);
    const { link, door } = await aLink(portOf(urlOf(us)));
    link.throttle(SLOW / 40);
    const eu = await aNode({ node: 'eu', region: 'eu', join: [door], advertise: [], eager: true });
    await vi.waitFor(() => expect(eu.status().peers[0]?.arriving?.cells).toBeGreaterThan(0));
    return { us, eu, link };
  }

  it('exits within its time limit, and reports data that it has not handed over', async () => {
    const { log, failed } = logOf();
    const { us, eu } = await sending(log);
    await us.close();
    expect(failed('no other running node has all data')).toEqual({ lacking: [`eu: ${KEYS}`], unsynced: KEYS });
    expect(eu.store.size).toBe(0);
  });

  it('hands the data over before it leaves, or names the members that lack data', async () => {
    const { log } = logOf();
    const { us, eu, link } = await sending(log);
    await expect(us.leave({ timeoutMs: 50 })).rejects.toMatchObject({
      code: 'TIMEOUT',
      message: expect.stringContaining(`eu: ${KEYS}`),
    });
    link.throttle(undefined);
    await us.leave();
    expect(eu.store.size).toBe(KEYS);
  });
});
