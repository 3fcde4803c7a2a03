/**
 * Keeps the session of one partition on a channel (protocol/partitions/frames.ts), as ../connection.ts keeps a session
 * on a WebSocket. When the partition moves or its node fails, the channel ends, and the session resumes on a new one.
 */
import { clearTimeout, setTimeout } from '../real-time.js';
import type { MerganserError } from '../../base/error.js';
import { readNodeMessage, type Welcome } from '../../protocol/answer.js';
import {
  CLOSE,
  CREDIT,
  CREDIT_BYTES,
  DATA,
  encodeOpening,
  type FrameWriter,
  NEARER,
  OPEN,
  type Opening,
  PROBE,
} from '../../protocol/partitions/frames.js';
import type { Channel } from '../outbox.js';
import type { Session, SessionEvents } from '../session.js';
import { ChannelTargets, type DefinitionCount } from './channel-targets.js';
import { NearerCopy } from './nearer-copy.js';
import { backoff } from '../../base/backoff.js';
import { strictText } from '../../base/text.js';

/** The connection that all channels share, after its welcome. */
export interface Link {
  readonly frames: FrameWriter;
  token: string | undefined;
}

export interface SessionOwner extends DefinitionCount {
  readonly count: number;
  readonly link: Link | undefined;
  /** Whether the client prepares a move to another node. No channel opens meanwhile, because no token would cover it. */
  readonly isPaused: boolean;
  readonly hasSnapshots: boolean;
  readonly recheck: number;
  newSession(events: SessionEvents): Session;
  flushSoon(session: Session): void;
  turnTime(): number;
  problem(error: Error): void;
  /** A copy lacks writes that an earlier one has answered. */
  noteMissing(writes: number): void;
  closingError(code: string, message: string): void;
  connectionProblem(): string;
}

const MAX_PAUSE_MS = 500;
/** After refused moves, the first search for a nearer copy waits up to this many times as long. */
const MAX_RECHECK_FACTOR = 40;

class FrameChannel implements Channel {
  buffered = 0;
  readonly targets: ChannelTargets;
  readonly #frames: FrameWriter;
  readonly #id: number;
  /** Undefined after the first message, which is the HELLO. */
  #opening: Omit<Opening, 'hello'> | undefined;

  constructor(frames: FrameWriter, id: number, opening: Omit<Opening, 'hello'>, targets: ChannelTargets) {
    this.#frames = frames;
    this.#id = id;
    this.#opening = opening;
    this.targets = targets;
  }

  send(bytes: Uint8Array): void {
    if (this.#opening === undefined) return this.sendCopy(bytes, bytes.length);
    this.#frames.add(OPEN, this.#id, encodeOpening({ ...this.#opening, hello: bytes }));
    this.#opening = undefined;
  }

  sendCopy(buffer: Uint8Array, length: number): void {
    this.buffered += length;
    this.#frames.add(DATA, this.#id, buffer, length);
  }
}

export class PartitionSession implements SessionEvents {
  readonly session: Session;
  readonly #owner: SessionOwner;
  /** The number of the current or the next channel. */
  #id: number;
  #channel: FrameChannel | undefined;
  #fragments: Uint8Array[] = [];
  #lastNode = '';
  /** The node that the session has left for a nearer one, until that one has accepted it. */
  #nodeBeforeMove: string | undefined;
  #refusedMoves = 0;
  #attempt = 0;
  #problem = '';
  #timer: ReturnType<typeof setTimeout> | undefined;
  #nearer: NearerCopy | undefined;

  constructor(owner: SessionOwner, partition: number) {
    this.#owner = owner;
    this.#id = partition;
    this.session = owner.newSession(this);
    this.open();
  }

  welcomed({ node }: Welcome, missing: number): void {
    // From now on, the owner reports the messages of all channels.
    this.session.noteReceived();
    if (this.#nodeBeforeMove !== undefined) this.#refusedMoves = 0;
    this.#nodeBeforeMove = undefined;
    this.#lastNode = node;
    this.#attempt = 0;
    this.#problem = '';
    if (missing > 0) this.#owner.noteMissing(missing);
  }

  closingError({ code, message }: MerganserError): void {
    this.#problem = `${code}: ${message}`;
    // During a move, no error is fatal, because the session can return to its former copy.
    if (this.#nodeBeforeMove !== undefined) return;
    // The copy has handed over its writes, so a return to it would only waste two attempts.
    if (code === 'SHUTTING_DOWN') this.#lastNode = '';
    // The first can be caused by a late HELLO of this client. The second ends the connection too, if it lasts.
    if (code !== 'SESSION_TAKEN' && code !== 'NOT_AUTHENTICATED') this.#owner.closingError(code, message);
  }

  problem(error: Error): void {
    this.#owner.problem(error);
  }

  flushSoon(): void {
    this.#owner.flushSoon(this.session);
  }

  turnTime(): number {
    return this.#owner.turnTime();
  }

  /** The next CREDIT causes a flush. */
  flushWhenRoom(): void {}

  connectionProblem(): string {
    if (this.#owner.link === undefined) return this.#owner.connectionProblem();
    return this.#problem || `partition ${this.#id % this.#owner.count} does not answer`;
  }

  /** Whether the session prepares a move to a nearer copy. */
  get isPaused(): boolean {
    return this.#nearer?.isPaused === true;
  }

  /** Opens a channel, if there is a connection and no channel. */
  open(): void {
    const { link, count, isPaused } = this.#owner;
    if (link === undefined || isPaused || this.#channel !== undefined) return;
    clearTimeout(this.#timer);
    const opening = {
      count,
      lastNode: this.#attempt < 2 ? this.#lastNode : '',
      attempt: Math.max(0, this.#attempt - 1),
    };
    this.#channel = new FrameChannel(link.frames, this.#id, opening, new ChannelTargets(this.#owner));
    this.session.attach(this.#channel, link.token);
  }

  detach(): void {
    clearTimeout(this.#timer);
    this.#nearer?.stop();
    this.#nearer = undefined;
    this.#id += this.#owner.count;
    this.#channel = undefined;
    this.#fragments = [];
    this.session.detach();
  }

  receive(kind: number, id: number, bytes: Uint8Array): void {
    if (id !== this.#id || this.#channel === undefined) return;
    if (kind === DATA) {
      readNodeMessage(bytes, this.session, this.#fragments);
    } else if (kind === CREDIT) {
      this.#channel.buffered -= CREDIT_BYTES;
      this.session.flush();
    } else if (kind === CLOSE) {
      if (bytes.length > 0) this.#problem = strictText(bytes);
      if (this.#nodeBeforeMove !== undefined) this.#refusedMoves++;
      this.#lastNode = this.#nodeBeforeMove ?? this.#lastNode;
      this.#nodeBeforeMove = undefined;
      this.detach();
      this.#timer = setTimeout(() => this.open(), backoff(this.#attempt++, 1, MAX_PAUSE_MS));
    } else if (kind === NEARER) this.#seekNearer();
    else if (kind === PROBE) this.#nearer?.receiveAnswer(strictText(bytes));
  }

  #seekNearer(): void {
    const owner = this.#owner;
    this.#nearer ??= new NearerCopy(this.session, owner.recheck * backoff(this.#refusedMoves, 1, MAX_RECHECK_FACTOR), {
      mayMove: () => !owner.isPaused && !owner.hasSnapshots,
      sendProbe: (token) => owner.link?.frames.add(PROBE, this.#id, token),
      moveTo: (node) => {
        owner.link?.frames.add(CLOSE, this.#id);
        this.detach();
        [this.#nodeBeforeMove, this.#lastNode] = [this.#lastNode, node];
        this.open();
      },
    });
    this.#nearer.start();
  }
}
