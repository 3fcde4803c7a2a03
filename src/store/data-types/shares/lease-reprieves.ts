/**
 * Gives the holders of leases time to renew after a node's absence, in which they may have waited for it (leases.ts).
 *
 * A lapsed grant stays hidden meanwhile, so the calls of a dead switch never show again. A reprieve only keeps its
 * members, and lets the next renewal at the node that was absent continue it. That renewal uses the reprieve up.
 */

const REPRIEVE_MS = 30_000;
/** A longer gap in the steps of this node, or in the progress of another one, is an absence. */
const ABSENCE_MS = 2500;

interface Reprieve {
  /** The end of the grant when the reprieve began. */
  readonly end: number;
  /** By the monotonic clock. */
  readonly until: number;
  /** Whether it was this node that was absent. */
  readonly isOwn: boolean;
}

export class LeaseReprieves {
  /** The end of each grant, by the wall clock. */
  readonly #ends: ReadonlyMap<string, number>;
  readonly #reprieves = new Map<string, Reprieve>();
  #now = 0;
  /** When this node last ran, by both clocks; undefined until it serves. */
  #ranAt: { readonly now: number; readonly wall: number } | undefined;
  /** The latest time up to which the renewals of all nodes had arrived, and when it was last asked for. */
  #settled: { readonly now: number; readonly time: number } | undefined;

  constructor(ends: ReadonlyMap<string, number>) {
    this.#ends = ends;
  }

  /** Call it in each step, and before a renewal, which can be the first thing that a suspended process does. */
  noteRunning(now: number, wall: number, isServing: boolean): void {
    this.#now = now;
    const before = this.#ranAt;
    if (before === undefined && !isServing) return;
    if (before === undefined) this.#begin(Number.NEGATIVE_INFINITY, /* isOwn */ true);
    else if (now - before.now > ABSENCE_MS) this.#begin(before.wall, /* isOwn */ true);
    this.#ranAt = { now, wall };
  }

  /** A node that returns lets that time leap, before its holders have renewed. */
  noteSettled(time: number): void {
    const before = this.#settled;
    if (before !== undefined && time - before.time > this.#now - before.now + ABSENCE_MS)
      this.#begin(before.time, /* isOwn */ false);
    this.#settled = { now: this.#now, time: Math.max(time, before?.time ?? time) };
  }

  /** Drops the reprieves that are over. */
  expire(): void {
    for (const grant of this.#reprieves.keys()) if (!this.keeps(grant)) this.#reprieves.delete(grant);
    if (this.#ends.size === 0) this.#settled = undefined;
  }

  keeps(grant: string): boolean {
    const reprieve = this.#reprieves.get(grant);
    return reprieve !== undefined && this.#now < reprieve.until && reprieve.end === this.#ends.get(grant);
  }

  mayContinue(grant: string): boolean {
    return this.keeps(grant) && this.#reprieves.get(grant)?.isOwn === true;
  }

  /** @param since the grants that had lapsed by then get none */
  #begin(since: number, isOwn: boolean): void {
    for (const [grant, end] of this.#ends) {
      const wasOwn = this.mayContinue(grant);
      if (end > since || wasOwn)
        this.#reprieves.set(grant, { end, until: this.#now + REPRIEVE_MS, isOwn: isOwn || wasOwn });
    }
  }
}
