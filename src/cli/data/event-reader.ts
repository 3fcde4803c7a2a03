/**
 * Reads live values, which a node sends as server-sent events
 * (https://html.spec.whatwg.org/multipage/server-sent-events.html). After an interruption it connects again, and
 * continues after the last event.
 */
import { isErrorCode, MerganserError } from '../../base/error.js';
import { pause } from '../../client/pause.js';
import type { Terminal } from './terminal.js';

/** Pause before the next attempt to connect. */
const RETRY_MS = 500;
/**
 * After this time without data, the connection counts as dead, because a node sends a keep-alive comment every 15
 * seconds. The socket itself reports no error if the node's machine vanishes.
 */
const SILENT_MS = 40_000;

/**
 * Yields each new value until the signal of the terminal aborts. Any error of the first request is thrown. After that, the function
 * reconnects on transient errors, and throws only permanent ones.
 */
export async function* readEvents(
  terminal: Terminal,
  path: string,
  silentMs: number = SILENT_MS,
): AsyncGenerator<unknown> {
  // Request the stream with `?watch` instead of the Accept header. With that header, a node that is not ready responds
  // without an error status, for the sake of browsers, and this function would miss the error.
  const livePath = `${path}${path.includes('?') ? '&' : '?'}watch`;
  let lastId: string | undefined;
  let hasEverConnected = false;
  // The error code printed last since the connection was lost, so that retries do not print it again.
  let reportedCode: string | undefined;
  const isAborted = (): boolean => terminal.signal.aborted;
  while (!isAborted()) {
    const connection = new AbortController();
    let silenceTimer: ReturnType<typeof setTimeout> | undefined;
    const awaitData = (): void => {
      clearTimeout(silenceTimer);
      silenceTimer = setTimeout(() => connection.abort(new Error(`no data for ${silentMs} ms`)), silentMs);
    };
    try {
      awaitData();
      const headers = lastId === undefined ? {} : { 'last-event-id': lastId };
      const { body } = await terminal.listen(livePath, headers, AbortSignal.any([connection.signal, terminal.signal]));
      hasEverConnected = true;
      reportedCode = undefined;
      for await (const event of eventsIn(body as ReadableStream<Uint8Array>, awaitData)) {
        lastId = event.id ?? lastId;
        if (event.name === 'problem') terminal.warn(problemText(event.data));
        else yield JSON.parse(event.data);
      }
    } catch (error) {
      if (isAborted()) return;
      const isTransient = !(error instanceof MerganserError) || terminal.isTransient(error);
      if (!hasEverConnected || !isTransient) throw error;
      // The last printed value would otherwise look current.
      if (error instanceof MerganserError && error.code !== reportedCode) {
        reportedCode = error.code;
        terminal.warn(`${error.code} ${error.message}; trying again\n`);
      }
    } finally {
      clearTimeout(silenceTimer);
      connection.abort();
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
  // Not every browser can iterate over a stream.
  const [reader, decoder] = [body.getReader(), new TextDecoder()];
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    received();
    const events = (text + decoder.decode(part.value, { stream: true })).split('\n\n');
    text = events.pop() ?? '';
    for (const event of events) {
      // Match `\n` explicitly. With the regex flag `m`, a U+2028 inside a value would also count as a line break.
      const field = (name: string): string | undefined => new RegExp(`(?:^|\n)${name}: ?([^\n]*)`).exec(event)?.[1];
      const data = field('data');
      if (data !== undefined) yield { id: field('id'), name: field('event') ?? 'message', data };
    }
  }
}

/** The line for a `problem` event, which the node sends when it currently cannot read the value. */
function problemText(data: string): string {
  const { code, detail } = JSON.parse(data) as { readonly code: string; readonly detail: string };
  return `${isErrorCode(code) ? code : 'INTERNAL_ERROR'} ${detail}\n`;
}
