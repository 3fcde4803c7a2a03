/**
 * Accepts the editors of docs (shared Yjs texts). An editor connects over a WebSocket, through a Yjs client library
 * called a *provider*. All editors of one doc share a *room* (room.ts), which relays their changes to each other and to
 * the store. A room exists while an editor is connected, or may return within `graceMs`.
 */
import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';
import { truncate } from '../../../base/text.js';
import type { MerganserError } from '../../../base/error.js';
import type { Identity } from '../../access/access-control.js';
import { noteCredentialsEnd } from '../../access/strangers.js';
import { MessagePace } from '../../runtime/websocket/message-pace.js';
import { logSocketError } from '../../runtime/socket-error.js';
import { Room, TRY_AGAIN } from './room.js';
import type { Service } from '../../service/service.js';
import type { Frontend } from '../../service/frontend.js';
import { RefusedLogin } from '../../service/login.js';

/** Close codes: providers reconnect after 1012 (RFC 6455) and 4501, and do not after 4400. */
const RESTARTING = 1012;
const NEEDS_NEW_TOKEN = 4501;
const REFUSED = 4400;
/** Maximum length of the reason in a close frame. */
const REASON_BYTES = 123;

/** The request of an editor, as the listener has received it. */
export interface Visitor {
  /** Set if the listener has already decided to refuse the editor. The connection is closed with this error. */
  readonly refusal: MerganserError | undefined;
  /** The access token. */
  readonly token: string | undefined;
  /** The remote address, by which failed authentications are counted. */
  readonly from?: string | undefined;
}

export class Rooms implements Frontend {
  readonly #service: Service;
  readonly #graceMs: number;
  /** Limits how many messages of each socket are processed in one turn of the event loop. */
  readonly #pace = new MessagePace();
  readonly #rooms = new Map<string, Room>();
  #isStopping = false;
  /** Set by `close`, and called when the last room has ended. */
  #onLastEnded: (() => void) | undefined;

  /** @param graceMs how long an editor stays visible after its connection broke */
  constructor(service: Service, graceMs: number) {
    this.#service = service;
    this.#graceMs = graceMs;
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
    const { log, internalErrors, connectionMemory, login, timers } = this.#service;
    let isAccepted = false;
    socket.on('error', (error) => logSocketError(log, isAccepted, { key }, error, 'an editor failed'));
    // The socket is counted from now on. The editor's own memory is added once it has entered the room.
    let editorBytes = (): number => 0;
    connectionMemory.countSocket('documents', `editor of ${key}`, socket, tcp, { usedBytes: () => editorBytes() });
    if (refusal !== undefined) {
      refuse(socket, refusal);
      return false;
    }
    if (!this.#service.isServing) {
      socket.close(RESTARTING, this.#service.refusal?.code);
      return false;
    }
    const identity = login.withToken(token, from);
    if (identity instanceof RefusedLogin) {
      timers.after(identity.delayMs, () => refuse(socket, identity.error, closeCodeOf(identity.error, token)));
      return false;
    }
    try {
      this.#authorise(socket, tcp, key, identity);
    } catch (error) {
      refuse(socket, internalErrors.report(error));
      return false;
    }
    try {
      // `enter` returns a function that measures the memory of this editor.
      editorBytes = this.#findOrOpenRoom(key).enter(socket, tcp, from, !identity.permissions.allows('write', key));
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
   * NOT_ALLOWED.
   */
  #authorise(socket: WebSocket, tcp: Socket, key: string, identity: Identity): void {
    identity.permissions.check('read', key);
    const unfollow = identity.follow('editor', (error) => {
      // Stop handling messages at once, because the editor could ignore the close frame and keep writing.
      socket.removeAllListeners('message');
      refuse(socket, error, NEEDS_NEW_TOKEN);
      // Until it has closed, the connection counts towards the limit on unauthenticated connections again.
      noteCredentialsEnd(tcp);
    });
    socket.once('close', unfollow);
  }

  probe(): void {
    for (const room of this.#rooms.values()) room.probe();
  }

  disconnect({ code }: MerganserError): void {
    this.#isStopping ||= code === 'SHUTTING_DOWN';
    for (const room of this.#rooms.values()) room.close(RESTARTING, code);
  }

  async close(timeoutMs: number): Promise<void> {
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
    const { store, timers, turns, recorder, internalErrors, connectionMemory } = this.#service;
    const room = new Room({
      store,
      key,
      timers,
      turns,
      recorder,
      pace: this.#pace,
      graceMs: this.#graceMs,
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

/** A page replaces its token by itself, so the next attempt may succeed. */
function closeCodeOf({ code }: MerganserError, token = ''): number {
  if (code !== 'NOT_AUTHENTICATED') return TRY_AGAIN;
  return token === '' ? REFUSED : NEEDS_NEW_TOKEN;
}

/** Closes the connection of an editor, by default with the code that tells its provider not to reconnect. */
function refuse(socket: WebSocket, { code, message }: MerganserError, closeCode: number = REFUSED): void {
  socket.close(closeCode, truncate(`${code}: ${message}`, REASON_BYTES));
}
