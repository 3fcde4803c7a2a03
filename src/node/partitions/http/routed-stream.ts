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
import { MerganserError } from '../../../base/error.js';
import { stringify } from '../../../base/json/json-text.js';
import type { Address } from '../../http/address.js';
import { HEADERS } from '../../frontends/rest/event-stream.js';
import { problemEvent } from '../../http/problem.js';
import { type Call, errorIn } from './call.js';
import { holdForMerge, jsonIn, mergerOf, requestForPart } from './fan-out.js';
import type { Forwarder } from './forwarder.js';
import { DATA_LINE, dataIn, idIn, PartEvents } from './part-events.js';
import { PROBE_MS } from '../../service/service.js';
import type { ChangePage } from '../../../protocol/changes.js';
import { isNews } from '../../../protocol/news.js';

const POLL_MS = 250;

/** The pause before the node connects again, and the time in which it collects changes for one merged event. */
const PAUSE_MS = 10;
/** Approximate memory of a connection to a copy. */
const CONNECTION_BYTES = 16_000;

export class RoutedStream {
  readonly #forwarder: Forwarder;
  readonly #call: Call;
  readonly #signal: AbortSignal;
  /** For a query: the events of each partition, and the function that merges them. */
  #parts: PartEvents[] = [];
  #merge: ((results: never[]) => unknown) | undefined;
  /** The id of the last event that the client has. */
  #lastId: string | undefined;
  #isMergeDue = false;
  #throttleMs = 0;
  #mergedAt = Number.NEGATIVE_INFINITY;

  constructor(forwarder: Forwarder, call: Call) {
    this.#forwarder = forwarder;
    this.#call = call;
    this.#signal = call.message.signal as AbortSignal;
    this.#lastId = call.request.headers['last-event-id'] as string | undefined;
  }

  /** Passes on the events of one partition. Throws only before the stream has begun. */
  async relay(partition: number): Promise<void> {
    this.#reserve(1);
    const hold = (bytes: number): void => void (this.#call.heldBytes += bytes);
    await this.#follow(this.#call.message, partition, this.#lastId, hold, async (event) => {
      this.#write(event);
      await this.#drained();
    }).catch((error: unknown) => this.#fail(error));
  }

  /** Sends the merged result of a query, once all partitions have sent theirs. Throws as `relay`. */
  async merge(address: Address, throttleMs = 0): Promise<void> {
    this.#throttleMs = throttleMs;
    const all = this.#forwarder.partitions.map.partitions;
    this.#reserve(all.length);
    this.#parts = all.map(() => new PartEvents());
    // Unfinished events have a limit of their own, because they will replace those that the node keeps.
    const unfinished = { heldBytes: 0 };
    const hold = (bytes: number): void => {
      this.#call.heldBytes += bytes;
      holdForMerge(unfinished, bytes);
    };
    const following = all.map((partition) =>
      this.#follow(requestForPart(this.#call.message, address), partition, undefined, hold, (event) => {
        const part = this.#parts[partition] as PartEvents;
        holdForMerge(this.#call, event.length - part.length);
        part.receive(event);
        if (this.#isMergeDue || this.#parts.some(({ length }) => length === 0)) return;
        this.#sendMerged(address).catch((error: unknown) => this.#fail(error));
      }),
    );
    await Promise.all(following).catch((error: unknown) => this.#fail(error));
  }

  /** Sends the changes of a prefix. They are polled, because each event needs the cursors of all partitions. */
  async poll(read: (cursor: string | undefined) => Promise<ChangePage>, throttleMs = 0): Promise<void> {
    try {
      for (let previous: ChangePage | undefined; !this.#signal.aborted && !this.#call.response.writableEnded;) {
        const page = await read(previous?.cursor ?? this.#lastId);
        this.#begin();
        if (isNews(page, previous)) this.#write(`id: ${page.cursor}${DATA_LINE}${stringify(page)}\n\n`);
        previous = page;
        await this.#drained();
        if (!page.more || page.changes.length === 0) await pause(Math.max(POLL_MS, throttleMs));
      }
    } catch (error) {
      this.#fail(error);
    }
  }

  /** Errors: OVER_BUDGET. */
  #reserve(connections: number): void {
    this.#call.heldBytes += connections * CONNECTION_BYTES;
    if (this.#forwarder.partitions.requests.reserve(connections, this.#signal)) return;
    const remedy = 'close some, give their collections a hash tag, or use an SDK';
    throw new MerganserError(
      'OVER_BUDGET',
      `the event streams of this node use all its connections to partitions; ${remedy}`,
    );
  }

  async #sendMerged(address: Address): Promise<void> {
    this.#isMergeDue = true;
    await pause(Math.max(PAUSE_MS, this.#mergedAt + this.#throttleMs - performance.now()));
    await this.#drained();
    this.#mergedAt = performance.now();
    this.#isMergeDue = false;
    let problem = this.#parts.find((part) => part.problem !== undefined)?.problem;
    let json: string;
    try {
      const values = (): never[] => this.#parts.map(({ value }) => value as never);
      json = problem ?? stringify((this.#merge ??= mergerOf(address, /* isLive */ true))(values()));
    } catch (error) {
      // Parts can contradict each other, as amounts in two currencies do.
      const { code, message } = this.#forwarder.partitions.host.internalErrors.report(error);
      json = problem = problemEvent(code, message);
    }
    const id = createHash('sha256').update(json).digest('base64url').slice(0, 16);
    if (id !== this.#lastId) this.#write(problem ?? `id: ${id}${DATA_LINE}${json}\n\n`);
    this.#lastId = id;
  }

  async #follow(
    message: Call['message'],
    partition: number,
    firstId: string | undefined,
    hold: (bytes: number) => void,
    deliver: (event: string) => Promise<void> | void,
  ): Promise<void> {
    const { 'last-event-id': _, ...others } = message.headers ?? {};
    for (let lastId = firstId ?? ''; !this.#signal.aborted; await pause(PAUSE_MS)) {
      const { refusal } = this.#forwarder.partitions.host.endpoints.service ?? {};
      if (refusal !== undefined) throw refusal;
      const headers = lastId === '' ? others : { ...others, 'last-event-id': lastId };
      const answer = await this.#forwarder.follow(partition, { ...message, headers });
      if (answer.statusCode !== 200) throw errorIn(await jsonIn(this.#call, answer));
      this.#begin();
      for await (const event of eventsIn(answer, hold)) {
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
      if (this.#forwarder.partitions.host.endpoints.service?.isServing !== true) response.end();
      else if (!response.writableNeedDrain) this.#write(':\n\n');
    }, PROBE_MS).unref();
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

/**
 * Yields each complete event, without heartbeats, until the stream ends or breaks.
 * @param hold counts the growth of the unfinished event, and may refuse it
 */
async function* eventsIn(answer: IncomingMessage, hold: (bytes: number) => void): AsyncGenerator<string> {
  let event = '';
  let isAtLineStart = false;
  try {
    for await (const chunk of answer.setEncoding('utf8') as AsyncIterable<string>) {
      for (const piece of chunk.match(/[^\n]+|\n/g) ?? []) {
        event += piece;
        hold(piece.length);
        if (piece === '\n' && isAtLineStart) {
          const complete = event;
          event = '';
          hold(-complete.length);
          if (!complete.startsWith(':')) yield complete;
        }
        isAtLineStart = piece === '\n';
      }
    }
  } catch (error) {
    // After an error of the connection, the caller connects again.
    if (error instanceof MerganserError) throw error;
  } finally {
    hold(-event.length);
  }
}
