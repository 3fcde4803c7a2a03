/** Tells whether a client may have a snapshot. Its parts end if their sessions leave their copies. */
import { MAX_SNAPSHOT_MS } from '../../base/limits.js';

export class OpenSnapshots {
  /** The time of each call, by the id of its snapshot, or by its promise until that settles. */
  readonly #takenAt = new Map<unknown, number>();

  get isEmpty(): boolean {
    this.#forgetOld();
    return this.#takenAt.size === 0;
  }

  add(taken: Promise<unknown>): void {
    this.#forgetOld();
    const now = performance.now();
    this.#takenAt.set(taken, now);
    void taken
      .then(
        (snapshot) => this.#takenAt.set((snapshot as { id: string }).id, now),
        () => undefined,
      )
      .then(() => this.#takenAt.delete(taken));
  }

  delete(id: unknown): void {
    this.#takenAt.delete(id);
  }

  #forgetOld(): void {
    for (const [key, at] of this.#takenAt) if (performance.now() - at > MAX_SNAPSHOT_MS) this.#takenAt.delete(key);
  }
}
