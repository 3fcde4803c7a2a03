/**
 * Simulated connections between processes, with one message queue per direction. Messages arrive in order after a
 * delay, unless a fault interferes:
 *
 * - A *cut* is a network partition. It holds messages back until it is healed.
 * - A *broken* connection delivers a prefix of the messages in transit, and then closes.
 * - A *damaged* connection has lost or reordered a message. It soon breaks, as a real transport would.
 *
 * Example: the messages 1, 2 and 3 are in transit, and a fault drops the second one. The receiver gets 1 and 3, and a
 * moment later the connection breaks.
 *
 * The network is passive. In each step, the simulation calls `breakDamaged`, then `take` for messages that are `due`,
 * and finally `sweep`. Nodes are identified by their numbers (`Process.index`).
 */
import type { Process } from './process.js';

interface Message {
  /** The earliest virtual time at which the message is delivered. */
  readonly at: number;
  readonly bytes: Uint8Array;
}

/** One end of a connection, where the messages of the other end arrive. */
export interface ConnectionEnd {
  /** The number by which the replicator of `process` identifies the connection. */
  readonly link: number;
  readonly process: Process;
  readonly connection: Connection;
  /** The messages in transit to this end, oldest first. */
  readonly incoming: Message[];
  /**
   * The state of this end:
   *
   *   open     new messages are queued in `incoming`
   *   ending   the other end has closed, or the connection broke. Only the messages already in `incoming` arrive
   *   closed   the process has closed this end, or has been notified of the close. Nothing arrives
   */
  state: 'open' | 'ending' | 'closed';
  /** Delivered messages, newest last; a fault can deliver them again. */
  readonly arrived: Uint8Array[];
}

export interface Connection {
  /** The numbers of the dialling and the dialled node. */
  readonly dialled: readonly [number, number];
  readonly ends: readonly [ConnectionEnd, ConnectionEnd];
  /** The time at which the connection breaks. Infinity until `Network.damage` sets it. */
  breaksAt: number;
}

/** How the connections of a crashed process end. If they are `half-open`, the other sides do not notice it. */
export type Ending = 'noticed' | 'half-open';

/** How long a damaged connection continues, in milliseconds. */
const DAMAGED_MS = 100;
/** Number of delivered messages that each end keeps, so that a fault can deliver them again. */
const REPLAYABLE_MESSAGES = 8;

export class Network {
  readonly connections: Connection[] = [];
  #lastLink = 0;
  /** The directions that are cut, as `from>to`. */
  readonly #cuts = new Set<string>();

  /** Holds back messages from one node to another. */
  cut(from: number, to: number): void {
    this.#cuts.add(`${from}>${to}`);
  }

  heal(from: number, to: number): void {
    this.#cuts.delete(`${from}>${to}`);
  }

  healAll(): void {
    this.#cuts.clear();
  }

  isCut(from: number, to: number): boolean {
    return this.#cuts.has(`${from}>${to}`);
  }

  connect(dialler: Process, answerer: Process): Connection {
    // The connection and its ends refer to each other, so `ends` is filled afterwards.
    const ends: ConnectionEnd[] = [];
    const connection: Connection = {
      dialled: [dialler.index, answerer.index],
      ends: ends as unknown as [ConnectionEnd, ConnectionEnd],
      breaksAt: Number.POSITIVE_INFINITY,
    };
    for (const process of [dialler, answerer]) {
      ends.push({
        link: ++this.#lastLink,
        process,
        connection,
        incoming: [],
        state: 'open',
        arrived: [],
      });
    }
    this.connections.push(connection);
    return connection;
  }

  /** Whether the dialling process considers the connection open. */
  isLinked(dialler: Process, answerer: Process): boolean {
    return this.connections.some(
      ({ ends: [one, two] }) => one.process === dialler && two.process === answerer && one.state !== 'closed',
    );
  }

  /** Finds the connection end of `process` with the number `link`. Undefined if that end is closed. */
  end(process: Process, link: number): ConnectionEnd | undefined {
    for (const { ends } of this.connections) {
      for (const end of ends) if (end.process === process && end.link === link && end.state !== 'closed') return end;
    }
    return undefined;
  }

  other(end: ConnectionEnd): ConnectionEnd {
    const [one, two] = end.connection.ends;
    return end === one ? two : one;
  }

  /** Queues a message for the other end. It arrives at the time `at`, but never before an earlier message. */
  send(end: ConnectionEnd, bytes: Uint8Array, at: number): void {
    const { incoming, state } = this.other(end);
    if (state !== 'open') return;
    const last = incoming.at(-1);
    incoming.push({ at: last === undefined ? at : Math.max(at, last.at), bytes });
  }

  /** Whether `end` can receive something now: its next message or, after the last message, the notice of the close. */
  due(end: ConnectionEnd, now: number): boolean {
    if (end.state === 'closed' || !end.process.alive || end.process.pausedUntil > now) return false;
    if (this.isCut(this.other(end).process.index, end.process.index)) return false;
    const next = end.incoming[0];
    return next === undefined ? end.state === 'ending' : next.at <= now;
  }

  /** Dequeues the next message. Call it only if `due` is true; undefined then means that the connection has closed. */
  take(end: ConnectionEnd): Uint8Array | undefined {
    const next = end.incoming.shift();
    if (next === undefined) return undefined;
    end.arrived.push(next.bytes);
    if (end.arrived.length > REPLAYABLE_MESSAGES) end.arrived.shift();
    return next.bytes;
  }

  /** Closes this side. Messages sent before are still delivered. */
  close(end: ConnectionEnd): void {
    end.state = 'closed';
    end.incoming.length = 0;
    beginEnd(this.other(end));
  }

  /**
   * Breaks all connections of a process. Both sides notice.
   * @param chooseCount chooses how many of the messages in transit arrive
   */
  breakAll(process: Process, chooseCount: (most: number) => number): void {
    const own = this.connections.filter(({ ends }) => ends.some((end) => end.process === process));
    for (const end of own.flatMap(({ ends }) => ends)) {
      // Truncate the queue, so that the newest messages are lost.
      end.incoming.length = chooseCount(end.incoming.length);
      beginEnd(end);
    }
  }

  /**
   * Closes the connections of a process that has exited. Some of the messages that it had sent may still arrive.
   * @param chooseCount chooses how many of the messages in transit arrive
   */
  abandon(process: Process, ending: Ending, chooseCount: (most: number) => number): void {
    for (const end of this.connections.flatMap(({ ends }) => ends)) {
      if (end.process !== process || end.state === 'closed') continue;
      const other = this.other(end);
      other.incoming.length = chooseCount(other.incoming.length);
      this.close(end);
      // `close` has marked the other side as `ending`. Undo that if the peer must not notice the crash.
      if (ending === 'half-open' && other.state === 'ending') other.state = 'open';
    }
  }

  /** Schedules a connection to break, after a fault has lost or reordered its messages. `breakDamaged` breaks it. */
  damage(connection: Connection, now: number): void {
    connection.breaksAt = Math.min(connection.breaksAt, now + DAMAGED_MS);
  }

  /** Breaks the connections that were damaged some time ago. */
  breakDamaged(now: number): void {
    for (const { ends, breaksAt } of this.connections) if (now >= breaksAt) ends.forEach(beginEnd);
  }

  /** Removes connections that both sides have closed. */
  sweep(): void {
    for (let i = this.connections.length - 1; i >= 0; i--) {
      const { ends } = this.connections[i] as Connection;
      if (ends.every(({ state, process }) => state === 'closed' || !process.alive)) this.connections.splice(i, 1);
    }
  }

  /** Whether only heartbeats are in transit, and no connection is about to close. */
  idle(isHeartbeat: (bytes: Uint8Array) => boolean): boolean {
    return this.connections.every(({ ends }) =>
      ends.every(
        ({ incoming, state }) =>
          state === 'closed' || (state === 'open' && incoming.every(({ bytes }) => isHeartbeat(bytes))),
      ),
    );
  }
}

/** Starts to close one side: its process receives the messages in transit, and then the notice of the close. */
export function beginEnd(end: ConnectionEnd): void {
  if (end.state === 'open') end.state = 'ending';
}
