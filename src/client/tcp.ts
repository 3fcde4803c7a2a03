/** Opens the TCP connection of a WebSocket in Node.js, so that it can be reset. A socket of `tls.connect` cannot. */

interface Tcp {
  readonly connecting: boolean;
  readonly destroyed: boolean;
  once(event: 'connect' | 'error', listener: (error?: unknown) => void): unknown;
  destroy(): unknown;
  resetAndDestroy(): unknown;
}

/** The modules `net` and `tls`, as `process.getBuiltinModule` loads them. */
export type NetModules = (name: 'net' | 'tls') => { connect(options: object): Tcp; isIP(host: string): number };

interface RequestOptions {
  readonly host: string;
  readonly defaultPort: number;
}

export interface ResettableTcp {
  /** The option of `http.request`. */
  readonly createConnection: (options: RequestOptions, settle: (error: unknown, stream?: Tcp) => void) => unknown;
  /** Ends an attempt that the request does not own yet. */
  cancel(): void;
  /** Discards unacknowledged bytes. After an ordinary close, the kernel retransmits them. */
  reset(): void;
}

export function resettableTcp(load: NetModules): ResettableTcp {
  let tcp: Tcp | undefined;
  return {
    createConnection(request, settle) {
      const options = { ...request, path: undefined };
      const socket = (tcp = load('net').connect(options));
      if (request.defaultPort !== 443) return socket;
      socket.once('error', settle);
      // Until then, Happy Eyeballs can replace the handle that TLS wraps.
      socket.once('connect', () => {
        const servername = load('net').isIP(request.host) === 0 ? request.host : '';
        try {
          settle(null, load('tls').connect({ servername, ...options, socket }));
        } catch (error) {
          socket.destroy();
          settle(error);
        }
      });
      return undefined;
    },
    cancel: () => void (tcp?.connecting === true && tcp.destroy()),
    reset: () => void (tcp?.destroyed === false && tcp.resetAndDestroy()),
  };
}
