/** Connects simulated processes. The host of an address is the name of its node. */
import type { Listener, ListenerHandlers } from '../../../src/node/assembly/listener.js';
import type { EvictOrder } from '../../../src/node/cluster/peers/eviction-relay.js';
import type { Random } from '../../../src/testing/random.js';
import type { EventLoop, Owner } from './event-loop.js';
import { RESEND_MS, TcpSocket, type WebSocket } from './sockets.js';
import type { Notice } from '../../../src/node/frontends/admin/partition-routes.js';

export const PORT = 7400;
export const GLOBAL_PORT = 6380;
/** The host name of a load balancer in front of all nodes. */
export const ANY_NODE = 'any-node';
const HANDSHAKE_MS = 5_000;

export class Network {
  messages = 0;
  readonly loop: EventLoop;
  readonly rateOf: (from: Owner, to: Owner) => number;
  readonly #random: Random;
  readonly #maxLatencyMs: number;
  /** Each cut separates two groups of processes. */
  readonly cuts = new Set<readonly [readonly string[], readonly string[]]>();
  readonly sockets = new Set<TcpSocket>();
  readonly #listeners = new Map<string, { owner: Owner; handlers: ListenerHandlers }>();

  constructor(loop: EventLoop, random: Random, maxLatencyMs: number, rateOf: Network['rateOf']) {
    this.rateOf = rateOf;
    this.loop = loop;
    this.#random = random;
    this.#maxLatencyMs = maxLatencyMs;
  }

  latencyMs(): number {
    return this.#random.between(1, this.#maxLatencyMs);
  }

  isCut(a: string, b: string): boolean {
    for (const [one, other] of this.cuts)
      if ((one.includes(a) && other.includes(b)) || (one.includes(b) && other.includes(a))) return true;
    return false;
  }

  listen(address: Listener['address']): Pick<Listener, keyof Listener> {
    const owner = this.loop.current;
    const retire = (): void => void this.#listeners.delete(owner.name);
    return {
      address,
      url: `http://${owner.name}:${PORT}`,
      serve: (handlers) => void this.#listeners.set(owner.name, { owner, handlers }),
      retire,
      close: async () => retire(),
      answerJoining: () => undefined,
      problems: () => [],
    };
  }

  /** Opens a connection from the running process. If the node cannot be reached, it closes a little later. */
  connect(host: string, port = PORT): TcpSocket {
    const node = host === ANY_NODE ? this.#random.pick([...this.#listeners.keys()]) : host;
    const socket = new TcpSocket(this, this.loop.current);
    const owner = this.#listeners.get(node)?.owner;
    if (owner?.isAlive === true && !this.isCut(socket.owner.name, node))
      socket.other = Object.assign(new TcpSocket(this, owner), { other: socket, localPort: port });
    else this.loop.after(RESEND_MS, () => socket.destroy());
    return socket;
  }

  connectRedis(node: string, port: number): TcpSocket {
    const socket = this.connect(node, port);
    this.#atListener(socket, (handlers) => handlers.redis(socket.other!.asNetSocket()));
    return socket;
  }

  upgrade(socket: WebSocket, path: string): void {
    this.loop.after(HANDSHAKE_MS, () => socket.isConnecting && socket.terminate());
    this.#atListener(socket.tcp, (handlers) => {
      const [accepted, tcp] = [socket.accept(), socket.tcp.other!.asNetSocket()];
      if (path === '/client') return handlers.client(accepted, undefined, tcp);
      handlers.peerConnected(accepted, tcp);
      handlers.peer(accepted, socket.tcp.owner.name, undefined);
    });
  }

  /** Opens a connection, and resolves after a round trip, in which the node runs `work`. */
  reach(node: string, work?: (handlers: ListenerHandlers) => Promise<void> | void): Promise<TcpSocket> {
    const socket = this.connect(node);
    const timeout = this.loop.after(HANDSHAKE_MS, () => socket.destroy());
    return new Promise((resolve, reject) => {
      socket.once('close', () => reject(new Error(`${node} does not answer`)));
      this.#atListener(socket, (handlers) => {
        const answer = (): void =>
          socket.other!.transmit(() => {
            this.loop.cancel(timeout);
            resolve(socket);
          });
        const pending = work?.(handlers);
        if (pending === undefined) answer();
        else pending.then(answer, () => socket.other!.destroy());
      });
    });
  }

  /** Of HTTP, only the requests that spread evictions and the notices of a split exist. */
  async request({ hostname, pathname }: URL, body = ''): Promise<Response> {
    let answer: unknown;
    const socket = await this.reach(hostname, (handlers) => {
      if (pathname === '/v1/admin/partitions/notice')
        return handlers
          .witnessSplit(JSON.parse(body) as Notice)
          .then((witnesses) => void (answer = { node: handlers.node, witnesses }));
      if (pathname === '/v1/admin/evictions') answer = handlers.evictionOrders();
      else if (pathname === '/v1/admin/evict') answer = handlers.carryOutEviction(JSON.parse(body) as EvictOrder);
      else throw new Error(`the simulator lacks ${pathname}`);
      return undefined;
    });
    socket.destroy();
    const chunks = Object.assign([Buffer.from(JSON.stringify(answer))], { cancel: () => undefined });
    return { ok: true, status: 200, body: chunks } as unknown as Response;
  }

  /** Breaks all connections of a process. Messages that are on their way are lost. */
  reset(owner: Owner): void {
    for (const socket of this.sockets) if (socket.owner === owner) socket.resetAndDestroy();
  }

  /** Closes all connections of a process, after their last messages. */
  close(owner: Owner): void {
    for (const socket of this.sockets) if (socket.owner === owner) socket.destroy();
  }

  #atListener(socket: TcpSocket, serve: (handlers: ListenerHandlers) => void): void {
    socket.transmit(() => {
      const listener = this.#listeners.get(this.loop.current.name);
      if (listener === undefined) socket.other?.destroy();
      else serve(listener.handlers);
    });
  }
}
