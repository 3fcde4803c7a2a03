/**
 * Limits connections by the number of files that the system allows this process to open (`ulimit -n`). Each connection
 * takes a file descriptor. Without a free descriptor, a node could neither write its data folder nor connect to other
 * nodes.
 */
import { readFileSync } from 'node:fs';
import type { Server, Socket } from 'node:net';
import { MerganserError } from '../../base/error.js';
import { thisThread } from './this-thread.js';

/** File descriptors reserved for other uses than incoming connections, such as the data folder and dialled peers. */
const RESERVED_FILES = 64;
/** Share of the connections that clients may take. The rest is for other nodes and for administration. */
const CLIENT_SHARE = 0.9;
/** How long `status` reports refused connections, in milliseconds. */
const REPORTED_MS = 600_000;

/** The number of files that this process may open; infinity if the system does not tell. */
function openFileLimit(): number {
  try {
    const [, limit] = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8')) ?? [];
    return Number(limit ?? Number.POSITIVE_INFINITY);
  } catch {
    // Only Linux has this file.
    return Number.POSITIVE_INFINITY;
  }
}

/** The limit for incoming connections of all kinds. At most half of the descriptors are reserved for other uses. */
function socketLimit(): number {
  const files = Math.floor(openFileLimit() / thisThread.count);
  return files - Math.min(RESERVED_FILES, Math.ceil(files / 2));
}

/** The number of connections that clients may have. */
export function clientLimit(): number {
  return Math.floor(socketLimit() * CLIENT_SHARE);
}

/** Enforces `socketLimit` on a server, including the connections that the node's other ports hand over to it. */
export class OpenFiles {
  readonly #limit = socketLimit();
  #refusedAt = Number.NEGATIVE_INFINITY;

  /** @param refused called for each refused connection */
  constructor(server: Server, refused: (error: MerganserError) => void) {
    const noteRefusal = (): void => {
      this.#refusedAt = performance.now();
      refused(new MerganserError('OVER_BUDGET', this.#message));
    };
    server.maxConnections = this.#limit;
    server.on('drop', noteRefusal);
    // `maxConnections` counts only the connections that the server has accepted itself, so all are counted here too.
    let openCount = 0;
    const noteClosed = (): void => {
      openCount--;
    };
    server.on('connection', (socket: Socket) => {
      openCount++;
      socket.on('close', noteClosed);
      if (openCount <= this.#limit) return;
      socket.destroy();
      noteRefusal();
    });
  }

  /** Problems for the operator. */
  problems(): string[] {
    return performance.now() - this.#refusedAt > REPORTED_MS ? [] : [`OVER_BUDGET: ${this.#message}`];
  }

  get #message(): string {
    return `refused connections beyond ${this.#limit}, because the system limits the open files of this process: raise the limit (ulimit -n)`;
  }
}
