/**
 * Joins the pages of changes that the streams of all partitions deliver. Each partition has at most one page that is not
 * sent yet, so a slow client queues nothing, and no joined page has a key twice.
 */
import { assert } from '../../../base/assert.js';
import type { ChangePage } from '../../../protocol/changes.js';
import { mergeChangePages } from '../../../protocol/partitions/compound-cursor.js';

export class PartPages {
  /** By partition: its last page, without the changes once they are taken. */
  readonly #pages: (ChangePage | undefined)[];
  /** The partitions with a new page, and the functions that let them continue. */
  readonly #waiting = new Map<number, () => void>();
  #onComplete: (() => void) | undefined;

  constructor(count: number) {
    this.#pages = Array.from({ length: count });
  }

  /** Resolves once the page is taken. */
  add(partition: number, page: ChangePage): Promise<void> {
    assert(!this.#waiting.has(partition), 'a partition waits until its page is taken');
    this.#pages[partition] = page;
    const taken = new Promise<void>((resolve) => this.#waiting.set(partition, resolve));
    if (this.#canTake) this.#onComplete?.();
    return taken;
  }

  /** Resolves once there is a new page, and each partition has a cursor. */
  async whenNew(): Promise<void> {
    if (!this.#canTake) await new Promise<void>((resolve) => (this.#onComplete = resolve));
  }

  take(): ChangePage {
    const pages = this.#pages as ChangePage[];
    const joined = mergeChangePages(pages);
    for (const partition of this.#waiting.keys())
      pages[partition] = { ...(pages[partition] as ChangePage), changes: [], reset: false };
    this.release();
    return joined;
  }

  release(): void {
    for (const proceed of this.#waiting.values()) proceed();
    this.#waiting.clear();
  }

  get #canTake(): boolean {
    return this.#waiting.size > 0 && !this.#pages.includes(undefined);
  }
}
