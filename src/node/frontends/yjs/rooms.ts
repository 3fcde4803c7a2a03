/**
 * Accepts the editors of docs (shared Yjs texts). An editor connects over a WebSocket, through a Yjs client library
 * called a *provider*. All editors of one doc share a *room* (room.ts), which relays their changes to each other and to
 * the store. A room exists while an editor is connected, or may return within `graceMs`.
 */
import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';
import { truncate } from '../../../base/text.js';
import type { MerganserError } from '../../../base/error.js';
import type { AccessControl } from '../../access/access-control.js';
import { noteCredentialsEnd } from '../../access/strangers.js';
import type { Engine } from '../../../store/engine.js';
import type { InternalErrors } from '../../runtime/internal-errors.js';
import type { NodeLog } from '../../runtime/log.js';
import type { ConnectionMemory } from '../../memory/connection-memory.js';
import { MessagePace } from '../../runtime/message-pace.js';
import { logSocketError } from '../../runtime/socket-error.js';
import type { TurnQueue } from '../../runtime/turn-queue.js';
import type { Timers } from '../../runtime/timers.js';
import { Room, TRY_AGAIN } from './room.js';

/** Close codes: providers reconnect after 1012 (RFC 6455), and do not after 4400. */
const RESTARTING = 1012;
const REFUSED = 4400;
/** Maximum length of the reason in a close frame. */
const REASON_BYTES = 123;

export interface RoomsOptions {
  readonly store: Engine;
  readonly log: NodeLog;
  /** `report` converts any exception into a `MerganserError`, and logs unexpected ones. */
  readonly internalErrors: InternalErrors;
  readonly timers: Timers;
  readonly times: {
    /** How long an editor stays visible after its connection broke. */
    readonly graceMs: number;
  };
  readonly isReady: () => boolean;
  readonly connectionMemory: ConnectionMemory;
  readonly access: AccessControl;
}

/** The request of an editor, as the listener has received it. */
export interface Visitor {
  /** Set if the listener has already decided to refuse the editor. The connection is closed with this error. */
  readonly refusal: MerganserError | undefined;
  /** The access token. */
  readonly token: string | undefined;
  /** The remote address, by which failed authentications are counted. */
  readonly from?: string | undefined;
}

export class Rooms {
  readonly #options: RoomsOptions;
  /** The queue in which long work waits for a later turn of the event loop, so that other clients are served. */
  readonly #turns: TurnQueue;
  /** Limits how many messages of each socket are processed in one turn of the event loop. */
  readonly #pace = new MessagePace();
  readonly #rooms = new Map<string, Room>();
  #isStopping = false;
  /** Set by `waitForEditors`, and called when the last room has ended. */
  #onLastEnded: (() => void) | undefined;

  constructor(options: RoomsOptions, turns: TurnQueue) {
    this.#options = options;
    this.#turns = turns;
  }

  /** Number of connected editors. */
  get editors(): number {
    let editors = 0;
    for (const room of this.#rooms.values()) editors += room.size;
    return editors;
  }

  /** Number of docs with editors. */
  get docs(): number {
    return this.#rooms.size;
  }

  /**
   * Accepts a WebSocket at /doc/KEY, and returns whether the editor was admitted. Each editor has its own entry in the
   * memory budget; the doc has one entry, however many editors share it.
   * @param tcp the TCP connection of the WebSocket
   */
  accept(socket: WebSocket, tcp: Socket, key: string, { refusal, token, from = '' }: Visitor): boolean {
    const { log, internalErrors, isReady, connectionMemory, access, timers } = this.#options;
    let isAccepted = false;
    socket.on('error', (error) => logSocketError(log, isAccepted, { key }, error, 'an editor failed'));
    // The socket is counted from now on. The editor's own memory is added once it has entered the room.
    let editorBytes = (): number => 0;
    connectionMemory.countSocket('documents', `editor of ${key}`, socket, tcp, { usedBytes: () => editorBytes() });
    if (refusal !== undefined) {
      refuse(socket, refusal);
      return false;
    }
    if (this.#isStopping || !isReady()) {
      socket.close(RESTARTING, this.#isStopping ? 'SHUTTING_DOWN' : 'NOT_READY');
      return false;
    }
    try {
      this.#authorise(socket, tcp, key, token);
    } catch (error) {
      const failure = internalErrors.report(error);
      // A wrong token is answered late, to slow down guessing.
      const isWrongToken = token !== undefined && failure.code === 'NOT_AUTHENTICATED';
      const delayMs = isWrongToken ? access.failures.noteFailure(from, failure.code) : 0;
      timers.after(delayMs, () => refuse(socket, failure));
      return false;
    }
    try {
      // `enter` returns a function that measures the memory of this editor.
      editorBytes = this.#findOrOpenRoom(key).enter(socket, tcp);
      isAccepted = true;
      return true;
    } catch (error) {
      const { code } = internalErrors.report(error);
      socket.close(code === 'OUT_OF_MEMORY' ? TRY_AGAIN : REFUSED, code);
      return false;
    }
  }

  /**
   * Checks the permissions of an editor, and arranges to disconnect it when its token expires or is revoked. Errors:
   * NOT_AUTHENTICATED, NOT_ALLOWED.
   */
  #authorise(socket: WebSocket, tcp: Socket, key: string, token: string | undefined): void {
    const identity = this.#options.access.identify(token);
    identity.permissions.check('read', key);
    identity.permissions.check('write', key);
    const unfollow = identity.follow('editor', (error) => {
      // Stop handling messages at once, because the editor could ignore the close frame and keep writing.
      socket.removeAllListeners('message');
      refuse(socket, error);
      // Until it has closed, the connection counts towards the limit on unauthenticated connections again.
      noteCredentialsEnd(tcp);
    });
    socket.once('close', unfollow);
  }

  /**
   * Disconnects silent editors, and sends a keep-alive to the others. Call it at intervals well below 30 seconds, which
   * is the providers' timeout for a silent node.
   */
  probe(): void {
    for (const room of this.#rooms.values()) room.probe();
  }

  /** Disconnects all editors because the node stops. Their providers reconnect elsewhere, or here later. */
  stop(): void {
    this.#isStopping = true;
    this.disconnectEditors('SHUTTING_DOWN');
  }

  disconnectEditors(reason: 'SHUTTING_DOWN' | 'NOT_READY'): void {
    for (const room of this.#rooms.values()) room.close(RESTARTING, reason);
  }

  /** Resolves once every editor has disconnected. The remaining ones are terminated after the timeout. */
  async waitForEditors(timeoutMs: number): Promise<void> {
    if (this.#rooms.size === 0) return;
    await new Promise<void>((resolve) => {
      const timer = setTimeout(() => {
        for (const room of this.#rooms.values()) room.terminate();
        resolve();
      }, timeoutMs);
      this.#onLastEnded = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  /** Returns the room of a doc, and opens it if necessary. Errors: those of its constructor. */
  #findOrOpenRoom(key: string): Room {
    const existing = this.#rooms.get(key);
    if (existing !== undefined) return existing;
    const { store, timers, times, internalErrors, connectionMemory } = this.#options;
    const room = new Room({
      store,
      key,
      timers,
      turns: this.#turns,
      pace: this.#pace,
      graceMs: times.graceMs,
      guard: (work) => internalErrors.run(work),
      isStopping: () => this.#isStopping,
      onEmpty: () => {
        stopCounting();
        this.#rooms.delete(key);
        if (this.#rooms.size === 0) this.#onLastEnded?.();
      },
    });
    const stopCounting = connectionMemory.add({
      purpose: 'documents',
      name: `document ${key}`,
      usedBytes: () => room.usedBytes(),
      release: (reason) => room.freeMemory(reason),
    });
    this.#rooms.set(key, room);
    return room;
  }
}

/** Closes the connection of an editor with the code that tells its provider not to reconnect. */
function refuse(socket: WebSocket, { code, message }: MerganserError): void {
  socket.close(REFUSED, truncate(`${code}: ${message}`, REASON_BYTES));
}
