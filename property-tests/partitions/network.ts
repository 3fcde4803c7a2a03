/**
 * The connections between simulated nodes, in the interface of the package ws. As with TCP, messages keep their order,
 * and a cut only delays them, until one side gives the connection up. The host of an address is the name of its node.
 */
import { EventEmitter } from 'node:events';
import type { WebSocket } from 'ws';
import type { ListenerHandlers } from '../../src/node/assembly/listener.js';
import type { EventLoop, Owner } from './event-loop.js';

const RESEND_MS = 200;
const HANDSHAKE_MS = 5_000;
const [CONNECTING, CLOSED] = [0, 3];
export const OPEN = 1;

export class Network {
  messages = 0;
  readonly loop: EventLoop;
  readonly latencyMs: () => number;
  /** Each cut separates two groups of nodes. */
  readonly cuts = new Set<readonly [readonly string[], readonly string[]]>();
  readonly sockets = new Set<Socket>();
  readonly #listeners = new Map<string, { owner: Owner; handlers: ListenerHandlers }>();

  constructor(loop: EventLoop, latencyMs: () => number) {
    this.loop = loop;
    this.latencyMs = latencyMs;
  }

  isCut(a: string, b: string): boolean {
    for (const [one, other] of this.cuts)
      if ((one.includes(a) && other.includes(b)) || (one.includes(b) && other.includes(a))) return true;
    return false;
  }

  /** Takes the place of `Listener.open`. */
  listen(address: object): object {
    const owner = this.loop.current;
    const retire = (): void => void this.#listeners.delete(owner.name);
    const serve = (handlers: ListenerHandlers): void => void this.#listeners.set(owner.name, { owner, handlers });
    return { address, serve, retire, close: retire, answerJoining: () => undefined, problems: () => [] };
  }

  dial(url: string): Socket {
    const { loop } = this;
    const socket = new Socket(this, loop.current);
    const { hostname } = new URL(url);
    const listener = this.#listeners.get(hostname);
    const isReachable = listener?.owner.isAlive === true && !this.isCut(socket.owner.name, hostname);
    loop.after(isReachable ? HANDSHAKE_MS : RESEND_MS, () => socket.readyState === CONNECTING && socket.terminate());
    if (!isReachable) return socket;
    const accept = (): void => {
      if (socket.readyState === CONNECTING)
        listener.handlers.peer(socket.acceptAt(listener.owner) as unknown as WebSocket, socket.owner.name, undefined);
    };
    loop.after(this.latencyMs(), accept, listener.owner);
    return socket;
  }

  /** Breaks all connections of a process. Messages that are on their way are lost. */
  reset(owner: Owner): void {
    for (const socket of this.sockets) if (socket.owner === owner) socket.terminate();
  }
}

class Socket extends EventEmitter {
  readonly owner: Owner;
  readonly bufferedAmount = 0;
  readonly _receiver = {};
  readyState = CONNECTING;
  readonly #network: Network;
  #other: Socket | undefined;
  /** The events that are on their way to this socket. */
  readonly #arriving: { at: number; run: () => void }[] = [];
  #isScheduled = false;

  constructor(network: Network, owner: Owner) {
    super();
    this.#network = network;
    this.owner = owner;
    network.sockets.add(this);
  }

  /** Returns the other end. */
  acceptAt(owner: Owner): Socket {
    const other = new Socket(this.#network, owner);
    [this.#other, other.#other, other.readyState] = [other, this, OPEN];
    this.#receive(() => {
      this.readyState = OPEN;
      this.emit('open');
    });
    return other;
  }

  send(bytes: Uint8Array): void {
    const other = this.#other as Socket;
    this.#network.messages++;
    other.#receive(() => other.emit('message', Buffer.from(bytes)));
  }

  close(): void {
    const other = this.#other;
    if (this.readyState === CLOSED) return;
    this.readyState = CLOSED;
    this.#network.sockets.delete(this);
    this.#network.loop.after(0, () => this.emit('close'), this.owner);
    if (other !== undefined) other.#receive(() => other.close());
  }

  terminate(): void {
    if (this.#other !== undefined && this.readyState !== CLOSED) this.#other.#arriving.length = 0;
    this.close();
  }

  #receive(run: () => void): void {
    this.#arriving.push({ at: this.#network.loop.now + this.#network.latencyMs(), run });
    this.#schedule(0);
  }

  #schedule(leastMs: number): void {
    const { loop } = this.#network;
    const [next] = this.#arriving;
    if (next === undefined || this.#isScheduled) return;
    this.#isScheduled = true;
    loop.after(Math.max(leastMs, next.at - loop.now), () => this.#deliver(), this.owner);
  }

  #deliver(): void {
    this.#isScheduled = false;
    if (this.readyState === CLOSED) return;
    if (this.#network.isCut(this.owner.name, (this.#other as Socket).owner.name)) return this.#schedule(RESEND_MS);
    this.#arriving.shift()?.run();
    this.#schedule(0);
  }
}
