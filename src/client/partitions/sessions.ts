/**
 * The sessions of a client of a cluster with partitions, each created when its partition is first used. To the database
 * and its connection, they appear as one session.
 */
import type { MerganserError } from '../../base/error.js';
import { checkFeatureLevel, type Welcome } from '../../protocol/answer.js';
import { Op } from '../../protocol/methods.js';
import { operationOf } from '../../protocol/operation-codec.js';
import { joinTokens } from '../../protocol/partitions/compound-token.js';
import {
  CLIENT_HELLO,
  FRAMES,
  FrameWriter,
  readFrames,
  pageWithCount,
  partitionsIn,
} from '../../protocol/partitions/frames.js';
import { CLIENT_PROTOCOL, encodeBye, encodeHello, encodeRenewal } from '../../protocol/request.js';
import { randomId, type Settings } from '../connect-options.js';
import type { Connection, ConnectionEvents } from '../connection.js';
import type { Session, SessionEvents } from '../session.js';
import type { Socket } from '../socket.js';
import { afterThisTurn } from '../turn.js';
import { type Link, PartitionSession, type SessionOwner } from './partition-session.js';
import { writesOf } from './fork.js';
import { OpenSnapshots } from './open-snapshots.js';

/** How often the sessions learn that their connection is alive. */
const ALIVE_MS = 1000;

export class Sessions implements SessionOwner {
  count: number;
  readonly name: string;
  readonly connection: Connection;
  link: Link | undefined;
  isPaused = false;
  definitions = 0;
  readonly snapshots: OpenSnapshots = new OpenSnapshots();
  /** For each subscription, the functions that end its parts, and one that opens them anew. */
  readonly subscriptions: Map<readonly (() => void)[], () => void> = new Map();
  /** The calls that take several round trips. */
  readonly longCalls: Set<Promise<unknown>> = new Set();
  /** The session with which the client has begun.  */
  readonly #first: Session;
  readonly #settings: Settings;
  readonly #report: (error: Error) => void;
  #id = randomId();
  /** By partition. */
  #sessions: (PartitionSession | undefined)[];
  /** The sessions with calls of this turn. */
  readonly #unflushed: Session[] = [];
  #socket: Socket | undefined;
  #token: string | undefined;
  #aliveAt = 0;
  #turnTime: number | undefined;
  #closeError: MerganserError | undefined;
  noteMissing: (writes: number) => void = () => undefined;
  /** Called after `count` has grown, with the former sessions by partition. */
  onSplit: (parents: readonly (Session | undefined)[]) => void = () => undefined;

  constructor(count: number, [first, connection, urls, settings, events, report]: Client) {
    this.count = count;
    this.#sessions = Array.from({ length: count });
    this.name = first.name;
    this.#first = first;
    this.#settings = settings;
    this.#report = report;
    this.connection = new (connection.constructor as typeof Connection)(urls, this as unknown as Session, settings, {
      ...events,
      connected: (url, welcome) => {
        this.noteMissing = (missing) => events.connected(url, { ...welcome, isKnown: false }, missing);
        events.connected(url, welcome, 0);
      },
    });
  }

  get hasSnapshots(): boolean {
    return !this.snapshots.isEmpty;
  }

  get user(): Session['user'] {
    return this.#first.user;
  }

  get recheck(): number {
    return this.#settings.recheck;
  }

  of(partition: number): Session {
    let found = this.#sessions[partition];
    if (found === undefined) {
      found = this.#sessions[partition] = new PartitionSession(this, partition);
      if (this.#closeError !== undefined) found.session.close(this.#closeError);
    }
    return found.session;
  }

  newSession(events: SessionEvents): Session {
    const session = new (this.#first.constructor as typeof Session)(this.#settings, events);
    writesOf(session).declarations = writesOf(this.#first).declarations;
    return session;
  }

  /** Whether a declaration of a policy was sent by one session, and not by the router. */
  hasSent(declaration: Promise<unknown>): boolean {
    return writesOf(this.#first).declarations.has(declaration);
  }

  /** Whether the successors of a session need anything of it. */
  hasHistory(session: Session): boolean {
    return session.position.lastId > 0 || this.#settings.read === 'session';
  }

  flushSoon(session: Session): void {
    if (this.#unflushed.push(session) === 1) afterThisTurn(() => this.flush());
  }

  turnTime(): number {
    return (this.#turnTime ??= Math.floor(performance.now()));
  }

  connectionProblem(): string {
    return this.connection.lastProblem;
  }

  problem(error: Error): void {
    this.#removeEndedSubscriptions();
    this.#report(error);
  }

  /** A subscription ends with its first part, because its values would be incomplete. */
  #removeEndedSubscriptions(): void {
    for (const parts of this.subscriptions.keys()) {
      if (!parts.some(hasEnded)) continue;
      this.subscriptions.delete(parts);
      for (const end of parts) end();
    }
  }

  parts(): Session[] {
    return this.#sessions.filter((one) => one !== undefined).map(({ session }) => session);
  }

  #sum(countOf: (session: Session) => number): number {
    return this.parts().reduce((sum, session) => sum + countOf(session), 0);
  }

  // The members of `Session` that the database uses.

  get position(): Omit<Session['position'], 'highestAnswered'> {
    return {
      lastId: this.#sum(({ position }) => position.lastId),
      answeredUpTo: this.#sum(({ position }) => position.answeredUpTo),
    };
  }

  get queuedCount(): number {
    return this.#sum(({ queuedCount }) => queuedCount);
  }

  get subscriptionCount(): number {
    return this.subscriptions.size;
  }

  all(): ReturnType<Session['all']> {
    return this.parts().flatMap((session) => session.all());
  }

  /** Only for `close`, because it also ends the shares. */
  async whenIdle(): Promise<void> {
    await this.#whenAnswered();
    await Promise.allSettled(this.parts().flatMap(endShares));
    await this.#whenAnswered();
  }

  async #whenAnswered(): Promise<void> {
    do await Promise.allSettled([...this.longCalls, ...this.parts().map((session) => session.whenIdle())]);
    while (this.queuedCount > 0);
  }

  flush(): void {
    this.#turnTime = undefined;
    for (const session of this.#unflushed.splice(0)) session.flush();
    this.link?.frames.flush();
  }

  sendBye(): void {
    for (const session of this.parts()) session.sendBye();
    this.link?.frames.flush();
    if (this.link !== undefined) this.#socket?.send(encodeBye());
  }

  reset(error: MerganserError): void {
    this.#id = randomId();
    for (const session of this.parts()) session.reset(error);
  }

  close(error: MerganserError): void {
    this.#closeError = error;
    for (const session of [...this.parts(), this.#first]) session.close(error);
    this.#removeEndedSubscriptions();
  }

  // The members of `Session` that the connection uses.

  attach(socket: Socket, token?: string): void {
    this.#socket = socket;
    this.#token = token;
    const { events } = socket;
    const received = (message: Uint8Array): void => {
      if (message[0] !== FRAMES) return events.received(message);
      // An empty message tells the heartbeat that the node is alive.
      events.received(message.subarray(0, 0));
      try {
        readFrames(message, (kind, id, bytes) => this.#sessions[id % this.count]?.receive(kind, id, bytes));
      } catch {
        // The connection cannot read the message either, and so abandons the socket.
        events.received(message);
      }
    };
    socket.events = { ...events, received };
    socket.send(this.hello(token));
  }

  /** @param probe as for `Session.hello` */
  hello(token: string | undefined, probe?: string): Uint8Array {
    const hello = encodeHello({
      version: CLIENT_PROTOCOL,
      session: this.#id,
      page: pageWithCount(this.count, this.#id),
      acked: 0,
      isResumed: false,
      probe,
      token,
    });
    const message = new Uint8Array(1 + hello.length);
    message[0] = CLIENT_HELLO;
    message.set(hello, 1);
    return message;
  }

  welcome(welcome: Welcome): void {
    const socket = this.#socket;
    if (socket === undefined || this.link !== undefined) return;
    this.link = { frames: new FrameWriter((message) => socket.send(message), afterThisTurn), token: this.#token };
    for (const session of this.#sessions) session?.open();
    this.connection.welcomed(welcome, 0);
  }

  detach(): void {
    this.#socket = this.link = undefined;
    this.isPaused = false;
    for (const session of this.#sessions) session?.detach();
  }

  closingError(code: string, message: string): void {
    const isPlain = code === 'MALFORMED_MESSAGE' && message.includes(`kind ${CLIENT_HELLO}`);
    const count = isPlain ? 1 : partitionsIn({ name: code, message });
    const isSplit = count > 0 && Math.max(count, this.count) % Math.min(count, this.count) === 0;
    if (!isSplit) return this.#first.closingError(code, message);
    if (count > this.count) this.#split(count);
    // Sessions cannot be joined again, so the client looks for a node that is split.
    this.#first.closingError('NOT_READY', `the cluster is being split into ${this.count} partitions`);
  }

  #split(count: number): void {
    this.detach();
    const parents = this.#sessions.map((one) => one?.session);
    this.count = count;
    this.#sessions = Array.from({ length: count });
    this.onSplit(parents);
  }

  noteReceived(): void {
    if (Math.abs(Date.now() - this.#aliveAt) < ALIVE_MS) return;
    this.#aliveAt = Date.now();
    for (const session of this.parts()) session.noteReceived();
  }

  ping(): void {
    if (this.link !== undefined) this.#socket?.send(Uint8Array.of(FRAMES));
  }

  /** As `Session.prepareMove`, with one token for all partitions. */
  async prepareMove(shouldPause: boolean): Promise<string | undefined> {
    if (this.link === undefined || this.hasSnapshots || this.#sessions.some((one) => one?.isPaused)) return undefined;
    this.isPaused = shouldPause;
    const tokens = await Promise.all(this.#sessions.map(async (one) => one?.session.prepareMove(shouldPause) ?? null));
    if (tokens.includes(undefined)) return undefined;
    return joinTokens(tokens.flatMap((token, partition) => (token ? [[partition, token] as const] : [])));
  }

  takeAwaitedRegions(): number {
    return Math.max(0, ...this.#sessions.map((one) => one?.session.takeAwaitedRegions() ?? 0));
  }

  unpause(): void {
    if (!this.isPaused) return;
    this.isPaused = false;
    for (const one of this.#sessions) {
      one?.session.unpause();
      one?.open();
    }
  }

  unreachable(regions: readonly string[]): void {
    this.#first.unreachable(regions);
  }

  tokenExpires(ms: number): void {
    this.#first.tokenExpires(ms);
  }

  /** The node passes the token on to the open channels. Later channels begin with it. */
  renew(token: string): void {
    if (this.link === undefined) return;
    this.link.frames.flush();
    this.link.token = token;
    this.#socket?.send(encodeRenewal(token));
  }

  features(level: number): void {
    checkFeatureLevel(level);
  }

  pong(): void {}

  ready(): void {}
}

/** A copy that stops or moves drops a BYE, but writes are answered, or else repeated at the next copy. */
function endShares(session: Session): Promise<void>[] {
  return writesOf(session)
    .shareRecord.all()
    .map(([target, { code, name }]) => {
      const end = code === Op.presence.join ? operationOf(Op.presence.leave, [name]) : operationOf(Op.gauge.set, [0]);
      return session.write(target, end, { durable: 0 });
    });
}

/** The parts of a database that a node with partitions has refused. */
export type Client = readonly [
  session: Session,
  connection: Connection,
  urls: readonly string[],
  settings: Settings,
  events: ConnectionEvents,
  report: (error: Error) => void,
];

/** @param end a result of `Session.subscribe` */
export function hasEnded(end: () => void): boolean {
  return (end as { hasEnded?(): boolean | undefined }).hasEnded?.() === true;
}
