/**
 * Replaces the TCP of this process, for good, by streams that deliver in the next turn of virtual time. HTTP and
 * WebSockets run on them unchanged. Only the port of an address counts, and no byte leaves the process.
 */
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import { Duplex } from 'node:stream';
import { inNextTurn } from './virtual-time.js';

const HOST = '127.0.0.1';
const FIRST_PORT = 20_000;

type Done = (error?: Error | null) => void;

const listeners = new Map<number, (socket: VirtualSocket) => void>();
const ports = new WeakMap<net.Server, number>();
let nextPort = FIRST_PORT;

function errorOf(code: string): Error {
  return Object.assign(new Error(code), { code });
}

export class VirtualSocket extends Duplex {
  readonly localAddress = HOST;
  readonly remoteAddress = HOST;
  localPort = 0;
  remotePort = 0;
  connecting = false;
  bytesRead = 0;
  bytesWritten = 0;
  /** Whether the bytes that it sends are lost. */
  isMute = false;
  #other: VirtualSocket | undefined;
  #isReset = false;

  static connect({ port, allowHalfOpen = false }: { port: number | string; allowHalfOpen?: boolean }): VirtualSocket {
    const near = Object.assign(new VirtualSocket({ allowHalfOpen }), { connecting: true, remotePort: Number(port) });
    inNextTurn(() => {
      const accept = listeners.get(near.remotePort);
      near.connecting = false;
      if (accept === undefined) near.destroy(errorOf('ECONNREFUSED'));
      if (accept === undefined || near.destroyed) return;
      const far = Object.assign(new VirtualSocket({ allowHalfOpen: true }), { localPort: near.remotePort });
      [near.#other, far.#other] = [far, near];
      accept(far);
      near.emit('connect');
    });
    return near;
  }

  override _read(): void {}

  override _writev(chunks: { chunk: Buffer }[], done: Done): void {
    const bytes = Buffer.concat(chunks.map(({ chunk }) => chunk));
    this.bytesWritten += bytes.length;
    if (!this.isMute)
      this.#atOtherEnd((other) => {
        other.bytesRead += bytes.length;
        other.push(bytes);
      });
    done();
  }

  override _final(done: Done): void {
    this.#atOtherEnd((other) => other.push(null));
    done();
  }

  override _destroy(error: Error | null, done: Done): void {
    this.#atOtherEnd((other) => (this.#isReset ? other.destroy(errorOf('ECONNRESET')) : other.push(null)));
    done(error);
  }

  /** Like a socket of Node.js, it tells the listeners of `close` whether there was an error. */
  override emit(event: string | symbol, ...args: unknown[]): boolean {
    return event === 'close' ? super.emit(event, this.errored !== null) : super.emit(event, ...args);
  }

  resetAndDestroy(): this {
    this.#isReset = true;
    return this.destroy();
  }

  destroySoon(): void {
    this.end(() => this.destroy());
  }

  #atOtherEnd(run: (other: VirtualSocket) => void): void {
    inNextTurn(() => this.#other?.destroyed === false && run(this.#other));
  }
}

for (const name of ['setNoDelay', 'setKeepAlive', 'setTimeout', 'ref', 'unref'])
  Object.assign(VirtualSocket.prototype, {
    [name](this: VirtualSocket) {
      return this;
    },
  });

/** Lets each run begin with the same ports. */
export function forgetPorts(): void {
  listeners.clear();
  nextPort = FIRST_PORT;
}

/** Returns a port whose connections lead to the port that `target` names at that moment. */
export function portTo(target: () => number, opened: (socket: VirtualSocket) => void): number {
  listeners.set(nextPort, (socket) => {
    const accept = listeners.get(target());
    opened(socket);
    accept?.(socket);
  });
  return nextPort++;
}

export function replaceNetwork(): void {
  const connect = (options: { port: number }): VirtualSocket => VirtualSocket.connect(options);
  Object.assign(net, { connect, createConnection: connect });
  Object.assign(net.Server.prototype, {
    listen(this: net.Server, ...args: unknown[]) {
      ports.set(this, nextPort);
      listeners.set(nextPort++, (socket) => this.emit('connection', Object.assign(socket, { server: this })));
      const listening = args.find((one) => typeof one === 'function');
      if (listening !== undefined) this.once('listening', listening as () => void);
      // An HTTP server would close slow connections by the real time.
      Object.assign(this, { connectionsCheckingInterval: 2 ** 31 - 1 });
      inNextTurn(() => this.emit('listening'));
      return this;
    },
    address(this: net.Server) {
      return { address: HOST, family: 'IPv4', port: ports.get(this) };
    },
    close(this: net.Server, closed?: () => void) {
      listeners.delete(ports.get(this) ?? 0);
      if (closed !== undefined) this.once('close', closed);
      inNextTurn(() => this.emit('close'));
      return this;
    },
  });
  syncBuiltinESMExports();
}
