/**
 * The state that one part of the protocol keeps for each link. A state is created on first use, and disappears with its
 * link. Example: the heartbeats keep the time of the last message here, which no other part needs to know.
 */
import type { Link } from './link.js';

export class PerLink<State extends object> {
  readonly #states = new WeakMap<Link, State>();
  readonly #create: (link: Link) => State;

  constructor(create: (link: Link) => State) {
    this.#create = create;
  }

  of(link: Link): State {
    let state = this.#states.get(link);
    if (state === undefined) {
      state = this.#create(link);
      this.#states.set(link, state);
    }
    return state;
  }
}
