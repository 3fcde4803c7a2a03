/** Restarts server processes one after the other, as orchestrators do. All data must survive. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, vi } from 'vitest';
import { freePort } from '../processes/free-port.js';
import { aClient, atTheEnd } from '../node/nodes.js';
import { extent } from '../../property-tests/runs.js';

const COMMAND = fileURLToPath(new URL('../../dist/cli/merganser.js', import.meta.url));
const WRITES = 500;

class Server {
  readonly url: string;
  readonly #flags: Readonly<Record<'region' | 'listen' | 'stopTimeout', string>>;
  readonly #args: readonly string[];
  #child: ChildProcess | undefined;

  constructor(name: string, port: number, seeds: readonly number[]) {
    this.url = `http://127.0.0.1:${port}`;
    const join = seeds.flatMap((seed) => ['--join', `ws://127.0.0.1:${seed}`]);
    // Starting a process can take long on a busy machine.
    this.#flags = { region: name, listen: `127.0.0.1:${port}`, stopTimeout: '60000' };
    const { listen, stopTimeout } = this.#flags;
    this.#args = [
      'start',
      '--data',
      'none',
      '--region',
      name,
      '--listen',
      listen,
      ...join,
      '--stop-timeout',
      stopTimeout,
    ];
    atTheEnd(() => void this.#child?.kill('SIGKILL'));
  }

  start(): void {
    this.#child = spawn(process.execPath, [COMMAND, ...this.#args], { stdio: 'ignore' });
  }

  /** Like `start`, for a server without seeds. It waits a minute to be dialled: a busy machine can miss the usual second. */
  startUntilDialled(): void {
    const program = `
      import { ServerNode } from './server-node.js';
      import { readSettings } from './settings/settings.js';
      import { onShutdown } from './shutdown.js';
      import { silentLog } from '../node/runtime/log.js';
      const settings = readSettings(${JSON.stringify(this.#flags)}, {});
      const server = new ServerNode({ ...settings, node: { ...settings.node, returnMs: 60_000 } }, silentLog);
      onShutdown(() => server.stop(), silentLog, () => undefined);
      await server.start();`;
    const args = ['--input-type=module', '--eval', program];
    this.#child = spawn(process.execPath, args, { cwd: dirname(COMMAND), stdio: 'ignore' });
  }

  /** Waits for `/readyz`. */
  async ready(): Promise<void> {
    const check = async (): Promise<void> => {
      const response = await fetch(`${this.url}/readyz`);
      if (!response.ok) throw new Error(await response.text());
    };
    await vi.waitFor(check, { interval: 100 });
  }

  /** Resolves with the exit status, or with the signal if the process did not handle it yet. */
  async stop(): Promise<unknown> {
    const child = this.#child as ChildProcess;
    const exited = once(child, 'exit');
    child.kill('SIGTERM');
    const [status, signal] = await exited;
    return status ?? signal;
  }
}

/** Starts servers. `seeds` contains, for each server, the indexes of its seeds. */
async function start(seeds: readonly (readonly number[])[]): Promise<Server[]> {
  const ports: number[] = [];
  for (const _ of seeds) ports.push(await freePort(new Set(ports)));
  const names = ['us', 'eu', 'ap'];
  const servers = seeds.map((joined, i) => {
    return new Server(
      names[i] as string,
      ports[i] as number,
      joined.map((seed) => ports[seed] as number),
    );
  });
  for (const server of servers) server.start();
  for (const server of servers) await server.ready();
  const db = await aClient((servers[0] as Server).url);
  const orders = db.set('orders');
  await Promise.all(Array.from({ length: WRITES }, (_, i) => orders.add(`order ${i}`, { durable: 1 })));
  await db.close();
  return servers;
}

async function count(server: Server): Promise<number> {
  const db = await aClient(server.url);
  const size = await db.set('orders').size();
  await db.close();
  return size;
}

/** In the full orders, each server is restarted directly before and after every other one. */
const ORDERS: Readonly<Record<number, readonly number[]>> = {
  2: [0, 1, 0],
  3: extent([0, 1, 2], [0, 1, 2, 0, 2, 1, 0]),
};

type Topology = [name: string, seeds: number[][]];

describe('a rolling restart', () => {
  it.each<Topology>([
    ['two servers, one of them without seeds', [[], [0]]],
    ['three servers in a line', [[], [0], [1]]],
    ...extent<Topology[]>(
      [],
      [
        [
          'two servers with the same seeds',
          [
            [0, 1],
            [0, 1],
          ],
        ],
        ['three servers in a circle', [[1], [2], [0]]],
      ],
    ),
  ])(
    'of %s loses no data',
    async (_, seeds) => {
      const servers = await start(seeds);
      for (const i of ORDERS[servers.length] as readonly number[]) {
        const server = servers[i] as Server;
        expect(await server.stop()).toBe(0);
        if (seeds[i]?.length === 0) server.startUntilDialled();
        else server.start();
        await server.ready();
        expect(await count(server)).toBe(WRITES);
      }
    },
    120_000,
  );

  it.each([
    ['two servers, one of them without seeds', [[], [0]]],
    ['three servers in a circle', [[1], [2], [0]]],
  ])(
    'of %s loses no data even if the next server is stopped before the last one is ready',
    async (_, seeds) => {
      const servers = await start(seeds);
      for (const i of ORDERS[servers.length] as readonly number[]) {
        expect(await (servers[i] as Server).stop()).toBeOneOf([0, 'SIGTERM']);
        (servers[i] as Server).start();
      }
      for (const server of servers) await server.ready();
      await vi.waitFor(async () => expect(await Promise.all(servers.map(count))).toEqual(servers.map(() => WRITES)));
    },
    120_000,
  );
});
