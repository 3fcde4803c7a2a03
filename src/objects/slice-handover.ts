/**
 * Makes sure that other nodes have the slices of a node that is about to end. They usually have most of them, so the
 * node first requests that they keep these, and sends only the rest. A repeated handover therefore continues where the
 * previous one has ended.
 */
import type { Cluster, Copies } from './copies.js';
import { type Blob, seal } from './slices/slice.js';
import type { Slices } from './slices/slices.js';
import { Turn } from './turn.js';

/** The number of slices that are sent at the same time. */
const SENT_AT_ONCE = 8;
/** The most names in one request. */
export const NAMES_AT_ONCE = 2000;

export type OwnSlice = readonly [blob: Blob, name: string];

export interface HandoverTimes {
  /** The handover ends after this many milliseconds without progress. */
  readonly timeoutMs: number;
  /** It ends after this many in any case, except for the requests that have begun. By default `timeoutMs`. */
  readonly longestMs?: number;
}

interface Parts {
  readonly cluster: Cluster;
  readonly copies: Copies;
  readonly slices: Slices;
}

export class SliceHandover {
  readonly #parts: Parts;
  readonly #times: HandoverTimes;
  readonly #beganAt = performance.now();
  #progressAt = this.#beganAt;

  constructor(parts: Parts, times: HandoverTimes) {
    this.#parts = parts;
    this.#times = times;
  }

  /** Returns the number of slices that no other node has confirmed. */
  async run(own: readonly OwnSlice[]): Promise<number> {
    let unconfirmed = own.length;
    for (let at = 0; at < own.length && this.#hasTime; at += NAMES_AT_ONCE) {
      const batch = own.slice(at, at + NAMES_AT_ONCE);
      const missing = await this.#findMissing(batch);
      unconfirmed -= batch.length - missing.length;
      const sendRest = async (): Promise<void> => {
        for (let next = missing.pop(); next !== undefined && this.#hasTime; next = missing.pop())
          if (await this.#send(next).catch(() => false)) unconfirmed--;
      };
      await Promise.all(Array.from({ length: SENT_AT_ONCE }, sendRest));
    }
    return unconfirmed;
  }

  get #hasTime(): boolean {
    const { timeoutMs, longestMs = 0 } = this.#times;
    return performance.now() < Math.min(this.#progressAt + timeoutMs, this.#beganAt + Math.max(timeoutMs, longestMs));
  }

  /** Requests that the first receiver of each slice keep it. Returns the slices that their receiver lacks. */
  async #findMissing(batch: readonly OwnSlice[]): Promise<OwnSlice[]> {
    const { cluster, copies } = this.#parts;
    const namesByNode = new Map<string, string[]>();
    const turn = new Turn();
    for (const [blob, name] of batch) {
      if (turn.isOver) await turn.next();
      const [node] = copies.receiversOf(blob);
      if (node === undefined) continue;
      const names = namesByNode.get(node) ?? [];
      names.push(name);
      namesByNode.set(node, names);
    }
    const kept = new Set(
      (await Promise.all([...namesByNode].map(([node, names]) => cluster.keep(node, names)))).flat(),
    );
    // The first request counts even if it has timed out, because the silent node is tried last from then on.
    if (kept.size > 0 || this.#progressAt === this.#beganAt) this.#progressAt = performance.now();
    return batch.filter(([, name]) => !kept.has(name));
  }

  /** Returns whether another node has the slice now, or this one has lost it meanwhile. Errors: DISK_FAILED. */
  async #send([blob, name]: OwnSlice): Promise<boolean> {
    const { cluster, copies, slices } = this.#parts;
    const bytes = await slices.read(name);
    if (bytes === undefined) return true;
    for (const [rank, node] of copies.receiversOf(blob).entries()) {
      // A full node can still have the slice.
      const hasIt = rank > 0 && (await cluster.keep(node, [name])).includes(name);
      if (!hasIt && !(await cluster.send(node, name, seal(name, bytes)))) continue;
      this.#progressAt = performance.now();
      return true;
    }
    return false;
  }
}
