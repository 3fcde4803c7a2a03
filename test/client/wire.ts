/** A connection between client and node that a test can cut, and that can lose the answers of the node. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import type { ConnectOptions, Database } from '../../src/client/index.js';
import { aClient, atTheEnd } from '../node/nodes.js';

export class Wire {
  readonly #server: Server;
  readonly #pairs = new Set<readonly [client: Socket, node: Socket]>();
  readonly #target: number;
  /** Whether the node's answers are lost. */
  deaf = false;
  /** Whether new connections are refused. */
  refusing = false;
  /** HTTP statuses with which a proxy answers the next connections, one each. */
  readonly statuses: number[] = [];
  /** Number of bytes from the client after which the connection breaks. */
  #budget = Number.POSITIVE_INFINITY;

  private constructor(server: Server, target: number) {
    this.#server = server;
    this.#target = target;
    server.on('connection', (client) => this.#accept(client));
  }

  static async to(url: string): Promise<Wire> {
    const server = createServer();
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    const wire = new Wire(server, Number(new URL(url).port));
    atTheEnd(() => {
      wire.cut();
      server.close();
    });
    return wire;
  }

  get url(): string {
    return `ws://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  get connections(): number {
    return this.#pairs.size;
  }

  cut(): void {
    for (const [client, node] of this.#pairs) {
      client.resetAndDestroy();
      node.resetAndDestroy();
    }
    this.#pairs.clear();
  }

  /** Breaks only the clients' halves of the connections, so that the node does not notice it. */
  cutClients(): void {
    this.deaf = true;
    for (const [client] of this.#pairs) client.removeAllListeners('close').resetAndDestroy();
  }

  /**
   * Delays the next message of the client, and breaks only the client's half of the connection. Resolves with a
   * function that delivers the message to the node, and waits until the node has reacted.
   */
  async delayAndCut(): Promise<() => Promise<unknown>> {
    const [[client, node]] = [...this.#pairs] as [readonly [Socket, Socket]];
    client.removeAllListeners('data').removeAllListeners('close');
    this.deaf = this.refusing = true;
    const [message] = (await once(client, 'data')) as [Buffer];
    client.resetAndDestroy();
    return () => {
      node.write(message);
      return once(node, 'data');
    };
  }

  /** Breaks the connection once, after this many further bytes from the client. */
  breakAfter(bytes: number): void {
    this.#budget = bytes;
  }

  #accept(client: Socket): void {
    if (this.refusing) {
      client.resetAndDestroy();
      return;
    }
    const status = this.statuses.shift();
    if (status !== undefined) {
      client.end(`HTTP/1.1 ${status} Status\r\nContent-Length: 0\r\nConnection: close\r\n\r\n`);
      return;
    }
    const node = connect(this.#target, '127.0.0.1');
    const pair = [client, node] as const;
    this.#pairs.add(pair);
    client.on('data', (bytes) => this.#forward(bytes, node));
    node.on('data', (bytes) => {
      if (!this.deaf) client.write(bytes);
    });
    for (const [one, other] of [pair, [node, client] as const]) {
      one.on('error', () => other.destroy());
      one.on('close', () => {
        other.destroy();
        this.#pairs.delete(pair);
      });
    }
  }

  #forward(bytes: Buffer, node: Socket): void {
    if (bytes.length <= this.#budget) {
      this.#budget -= bytes.length;
      node.write(bytes);
      return;
    }
    const last = bytes.subarray(0, this.#budget);
    this.#budget = Number.POSITIVE_INFINITY;
    node.write(last, () => this.cut());
  }
}

/** Returns a client that is connected to the first address, and can move to the other one. */
export async function aClientAt(first: string, other: string, options?: ConnectOptions): Promise<Database> {
  const wire = await Wire.to(other);
  wire.refusing = true;
  const db = await aClient([first, wire.url], options);
  wire.refusing = false;
  return db;
}
