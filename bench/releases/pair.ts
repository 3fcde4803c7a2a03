/** Two servers of one build in two regions, with data folders and default settings, and what they spend. */
import { readdirSync, statSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { commandOf } from '../../scripts/previous.js';
import type { connect, Database } from '../../src/client/index.js';
import type { NodeStatus } from '../../src/node/index.js';
import { freePort } from '../../test/processes/free-port.js';
import { RegionProcess } from '../../test/processes/region-process.js';
import { residentBytes, waitForReplication } from '../beside-redis.js';
import { cpuMs } from '../cpu.js';

const PATIENCE_MS = 600_000;
const JOURNAL_POLL_MS = 250;

/** Totals since the start. */
export interface Spent {
  /** Of both servers. */
  readonly cpuMs: number;
  /** These two are those of the server that gets the writes. */
  readonly journalBytes: number;
  readonly linkBytes: number;
}

export class Pair implements AsyncDisposable {
  readonly #build: string;
  readonly #folder: string;
  readonly #servers: RegionProcess[] = [];
  readonly #clients: Database[] = [];
  /** A checkpoint deletes journals, so their sizes are remembered. */
  readonly #journals = new Map<string, number>();
  #poll: NodeJS.Timeout | undefined;

  private constructor(build: string, folder: string) {
    this.#build = build;
    this.#folder = folder;
  }

  static async start(build: string): Promise<Pair> {
    const pair = new Pair(build, await mkdtemp(join(tmpdir(), 'merganser-timing-')));
    await (await pair.add()).bootstrap();
    await pair.add();
    pair.#poll = setInterval(() => pair.#journalBytes(), JOURNAL_POLL_MS);
    return pair;
  }

  get writer(): RegionProcess {
    return this.#servers[0] as RegionProcess;
  }

  get peer(): RegionProcess {
    return this.#servers[1] as RegionProcess;
  }

  /** Of the server that gets the writes. */
  get residentBytes(): number {
    return residentBytes({ pid: this.writer.pid as number });
  }

  /** Starts a server in a further region, and returns when it has all data. */
  async add(): Promise<RegionProcess> {
    const region = `r${this.#servers.length}`;
    const port = await freePort(new Set(this.#servers.map((one) => one.port)));
    const flags = ['--data', join(this.#folder, region), '--max-memory', '6gb', '--advertise', `127.0.0.1:${port}`];
    const seeds = this.#servers.slice(0, 1).map(({ url }) => url);
    const options = { node: region, region, cluster: 'timing', join: seeds, port, flags };
    const server = new RegionProcess({ ...options, program: commandOf(this.#build) }, (reason) => {
      throw reason;
    });
    this.#servers.push(server);
    await this.startServer(server);
    return server;
  }

  async startServer(server: RegionProcess): Promise<void> {
    server.spawn();
    await server.waitUntilReady(PATIENCE_MS);
    if (server !== this.writer) await waitForReplication(this.writer.port, server.port);
  }

  /** A client with the SDK of the same build. */
  async connect({ url }: RegionProcess): Promise<Database> {
    const sdk: { connect: typeof connect } = await import(
      pathToFileURL(join(this.#build, 'dist/bundle/client.js')).href
    );
    const db = await sdk.connect(url, { timeout: PATIENCE_MS });
    this.#clients.push(db);
    return db;
  }

  /** Waits until the peer has all writes. */
  async spent(): Promise<Spent> {
    const { writer, peer } = this;
    await waitForReplication(writer.port, peer.port);
    const cpu = cpuMs(writer.pid as number) + cpuMs(peer.pid as number);
    const { peers } = (await (await fetch(`${writer.url}/status`)).json()) as NodeStatus;
    const linkBytes = peers.reduce((sum, { sentBytes }) => sum + sentBytes, 0);
    return { cpuMs: cpu, journalBytes: this.#journalBytes(), linkBytes };
  }

  #journalBytes(): number {
    const folder = join(this.#folder, this.writer.region);
    for (const name of readdirSync(folder).filter((one) => one.endsWith('.journal'))) {
      const size = statSync(join(folder, name), { throwIfNoEntry: false })?.size;
      if (size !== undefined) this.#journals.set(name, size);
    }
    return this.#journals.values().reduce((sum, size) => sum + size, 0);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#poll);
    await Promise.all(this.#clients.map((db) => db.close()));
    await Promise.all(this.#servers.map((server) => server.kill()));
    await rm(this.#folder, { recursive: true });
  }
}
