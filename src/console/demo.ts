/**
 * Connects the page to the demo, if one is running: the state of all regions, and the links that can be cut.
 *
 * The demo writes the port of its HTTP interface into a replicated register. Pages of all nodes find it there, so nodes
 * need no support for the demo.
 */
import { CONTROL_KEY, type DemoState, type LinkState } from '../cli/demo/demo-state.js';
import type { Database } from '../client/index.js';
import { fetchJson, follow } from './status.js';

/** The interval at which the state of the demo is polled. */
const POLL_MS = 500;

export class Demo {
  readonly #onState: (state: DemoState | undefined) => void;
  #port: number | undefined;

  /** @param onState receives each new state, and undefined if the demo does not answer */
  constructor(db: Database, onState: (state: DemoState | undefined) => void) {
    this.#onState = onState;
    db.register<{ port?: unknown }>(CONTROL_KEY).subscribe((control) => this.#usePort(control?.port));
  }

  /** Cuts a link, or heals it if it is cut. */
  async toggle(link: LinkState): Promise<void> {
    await this.#request(`links/${link.name}/${link.cut ? 'heal' : 'cut'}`);
  }

  /** Cuts the regions in two, lets both halves write, and heals the cut. */
  async play(): Promise<void> {
    await this.#request('play');
  }

  /** Writes a burst of increments in every region. */
  async burst(): Promise<void> {
    await this.#request('burst');
  }

  async kill(region: string): Promise<void> {
    await this.#request(`regions/${region}/kill`);
  }

  /**
   * Stores the port from the register, and starts polling on the first call. Clients can write anything to the
   * register, so only an integer is accepted, and the host is always 127.0.0.1.
   */
  #usePort(port: unknown): void {
    if (!Number.isInteger(port)) return;
    const isFirst = this.#port === undefined;
    this.#port = port as number;
    // `follow` polls the URL. It evaluates the URL for each request, so a changed port needs no second poller.
    if (isFirst) follow(POLL_MS, () => this.#url('state'), { show: this.#onState });
  }

  /** Sends a command to the demo, and passes the state in the response to `#onState`. */
  async #request(path: string): Promise<void> {
    const state = await fetchJson<DemoState>(this.#url(path), 'POST');
    if (state !== undefined) this.#onState(state);
  }

  #url(path: string): string {
    return `http://127.0.0.1:${this.#port}/${path}`;
  }
}
