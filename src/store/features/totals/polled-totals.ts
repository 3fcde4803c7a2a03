/** Recognises the totals that clients read again and again, for which a view is cheaper than a scan each time. */

/** How long a view outlives its last reader, and so the longest interval that counts as polling. */
export const LINGER_MS = 330_000;
const MAX_REMEMBERED = 256;
/** After a view has failed, as for lack of memory, the total is scanned for this long. */
const PAUSE_MS = 3_600_000;

export class PolledTotals {
  readonly #scans = new Map<string, { at: number; failedAt: number }>();

  isPolled(id: string, now: number): boolean {
    const scan = this.#scans.get(id);
    return scan !== undefined && Math.abs(now - scan.at) < LINGER_MS && Math.abs(now - scan.failedAt) >= PAUSE_MS;
  }

  noteScan(id: string, now: number, hasViewFailed: boolean): void {
    const failedAt = hasViewFailed ? now : (this.#scans.get(id)?.failedAt ?? Number.NEGATIVE_INFINITY);
    this.#scans.delete(id);
    this.#scans.set(id, { at: now, failedAt });
    if (this.#scans.size > MAX_REMEMBERED) this.#scans.delete(this.#scans.keys().next().value as string);
  }
}
