/**
 * Keeps the session of one partition on a channel (protocol/partitions/frames.ts), as ../connection.ts keeps a session
 * on a WebSocket. When the partition moves or its node fails, the channel ends, and the session resumes on a new one.
 */
import { readNodeMessage } from '../../protocol/answer.js';
import {
  CLOSE,
  CREDIT,
  CREDIT_BYTES,
  DATA,
  encodeOpening,
  type FrameWriter,
  OPEN,
} from '../../protocol/partitions/frames.js';
import type { Session, SessionEvents } from '../session.js';
import { ChannelTargets, type DefinitionCount } from './channel-targets.js';
import { backoff } from '../../base/backoff.js';

/** The connection that all channels share, after its welcome. */
export interface Link {
  readonly frames: FrameWriter;
  readonly token: string | undefined;
}

export interface SessionOwner extends DefinitionCount {
  readonly count: number;
  readonly link: Link | undefined;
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

export class PartitionSession {
  readonly session: Session;
  readonly #owner: SessionOwner;
  /** The number of the current or the next channel. */
  #id: number;
  #channel: { buffered: number; send(bytes: Uint8Array): void } | undefined;
  #fragments: Uint8Array[] = [];
  #lastNode = '';
  #attempt = 0;
  #problem = '';
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(owner: SessionOwner, partition: number) {
    this.#owner = owner;
    this.#id = partition;
    this.session = owner.newSession({
      welcomed: ({ node }, missing) => {
        // From now on, the owner reports the messages of all channels.
        this.session.noteReceived();
        this.#lastNode = node;
        this.#attempt = 0;
        this.#problem = '';
        if (missing > 0) owner.noteMissing(missing);
      },
      closingError: (error) => {
        this.#problem = `${error.code}: ${error.message}`;
        // The copy has handed over its writes, so a return to it would only waste two attempts.
        if (error.code === 'SHUTTING_DOWN') this.#lastNode = '';
        // The first can be caused by a late HELLO of this client. The second ends the connection too, if it lasts.
        if (error.code !== 'SESSION_TAKEN' && error.code !== 'NOT_AUTHENTICATED')
          owner.closingError(error.code, error.message);
      },
      problem: (error) => owner.problem(error),
      flushSoon: () => owner.flushSoon(this.session),
      turnTime: () => owner.turnTime(),
      // The next CREDIT causes a flush.
      flushWhenRoom: () => undefined,
      connectionProblem: () =>
        owner.link === undefined
          ? owner.connectionProblem()
          : this.#problem || `partition ${partition} does not answer`,
    });
    this.open();
  }

  /** Opens a channel, if there is a connection. */
  open(): void {
    const { link, count } = this.#owner;
    if (link === undefined) return;
    const id = this.#id;
    const opening = {
      count,
      lastNode: this.#attempt < 2 ? this.#lastNode : '',
      attempt: Math.max(0, this.#attempt - 1),
    };
    const channel = {
      buffered: 0,
      targets: new ChannelTargets(this.#owner),
      send: (hello: Uint8Array) => link.frames.add(OPEN, id, encodeOpening({ ...opening, hello })),
    };
    this.#channel = channel;
    this.session.attach(channel, link.token);
    channel.send = (bytes): void => {
      channel.buffered += bytes.length;
      link.frames.add(DATA, id, bytes);
    };
  }

  detach(): void {
    clearTimeout(this.#timer);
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
      if (bytes.length > 0) this.#problem = new TextDecoder().decode(bytes);
      this.detach();
      this.#timer = setTimeout(() => this.open(), backoff(this.#attempt++, 1, MAX_PAUSE_MS));
    }
  }
}
