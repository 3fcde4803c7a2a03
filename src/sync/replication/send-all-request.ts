/**
 * Tracks a temporary request to one peer: "send me the changes of all nodes". Normally a peer omits the changes that
 * this node receives from other peers. But its frames (batches of changes) can depend on the omitted changes, and must
 * wait until those have arrived. If they do not arrive, this request unblocks the frames. This class only keeps the
 * time; source-selection.ts calls it, and acts on `peer`.
 *
 * One peer at a time is enough, because the frames of all peers wait for the same changes. That peer sends the changes
 * of all nodes, not only the missing ones, because nodes may wait for each other in a circle.
 *
 * Example with a `lateAfterMs` of 1 s: the frames of `us` wait, so `us` sends everything for 1 s. If frames wait again
 * soon after, the next periods last 2, 4 and at most 8 s.
 */

// These times are multiples of `lateAfterMs`, the time after which an unacknowledged change counts as late.

const FIRST_PERIOD = 1;
const LONGEST_PERIOD = 8;
/** How long a peer sends everything before another peer can replace it. */
const SHORTEST_PERIOD = 0.5;

interface Period {
  readonly peer: string;
  readonly startedAt: number;
  readonly ms: number;
}

export class SendAllRequest {
  #current: Period | undefined;
  /** The most recent period, even if it is over. */
  #last: Period | undefined;

  /** The name of the peer that sends everything; undefined if there is none. */
  get peer(): string | undefined {
    return this.#current?.peer;
  }

  /**
   * Begins a period in which `peer` sends everything, and returns true. Returns false instead if `peer` already sends
   * everything, or if the period of another peer has only just begun.
   */
  begin(peer: string, now: number, lateAfterMs: number): boolean {
    const current = this.#current;
    if (current?.peer === peer) return false;
    if (current !== undefined && now - current.startedAt < SHORTEST_PERIOD * lateAfterMs) return false;
    this.#current = { peer, startedAt: now, ms: this.#nextLength(now, lateAfterMs) };
    this.#last = this.#current;
    return true;
  }

  /** Ends the current period if its time is over. */
  expire(now: number): void {
    if (this.#current !== undefined && now - this.#current.startedAt >= this.#current.ms) this.end();
  }

  /** Ends the current period at once. Also called when a link to a peer opens or closes. */
  end(): void {
    this.#current = undefined;
  }

  /** The length of the next period in milliseconds. It doubles if the last period ended only recently. */
  #nextLength(now: number, lateAfterMs: number): number {
    const last = this.#last;
    const longestMs = LONGEST_PERIOD * lateAfterMs;
    const isSoonAfterLast = last !== undefined && now - last.startedAt - last.ms < longestMs;
    return isSoonAfterLast ? Math.min(2 * last.ms, longestMs) : FIRST_PERIOD * lateAfterMs;
  }
}
