/**
 * A test cluster of one build with its clients, and the functions that the steps of a program call. It uses only the
 * documented API of `merganser/testing` and `merganser/client`, and needs virtual time, network and disks.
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
import { DEFAULT_TTL, LIMITS, START, UNIQUE, WINDOW } from './operations.js';
import { CLIENTS, type Program } from './programs.js';
import { eraseDisk, freezeDisk, resetDisks } from './virtual-disks.js';
import { portTo, VirtualSocket } from './virtual-network.js';
import { pass } from './virtual-time.js';

/** Begins the answer of a call that has failed. */
export const REFUSED = 'refused: ';
export const ONE_WAY_MS = 50;
/** Longer than the grace period of clients. */
export const LONG_MS = 12_000;
/** The default would make a network partition last for long. */
const DURABLE_MS = 2000;
/** The version of a key that does not exist. */
const NO_VERSION = '0';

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
  /** The version of each key at the client's last `look`. */
  readonly versions: Map<string, string>;
}

interface HttpOptions {
  readonly id?: string;
  readonly if?: Readonly<Record<string, string>>;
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

  static async start({ createTestCluster, connect }: Build, { regions, hasDisks }: Program): Promise<World> {
    resetDisks(hasDisks);
    const options = { regions, oneWayMs: ONE_WAY_MS, now: START, node: { ttl: DEFAULT_TTL } };
    const world = new World(await createTestCluster(options), regions);
    for (const region of regions) {
      const route: Route = { region, sockets: [], versions: new Map() };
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
      UNIQUE,
      WINDOW,
      typed,
      look: (db: sdk.Database, key: string) => this.#look(db, key),
      seen: (db: sdk.Database, key: string) => ({ [key]: this.#routes.get(db)!.versions.get(key) ?? NO_VERSION }),
      redis: (region: string, commands: string) => redis(this.#portOf(region), commands),
      http: (region: string, line: string, options: HttpOptions = {}) => http(this.#portOf(region), line, options),
      cut: (region: string, other?: string) => this.#cut(region, other),
      heal: () => this.heal(),
      kill: (region: string) => this.#kill(region),
      loseDisk: (region: string) => this.#loseDisk(region),
      reboot: () => this.#reboot(),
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
      await this.#catchUp(region);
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
    await Promise.all([this.#crash(region), ...moves.map(([db]) => this.#failOver(db, region))]);
  }

  async #crash(region: string): Promise<void> {
    const rollBack = freezeDisk(region);
    await this.cluster.kill(region);
    rollBack();
  }

  async #loseDisk(region: string): Promise<void> {
    await this.#kill(region);
    if (this.#killed.has(region)) eraseDisk(region);
  }

  /** All running nodes crash at once, and start again. */
  async #reboot(): Promise<void> {
    const clients = [...this.#routes].map(([db, { region }]) => this.#failOver(db, region));
    await Promise.all(this.#running.map((region) => this.#crash(region)));
    await Promise.all([...this.#running.map((region) => this.cluster.restart(region)), ...clients]);
    for (const region of this.#running) await this.#catchUp(region);
  }

  async #catchUp(region: string): Promise<void> {
    for (const other of this.#running)
      if (other !== region && !this.#cuts.has(`${region} ${other}`)) await this.cluster.converged(region, other);
  }

  /** A version is opaque, so the answer only says whether the key exists. */
  async #look(db: sdk.Database, key: string): Promise<boolean> {
    const version = await db.version(key);
    this.#routes.get(db)!.versions.set(key, version);
    return version !== NO_VERSION;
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

function refusal(code: string, details: object = {}): Error {
  return Object.assign(new Error(code), details, { code });
}

/** The wording of an error may change. */
function codeOf({ message }: Error): string {
  return /^(?:ERR (?=[A-Z_]+ ))?(\S+)/.exec(message)![1]!;
}

function withCodes(reply: Reply): unknown {
  if (reply instanceof Error) return REFUSED + codeOf(reply);
  return Array.isArray(reply) ? reply.map(withCodes) : reply;
}

async function redis(port: number, commands: string): Promise<unknown> {
  const socket = VirtualSocket.connect({ port });
  await once(socket, 'connect');
  const requests = [...commands.split('; '), 'QUIT'].map((command) => requestOf(command.split(' ')));
  socket.write(Buffer.concat(requests));
  const bytes = Buffer.from(await text(socket));
  const replies: Reply[] = [];
  for (let next = replyAt(bytes, 0); next !== undefined; next = replyAt(bytes, next.end)) replies.push(next.reply);
  const error = replies.find((reply) => reply instanceof Error);
  if (error !== undefined) throw refusal(codeOf(error));
  if (replies.length < requests.length) throw refusal('no reply');
  return withCodes(replies.at(-2)!);
}

async function http(port: number, line: string, { id, if: versions = {} }: HttpOptions): Promise<unknown> {
  const [method, path, body] = line.split(' ');
  const [version] = Object.values(versions);
  const headers = {
    ...(id !== undefined && { 'idempotency-key': id }),
    ...(version !== undefined && (version === NO_VERSION ? { 'if-none-match': '*' } : { 'if-match': `"${version}"` })),
  };
  const createConnection = (): VirtualSocket => VirtualSocket.connect({ port });
  const sent = request({ host: '127.0.0.1', port, method, path, headers, createConnection }).end(body);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  const answer = JSON.parse((await text(response)) || 'null');
  if (response.statusCode! >= 400) throw refusal(answer.code, answer);
  return [response.statusCode, answer, ...(response.headers['idempotent-replayed'] === undefined ? [] : ['replayed'])];
}
