/**
 * Keeps a connection at the node that must execute its next command (primary/primaries.ts). A connection that is in the
 * wrong place is *held*, and moves in a later turn, when its replies have been sent. It only moves between its home and
 * the primary, so it passes through its home when the primary changes.
 *
 * Cost at the primary: a few comparisons for each command.
 */
import type { Socket } from 'node:net';
import type { Place, Primaries } from '../../../primary/primaries.js';
import { changesData, type Context } from '../execution/command.js';
import { findCommand, findSubcommand } from '../execution/command-table.js';
import { textOfError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { hearsSentinel, watchesSentinel } from '../server/sentinel-channels.js';
import { GuestSocket } from './guest-socket.js';
import { Relay, type Returned } from './relay.js';
import { decodeSession, encodeSession, MOVED_WATCH, restoreSession, type Session } from './session.js';

/** These only set the state of the connection. If MULTI were refused, the commands after it could run one by one. */
const ANYWHERE = /^(?:auth|hello|quit|reset|select|readonly|readwrite|multi|discard|client\|(?:setinfo|setname))$/;
/** After READONLY, these run at home besides the commands that declare a read, and those never do. */
const ALSO_READS = /^(?:keys|scan|dbsize|info|ping)$/;
const NO_READS = /^(?:watch|sort|georadius|georadiusbymember)$/;
/** These concern the node that the client has reached. */
const ABOUT_NODE = /^(?:info|role|sentinel|config\|resetstat)$/;
const AT_SENTINEL_PORT =
  /^(?:auth|hello|ping|quit|reset|info|role|sentinel|command|acl|p?(?:un)?subscribe|client\|(?:setinfo|setname|getname|id|info|list|kill))$/;
const RETRY_MS = 5;

/** What a placement needs of its connection. */
export interface Movable {
  /** Whether the connection has paused, and will continue by itself. */
  readonly isPaused: boolean;
  /** The request that is postponed or blocked. */
  readonly nextRequest: Request | undefined;
  /** Turns a blocked command back into a postponed request. */
  unblockToRepeat(): void;
  /** Sends the remaining replies, forgets the session, and returns the requests that were not executed. */
  vacate(): Buffer;
  /** Reads and executes nothing until the event. Then calls `onEnd`, unless the connection has closed. */
  pauseUntil(event: Promise<void>, onEnd: () => void): void;
  /** Executes requests again, including these further ones. */
  proceed(input?: Buffer): void;
}

export class Placement {
  /** Whether the connection must execute nothing, because it waits for a primary or is relayed. */
  isHeld = false;
  relay: Relay | undefined;
  readonly #primaries: Primaries;
  readonly #context: Context;
  readonly #connection: Movable;
  readonly #socket: Socket;
  readonly #guest: GuestSocket | undefined;
  /** The last node of the relay's path. */
  #target: string | undefined;

  constructor(context: Context, connection: Movable, socket: Socket) {
    this.#primaries = context.server.primaries;
    this.#context = context;
    this.#connection = connection;
    this.#socket = socket;
    this.#guest = socket instanceof GuestSocket ? socket : undefined;
    this.#guest?.on('recall', () => this.review());
  }

  /** Returns true if the request may run now. Otherwise holds the connection, or replies with an error. */
  admit(request: Request): boolean {
    const { client, reply } = this.#context;
    if (client.port === 'sentinel' && !AT_SENTINEL_PORT.test(nameOf(request))) {
      reply.error(`ERR unknown command '${request.word(0).slice(0, 128)}' on the Sentinel port: ask it for the master`);
      return false;
    }
    const place = this.#placeOf(request);
    if (place === 'here') return true;
    if (typeof place === 'string' || 'path' in place) {
      this.hold();
      return false;
    }
    if (request.word(0) === 'exec') client.endTransaction();
    else if (client.queue !== undefined) client.markTransactionFailed();
    if (client.replyMode === 'on') reply.error(`MASTERDOWN ${place.refusal}`);
    else if (client.replyMode === 'skip') client.replyMode = 'on';
    return false;
  }

  /** Whether a blocked command may still take effect here. */
  allows(request: Request): boolean {
    this.#primaries.checkSuspension();
    return this.#placeOf(request) === 'here' && !this.#isRedirected();
  }

  hold(): void {
    this.isHeld = true;
    this.#context.server.service.turns.add(() => this.review());
  }

  /** Moves, holds or continues the connection, as the present roles demand. */
  review(): void {
    const { client, server } = this.#context;
    const connection = this.#connection;
    if (client.connection.isEnding || this.#socket.destroyed) return;
    if (this.relay !== undefined) {
      const place = this.#placeOfPort();
      const isElsewhere = typeof place === 'string' || !('path' in place) || place.path.at(-1) !== this.#target;
      if (this.#primaries.isLeaving || (place !== 'wait' && isElsewhere)) this.relay.recall();
      return;
    }
    const place = this.#placeOf(connection.nextRequest);
    if (this.#isRedirected())
      for (const [key, watch] of client.watched) {
        watch.end();
        client.watched.set(key, MOVED_WATCH);
      }
    else if (place === 'here' && !this.isHeld) return;
    if (connection.isPaused) return void server.service.timers.after(RETRY_MS, () => this.review());
    connection.unblockToRepeat();
    this.isHeld = place !== 'here' && (typeof place === 'string' || 'path' in place);
    if (!this.isHeld) connection.proceed();
    else if (place === 'home') this.#move([]);
    else if (typeof place === 'object' && 'path' in place) this.#move(place.path);
  }

  /** Continues a session of another node. */
  adopt(session: Session, input?: Buffer): void {
    const preparing = this.#context.server.service.access.prepare(session.token);
    if (preparing === undefined) this.#restore(session, input);
    else this.#connection.pauseUntil(preparing, () => this.#restore(session, input));
  }

  #restore(session: Session, input?: Buffer): void {
    const { client, server } = this.#context;
    try {
      restoreSession(this.#context, session);
    } catch (error) {
      client.connection.push((reply) => reply.error(textOfError(server.service.internalErrors.report(error))));
      return client.connection.end();
    }
    this.isHeld = false;
    this.#connection.proceed(input);
    this.review();
  }

  #move(path: readonly string[]): void {
    const { client, server } = this.#context;
    // A client relies on its shares and its cache for as long as its connection lasts, so it must end with them.
    if (this.#hasLocalState()) return client.connection.end();
    const session = encodeSession(this.#context);
    if (this.#guest !== undefined) return this.#guest.sendHome(session, this.#connection.vacate());
    const tunnel = this.#primaries.neighbours.open(path);
    if (tunnel === undefined) return void server.service.timers.after(RETRY_MS, () => this.review());
    this.#target = path.at(-1);
    this.relay = new Relay(tunnel, this.#socket, (returned) => this.#endRelay(returned));
    this.relay.begin(session, this.#connection.vacate());
  }

  #endRelay(returned: Returned | undefined): void {
    const { connection } = this.#context.client;
    this.relay = undefined;
    if (returned === undefined || connection.isEnding) connection.end();
    else this.adopt(decodeSession(returned.session), Buffer.concat(returned.input));
  }

  /** With partitions, clients of the global port are not relayed to the primary region, but get MOVED. */
  #isRedirected(): boolean {
    return this.#context.route !== undefined && !this.#primaries.isInPrimaryRegion;
  }

  #hasLocalState(): boolean {
    const { client, server } = this.#context;
    return client.hasSharesAt(server.service) || server.tracking.involves(client);
  }

  #placeOfPort(): Place {
    return this.#context.client.port === 'global' ? this.#primaries.global : this.#primaries.regional;
  }

  /** @param request undefined for an idle connection */
  #placeOf(request: Request | undefined): Place | 'home' {
    const { client, server } = this.#context;
    const place = this.#placeOfPort();
    if (this.#guest !== undefined) {
      const { state } = this.#primaries.election;
      if (this.#guest.isRecalled || this.#runsAtHome(request)) return 'home';
      if (state === 'taking') return 'wait';
      if (state !== 'serving' || place !== 'here') return 'home';
    }
    if (place === 'here') {
      client.hasUsedPrimary = true;
      return place;
    }
    // Clients repeat a command that got no reply before the connection ended, but they would report an error.
    if (this.#primaries.isLeaving && !server.hasSentClientsAway) return 'wait';
    if (!client.isAuthenticated || !server.service.isServing) return 'here';
    return this.#needsPrimary(request, place) ? place : 'here';
  }

  #needsPrimary(request: Request | undefined, place: Exclude<Place, 'here'>): boolean {
    const { client, server } = this.#context;
    if (request === undefined)
      return (
        (client.isSubscribed && client.port !== 'sentinel' && !watchesSentinel(client)) ||
        server.monitors.has(client) ||
        server.tracking.involves(client)
      );
    const name = nameOf(request);
    if (ANYWHERE.test(name)) return false;
    if (name === 'role' || name === 'sentinel') return place === 'wait' || 'refusal' in place;
    if (client.port === 'sentinel' || (ABOUT_NODE.test(name) && client.queue === undefined)) return false;
    // The events of a switch must reach a subscriber although the primary has failed.
    if (subscribesToSentinel(request)) return false;
    if (findCommand(request)?.command.isForSubscribers === true && watchesSentinel(client)) return false;
    return !this.#runsAtHome(request);
  }

  #runsAtHome(request: Request | undefined): boolean {
    const { client, server } = this.#context;
    const found = request && findCommand(request);
    if (request === undefined || found === undefined) return false;
    // The first test keeps the others away from the commands for data.
    const isAboutHome =
      found.command.keys === undefined &&
      this.#guest !== undefined &&
      client.streamReaders.size === 0 &&
      (ABOUT_NODE.test(nameOf(request)) || subscribesToSentinel(request));
    if (!isAboutHome && !client.readsLocally) return false;
    const isBound = client.queue !== undefined || client.watched.size > 0 || client.isSubscribed;
    if (isBound || this.#hasLocalState() || server.monitors.has(client)) return false;
    if (isAboutHome) return true;
    const { name, command } = findSubcommand(found, request) ?? found;
    const isRead = command.effects?.includes('read') === true && !changesData(command) && !NO_READS.test(name);
    return isRead || ALSO_READS.test(name);
  }
}

function nameOf(request: Request): string {
  const word = request.word(0);
  return word === 'client' || word === 'config' ? `${word}|${request.word(1)}` : word;
}

function subscribesToSentinel(request: Request): boolean {
  const word = request.word(0);
  if (word !== 'subscribe' && word !== 'psubscribe') return false;
  return request.names(1).some((name) => hearsSentinel(word === 'subscribe' ? 'channel' : 'pattern', name));
}
