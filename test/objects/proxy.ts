import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';

/** A proxy in front of an S3 server, which counts requests and causes errors. */
export interface Proxy {
  readonly endpoint: string;
  /** The methods and paths of all requests, except the test with which a node starts. */
  readonly requests: string[];
  /** Changes the bytes of an answer. `undefined` cuts the connection. */
  change: (chunk: Buffer, position: number) => Buffer | undefined;
  /** Changes the headers of an answer, or holds it back until the promise resolves. */
  head: (headers: IncomingHttpHeaders, request: IncomingMessage) => unknown;
  /** Returns further bytes for the end of an answer, which waits for them. */
  tail: () => Promise<Buffer | undefined>;
  /** Refuses all requests with this status. */
  status: number | undefined;
  /** Refuses everything except reads. */
  refusesWrites: boolean;
  /** Answers the next conditional write with 409, as Amazon does if another request for the key is in progress. */
  conflictsOnce?: boolean;
  stop(): Promise<void>;
}

export async function startProxy(target: string): Promise<Proxy> {
  const server = createServer((incoming, response) => forward(incoming, response));
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const proxy: Proxy = {
    endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests: [],
    change: (chunk) => chunk,
    head: () => undefined,
    tail: () => Promise.resolve(undefined),
    status: undefined,
    refusesWrites: false,
    stop: async () => {
      server.closeAllConnections();
      server.close();
      await once(server, 'close');
    },
  };

  function forward(incoming: IncomingMessage, response: ServerResponse): void {
    const { method, url = '', headers } = incoming;
    const isStartTest = url.includes('/merganser-write-test-');
    if (!isStartTest) proxy.requests.push(`${method} ${url.split('?')[0]}`);
    const isWrite = method !== 'GET' && method !== 'HEAD';
    const status = proxy.refusesWrites && isWrite ? 503 : proxy.status;
    if (status !== undefined) {
      incoming.resume();
      response.writeHead(status).end();
      return;
    }
    if (proxy.conflictsOnce === true && !isStartTest && headers['if-none-match'] !== undefined) {
      proxy.conflictsOnce = false;
      incoming
        .resume()
        .on('end', () => response.writeHead(409).end('<Error><Code>ConditionalRequestConflict</Code></Error>'));
      return;
    }
    // With the headers of the client, because the signature covers them.
    const outgoing = request(new URL(url, target), { method, headers }, (answer) => void passOn(answer));
    const passOn = async (answer: IncomingMessage): Promise<void> => {
      if (!isStartTest) await proxy.head(answer.headers, incoming);
      response.writeHead(answer.statusCode!, answer.headers);
      let position = 0;
      answer.on('data', (chunk: Buffer) => {
        const changed = proxy.change(chunk, position);
        position += chunk.length;
        if (changed === undefined) response.destroy();
        else if (!response.write(changed)) {
          answer.pause();
          response.once('drain', () => answer.resume());
        }
      });
      answer.on('end', () => void proxy.tail().then((bytes) => response.end(bytes)));
    };
    outgoing.on('error', () => response.destroy());
    response.on('close', () => outgoing.destroy());
    incoming.pipe(outgoing);
  }
  return proxy;
}

/** Holds back the answer to the next request with this method. Resolves, when S3 has sent it, with a function that passes it on. */
export function holdNext(proxy: Proxy, method: string): Promise<() => void> {
  return new Promise((held) => {
    proxy.head = (_, request) => {
      if (request.method !== method) return undefined;
      proxy.head = () => undefined;
      return new Promise<void>((resume) => held(resume));
    };
  });
}
