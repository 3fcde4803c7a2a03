/**
 * The ends of simulated connections. As with TCP, bytes keep their order, and a cut only delays them, until one side
 * gives the connection up. A socket never fills.
 */
import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import type { WebSocket as RealWebSocket } from 'ws';
import type { AnySocket } from '../../../src/client/platform.js';
import type { EventLoop, Owner } from './event-loop.js';

export const RESEND_MS = 200;
const PROGRESS_MS = 200;
const CLOSE_TIMEOUT_MS = 30_000;
const [CONNECTING, OPEN, CLOSING, CLOSED] = [0, 1, 2, 3];
const [NO_STATUS, ABNORMAL_CLOSURE] = [1005, 1006];

interface Medium {
  readonly loop: EventLoop;
  readonly sockets: Set<TcpSocket>;
  messages: number;
  latencyMs(): number;
  /** In bytes per millisecond. */
  rateOf(from: Owner, to: Owner): number;
  isCut(a: string, b: string): boolean;
}

/** Has the interface of `node:net`. */
export class TcpSocket extends EventEmitter {
  readonly owner: Owner;
  readonly localAddress: string;
  readonly remotePort = 50_000;
  readonly writableLength = 0;
  localPort = 0;
  bytesRead = 0;
  bytesWritten = 0;
  writable = true;
  readableEnded = false;
  destroyed = false;
  isHeld = false;
  other: TcpSocket | undefined;
  readonly #medium: Medium;
  /** The events that are on their way to this socket. */
  readonly #arriving: { at: number; run: () => void }[] = [];
  #isScheduled = false;
  /** When the last byte so far will have left. */
  #sentAt = 0;

  constructor(medium: Medium, owner: Owner) {
    super();
    this.#medium = medium;
    this.owner = owner;
    this.localAddress = owner.name;
    medium.sockets.add(this);
  }

  get remoteAddress(): string | undefined {
    return this.other?.owner.name;
  }

  asNetSocket(): Socket {
    return this as unknown as Socket;
  }

  /** Runs an event at the other end, after all earlier ones. */
  transmit(run: () => void, bytes = 0): void {
    const { other } = this;
    if (other === undefined || this.destroyed) return;
    this.#medium.messages++;
    this.#sentAt = Math.max(this.#sentAt, this.#medium.loop.now) + bytes / this.#medium.rateOf(this.owner, other.owner);
    other.#arriving.push({ at: this.#sentAt + this.#medium.latencyMs(), run });
    other.#schedule(0);
  }

  write(data: Uint8Array | string): boolean {
    const bytes = Buffer.from(data);
    if (this.writable) this.transmit(() => this.other?.noteData(bytes), bytes.length);
    return true;
  }

  noteData(bytes: Buffer): void {
    this.bytesRead += bytes.length;
    this.other!.bytesWritten += bytes.length;
    this.emit('data', bytes);
  }

  end(last?: string): void {
    if (last !== undefined) this.write(last);
    if (this.writable) this.transmit(() => this.other!.#noteEnd());
    this.writable = false;
    if (this.readableEnded) this.destroy();
  }

  #noteEnd(): void {
    this.readableEnded = true;
    this.emit('end');
    if (!this.writable) this.destroy();
  }

  destroy(): void {
    if (this.destroyed) return;
    this.transmit(() => this.other?.destroy());
    [this.destroyed, this.writable] = [true, false];
    this.#medium.sockets.delete(this);
    this.#medium.loop.after(0, () => this.emit('close'), this.owner);
  }

  /** Also loses what this end has sent and the other has not received. */
  resetAndDestroy(): void {
    if (this.other !== undefined && !this.destroyed) this.other.#arriving.length = 0;
    this.destroy();
  }

  pause(): void {
    this.isHeld = true;
  }

  resume(): void {
    this.isHeld = false;
    this.#schedule(0);
  }

  setNoDelay(): this {
    return this;
  }

  setKeepAlive(): this {
    return this;
  }

  #schedule(leastMs: number): void {
    const { loop } = this.#medium;
    const [next] = this.#arriving;
    if (next === undefined || this.#isScheduled) return;
    this.#isScheduled = true;
    loop.after(Math.max(leastMs, next.at - loop.now), () => this.#deliver(), this.owner);
  }

  #deliver(): void {
    this.#isScheduled = false;
    if (this.destroyed || this.isHeld) return;
    if (this.#medium.isCut(this.owner.name, this.other!.owner.name)) return this.#schedule(RESEND_MS);
    this.#arriving.shift()?.run();
    this.#schedule(0);
  }
}

/** Has the interfaces of the package ws and of browsers. */
export class WebSocket extends EventEmitter implements AnySocket {
  static readonly OPEN = OPEN;
  readonly OPEN = OPEN;
  readonly CLOSED = CLOSED;
  readonly tcp: TcpSocket;
  readonly bufferedAmount = 0;
  readyState = CONNECTING;
  binaryType = 'nodebuffer';
  autoPong = true;
  onmessage: AnySocket['onmessage'] = null;
  onclose: AnySocket['onclose'] = null;
  onerror: AnySocket['onerror'] = null;
  readonly #medium: Medium;
  readonly #fragments: Buffer[] = [];
  #other!: WebSocket;
  #status = { code: ABNORMAL_CLOSURE, reason: '' };

  constructor(medium: Medium, tcp: TcpSocket) {
    super();
    this.#medium = medium;
    this.tcp = tcp;
    tcp.once('close', () => {
      this.readyState = CLOSED;
      this.emit('close', this.#status.code, Buffer.from(this.#status.reason));
      this.onclose?.(this.#status);
    });
  }

  get isConnecting(): boolean {
    return this.readyState === CONNECTING;
  }

  get isPaused(): boolean {
    return this.tcp.isHeld;
  }

  /** Completes the handshake, and returns the server's end. */
  accept(): RealWebSocket {
    const other = new WebSocket(this.#medium, this.tcp.other!);
    [this.#other, other.#other, other.readyState] = [other, this, OPEN];
    other.tcp.transmit(() => {
      this.readyState = OPEN;
      this.emit('open');
    });
    return other as unknown as RealWebSocket;
  }

  send(bytes: Uint8Array, options?: { fin: boolean } | (() => void), sent?: () => void): void {
    const done = typeof options === 'function' ? options : sent;
    if (done !== undefined) this.#medium.loop.nextTick(done);
    if (typeof options === 'object' && !options.fin) return void this.#fragments.push(Buffer.from(bytes));
    this.#sendFrame('message', Buffer.concat([...this.#fragments.splice(0), bytes]));
  }

  ping(content: Buffer | string = ''): void {
    this.#sendFrame('ping', Buffer.from(content));
  }

  pong(content: Buffer): void {
    this.#sendFrame('pong', content);
  }

  #sendFrame(kind: string, bytes: Buffer): void {
    if (this.readyState !== OPEN) return;
    // The receiver sees a long frame arrive, and so does not take a slow link for a silent one.
    const partBytes = PROGRESS_MS * this.#medium.rateOf(this.tcp.owner, this.#other.tcp.owner);
    let rest = bytes;
    for (; rest.length > partBytes; rest = rest.subarray(partBytes)) this.tcp.write(rest.subarray(0, partBytes));
    this.tcp.transmit(() => {
      this.#other.tcp.noteData(rest);
      this.#other.#receiveFrame(kind, bytes);
    }, rest.length);
  }

  #receiveFrame(kind: string, bytes: Buffer): void {
    if (kind === 'ping' && this.autoPong) this.pong(bytes);
    this.emit(kind, bytes, /* isBinary */ true);
    if (kind === 'message') this.onmessage?.({ data: bytes });
  }

  close(code = NO_STATUS, reason = ''): void {
    if (this.isConnecting) this.terminate();
    if (this.readyState !== OPEN) return;
    this.readyState = CLOSING;
    this.tcp.transmit(() => {
      this.#status = this.#other.#status = { code, reason };
      this.#other.terminate();
    });
    this.#medium.loop.after(CLOSE_TIMEOUT_MS, () => this.terminate());
  }

  terminate(): void {
    if (this.readyState !== CLOSED) this.readyState = CLOSING;
    this.tcp.destroy();
  }

  pause(): void {
    this.tcp.pause();
  }

  resume(): void {
    this.tcp.resume();
  }
}
