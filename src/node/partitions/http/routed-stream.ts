/**
 * An event stream at a node with partitions. The node follows the streams of copies as a browser would: when one ends,
 * it connects again with the id of the last event. So the client's own stream stays open while partitions move.
 *
 * Cost: one connection for each partition that the read concerns.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import type { Address } from '../../http/data/address.js';
import { HEADERS } from '../../http/data/event-stream.js';
import { HEARTBEAT_MS } from '../../http/data/event-streams.js';
import { problemEvent } from '../../http/problem.js';
import { type Call, errorIn } from './call.js';
import { holdForMerge, jsonIn, mergeResults } from './fan-out.js';
import type { Forwarder } from './forwarder.js';

/** The pause before the node connects again, and the time in which it collects changes for one merged event. */
const PAUSE_MS = 10;
/** Approximate memory of a connection to a copy. */
const CONNECTION_BYTES = 16_000;
const DATA_LINE = '\ndata: ';

export class RoutedStream {
  readonly #forwarder: Forwarder;
  readonly #call: Call;
  readonly #signal: AbortSignal;
  /** For a query: the last event of each partition. */
  readonly #events = new Map<number, string>();
  /** The id of the last event that the client has. */
  #lastId: string | undefined;
  #isMergeDue = false;

  constructor(forwarder: Forwarder, call: Call) {
    this.#forwarder = forwarder;
    this.#call = call;
    this.#signal = call.message.signal as AbortSignal;
    this.#lastId = call.request.headers['last-event-id'] as string | undefined;
  }

  /** Passes on the events of one partition. Throws only before the stream has begun. */
  async relay(partition: number): Promise<void> {
    await this.#follow(partition, this.#lastId, async (event) => {
      this.#write(event);
      await this.#drained();
    }).catch((error: unknown) => this.#fail(error));
  }

  /** Sends the merged result of a query, once all partitions have sent theirs. Throws as `relay`. */
  async merge(address: Address): Promise<void> {
    const all = this.#forwarder.partitions.map.partitions;
    const following = all.map((partition) =>
      this.#follow(partition, undefined, (event) => {
        holdForMerge(this.#call, event.length - (this.#events.get(partition)?.length ?? 0));
        this.#events.set(partition, event);
        if (this.#events.size < all.length || this.#isMergeDue) return;
        this.#sendMerged(address).catch((error: unknown) => this.#fail(error));
      }),
    );
    await Promise.all(following).catch((error: unknown) => this.#fail(error));
  }

  async #sendMerged(address: Address): Promise<void> {
    this.#isMergeDue = true;
    await pause(PAUSE_MS);
    await this.#drained();
    this.#isMergeDue = false;
    const events = [...this.#events].sort(([a], [b]) => a - b).map(([, event]) => event);
    const problem = events.find((event) => idIn(event) === '');
    const json = problem ?? JSON.stringify(mergeResults(address, events.map(dataIn)));
    const id = createHash('sha256').update(json).digest('base64url').slice(0, 16);
    if (id !== this.#lastId) this.#write(problem ?? `id: ${id}${DATA_LINE}${json}\n\n`);
    this.#lastId = id;
  }

  async #follow(
    partition: number,
    firstId: string | undefined,
    deliver: (event: string) => Promise<void> | void,
  ): Promise<void> {
    const { message } = this.#call;
    const { 'last-event-id': _, ...others } = message.headers ?? {};
    this.#call.heldBytes += CONNECTION_BYTES;
    for (let lastId = firstId ?? ''; !this.#signal.aborted; await pause(PAUSE_MS)) {
      const { refusal } = this.#forwarder.partitions.host.endpoints.gateway ?? {};
      if (refusal !== undefined) throw refusal;
      const headers = lastId === '' ? others : { ...others, 'last-event-id': lastId };
      const answer = await this.#forwarder.send(partition, { ...message, headers });
      if (answer.statusCode !== 200) throw errorIn(await jsonIn(this.#call, answer));
      this.#begin();
      for await (const event of eventsIn(answer)) {
        const id = idIn(event);
        // A problem without an id is the last event of its stream.
        if (id === undefined) throw errorIn(dataIn(event));
        lastId = id;
        await deliver(event);
      }
    }
  }

  #begin(): void {
    const { response } = this.#call;
    if (response.headersSent || this.#signal.aborted) return;
    response.writeHead(200, HEADERS).flushHeaders();
    const heartbeat = setInterval(() => {
      if (this.#forwarder.partitions.host.endpoints.gateway?.isServing !== true) response.end();
      else if (!response.writableNeedDrain) this.#write(':\n\n');
    }, HEARTBEAT_MS).unref();
    response.once('close', () => clearInterval(heartbeat));
  }

  #write(text: string): void {
    if (!this.#call.response.writableEnded) this.#call.response.write(text);
  }

  async #drained(): Promise<void> {
    if (this.#call.response.writableNeedDrain) await once(this.#call.response, 'drain', { signal: this.#signal });
  }

  #fail(error: unknown): void {
    if (this.#signal.aborted) return;
    if (!this.#call.response.headersSent) throw error;
    const { code, message } = this.#forwarder.partitions.host.internalErrors.report(error);
    this.#write(problemEvent(code, message));
    this.#call.response.end();
  }
}

/** Yields each complete event, without heartbeats, until the stream ends or breaks. */
async function* eventsIn(answer: IncomingMessage): AsyncGenerator<string> {
  let event = '';
  let isAtLineStart = false;
  try {
    for await (const chunk of answer.setEncoding('utf8') as AsyncIterable<string>) {
      for (const piece of chunk.match(/[^\n]+|\n/g) ?? []) {
        event += piece;
        if (piece === '\n' && isAtLineStart) {
          if (!event.startsWith(':')) yield event;
          event = '';
        }
        isAtLineStart = piece === '\n';
      }
    }
  } catch {
    // The caller connects again.
  }
}

function idIn(event: string): string | undefined {
  return /^id: (.*)/.exec(event)?.[1];
}

function dataIn(event: string): unknown {
  return JSON.parse(event.slice(event.indexOf(DATA_LINE) + DATA_LINE.length));
}
