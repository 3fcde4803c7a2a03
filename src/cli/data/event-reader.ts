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
 * After this time without data, the connection is broken, although no error says so: the machine of the node may have
 * vanished. A node sends a comment every 15 seconds.
 */
const SILENT_MS = 40_000;

/**
 * Yields each new value until the signal aborts. Every error of the first request is thrown. A later error is thrown
 * only if another attempt would fail in the same way; otherwise the function connects again.
 */
export async function* readEvents(
  node: string,
  path: string,
  signal?: AbortSignal,
  silentMs: number = SILENT_MS,
): AsyncGenerator<unknown> {
  // Not the header Accept, for which a node that is not ready answers without an error status, as browsers need.
  const livePath = `${path}${path.includes('?') ? '&' : '?'}watch`;
  let lastId: string | undefined;
  let isFirst = true;
  let reportedCode: string | undefined;
  const isAborted = (): boolean => signal?.aborted === true;
  while (!isAborted()) {
    const connection = new AbortController();
    const timer = setTimeout(() => connection.abort(new Error(`no data for ${silentMs} ms`)), silentMs);
    try {
      const signals = [connection.signal, ...(signal === undefined ? [] : [signal])];
      const headers = lastId === undefined ? {} : { 'last-event-id': lastId };
      const { body } = await request(node, livePath, { headers, signal: AbortSignal.any(signals), isLive: true }, 0);
      isFirst = false;
      reportedCode = undefined;
      for await (const event of eventsIn(body as ReadableStream<Uint8Array>, () => timer.refresh())) {
        lastId = event.id ?? lastId;
        if (event.name === 'problem') report(event.data);
        else yield JSON.parse(event.data);
      }
    } catch (error) {
      if (isAborted()) return;
      const isTemporary =
        !(error instanceof MerganserError) || UNREACHABLE.has(error.code) || statusOf(error.code) === 503;
      if (isFirst || !isTemporary) throw error;
      // A refusal can last, and the last value would look current meanwhile.
      if (error instanceof MerganserError && !UNREACHABLE.has(error.code) && error.code !== reportedCode) {
        reportedCode = error.code;
        process.stderr.write(`${error.code} ${error.message}; trying again\n`);
      }
    } finally {
      clearTimeout(timer);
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
      // Not with the flag `m`, for which the character U+2028 in a value would end the line.
      const field = (name: string): string | undefined => new RegExp(`(?:^|\n)${name}: ?([^\n]*)`).exec(event)?.[1];
      const data = field('data');
      if (data !== undefined) yield { id: field('id'), name: field('event') ?? 'message', data };
    }
  }
}

/** Reports that the value cannot be read at present. */
function report(data: string): void {
  const { code, detail } = JSON.parse(data) as { readonly code: string; readonly detail: string };
  process.stderr.write(`${isErrorCode(code) ? code : 'INTERNAL_ERROR'} ${detail}\n`);
}
