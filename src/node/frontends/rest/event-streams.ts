/**
 * Tracks the open event streams of a node: begins them, keeps their connections alive, and ends them. An *event stream*
 * (event-stream.ts) is an HTTP response that stays open, and sends a server-sent event when a watched value changes.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { MerganserError } from '../../../base/error.js';
import { followsCursor, Op, typeOf } from '../../../protocol/methods.js';
import type { ConnectionMemory } from '../../memory/connection-memory.js';
import { EVENTS_TYPE } from '../../http/problem.js';
import { hasLiveResult } from './collections.js';
import type { Command } from './command.js';
import { EventStream, type LiveSource } from './event-stream.js';
import { LiveLog } from './live-log.js';
import { LiveValue } from './live-values.js';
import type { RequestTurns } from './request-turns.js';
import type { Service } from '../../service/service.js';
import { readChangesOperand } from '../../../protocol/changes.js';
import { LiveChanges } from './live-changes.js';

export class EventStreams {
  /** The parts of the node that all client connections share. */
  readonly #service: Service;
  readonly #memory: ConnectionMemory;
  readonly #open = new Set<EventStream>();

  constructor(service: Service, memory: ConnectionMemory) {
    this.#memory = memory;
    this.#service = service;
  }

  /**
   * Answers a request with a stream that sends the result of a read now and after every change.
   * Errors: BAD_ARGUMENT, and the errors of the read.
   * @param command the read, as parsed from the request
   * @param requestTurns time-slices the work of this connection, so that other clients are served too
   */
  begin(
    request: IncomingMessage,
    response: ServerResponse,
    command: Command,
    requestTurns: RequestTurns,
    throttleMs: number,
  ): undefined {
    const { target, operation } = command;
    const { store, topics, internalErrors, timers, turns: turnQueue } = this.#service;
    // Clients can watch the reads of a data type, and some reads of collections (`hasLiveResult`).
    const readsOneKey = typeOf(operation.code) !== undefined;
    if (!readsOneKey && !hasLiveResult(operation.code) && operation.code !== Op.store.changes)
      throw new MerganserError(
        'BAD_ARGUMENT',
        'this has no live values; watch a key by its type, or the documents of a collection',
      );
    if (request.method === 'HEAD') return void response.writeHead(200, { 'content-type': EVENTS_TYPE }).end();
    // A client that reconnects sends the id of the last event that it has received.
    const lastId = request.headers['last-event-id'] as string | undefined;
    // For `since`, the source delivers the new entries of a log or stream. For other reads, it delivers the current result.
    const openSource = (changed: () => void): LiveSource => {
      if (followsCursor(operation)) return new LiveLog(this.#service, this.#memory, target, operation, changed, lastId);
      if (operation.code !== Op.store.changes) return new LiveValue(topics, this.#memory, command, changed, lastId);
      const { prefix, cursor } = readChangesOperand(operation);
      return new LiveChanges(store, this.#memory, { prefix, cursor: lastId ?? cursor }, changed);
    };
    // Backpressure: report the unsent bytes of each event. `readPace` delays long reads while too much is unsent.
    const onEvent = (): void => this.#memory.readPace.noteUnsentIn(request.socket, response);
    const stream = new EventStream(
      { internalErrors, turnQueue, pushes: turnQueue.pushes, timers, throttleMs, onEvent },
      response,
      requestTurns,
      openSource,
    );
    this.#trackUntilClosed(stream, request, response);
  }

  /** Registers a stream for heartbeats, access checks and memory accounting, until its response closes. */
  #trackUntilClosed(stream: EventStream, request: IncomingMessage, response: ServerResponse): void {
    // End the stream if its access token expires or is revoked.
    const unfollow = this.#service.access.followRequest(request, 'event stream', () => stream.end());
    this.#open.add(stream);
    response.once('close', () => {
      unfollow();
      this.#open.delete(stream);
    });
    const stopCounting = this.#memory.chargeConnection(request.socket, () => stream.bytes);
    response.once('close', stopCounting);
  }

  endAll(): void {
    for (const stream of this.#open) stream.end();
  }

  /** Heartbeats are comment lines, which clients ignore, and which keep an idle connection open. */
  sendHeartbeats(): void {
    for (const stream of this.#open) stream.sendHeartbeat();
  }
}
