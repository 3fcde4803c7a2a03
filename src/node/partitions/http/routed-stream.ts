/**
 * An event stream at a node with partitions. The node follows the streams of copies as a browser would: when one ends,
 * it connects again with the id of the last event. So the client's own stream stays open while partitions move.
 *
 * Cost: one connection for each partition that the read concerns.
 */
import { createHash } from 'node:crypto';
import { once, setMaxListeners } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import { onAbort } from '../../../base/abort.js';
import { MerganserError } from '../../../base/error.js';
import { stringify } from '../../../base/json/json-text.js';
import type { Address } from '../../http/address.js';
import { HEADERS } from '../../frontends/rest/event-stream.js';
import { problemEvent } from '../../http/problem.js';
import { type Call, errorIn } from './call.js';
import { holdForMerge, jsonIn, mergerOf, requestForPart } from './fan-out.js';
import type { Forwarder } from './forwarder.js';
import { DATA_LINE, dataIn, idIn, PartEvents } from './part-events.js';
import { PartPages } from './part-pages.js';
import { splitCursor } from '../../../protocol/partitions/compound-cursor.js';
import { PROBE_MS } from '../../service/service.js';
import type { ChangePage } from '../../../protocol/changes.js';
import { isNews } from '../../../protocol/news.js';

/** The pause before the node connects again, and the time in which it collects changes for one merged event. */
const PAUSE_MS = 10;
/** Approximate memory of a connection to a copy. */
const CONNECTION_BYTES = 16_000;
/** Estimated memory per character of an event: its parsed value, the texts of its items, and the state of the merge. */
const KEPT_FACTOR = { totals: 12, others: 6 };

/** Receives the stream of one partition. */
interface PartReader {
  readonly opened?: () => void;
  /** As for `eventsIn`. */
  readonly hold: (bytes: number) => void;
  readonly deliver: (event: string) => Promise<void> | void;
}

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
    const deliver = async (event: string): Promise<void> => {
      this.#write(event);
      await this.#drained();
    };
    const reader = { opened: () => this.#begin(), hold, deliver };
    await this.#follow(this.#call.message, partition, this.#lastId, reader).catch((error: unknown) =>
      this.#fail(error),
    );
  }

  /** Sends the merged result of a query, once all partitions have sent theirs. Throws as `relay`. */
  async merge(address: Address, throttleMs = 0): Promise<void> {
    this.#throttleMs = throttleMs;
    const all = this.#forwarder.partitions.map.partitions;
    this.#reserve(all.length);
    this.#parts = all.map(() => new PartEvents());
    // Unfinished events have a limit of their own, because they will replace those that the node keeps.
    const [unfinished, kept] = [{ heldBytes: 0 }, { heldBytes: 0 }];
    const factor = address.resource === 'totals' ? KEPT_FACTOR.totals : KEPT_FACTOR.others;
    const hold = (bytes: number): void => {
      this.#call.heldBytes += bytes;
      holdForMerge(unfinished, bytes);
    };
    const following = this.#parts.map((part, partition) => {
      const deliver = (event: string): void => {
        this.#call.heldBytes += factor * (event.length - part.length);
        holdForMerge(kept, event.length - part.length);
        part.receive(event);
        if (this.#isMergeDue || this.#parts.some(({ length }) => length === 0)) return;
        this.#sendMerged(address).catch((error: unknown) => this.#fail(error));
      };
      const reader = { opened: () => this.#begin(), hold, deliver };
      return this.#follow(requestForPart(this.#call.message, address), partition, undefined, reader);
    });
    await Promise.all(following).catch((error: unknown) => this.#fail(error));
  }

  /** Sends the changes of a prefix, with the cursors of all partitions in each event. Throws as `relay`. */
  async changes({ parameters }: Address, throttleMs = 0): Promise<void> {
    this.#throttleMs = throttleMs;
    this.#reserve(this.#forwarder.partitions.count);
    try {
      for (let cursor = this.#lastId ?? parameters.get('cursor') ?? ''; !this.#signal.aborted; cursor = '')
        await this.#followChanges(cursor);
    } catch (error) {
      this.#fail(error);
    }
  }

  /** Resolves when all partitions must list their keys again, because one has to. */
  async #followChanges(cursor: string): Promise<void> {
    const { count } = this.#forwarder.partitions;
    const ended = new AbortController();
    setMaxListeners(0, ended.signal);
    const unwatch = onAbort(this.#signal, () => ended.abort(this.#signal.reason));
    const pages = new PartPages(count);
    const hold = (bytes: number): void => holdForMerge(this.#call, bytes);
    const following = splitCursor(cursor, count).map((own, partition) => {
      const message = { ...requestForChanges(this.#call.message, own), signal: ended.signal };
      const deliver = async (event: string): Promise<void> => {
        hold(event.length);
        await pages.add(partition, dataIn(event) as ChangePage);
        hold(-event.length);
      };
      return this.#follow(message, partition, undefined, { hold, deliver });
    });
    try {
      await Promise.race([Promise.all(following), this.#sendPages(pages, ended.signal)]);
    } finally {
      unwatch();
      ended.abort();
      pages.release();
    }
  }

  async #sendPages(pages: PartPages, ended: AbortSignal): Promise<void> {
    for (let previous: ChangePage | undefined; previous?.cursor !== '';) {
      await pages.whenNew();
      await this.#awaitTurn();
      if (ended.aborted) return;
      const page = pages.take();
      this.#begin();
      if (isNews(page, previous)) this.#write(`id: ${page.cursor}${DATA_LINE}${stringify(page)}\n\n`);
      previous = page;
    }
  }

  /** Waits for the throttle, and for a slow client. */
  async #awaitTurn(): Promise<void> {
    await pause(Math.max(PAUSE_MS, this.#mergedAt + this.#throttleMs - performance.now()));
    await this.#drained();
    this.#mergedAt = performance.now();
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
    await this.#awaitTurn();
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
    { opened, hold, deliver }: PartReader,
  ): Promise<void> {
    const { 'last-event-id': _, ...others } = message.headers ?? {};
    for (let lastId = firstId ?? ''; message.signal?.aborted !== true; await pause(PAUSE_MS)) {
      const { refusal } = this.#forwarder.partitions.host.endpoints.service ?? {};
      if (refusal !== undefined) throw refusal;
      const headers = lastId === '' ? others : { ...others, 'last-event-id': lastId };
      const answer = await this.#forwarder.follow(partition, { ...message, headers });
      if (answer.statusCode !== 200) throw errorIn(await jsonIn(this.#call, answer));
      opened?.();
      for await (const event of eventsIn(answer, hold)) {
        const id = idIn(event);
        // A problem without an id is the last event of its stream.
        if (id === undefined) throw errorIn(dataIn(event));
        if (message.signal?.aborted) return;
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

/** The client's request, with the cursor of one partition. */
function requestForChanges(message: Call['message'], cursor: string): Call['message'] {
  const query = new URLSearchParams(message.path.replace(/^[^?]*\??/, ''));
  query.set('cursor', cursor);
  return { ...message, path: `/v1/changes?${query.toString()}` };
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
