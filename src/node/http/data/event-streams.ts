/** The open event streams of a node (event-stream.ts): begins them, keeps their connections alive, and ends them. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { MerganserError } from '../../../base/error.js';
import { Op, typeOf } from '../../../protocol/methods.js';
import type { Gateway } from '../../clients/gateway.js';
import type { ConnectionMemory } from '../../memory/connection-memory.js';
import { EVENTS_TYPE } from '../problem.js';
import { hasLiveResult } from './collections.js';
import type { Command } from './command.js';
import { EventStream, type LiveSource } from './event-stream.js';
import { LiveLog, LiveValue } from './live-values.js';
import type { RequestTurns } from './request-turns.js';

/** Interval of the comments that keep connections open. */
const HEARTBEAT_MS = 15_000;

export class EventStreams {
  readonly #gateway: Gateway;
  readonly #memory: ConnectionMemory;
  readonly #open = new Set<EventStream>();
  #stopHeartbeats: (() => void) | undefined;

  constructor(gateway: Gateway, memory: ConnectionMemory) {
    this.#memory = memory;
    this.#gateway = gateway;
    this.#sendHeartbeats();
  }

  /** Sends the value of a read now and after every change. Errors: BAD_ARGUMENT, and those of the read. */
  begin(request: IncomingMessage, response: ServerResponse, command: Command, requestTurns: RequestTurns): undefined {
    const { target, operation } = command;
    const { store, topics, internalErrors, turns: turnQueue, access } = this.#gateway;
    const isReadOfType = typeOf(operation.code) !== undefined;
    if (!isReadOfType && !hasLiveResult(operation.code))
      throw new MerganserError(
        'BAD_ARGUMENT',
        'this has no live values; watch a key by its type, or the documents of a collection',
      );
    if (request.method === 'HEAD') return void response.writeHead(200, { 'content-type': EVENTS_TYPE }).end();
    const lastId = request.headers['last-event-id'] as string | undefined;
    const open = (changed: () => void): LiveSource =>
      operation.code === Op.log.since
        ? new LiveLog(store, this.#memory, target, operation, changed, lastId)
        : new LiveValue(topics, this.#memory, command, changed, lastId);
    // A large event counts towards the backpressure on long reads until it has been sent.
    const onEvent = (): void => this.#memory.readPace.noteUnsentIn(request.socket, response);
    const stream = new EventStream({ internalErrors, turnQueue, onEvent }, response, requestTurns, open);
    // End the stream if its access token expires or is revoked.
    const unfollow = access.followRequest(request, 'event stream', () => stream.end());
    this.#open.add(stream);
    response.once('close', () => {
      unfollow();
      this.#open.delete(stream);
    });
    const stopCounting = this.#memory.chargeConnection(request.socket, () => stream.bytes);
    response.once('close', stopCounting);
  }

  /** Ends all streams and their heartbeat, because the node stops. */
  stop(): void {
    this.#stopHeartbeats?.();
    this.endAll();
  }

  endAll(): void {
    for (const stream of this.#open) stream.end();
  }

  /** Sends a heartbeat on each stream, and schedules the next round. */
  #sendHeartbeats(): void {
    for (const stream of this.#open) stream.sendHeartbeat();
    this.#stopHeartbeats = this.#gateway.access.timers.after(HEARTBEAT_MS, () => this.#sendHeartbeats());
  }
}
