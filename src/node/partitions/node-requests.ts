/**
 * HTTP requests and WebSockets to other nodes, by their names (`Partitions.requests`). Connections are authenticated in
 * both directions (node-connection.ts), and stay open for the next request. They are closed when their node is no longer
 * up, so a frozen node holds a request only until its link has timed out.
 *
 * With `partition`, a request goes to the handlers of that copy (copy-requests.ts), and is never forwarded again. If the
 * node has no such copy, it executes nothing, and answers 421 WRONG_NODE.
 *
 * Unlike `sendToNode`, this module never repeats a request, because the first one may have been executed.
 */
import { Agent, type IncomingMessage, type OutgoingHttpHeaders, request as sendRequest } from 'node:http';
import type { Socket } from 'node:net';
import { pipeline, Readable } from 'node:stream';
import { MerganserError } from '../../base/error.js';
import { administratorHeader } from '../access/administrator-proof.js';
import { channelId } from '../access/channel.js';
import { httpUrlAt } from '../runtime/config.js';
import { addressesOf } from '../assembly/create-objects.js';
import type { NodeParts } from '../assembly/node-parts.js';
import { clientLimit } from '../runtime/open-files.js';
import { connectToNode } from './node-connection.js';

/** An idle connection is closed after this time, long before the other node would close it. */
const IDLE_MS = 20_000;
/** Stays below the number of ports from which a system connects to one address. */
const MAX_RESERVED = 16_000;

export interface RequestToNode {
  /** The path and the query, such as `/status?digest`. */
  readonly path: string;
  /** Addresses the node's copy of this partition instead of the node. */
  readonly partition?: number | undefined;
  readonly method?: string | undefined;
  /** Without `authorization`, the request has all permissions, so check those of the caller first. */
  readonly headers?: OutgoingHttpHeaders | undefined;
  readonly body?: string | Uint8Array | AsyncIterable<Uint8Array> | undefined;
  readonly signal?: AbortSignal | undefined;
  /** The longest wait for the head of the answer; unlimited by default. */
  readonly timeoutMs?: number | undefined;
}

/** A request to another node has got no answer. */
export class NodeUnreachable extends MerganserError {
  /** If false, the request was certainly not executed. */
  readonly wasSent: boolean;

  constructor(node: string, cause: string, wasSent: boolean) {
    super('PARTITION_UNAVAILABLE', `the node ${node} cannot be reached: ${cause}`);
    this.wasSent = wasSent;
  }
}

/** The connections to one node. */
interface Pool {
  readonly agent: Agent;
  /** Each open connection, with the URL of the node's root. */
  readonly sockets: Map<Socket, URL>;
  /** The address that has worked last. It is tried first. */
  address?: string;
  /** Ends the connections that are still being opened. */
  readonly closed: AbortController;
}

export class NodeRequests {
  /** How many more connections `reserve` grants. One to this node takes two open files, and its client a third. */
  freeConnections: number = Math.min(MAX_RESERVED, Math.floor(clientLimit() / 4));
  readonly #host: NodeParts;
  readonly #pools = new Map<string, Pool>();

  constructor(host: NodeParts) {
    this.#host = host;
  }

  /**
   * Sends a request to a node, which may be this one. Resolves with the head of the answer; the caller must read or
   * destroy it. Errors: NodeUnreachable, and the reason of the signal.
   */
  send(
    node: string,
    { path, partition, method = 'GET', headers, body, signal, timeoutMs }: RequestToNode,
  ): Promise<IncomingMessage> {
    const { agent, sockets } = this.#poolOf(node);
    const { secret } = this.#host.access;
    const target = partition === undefined ? path : `/v1/partitions/${partition}${path}`;
    return new Promise((resolve, reject) => {
      let wasSent = false;
      const request = sendRequest({ agent, method, path: target, headers, signal, setHost: false }, resolve);
      request.on('error', ({ message }) =>
        reject(signal?.aborted === true ? (signal.reason as Error) : new NodeUnreachable(node, message, wasSent)),
      );
      if (timeoutMs !== undefined) {
        const timer = setTimeout(() => request.destroy(new Error(`it has not answered in ${timeoutMs} ms`)), timeoutMs);
        for (const event of ['response', 'close']) request.once(event, () => clearTimeout(timer));
      }
      request.once('socket', (socket) => {
        const root = sockets.get(socket);
        if (root === undefined || !socket.writable)
          return void request.destroy(new Error('it has closed the connection'));
        request.path = root.pathname.slice(0, -1) + target;
        request.setHeader('host', root.host);
        if (secret !== undefined && !request.hasHeader('authorization'))
          request.setHeader(
            'authorization',
            administratorHeader(secret, { method, target, channel: channelId(socket), body }),
          );
        wasSent = true;
        if (body === undefined) request.end();
        else if (typeof body === 'string' || body instanceof Uint8Array)
          request.setHeader('content-length', Buffer.byteLength(body)).end(body);
        // An error of the body destroys the request, which reports it.
        else pipeline(Readable.from(body), request, () => undefined);
      });
    });
  }

  /**
   * Connects to a node, for `new WebSocket(url, options)`, which must follow at once. The WebSocket itself has no
   * credentials. Errors: NodeUnreachable.
   * @param path the path and the query
   */
  async dial(node: string, path: string): Promise<{ url: string; options: { createConnection: () => Socket } }> {
    const pool = this.#poolOf(node);
    const socket = await this.#connect(node, pool).catch(({ message }: Error) => {
      throw new NodeUnreachable(node, message, /* wasSent */ false);
    });
    const root = (pool.sockets.get(socket) as URL).href.replace(/^http/, 'ws');
    return { url: root.slice(0, -1) + path, options: { createConnection: () => socket } };
  }

  /**
   * Reserves connections for a client until `ended` aborts; returns false if too few are free. Listeners always admit
   * nodes, so without this limit a few requests to all partitions could use up the open files.
   */
  reserve(count: number, ended: AbortSignal): boolean {
    if (count > this.freeConnections || ended.aborted) return false;
    this.freeConnections -= count;
    ended.addEventListener('abort', () => (this.freeConnections += count));
    return true;
  }

  /** Closes the connections to the nodes that are not up. Their requests fail. */
  keepOnly(isUp: (node: string) => boolean): void {
    for (const [node, { sockets, closed }] of this.#pools) {
      if (isUp(node)) continue;
      this.#pools.delete(node);
      closed.abort(new Error('it is down'));
      for (const socket of sockets.keys()) socket.destroy();
    }
  }

  #poolOf(node: string): Pool {
    const known = this.#pools.get(node);
    if (known !== undefined) return known;
    const pool: Pool = {
      agent: new Agent({ keepAlive: true, timeout: IDLE_MS }),
      sockets: new Map(),
      closed: new AbortController(),
    };
    const createConnection = (_: unknown, settle: (error: unknown, socket?: Socket) => void): void =>
      void this.#connect(node, pool).then((socket) => settle(null, socket), settle);
    Object.assign(pool.agent, { createConnection });
    this.#pools.set(node, pool);
    return pool;
  }

  async #connect(node: string, pool: Pool): Promise<Socket> {
    let failure = new Error('it has no address; start it with --advertise');
    const addresses = [...new Set(this.#addressesOf(node))];
    for (const address of addresses.sort((a, b) => Number(b === pool.address) - Number(a === pool.address))) {
      try {
        const { access, engine } = this.#host;
        const socket = await connectToNode(access, node, address, {
          isSelf: node === engine.replica.node,
          isPatient: address === pool.address || address === addresses.at(-1),
          signal: pool.closed.signal,
        });
        if (this.#pools.get(node) !== pool) {
          socket.destroy();
          throw new Error('it is down');
        }
        pool.address = address;
        pool.sockets.set(socket, httpUrlAt(address, '/'));
        return socket.once('close', () => pool.sockets.delete(socket));
      } catch (error) {
        failure = error as Error;
      }
    }
    throw failure;
  }

  #addressesOf(node: string): readonly string[] {
    const { endpoints, engine } = this.#host;
    if (node !== engine.replica.node || endpoints.url === undefined) return addressesOf(this.#host, node);
    return [`${endpoints.url.replace(/^http/, 'ws').replace(/\/\/(?:0\.0\.0\.0|\[::\])/, '//127.0.0.1')}/peer`];
  }
}
