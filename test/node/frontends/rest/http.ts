/** Sends HTTP requests as they are written: paths are not normalised, and every header can be set. */
import { request as send, type IncomingHttpHeaders } from 'node:http';
import { connect } from 'node:net';

export interface Answer {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
  /** The body as JSON; undefined if it is empty. */
  readonly json: unknown;
}

/** Sends requests to one node: `http('PUT /v1/registers/a', '"x"')`. */
export type Http = (
  line: string,
  body?: string | Uint8Array,
  headers?: Readonly<Record<string, string>>,
) => Promise<Answer>;

export function httpTo(url: string): Http {
  return (line, body, headers = {}) =>
    new Promise((resolve, reject) => {
      const [method = '', path = ''] = line.split(' ');
      const { hostname: host, port } = new URL(url);
      const request = send({ host, port, method, path, headers }, (response) => {
        const parts: Buffer[] = [];
        response.on('data', (part: Buffer) => parts.push(part));
        response.on('error', reject);
        response.on('end', () => {
          const text = Buffer.concat(parts).toString('latin1');
          const isJson = response.headers['content-type']?.includes('json') === true;
          const json: unknown = isJson && text !== '' ? JSON.parse(Buffer.from(text, 'latin1').toString()) : undefined;
          resolve({ status: response.statusCode ?? 0, headers: response.headers, body: text, json });
        });
      });
      request.on('error', reject);
      request.end(body);
    });
}

/** An event of a stream: its lines by their names. */
export type ServerEvent = Readonly<Record<string, string>>;

/** Reads server-sent events. Ends with the stream; the caller can end it earlier. */
export async function* eventsAt(
  url: string,
  headers: Readonly<Record<string, string>> = {},
): AsyncGenerator<ServerEvent> {
  const response = await fetch(url, { headers });
  let text = '';
  for await (const part of response.body as AsyncIterable<Uint8Array>) {
    text += Buffer.from(part).toString();
    const events = text.split('\n\n');
    text = events.pop() ?? '';
    for (const event of events) {
      const lines = event
        .split('\n')
        .map((line) => [line.slice(0, line.indexOf(':')), line.slice(line.indexOf(':') + 2)]);
      if (!event.startsWith(':')) yield Object.fromEntries(lines) as ServerEvent;
    }
  }
}

/** The next event of a stream. */
export async function nextOf(events: AsyncGenerator<ServerEvent>): Promise<ServerEvent | undefined> {
  const { value, done } = await events.next();
  return done === true ? undefined : value;
}

/** Sends text over a connection of its own, and returns everything that the node answers until it closes it. */
export async function rawAnswer(url: string, text: string): Promise<string> {
  const { hostname, port } = new URL(url);
  const socket = connect(Number(port), hostname);
  socket.write(text);
  let answer = '';
  for await (const part of socket) answer += String(part);
  return answer;
}
