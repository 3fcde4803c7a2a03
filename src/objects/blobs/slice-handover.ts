/**
 * Copies the slices (pieces of objects) of a node that is about to end to other nodes. The other nodes usually have
 * most slices already. So for each batch, this node first sends only the names, with the request to keep these slices,
 * that is, never to evict them. It then sends the bytes of the slices that no node has confirmed.
 *
 * Cost: a repeated handover sends no bytes twice, but takes at least one round trip per NAMES_AT_ONCE slices.
 */
import type { Cluster, Copies, OtherNode } from './copies.js';
import { type Blob, seal } from '../slices/slice.js';
import type { Slices } from '../slices/slices.js';
import { Turn } from '../../system/turn.js';
import { within } from '../../system/within.js';

/** The number of slices that are sent at the same time. */
const SENT_AT_ONCE = 8;
/** The most names in one request. */
export const NAMES_AT_ONCE = 2000;

/** A slice on this node: the blob (the bytes of an object) to which it belongs, and the name of the slice. */
export type OwnSlice = readonly [blob: Blob, name: string];

export interface HandoverOptions {
  /** The handover ends after this many milliseconds without progress. */
  readonly timeoutMs: number;
  /** Limits the total time, but not below `timeoutMs`. Requests in flight still finish. Unlimited by default. */
  readonly longestMs?: number;
  /** Excludes receivers that may end soon themselves. Set it, for example, if this node will not return. */
  readonly isForGood?: boolean;
  /** Whether all slices count as undelivered if no other node is up, rather than none. Defaults to `isForGood`. */
  readonly countsIfAlone?: boolean;
  /** Ends the handover early. */
  readonly signal?: AbortSignal;
  /** Receives the fraction of the slices that other nodes have confirmed, from 0 to 1. */
  readonly onProgress?: (done: number) => void;
}

interface Dependencies {
  readonly cluster: Cluster;
  readonly copies: Copies;
  readonly slices: Slices;
}

export class SliceHandover {
  readonly #deps: Dependencies;
  readonly #options: HandoverOptions;
  readonly #beganAt = performance.now();
  #progressAt = this.#beganAt;
  #total = 0;
  #confirmed = 0;
  /** By node: how many slices it has confirmed, and its incarnation at the first confirmation, to detect a restart. */
  readonly #receipts = new Map<string, { readonly incarnation: number | undefined; slices: number }>();

  constructor(deps: Dependencies, options: HandoverOptions) {
    this.#deps = deps;
    this.#options = options;
  }

  /** Returns the number of slices that no other node has confirmed. */
  async run(own: readonly OwnSlice[]): Promise<number> {
    this.#total = own.length;
    for (let at = 0; at < own.length && this.#hasTime; at += NAMES_AT_ONCE) {
      const missing = await this.#requestKeeping(own.slice(at, at + NAMES_AT_ONCE));
      // SENT_AT_ONCE workers share the list. A slice that fails to be sent stays unconfirmed.
      const worker = async (): Promise<void> => {
        for (let next = missing.pop(); next !== undefined && this.#hasTime; next = missing.pop())
          await this.#send(next).catch(() => undefined);
      };
      await Promise.all(Array.from({ length: SENT_AT_ONCE }, worker));
    }
    return own.length - this.#confirmed + this.#countStaleReceipts();
  }

  /** Records that a node has confirmed this many slices, which restarts the timeout. */
  #noteReceipt(node: string, slices: number): void {
    if (slices === 0) return;
    const receipts = this.#receipts.get(node) ?? { incarnation: this.#otherNode(node)?.incarnation, slices: 0 };
    receipts.slices += slices;
    this.#receipts.set(node, receipts);
    this.#confirmed += slices;
    this.#progressAt = performance.now();
    this.#options.onProgress?.(this.#confirmed / this.#total);
  }

  /** Counts the confirmed slices that may be lost, because their receiver has since gone down or restarted. */
  #countStaleReceipts(): number {
    let count = 0;
    for (const [node, { incarnation, slices }] of this.#receipts) {
      const other = this.#otherNode(node);
      if (other === undefined || other.incarnation !== incarnation) count += slices;
    }
    return count;
  }

  #otherNode(node: string): OtherNode | undefined {
    return this.#deps.cluster.others().find(({ name }) => name === node);
  }

  get #hasTime(): boolean {
    const { timeoutMs, longestMs = Number.POSITIVE_INFINITY, signal } = this.#options;
    if (signal?.aborted === true) return false;
    return performance.now() < Math.min(this.#progressAt + timeoutMs, this.#beganAt + Math.max(timeoutMs, longestMs));
  }

  /** The names of the nodes that may receive the slices of a blob, the preferred node first. */
  #receiversOf(blob: Blob): string[] {
    return this.#deps.copies.receiversOf(blob, this.#options.isForGood === true);
  }

  /**
   * Requests that other nodes keep the slices, and returns the slices that no node has confirmed. Each slice has its
   * own ranking of receivers. The first pass tries the first receiver of each slice, the next pass the second, and so
   * on.
   */
  async #requestKeeping(batch: readonly OwnSlice[]): Promise<OwnSlice[]> {
    const { cluster } = this.#deps;
    let missing = [...batch];
    // Half of the time must remain for sending.
    const deadline = performance.now() + this.#options.timeoutMs / 2;
    for (let rank = 0; rank < cluster.others().length && performance.now() < deadline; rank++) {
      const namesByNode = await this.#groupByReceiver(missing, rank);
      const kept = new Set<string>();
      const request = async ([node, names]: [string, string[]]): Promise<void> => {
        const answer = await within(deadline - performance.now(), cluster.keep(node, names));
        const answered = new Set(answer === 'timeout' ? [] : answer);
        const confirmed = names.filter((name) => answered.has(name));
        for (const name of confirmed) kept.add(name);
        this.#noteReceipt(node, confirmed.length);
      };
      await Promise.all([...namesByNode].map(request));
      missing = missing.filter(([, name]) => !kept.has(name));
    }
    return missing;
  }

  /** Groups slice names by the receiver at position `rank`. Skips silent nodes, to which requests time out. */
  async #groupByReceiver(own: readonly OwnSlice[], rank: number): Promise<Map<string, string[]>> {
    const namesByNode = new Map<string, string[]>();
    const turn = new Turn();
    for (const [blob, name] of own) {
      // Yield to the event loop every few milliseconds.
      if (turn.isOver) await turn.next();
      // Rely on a node that may end soon only if there is no other receiver.
      const staying = this.#deps.copies.receiversOf(blob, /* mustStay */ true);
      const node = (staying.length > 0 ? staying : this.#receiversOf(blob))[rank];
      if (node === undefined || this.#deps.cluster.isSilent(node)) continue;
      const names = namesByNode.get(node) ?? [];
      names.push(name);
      namesByNode.set(node, names);
    }
    return namesByNode;
  }

  /** Sends a slice to the first receiver that accepts it. Errors: DISK_FAILED. */
  async #send([blob, name]: OwnSlice): Promise<void> {
    const { cluster, slices } = this.#deps;
    for (const node of this.#receiversOf(blob)) {
      const bytes = await within(this.#options.timeoutMs, slices.read(name));
      if (bytes === 'timeout') return;
      if (bytes === undefined) {
        // This node no longer has the slice, so there is nothing to hand over.
        this.#confirmed++;
        return;
      }
      // One slow receiver can use up the time. Still try the remaining receivers, except those known to time out.
      if (!this.#hasTime && cluster.isSilent(node)) continue;
      // `seal` adds a checksum.
      if (await cluster.send(node, name, seal(name, bytes))) return this.#noteReceipt(node, 1);
    }
  }
}
