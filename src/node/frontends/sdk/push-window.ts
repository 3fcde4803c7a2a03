/**
 * Flow control of the pushes to one client. Buffers of kernels, proxies and browsers hide a slow receiver, and would
 * fill with old values. So the node asks for a *receipt* after a few pushes, and sends no changes until it arrives. The
 * client sends it once its listeners have run, so the wait covers a slow link, tab and listener alike.
 */
import { performance } from '../../runtime/real-time.js';

/**
 * Each receipt that comes this quickly doubles the pushes that may be on their way, because a receipt costs both sides
 * more than a push. After a later one, the client gets one push at a time.
 */
const QUICK_MS = 100;
const MAX_PUSHES = 16;
const MAX_BYTES = 16 << 10;

export class PushWindow {
  #pushes = 1;
  #pushesLeft = 1;
  #bytesLeft = 0;
  /** When the awaited receipt was asked for. */
  #closedAt: number | undefined;

  get isOpen(): boolean {
    return this.#closedAt === undefined;
  }

  /** Counts a push. Returns whether it must ask for a receipt. */
  count(bytes: number): boolean {
    this.#bytesLeft -= bytes;
    if (!this.isOpen || (--this.#pushesLeft > 0 && this.#bytesLeft > 0)) return false;
    this.#closedAt = performance.now();
    return true;
  }

  receipt(): void {
    if (this.#closedAt === undefined) return;
    const isQuick = performance.now() - this.#closedAt < QUICK_MS;
    this.#pushesLeft = this.#pushes = isQuick ? Math.min(2 * this.#pushes, MAX_PUSHES) : 1;
    this.#bytesLeft = MAX_BYTES;
    this.#closedAt = undefined;
  }
}
