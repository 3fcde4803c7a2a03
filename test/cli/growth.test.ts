/** Real servers grow by rolling restarts, while a switch and a wallboard stay connected. */
import { once } from 'node:events';

import { expect, it } from 'vitest';
import { aClient, aFolder } from '../node/nodes.js';
import { freePort } from '../processes/free-port.js';
import { aServerWith, run, type Server } from './run.js';

const ACCOUNTS = 8;

async function aReadyServer(...flags: string[]): Promise<Server> {
  const server = await aServerWith({}, ...flags);
  await expect.poll(async () => (await fetch(`${server.url}/readyz`)).ok, { timeout: 120_000 }).toBe(true);
  return server;
}

it(
  'two regions go to 4 and 16 partitions and gain a node, and all totals end exact',
  { timeout: 600_000 },
  async () => {
    const flagsOf = async (node: string): Promise<string[]> => [
      '--node',
      node,
      '--region',
      node.slice(0, 2),
      '--data',
      await aFolder(),
      // Another process could get a port of the system's choice during a restart.
      '--listen',
      `127.0.0.1:${await freePort(new Set())}`,
    ];
    const flags = [await flagsOf('us-1'), await flagsOf('eu-1')];
    const servers = [await aReadyServer(...flags[0]!)];
    await run(['bootstrap', '--yes', '--at', servers[0]!.url]);
    servers.push(await aReadyServer(...flags[1]!, '--join', servers[0]!.url));
    const urls = servers.map(({ url }) => url);
    const [pbx, board] = [await aClient(urls), await aClient(urls)];
    const shown = { calls: 0, up: 0 };
    board.totals('calls/').subscribe(({ sum }) => (shown.calls = sum));
    board.totals('up/').subscribe(({ sum }) => (shown.up = sum));
    await pbx.lease('pbx', '1h', { durable: 1 });
    const stop = new AbortController();
    const calls: Promise<unknown>[] = [];
    const calling = (async () => {
      while (!stop.signal.aborted) {
        const account = calls.length % ACCOUNTS;
        const joined = pbx.presence(`up/${account}`).join(`${calls.length}`, {}, { lease: 'pbx' });
        calls.push(Promise.all([joined, pbx.counter(`calls/${account}`).increment(1, { durable: 'disk' })]));
        await calls.at(-1);
      }
    })();
    try {
      for (const partitions of ['4', '16'])
        for (const [i, { child }] of servers.entries()) {
          child.kill('SIGTERM');
          await once(child, 'exit');
          const seed = ['--join', urls[1 - i]!];
          servers[i] = await aReadyServer(...flags[i]!, ...seed, '--partitions', partitions, '--repartition');
        }
      servers.push(await aReadyServer(...(await flagsOf('us-2')), '--partitions', '16', '--join', urls[0]!));
    } finally {
      stop.abort();
    }
    await calling;

    await expect.poll(() => shown).toEqual({ calls: calls.length, up: calls.length });
    for (const { url } of servers) {
      const db = await aClient(url);
      await expect.poll(async () => (await db.totals('calls/').value()).sum).toBe(calls.length);
    }
  },
);
