/**
 * Makes sure that other nodes have the slices of a node that is about to end. They usually have most of them, so the
 * node first requests that they keep these, and sends only the rest. A repeated handover therefore sends no slice
 * twice, but repeats these requests: at least one round trip for each NAMES_AT_ONCE slices.
 */
import type { Cluster, Copies } from './copies.js';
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
  /** It ends after this many in any case, except for the requests that have begun. By default `timeoutMs`. */
  readonly longestMs?: number;
  /** Whether this node will not return, so that only nodes that stay count as receivers. */
  readonly isForGood?: boolean;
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

  constructor(parts: Parts, options: HandoverOptions) {
    this.#parts = parts;
    this.#options = options;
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
    const { timeoutMs, longestMs = 0 } = this.#options;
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
      const requests = [...namesByNode].map(([node, names]) => cluster.keep(node, names));
      const answers = await Promise.all(requests.map((request) => within(deadline - performance.now(), request)));
      const kept = new Set(answers.flatMap((answer) => (answer === 'timeout' ? [] : answer)));
      if (kept.size > 0) this.#progressAt = performance.now();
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

  /** Returns whether another node has the slice now, or this one has lost it meanwhile. Errors: DISK_FAILED. */
  async #send([blob, name]: OwnSlice): Promise<boolean> {
    const { cluster, slices } = this.#parts;
    for (const node of this.#receiversOf(blob)) {
      const bytes = await slices.read(name);
      if (bytes === undefined) return true;
      // The wait for one node can use up the time. The next one still gets its attempt.
      if (!this.#hasTime && cluster.isSilent(node)) continue;
      if (!(await cluster.send(node, name, seal(name, bytes)))) continue;
      this.#progressAt = performance.now();
      return true;
    }
    return false;
  }
}
