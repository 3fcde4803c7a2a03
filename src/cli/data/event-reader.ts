/**
 * Reads live values, which a node sends as server-sent events
 * (https://html.spec.whatwg.org/multipage/server-sent-events.html). After an interruption it connects again, and
 * continues after the last event.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { isErrorCode, MerganserError } from '../../base/error.js';
import { statusOf } from '../../node/http/problem.js';
import { request, UNREACHABLE } from '../request.js';

/** Pause before the next attempt to connect. */
const RETRY_MS = 500;
/**
 * After this time without data, the connection counts as dead, because a node sends a keep-alive comment every 15
 * seconds. The socket itself reports no error if the node's machine vanishes.
 */
const SILENT_MS = 40_000;
/** A node opens the stream at once, so the request needs no time beyond the usual timeout. */
const NO_EXTRA_TIME = 0;
const SERVICE_UNAVAILABLE = 503;

/**
 * Yields each new value until the signal aborts. Any error of the first request is thrown. After that, the function
 * reconnects on transient errors, and throws only permanent ones.
 */
export async function* readEvents(
  node: string,
  path: string,
  signal?: AbortSignal,
  silentMs: number = SILENT_MS,
): AsyncGenerator<unknown> {
  // Request the stream with `?watch` instead of the Accept header. With that header, a node that is not ready responds
  // without an error status, for the sake of browsers, and this function would miss the error.
  const livePath = `${path}${path.includes('?') ? '&' : '?'}watch`;
  let lastId: string | undefined;
  let hasEverConnected = false;
  // The error code printed last since the connection was lost, so that retries do not print it again.
  let reportedCode: string | undefined;
  const isAborted = (): boolean => signal?.aborted === true;
  while (!isAborted()) {
    const connection = new AbortController();
    const silenceTimer = setTimeout(() => connection.abort(new Error(`no data for ${silentMs} ms`)), silentMs);
    try {
      const signals = [connection.signal, ...(signal === undefined ? [] : [signal])];
      const headers = lastId === undefined ? {} : { 'last-event-id': lastId };
      const options = { headers, signal: AbortSignal.any(signals), isLive: true } as const;
      const { body } = await request(node, livePath, options, NO_EXTRA_TIME);
      hasEverConnected = true;
      reportedCode = undefined;
      for await (const event of eventsIn(body as ReadableStream<Uint8Array>, () => silenceTimer.refresh())) {
        lastId = event.id ?? lastId;
        if (event.name === 'problem') printProblem(event.data);
        else yield JSON.parse(event.data);
      }
    } catch (error) {
      if (isAborted()) return;
      const isTransient =
        !(error instanceof MerganserError) ||
        UNREACHABLE.has(error.code) ||
        statusOf(error.code) === SERVICE_UNAVAILABLE;
      if (!hasEverConnected || !isTransient) throw error;
      // The node is reachable but refuses the request, possibly for a long time. Warn the user, because the last
      // printed value would otherwise look current.
      if (error instanceof MerganserError && !UNREACHABLE.has(error.code) && error.code !== reportedCode) {
        reportedCode = error.code;
        process.stderr.write(`${error.code} ${error.message}; trying again\n`);
      }
    } finally {
      clearTimeout(silenceTimer);
    }
    await pause(RETRY_MS);
  }
}

interface ServerEvent {
  readonly id: string | undefined;
  readonly name: string;
  readonly data: string;
}

/**
 * Splits the answer into events, which end with an empty line. A node sends the data of an event in one line.
 * @param received called for each part of the answer, also for comments
 */
async function* eventsIn(body: ReadableStream<Uint8Array>, received: () => void): AsyncGenerator<ServerEvent> {
  let text = '';
  for await (const part of body.pipeThrough(new TextDecoderStream()) as unknown as AsyncIterable<string>) {
    received();
    const events = (text + part).split('\n\n');
    text = events.pop() ?? '';
    for (const event of events) {
      // Match `\n` explicitly. With the regex flag `m`, a U+2028 inside a value would also count as a line break.
      const field = (name: string): string | undefined => new RegExp(`(?:^|\n)${name}: ?([^\n]*)`).exec(event)?.[1];
      const data = field('data');
      if (data !== undefined) yield { id: field('id'), name: field('event') ?? 'message', data };
    }
  }
}

/** Prints a `problem` event, which the node sends when it currently cannot read the value. */
function printProblem(data: string): void {
  const { code, detail } = JSON.parse(data) as { readonly code: string; readonly detail: string };
  process.stderr.write(`${isErrorCode(code) ? code : 'INTERNAL_ERROR'} ${detail}\n`);
}
