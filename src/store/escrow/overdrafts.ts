/**
 * Keeps a node without peers from spending rights twice. Its published limits are backed up only by its disk, but it
 * answers at once, so it may spend beyond the limit that the disk has: an *overdraft*. It first logs that, apart from
 * the journal. If a crash then loses the new limit, nothing bounds what was spent, and all rights that remain in the
 * counter count as lost.
 *
 * Example: of a stock of 1,000, the disk has the limit 250. The node raises it to 600, logs the overdraft, sells 500 and
 * is killed. Its next run finds the limit 250 and the log, and freezes all 1,000 instead of selling another 750.
 */
import { lastDotOf } from '../../base/issuers.js';
import { hashText } from '../../base/hash.js';
import { generationOf } from '../../crdt/bounded/bounded-state.js';
import { isOnlyNode } from '../cluster-view.js';
import type { Replica } from '../replica.js';

export interface Overdraft {
  /** The hash of the counter's key. A collision can only freeze another counter too. */
  readonly key: number;
  readonly generation: number;
  /** The write that has published the limit. */
  readonly dot: number;
}

export interface OverdraftLog {
  /** The entries of earlier processes, by their incarnation. */
  readonly earlier: ReadonlyMap<number, readonly Overdraft[]>;
  /** Whether the journal has a write of this process. If not, asks for a sync. */
  ensureSaved(dot: number): boolean;
  /** Errors: DISK_FAILED, INSUFFICIENT_RIGHTS while the disk is slow. */
  append(overdraft: Overdraft): void;
}

export class Overdrafts {
  readonly #replica: Replica;
  #log: OverdraftLog | undefined;
  /** The entries whose limit the journal lacked at the start, by `key`. */
  readonly #unsaved = new Map<number, (Overdraft & { readonly incarnation: number })[]>();

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** Call it after the journal was read. */
  useLog(log: OverdraftLog): void {
    this.#log = log;
    for (const [incarnation, entries] of log.earlier)
      for (const entry of entries)
        if (entry.dot > this.#lastSurviving(incarnation))
          this.#unsaved.set(entry.key, [...(this.#unsaved.get(entry.key) ?? []), { ...entry, incarnation }]);
  }

  /** Whether a write of this node would survive its crash. */
  readonly ensureBackedUp = (dot: number): boolean => {
    const { cluster } = this.#replica;
    return this.#log !== undefined && isOnlyNode(cluster) ? this.#log.ensureSaved(dot) : cluster.ensureBackedUp(dot);
  };

  /** Must be called before spending under a limit that is not backed up. Errors: those of the log. */
  note(key: string, head: number, dot: number): void {
    this.#log?.append({ key: hashText(key) | 0, generation: generationOf(this.#replica.slots, head), dot });
  }

  /** Whether a crash has lost an overdraft of the counter, which the process `since` or a later one has made. */
  wasLost(key: string, head: number, since = 0): boolean {
    if (this.#unsaved.size === 0) return false;
    const present = generationOf(this.#replica.slots, head);
    return (this.#unsaved.get(hashText(key) | 0) ?? []).some(
      ({ generation, incarnation, dot }) =>
        generation === present && incarnation >= since && dot > this.#lastSurviving(incarnation),
    );
  }

  #lastSurviving(incarnation: number): number {
    const { actors, node, vv } = this.#replica;
    const actor = actors.actorOfIncarnation(node, incarnation);
    return actor === undefined ? 0 : Math.min(vv.get(actor), lastDotOf(actors.issuers(actor), incarnation) ?? 0);
  }
}
