/**
 * A test cluster of one build with its clients, and the functions that the steps of a program call. It uses only the
 * documented API of `merganser/testing` and `merganser/client`, and needs virtual time and the virtual network.
 *
 * Each function does something sensible in each state, so that any part of a program is a program.
 */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type * as yjs from 'yjs';
import type * as sdk from '../../src/client/index.js';
import type * as testing from '../../src/testing/index.js';
import { type Reply, replyAt, requestOf } from '../../test/node/frontends/redis/resp.js';
import { DEFAULT_TTL, LIMITS, START, WINDOW } from './operations.js';
import { CLIENTS } from './programs.js';
import { portTo, VirtualSocket } from './virtual-network.js';
import { pass } from './virtual-time.js';

export const ONE_WAY_MS = 50;
/** Longer than the grace period of clients. */
export const LONG_MS = 12_000;
/** The default would make a network partition last for long. */
const DURABLE_MS = 2000;

// The CommonJS files load their further parts without waiting for the real disk.
const require = createRequire(import.meta.url);

export type Build = Pick<typeof testing, 'createTestCluster'> & Pick<typeof sdk, 'connect'>;

export function loadBuild(folder: string): Build {
  const { createTestCluster } = require(join(folder, 'dist/bundle/testing.cjs')) as typeof testing;
  const { connect } = require(join(folder, 'dist/bundle/client.cjs')) as typeof sdk;
  return { createTestCluster, connect };
}

/** A load balancer with one client. */
interface Route {
  region: string;
  readonly sockets: VirtualSocket[];
}

export class World {
  readonly cluster: testing.TestCluster;
  readonly #regions: readonly string[];
  readonly #routes = new Map<sdk.Database, Route>();
  readonly #killed = new Set<string>();
  /** Each holds two regions, in both orders. */
  readonly #cuts = new Set<string>();

  private constructor(cluster: testing.TestCluster, regions: readonly string[]) {
    this.cluster = cluster;
    this.#regions = regions;
  }

  static async start({ createTestCluster, connect }: Build, regions: readonly string[]): Promise<World> {
    const options = { regions, oneWayMs: ONE_WAY_MS, now: START, node: { ttl: DEFAULT_TTL } };
    const world = new World(await createTestCluster(options), regions);
    for (const region of regions) {
      const route: Route = { region, sockets: [] };
      const port = portTo(
        () => world.#portOf(route.region),
        (socket) => route.sockets.push(socket),
      );
      world.#routes.set(await connect(`http://127.0.0.1:${port}`, { durableTimeout: DURABLE_MS }), route);
    }
    return world;
  }

  /** All that the code of a step can name. */
  get scope(): Record<string, unknown> {
    return {
      ...Object.fromEntries([...this.#routes.keys()].map((db, i) => [CLIENTS[i], db])),
      START,
      LIMITS,
      WINDOW,
      typed,
      redis: (region: string, commands: string) => redis(this.#portOf(region), commands),
      http: (region: string, line: string, { id }: { id?: string } = {}) => http(this.#portOf(region), line, id),
      cut: (region: string, other?: string) => this.#cut(region, other),
      heal: () => this.heal(),
      kill: (region: string) => this.#kill(region),
      restart: () => this.restart(),
      failOver: (db: sdk.Database, region: string) => this.#failOver(db, region),
      loseAnswers: (db: sdk.Database) => this.#loseAnswers(db),
      outlastGracePeriod: () => pass(LONG_MS),
    };
  }

  async heal(): Promise<void> {
    this.#cuts.clear();
    this.cluster.heal();
    await this.cluster.converged();
  }

  async restart(): Promise<void> {
    for (const region of this.#killed) {
      await this.cluster.restart(region);
      this.#killed.delete(region);
      for (const other of this.#running)
        if (other !== region && !this.#cuts.has(`${region} ${other}`)) await this.cluster.converged(region, other);
    }
  }

  async close(): Promise<void> {
    await Promise.all([...this.#routes.keys()].map((db) => db.close({ signal: AbortSignal.abort() })));
    await this.cluster.close();
  }

  get #running(): string[] {
    return this.#regions.filter((region) => !this.#killed.has(region));
  }

  /** The first running region stands in for a killed one. */
  #portOf(region: string): number {
    return Number(new URL(this.cluster.url(this.#killed.has(region) ? this.#running[0]! : region)).port);
  }

  #cut(region: string, only: string | undefined): void {
    const others = this.#regions.filter((other) => other !== region && (only ?? other) === other);
    for (const other of others) this.#cuts.add(`${region} ${other}`).add(`${other} ${region}`);
    this.cluster.cut(region, others);
  }

  /** Its clients fail over. The last region stays. */
  async #kill(region: string): Promise<void> {
    if (this.#killed.has(region) || this.#running.length === 1) return;
    this.#killed.add(region);
    const moves = [...this.#routes].filter(([, route]) => route.region === region);
    await Promise.all([this.cluster.kill(region), ...moves.map(([db]) => this.#failOver(db, region))]);
  }

  /** To its own region, the client only reconnects. */
  #failOver(db: sdk.Database, region: string): Promise<void> {
    const route = this.#routes.get(db)!;
    route.region = this.#killed.has(region) ? this.#running[0]! : region;
    for (const socket of route.sockets.splice(0)) socket.resetAndDestroy();
    return new Promise((resolve) => {
      const stop = db.on('connected', () => (stop(), resolve()));
    });
  }

  /** Until the client connects again, its node's messages are lost. */
  #loseAnswers(db: sdk.Database): void {
    for (const socket of this.#routes.get(db)!.sockets) socket.isMute = true;
  }
}

/** The update of a Yjs document in which somebody has typed a letter. */
function typed(letter: string): Uint8Array {
  const Y = require('yjs') as typeof yjs;
  const doc = Object.assign(new Y.Doc(), { clientID: letter.charCodeAt(0) });
  doc.getText('body').insert(0, letter);
  return Y.encodeStateAsUpdate(doc);
}

function refusal(code: string): Error {
  return Object.assign(new Error(code), { code });
}

async function redis(port: number, commands: string): Promise<void> {
  const socket = VirtualSocket.connect({ port });
  await once(socket, 'connect');
  const requests = [...commands.split('; '), 'QUIT'].map((command) => requestOf(command.split(' ')));
  socket.write(Buffer.concat(requests));
  const bytes = Buffer.from(await text(socket));
  const replies: Reply[] = [];
  for (let next = replyAt(bytes, 0); next !== undefined; next = replyAt(bytes, next.end)) replies.push(next.reply);
  const error = replies.flat().find((reply) => reply instanceof Error);
  if (error !== undefined) throw refusal(/^(?:ERR (?=[A-Z_]+ ))?(\S+)/.exec(error.message)![1]!);
  if (replies.length < requests.length) throw refusal('no reply');
}

async function http(port: number, line: string, id: string | undefined): Promise<void> {
  const [method, path, body] = line.split(' ');
  const headers = id === undefined ? {} : { 'idempotency-key': id };
  const createConnection = (): VirtualSocket => VirtualSocket.connect({ port });
  const sent = request({ host: '127.0.0.1', port, method, path, headers, createConnection }).end(body);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  const answer = await text(response);
  if (response.statusCode! >= 400) throw refusal((JSON.parse(answer) as { code: string }).code);
}
