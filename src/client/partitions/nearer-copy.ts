/**
 * Moves the session of one partition to a nearer copy, as ../nearer-node.ts moves a client to a nearer node. The node
 * knows where the copies are, so it announces a nearer one, and probes it for the client (protocol/partitions/frames.ts).
 */
import { utf8 } from '../../base/text.js';
import { isReadyForMove, SearchTimer } from '../nearer-node.js';
import type { Session } from '../session.js';

export interface MovingChannel {
  /** False while the whole client moves, or has a snapshot, which would end. */
  mayMove(): boolean;
  sendProbe(token: Uint8Array): void;
  /** Ends the channel, and opens one to the copy at this node. */
  moveTo(node: string): void;
}

/** Lasts as long as its channel. */
export class NearerCopy {
  isPaused = false;
  readonly #session: Session;
  readonly #channel: MovingChannel;
  readonly #timer: SearchTimer;
  /** Set until the node has answered the last probe, even if the client no longer waits for that. */
  #onAnswer: ((node: string) => void) | undefined;
  #isSearching = false;
  #isStopped = false;

  constructor(session: Session, recheck: number, channel: MovingChannel) {
    this.#session = session;
    this.#channel = channel;
    this.#timer = new SearchTimer(recheck, () => void this.#search());
  }

  /** The node has announced a nearer copy. */
  start(): void {
    this.#timer.reset();
    if (!this.#isSearching) this.#timer.schedule();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer.stop();
  }

  /** @param node empty if no nearer copy has the writes */
  receiveAnswer(node: string): void {
    this.#onAnswer?.(node);
    this.#onAnswer = undefined;
  }

  async #search(): Promise<void> {
    this.#isSearching = true;
    let node = '';
    const isReady = await isReadyForMove(
      async (pausesSession) => (node = await this.#probe(pausesSession)),
      () => !this.#isStopped,
    );
    this.#isSearching = false;
    if (this.#isStopped) return;
    if (isReady) return this.#channel.moveTo(node);
    if (this.isPaused) this.#session.unpause();
    this.isPaused = false;
    this.#timer.schedule();
  }

  /** Resolves with the node of a nearer copy that has all that the session has seen. May never settle. */
  async #probe(pausesSession: boolean): Promise<string> {
    if (!this.#channel.mayMove()) return Promise.reject();
    this.isPaused = pausesSession;
    const token = await this.#session.prepareMove(pausesSession);
    if (token === undefined || this.#isStopped || this.#onAnswer !== undefined) return Promise.reject();
    return new Promise((resolve, reject) => {
      this.#onAnswer = (node) => (node === '' ? reject() : resolve(node));
      this.#channel.sendProbe(utf8(token));
    });
  }
}
