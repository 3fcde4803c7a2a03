/**
 * Moves a client whose node reaches too few regions to confirm its `durable` writes. It moves only to a node that has
 * just heard from enough regions, so it stays where it is if two regions are separated from each other.
 *
 * Unlike the move to a nearer node, this is a failover: the new node lacks the latest writes, and the session sends the
 * unconfirmed ones again.
 */
import type { MerganserError } from '../base/error.js';
import { readGreeting } from '../protocol/answer.js';
import { probeOfRegions } from '../protocol/request.js';
import type { Settings } from './connect-options.js';
import { Dial } from './dial.js';
import type { MovingConnection } from './nearer-node.js';
import type { Session } from './session.js';
import type { Socket } from './socket.js';

/** The pause between two searches doubles, because many clients may wait for the same regions. */
const FIRST_PAUSE_MS = 500;
const MAX_PAUSE_MS = 16_000;
const PROBE_TIMEOUT_MS = 3000;

export class ConfirmingNode {
  readonly #urls: readonly string[];
  readonly #settings: Settings;
  readonly #session: Session;
  readonly #connection: MovingConnection;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #endProbe: (() => void) | undefined;
  /** Counts the calls of `stop`, each of which ends the search. */
  #run = 0;

  constructor(urls: readonly string[], settings: Settings, session: Session, connection: MovingConnection) {
    this.#urls = urls;
    this.#settings = settings;
    this.#session = session;
    this.#connection = connection;
  }

  /** Call it when the node cannot reach some regions. @param current its URL */
  start(current: string): void {
    this.stop();
    if (this.#urls.length > 1) this.#schedule(current, FIRST_PAUSE_MS, 0);
  }

  stop(): void {
    this.#run++;
    clearTimeout(this.#timer);
    this.#endProbe?.();
  }

  /** @param confirmed the number of regions that the current node is known to reach */
  #schedule(current: string, pause: number, confirmed: number): void {
    this.#timer = setTimeout(() => void this.#search(current, pause, confirmed), pause * (0.5 + Math.random()));
  }

  async #search(current: string, pause: number, confirmed: number): Promise<void> {
    const [run, regions] = [this.#run, this.#session.takeAwaitedRegions()];
    if (regions <= confirmed) return this.#schedule(current, FIRST_PAUSE_MS, confirmed);
    for (const url of new Set([current, ...this.#urls])) {
      const outcome = await this.#probe(url, regions);
      const socket = typeof outcome === 'string' ? undefined : outcome;
      if (run !== this.#run || url === current) socket?.close();
      if (run !== this.#run) return;
      if (socket !== undefined && url === current) return this.#schedule(current, FIRST_PAUSE_MS, regions);
      if (socket !== undefined) return this.#connection.moveTo(url, socket);
      // Only a node that lacks the regions is a reason to move.
      if (url === current && outcome !== 'TOO_FEW_REGIONS') break;
    }
    this.#schedule(current, Math.min(2 * pause, MAX_PAUSE_MS), confirmed);
  }

  /** Resolves with a socket to a node that accepts the client and reaches the regions, or else with the reason. */
  #probe(url: string, regions: number): Promise<Socket | MerganserError['code']> {
    return new Promise((resolve) => {
      let opened: Socket | undefined;
      const end = (outcome: Socket | MerganserError['code']): void => {
        clearTimeout(timer);
        dial.stop();
        opened?.ignore();
        if (outcome !== opened) opened?.abandon();
        this.#endProbe = opened = undefined;
        resolve(outcome);
      };
      const fail = (this.#endProbe = (): void => end('CONNECT_FAILED'));
      const timer = setTimeout(fail, PROBE_TIMEOUT_MS);
      const ask = (socket: Socket, token: string | undefined): void => {
        if (opened === socket) socket.send(this.#session.hello(token, probeOfRegions(regions)));
      };
      const found = (_: string, socket: Socket): void => {
        opened = socket;
        socket.events = { received: (bytes) => end(readGreeting(bytes)?.code ?? socket), closed: fail };
        this.#connection.token().then(
          (token) => ask(socket, token),
          () => opened === socket && fail(),
        );
      };
      const dial = new Dial([url], this.#settings, undefined, { found, failed: fail });
    });
  }
}
