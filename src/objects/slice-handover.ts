/**
 * Makes sure that other nodes have the slices of a node that is about to end. They usually have most of them, so the
 * node first requests that they keep these, and sends only the rest. A repeated handover therefore sends no slice
 * twice, but repeats these requests: at least one round trip for each NAMES_AT_ONCE slices.
 */
import type { Cluster, Copies, OtherNode } from './copies.js';
import { type Blob, seal } from './slices/slice.js';
import type { Slices } from './slices/slices.js';
import { Turn } from './turn.js';
import { within } from './within.js';

/** The number of slices that are sent at the same time. */
const SENT_AT_ONCE = 8;
/** The most names in one request. */
export const NAMES_AT_ONCE = 2000;

export type OwnSlice = readonly [blob: Blob, name: string];

export interface HandoverOptions {
  /** The handover ends after this many milliseconds without progress. */
  readonly timeoutMs: number;
  /** It ends after this many in any case, except for the requests that have begun. By default, never. */
  readonly longestMs?: number;
  /** Whether only nodes that stay count as receivers, for example because this one will not return. */
  readonly isForGood?: boolean;
  /** Ends the handover early. */
  readonly signal?: AbortSignal;
  /** Receives the part of the slices that other nodes have confirmed, from 0 to 1. */
  readonly onProgress?: (done: number) => void;
}

interface Parts {
  readonly cluster: Cluster;
  readonly copies: Copies;
  readonly slices: Slices;
}

export class SliceHandover {
  readonly #parts: Parts;
  readonly #options: HandoverOptions;
  readonly #beganAt = performance.now();
  #progressAt = this.#beganAt;
  #total = 0;
  #confirmed = 0;
  /** By node: how many slices it has confirmed, and its incarnation at the first of them. */
  readonly #receipts = new Map<string, { readonly incarnation: number | undefined; slices: number }>();

  constructor(parts: Parts, options: HandoverOptions) {
    this.#parts = parts;
    this.#options = options;
  }

  /** Returns the number of slices that no other node has confirmed. */
  async run(own: readonly OwnSlice[]): Promise<number> {
    this.#total = own.length;
    for (let at = 0; at < own.length && this.#hasTime; at += NAMES_AT_ONCE) {
      const missing = await this.#findMissing(own.slice(at, at + NAMES_AT_ONCE));
      const sendRest = async (): Promise<void> => {
        for (let next = missing.pop(); next !== undefined && this.#hasTime; next = missing.pop())
          await this.#send(next).catch(() => undefined);
      };
      await Promise.all(Array.from({ length: SENT_AT_ONCE }, sendRest));
    }
    return own.length - this.#confirmed + this.#countVoidReceipts();
  }

  #noteReceipt(node: string, slices: number): void {
    if (slices === 0) return;
    const receipts = this.#receipts.get(node) ?? { incarnation: this.#find(node)?.incarnation, slices: 0 };
    receipts.slices += slices;
    this.#receipts.set(node, receipts);
    this.#confirmed += slices;
    this.#progressAt = performance.now();
    this.#options.onProgress?.(this.#confirmed / this.#total);
  }

  /** The number of slices whose receiver has ended during the handover, perhaps with them. */
  #countVoidReceipts(): number {
    let count = 0;
    for (const [node, { incarnation, slices }] of this.#receipts) {
      const other = this.#find(node);
      if (other === undefined || other.incarnation !== incarnation) count += slices;
    }
    return count;
  }

  #find(node: string): OtherNode | undefined {
    return this.#parts.cluster.others().find(({ name }) => name === node);
  }

  get #hasTime(): boolean {
    const { timeoutMs, longestMs = Number.POSITIVE_INFINITY, signal } = this.#options;
    if (signal?.aborted === true) return false;
    return performance.now() < Math.min(this.#progressAt + timeoutMs, this.#beganAt + Math.max(timeoutMs, longestMs));
  }

  #receiversOf(blob: Blob): string[] {
    return this.#parts.copies.receiversOf(blob, this.#options.isForGood === true);
  }

  /** Requests that the receivers of each slice keep it, the best one first. Returns the slices that all of them lack. */
  async #findMissing(batch: readonly OwnSlice[]): Promise<OwnSlice[]> {
    const { cluster } = this.#parts;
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

  /** The names of the slices, by their receiver of this rank. Leaves out silent nodes. */
  async #groupByReceiver(own: readonly OwnSlice[], rank: number): Promise<Map<string, string[]>> {
    const namesByNode = new Map<string, string[]>();
    const turn = new Turn();
    for (const [blob, name] of own) {
      if (turn.isOver) await turn.next();
      // The copy of a node that may end counts only if no node stays.
      const staying = this.#parts.copies.receiversOf(blob, true);
      const node = (staying.length > 0 ? staying : this.#receiversOf(blob))[rank];
      if (node === undefined || this.#parts.cluster.isSilent(node)) continue;
      const names = namesByNode.get(node) ?? [];
      names.push(name);
      namesByNode.set(node, names);
    }
    return namesByNode;
  }

  /** Sends a slice to the first receiver that takes it. One that is gone meanwhile counts as done. Errors: DISK_FAILED. */
  async #send([blob, name]: OwnSlice): Promise<void> {
    const { cluster, slices } = this.#parts;
    for (const node of this.#receiversOf(blob)) {
      const bytes = await slices.read(name);
      if (bytes === undefined) return void this.#confirmed++;
      // The wait for one node can use up the time. The next one still gets its attempt.
      if (!this.#hasTime && cluster.isSilent(node)) continue;
      if (await cluster.send(node, name, seal(name, bytes))) return this.#noteReceipt(node, 1);
    }
  }
}
