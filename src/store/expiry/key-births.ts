/**
 * Records when the cells of keys and fields were created here, as the number of a *period*. A new period begins when a member
 * stops receiving writes, so that member knows no key of this or a later period (sync/replication/exposures.ts).
 *
 * The dots of a key cannot tell its age, because each write replaces the previous dot of its actor.
 *
 * Cost: 4 bytes per cell while a member is away, and nothing otherwise.
 */
const SEGMENT_BITS = 10;
const SEGMENT_CELLS = 1 << SEGMENT_BITS;

export class KeyBirths {
  /** 0 while nothing is recorded. */
  #period = 0;
  readonly #segments = new Map<number, Uint32Array>();

  get bytes(): number {
    return this.#segments.size * SEGMENT_CELLS * Uint32Array.BYTES_PER_ELEMENT;
  }

  /** Returns the number of the new period. */
  beginPeriod(): number {
    return ++this.#period;
  }

  /** Stops recording, and invalidates all numbers of periods. */
  clear(): void {
    if (this.#period === 0) return;
    this.#period = 0;
    this.#segments.clear();
  }

  /** Must be called with each new cell. */
  note(cell: number): void {
    if (this.#period === 0) return;
    let segment = this.#segments.get(cell >>> SEGMENT_BITS);
    if (segment === undefined) {
      segment = new Uint32Array(SEGMENT_CELLS);
      this.#segments.set(cell >>> SEGMENT_BITS, segment);
    }
    segment[cell % SEGMENT_CELLS] = this.#period;
  }

  periodOf(cell: number): number {
    return this.#segments.get(cell >>> SEGMENT_BITS)?.[cell % SEGMENT_CELLS] ?? 0;
  }
}
