/** The primary's end of a relayed connection (relay.ts). It has those members of a socket that a connection uses. */
import { EventEmitter } from 'node:events';
import { nextTick } from '../../../runtime/real-time.js';
import type { Signal } from '../../../primary/relay-message.js';
import type { Tunnel, TunnelUser } from '../../../primary/tunnel.js';
import { decodeSession, type Session } from './session.js';

export class GuestSocket extends EventEmitter implements TunnelUser {
  remoteAddress = '';
  remotePort = '';
  localAddress = '';
  localPort = '';
  destroyed = false;
  isRecalled = false;
  readonly #tunnel: Tunnel;
  readonly #onArrival: (session: Session) => void;
  readonly #session: Uint8Array[] = [];

  constructor(tunnel: Tunnel, onArrival: (session: Session) => void) {
    super();
    this.#tunnel = tunnel;
    this.#onArrival = onArrival;
    tunnel.user = this;
  }

  get writable(): boolean {
    return !this.destroyed;
  }

  get writableLength(): number {
    return this.#tunnel.unsentBytes;
  }

  write(replies: Uint8Array): void {
    if (!this.destroyed) this.#tunnel.send('data', replies);
  }

  pause(): void {
    if (!this.destroyed) this.#tunnel.pause();
  }

  resume(): void {
    this.#tunnel.resume();
  }

  end(last?: string): void {
    if (last !== undefined) this.write(Buffer.from(last));
    if (!this.destroyed) this.#tunnel.close();
  }

  destroy(): void {
    if (!this.destroyed) this.#tunnel.destroy();
  }

  /** Returns the connection to its home. For this node, the socket is closed. */
  sendHome(session: Buffer, input: Buffer): void {
    this.#tunnel.send('session', session);
    this.#tunnel.send('moved');
    this.#tunnel.send('data', input);
    this.#tunnel.resume();
    this.closed();
  }

  received(signal: Signal, bytes: Uint8Array): void {
    if (this.destroyed) {
      if (signal === 'data') this.#tunnel.send('data', bytes);
      else if (signal === 'stopped') this.#tunnel.close();
    } else if (signal === 'data') this.emit('data', Buffer.from(bytes));
    else if (signal === 'session') this.#session.push(bytes);
    else if (signal === 'moved') this.#arrive(decodeSession(this.#session.splice(0)));
    else {
      this.isRecalled ||= signal === 'recall';
      this.emit(signal);
    }
  }

  drained(): void {
    this.emit('drain');
  }

  closed(isComplete = true): void {
    if (!isComplete) this.emit('broken');
    if (!this.destroyed) nextTick(() => this.emit('close'));
    this.destroyed = true;
  }

  #arrive(session: Session): void {
    [this.remoteAddress, this.remotePort] = splitAddress(session.address);
    [this.localAddress, this.localPort] = splitAddress(session.localAddress);
    this.#onArrival(session);
  }
}

function splitAddress(address: string): [host: string, port: string] {
  const colon = address.lastIndexOf(':');
  return [address.slice(0, colon), address.slice(colon + 1)];
}
