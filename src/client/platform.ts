/**
 * Chooses the WebSocket class for the runtime. Node.js uses the `ws` package, which is loaded with the first
 * connection. Other runtimes use their global WebSocket. The browser bundle omits this module.
 */
import type { HandshakeError, HandshakeFailure } from '../base/handshake-failure.js';
import { MAX_ANSWER_BYTES } from '../base/limits.js';
import { DIAL_OPTIONS, type Lookup } from '../base/name-lookup.js';
import type { ConnectOptions } from './connect-options.js';
import { type NetModules, type ResettableTcp, resettableTcp } from './tcp.js';

/** The part of the WebSocket interface that the classes of browsers and of `ws` share. */
export interface AnySocket {
  binaryType: string;
  readonly readyState: number;
  readonly bufferedAmount: number;
  onmessage: ((event: { readonly data: unknown }) => void) | null;
  onclose: ((event: { readonly code: number; readonly reason: string }) => void) | null;
  /** In browsers, the event has neither `message` nor `error`. */
  onerror: ((event: { readonly message?: string; readonly error?: HandshakeError }) => void) | null;
  send(data: Uint8Array): void;
  close(code?: number): void;
  /** Only available in Node.js. */
  terminate?(): void;
}

export interface Platform {
  readonly WebSocket: new (url: string, protocols?: string[], options?: object) => AnySocket;
  /** The extras of the `ws` package. Undefined if `WebSocket` is the runtime's own class. */
  readonly ws?: {
    /** The third argument for the constructor of `WebSocket`. */
    readonly options: object;
    /**
     * The `dns` module of Node.js, to find all nodes behind one host name. It is loaded with
     * `process.getBuiltinModule`, because an import would break bundlers for browsers. Undefined if the runtime lacks
     * that function.
     */
    readonly dns: { readonly lookup: Lookup } | undefined;
    /** Undefined in runtimes that only emulate the sockets of Node.js. */
    readonly tcp?: (() => ResettableTcp) | undefined;
    /** Explains why a connection failed. Browsers hide the cause. */
    readonly explain: (error: HandshakeError) => HandshakeFailure;
  };
}

/** The limit of a received message. A message can be a little longer than the largest answer, hence the headroom. */
const MAX_PAYLOAD_BYTES = 2 * MAX_ANSWER_BYTES;
/** How long a closed socket keeps the program alive if the node does not confirm the close. */
const CLOSE_MS = 2000;
/** The environment variable that keeps `ws` from loading its optional package `bufferutil`. */
const NO_BUFFER_UTIL = 'WS_NO_BUFFER_UTIL';

/**
 * Loads `ws` in Node.js, and returns the platform's own class elsewhere. A test environment such as jsdom adds a
 * `document` and a WebSocket to Node.js, but that WebSocket fails with the events of Node.js, so `ws` is used there.
 * Throws if there is no WebSocket, or if `ca` is a function that throws.
 * @param ca the certificate authorities to trust for TLS, or a function that loads them
 */
export async function loadPlatform(ca?: ConnectOptions['ca']): Promise<Platform> {
  const { process, WebSocket } = globalThis as Partial<Platform> & {
    process?: {
      versions?: { node?: string; bun?: string; deno?: string };
      env?: Record<string, string | undefined>;
      getBuiltinModule?: ((name: 'dns') => { lookup: Lookup }) & NetModules;
    };
  };
  if (process?.versions?.node === undefined && WebSocket !== undefined) return { WebSocket };
  // Disable `bufferutil` while `ws` loads, unless the user has set the variable. Bundlers for servers can replace that
  // package with an empty stub, which makes `ws` fail when it sends.
  const { env = {} } = process ?? {};
  const wasUnset = env[NO_BUFFER_UTIL] === undefined;
  if (wasUnset) env[NO_BUFFER_UTIL] = '1';
  // `as string` keeps the compiler from loading the types of `ws`, which include those of Node.js. Bundlers for
  // servers still find the package. Bundlers for browsers that load this module replace it by a stub without a class.
  // oxlint-disable-next-line typescript/no-unnecessary-type-assertion
  const { WebSocket: NodeSocket = WebSocket } = (await import('ws' as string)) as Partial<Platform>;
  if (wasUnset) delete env[NO_BUFFER_UTIL];
  if (NodeSocket === undefined) throw new Error('this platform has no WebSocket');
  const authorities = typeof ca === 'function' ? await ca() : ca;
  const options = {
    ...DIAL_OPTIONS,
    ...(authorities !== undefined && { ca: authorities }),
    // Bun replaces `ws` with its own class, which takes the options of TLS in a field of their own.
    ...(authorities !== undefined && process?.versions?.bun !== undefined && { tls: { ca: authorities } }),
    perMessageDeflate: false,
    maxPayload: MAX_PAYLOAD_BYTES,
    closeTimeout: CLOSE_MS,
  };
  const load =
    (process?.versions?.bun ?? process?.versions?.deno) === undefined ? process?.getBuiltinModule : undefined;
  return {
    WebSocket: NodeSocket,
    ws: {
      options,
      dns: process?.getBuiltinModule?.('dns'),
      tcp: load && (() => resettableTcp(load)),
      explain: (await import('../base/handshake-failure.js')).handshakeFailure,
    },
  };
}
