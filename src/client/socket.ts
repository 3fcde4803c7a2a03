/**
 * One WebSocket, with the same interface in Node.js and browsers. `IN_PAGE` is a constant that is true in the browser
 * bundle, so that the bundler removes the branches for Node.js.
 */
import type { HandshakeFailure } from '../base/handshake-failure.js';
import { IN_PAGE } from '../base/in-page.js';
import type { AnySocket, Platform } from './platform.js';
import type { ResettableTcp } from './tcp.js';

export interface SocketEvents {
  /** @param bytes the binary message. A text message, which nodes never send, is passed as an empty array */
  received(bytes: Uint8Array): void;
  /**
   * Called once, even if the socket never opened.
   * @param code CONNECT_FAILED for a transient failure. Browsers hide the cause, so they always report this code
   */
  closed(reason: string, code: HandshakeFailure['code']): void;
}

/** The `readyState` of an open WebSocket. */
const OPEN = 1;
/** The status code with which a WebSocket is closed without an error (RFC 6455). */
const NORMAL_CLOSURE = 1000;

export class Socket {
  readonly #socket: AnySocket;
  readonly #tcp: ResettableTcp | undefined;
  /** The callbacks. They are replaced when the socket changes its owner, as from dial.ts to connection.ts. */
  events: SocketEvents;

  /**
   * Begins to connect. The WebSocket class throws if the address is invalid.
   * @param platform the WebSocket class to use instead of the global one. In Node.js, its `ws` has the options for that
   *   class, and `explain`, which turns an error into a reason and a code
   */
  constructor(address: string, events: SocketEvents, platform?: Platform) {
    this.events = events;
    if (!IN_PAGE) this.#tcp = platform?.ws?.tcp?.();
    const socket =
      IN_PAGE || platform === undefined
        ? (new WebSocket(address) as AnySocket)
        : new platform.WebSocket(
            address,
            [],
            this.#tcp
              ? { ...platform.ws?.options, createConnection: this.#tcp.createConnection }
              : platform.ws?.options,
          );
    this.#socket = socket;
    socket.binaryType = 'arraybuffer';
    // In Node.js, the cause of a failure comes with the `error` event. Keep it for the `close` event that follows.
    let firstFailure: HandshakeFailure = { reason: '', code: 'CONNECT_FAILED' };
    socket.onmessage = ({ data }) => {
      // Avoid `instanceof ArrayBuffer`, which fails if a test runner runs this code in another realm.
      this.events.received(typeof data === 'string' ? new Uint8Array() : new Uint8Array(data as ArrayBuffer));
    };
    if (!IN_PAGE)
      socket.onerror = (event) => {
        this.#tcp?.cancel();
        if (firstFailure.reason === '') firstFailure = platform?.ws?.explain(event.error ?? event) ?? firstFailure;
      };
    socket.onclose = ({ code, reason }) =>
      IN_PAGE
        ? this.events.closed(reason || `closed with status ${code}`, 'CONNECT_FAILED')
        : this.events.closed(reason || firstFailure.reason || `closed with status ${code}`, firstFailure.code);
  }

  get buffered(): number {
    return this.#socket.bufferedAmount;
  }

  /** Does nothing if the socket is not open. That is safe, because unanswered requests are resent after a reconnect. */
  send(bytes: Uint8Array): void {
    if (this.#socket.readyState === OPEN) this.#socket.send(bytes);
  }

  close(): void {
    this.#socket.close(NORMAL_CLOSURE);
  }

  /** Ignores all further events of the socket. */
  ignore(): void {
    this.events = { received: () => undefined, closed: () => undefined };
  }

  /**
   * Closes without a handshake, because the other side does not answer.
   * @param hasRequests whether requests may be in flight. Arriving after a cut, they would overwrite later writes
   */
  abandon(hasRequests?: boolean): void {
    if (!IN_PAGE && hasRequests === true && this.#socket.readyState === OPEN) this.#tcp?.reset();
    if (!IN_PAGE && this.#socket.terminate !== undefined) this.#socket.terminate();
    else this.#socket.close();
  }
}
