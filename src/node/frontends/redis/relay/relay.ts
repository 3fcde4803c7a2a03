/**
 * Carries a connection from its *home*, the node with the client's socket, to the primary, where it is a *guest*. The
 * bytes are not parsed on the way, so pipelining is kept. The signals in the tunnel:
 *
 *   home    session… moved   data… (requests)   [end]   [recall]           stopped
 *   guest                    data… (replies)               session… moved   data… (unexecuted requests)   close
 *
 * The guest returns between two commands, by itself or after `recall`, and sends back all requests up to `stopped`. So
 * each request is executed at one node only. If the tunnel breaks, the outcome is unknown, and the connection is closed.
 */
import type { Socket } from 'node:net';
import type { Signal } from '../../../primary/relay-message.js';
import type { Tunnel, TunnelUser } from '../../../primary/tunnel.js';

export interface Returned {
  readonly session: Uint8Array[];
  readonly input: Uint8Array[];
}

export class Relay implements TunnelUser {
  readonly #tunnel: Tunnel;
  readonly #socket: Socket;
  readonly #onEnd: (returned: Returned | undefined) => void;
  readonly #returned: Returned = { session: [], input: [] };
  /** The requests that have arrived since the guest began to return; undefined before. */
  #held: Buffer[] | undefined;
  readonly #resumeReplies = (): void => this.#tunnel.resume();
  readonly #endInput = (): void => this.#tunnel.send('end');

  constructor(tunnel: Tunnel, socket: Socket, onEnd: (returned: Returned | undefined) => void) {
    this.#tunnel = tunnel;
    this.#socket = socket;
    this.#onEnd = onEnd;
    tunnel.user = this;
  }

  get usedBytes(): number {
    return this.#tunnel.unsentBytes;
  }

  begin(session: Buffer, input: Buffer): void {
    this.#socket.on('drain', this.#resumeReplies).on('end', this.#endInput).resume();
    this.#tunnel.send('session', session);
    this.#tunnel.send('moved');
    if (input.length > 0) this.send(input);
    if (this.#socket.readableEnded) this.#endInput();
  }

  send(requests: Buffer): void {
    if (this.#held === undefined) this.#tunnel.send('data', requests);
    else this.#held.push(requests);
    if (this.#held !== undefined || this.#tunnel.unsentBytes > 0) this.#socket.pause();
  }

  recall(): void {
    this.#tunnel.send('recall');
  }

  destroy(): void {
    // Unlike a reset, an orderly close also delivers the last requests through other nodes.
    if (this.#tunnel.unsentBytes === 0) this.#tunnel.close();
    else this.#tunnel.destroy();
  }

  received(signal: Signal, bytes: Uint8Array): void {
    if (signal === 'session') this.#returned.session.push(bytes);
    else if (signal === 'moved') {
      this.#held = [];
      this.#tunnel.send('stopped');
      this.#tunnel.resume();
    } else if (this.#held !== undefined) this.#returned.input.push(bytes);
    // Copy the bytes, because they would keep the whole message of the link in memory.
    else if (this.#socket.writable && !this.#socket.write(Buffer.from(bytes))) this.#tunnel.pause();
  }

  drained(): void {
    this.#socket.resume();
  }

  closed(isComplete: boolean): void {
    this.#socket.off('drain', this.#resumeReplies).off('end', this.#endInput);
    this.#returned.input.push(...(this.#held ?? []));
    this.#onEnd(isComplete && this.#held !== undefined ? this.#returned : undefined);
  }
}
