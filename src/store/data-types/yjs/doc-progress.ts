/**
 * Tracks which updates of a cell have reached its Yjs document (live-doc.ts) and the observers, and detects when the
 * cell no longer has them.
 */
import type { DocLogs, UpdateRange } from '../../../crdt/doc/doc-state.js';

/**
 * An update in the cell. The cell has a *log* per actor: a list of `UpdateRange`s, oldest first. Each range holds the
 * updates from the dot `from` to the dot `dot`, merged into one.
 */
export type StoredUpdate = Pick<UpdateRange, 'dot' | 'bytes'>;

export class DocProgress {
  /** Actor → last dot whose update the document contains. */
  appliedDots: Map<number, number> = new Map();
  /** Actor → last dot that observers have received. A rebuilt document does not report old updates again. */
  readonly reportedDots: Map<number, number> = new Map();
  /** The last update made through this document. `hasLostUpdates` checks whether it was rolled back. */
  #lastStored: { readonly actor: number; readonly range: StoredUpdate } | undefined;

  /** @param previousDot the dot of the actor's previous update in the cell; 0 if there is none */
  noteStored(actor: number, previousDot: number, range: StoredUpdate): void {
    this.#lastStored = { actor, range };
    // If another handle has stored an update meanwhile, do not advance the dots, so that the next use applies both.
    if (previousDot !== (this.appliedDots.get(actor) ?? 0)) return;
    this.appliedDots.set(actor, range.dot);
    this.reportedDots.set(actor, range.dot);
  }

  /** Called when the document is replaced with an empty one. */
  forgetApplied(): void {
    this.appliedDots = new Map();
    this.#lastStored = undefined;
  }

  /**
   * Whether the cell has lost updates, by a deletion or because a transaction was rolled back: a dot is missing or now
   * belongs to another update.
   */
  hasLostUpdates(logs: DocLogs): boolean {
    for (const [actor, dot] of this.appliedDots) if (!spans(logs.get(actor), dot)) return true;
    // Observers can have updates that a rebuilt document lacks.
    for (const [actor, dot] of this.reportedDots) if (!spans(logs.get(actor), dot)) return true;
    if (this.#lastStored === undefined) return false;
    const { actor, range } = this.#lastStored;
    if (!spans(logs.get(actor), range.dot)) return true;
    const logged = logs.get(actor)?.findLast(({ dot }) => dot === range.dot);
    // After a rollback, another update can reuse the dot, which shows in different bytes. The bytes are comparable only
    // if the range still holds this single update, and was not merged with earlier ones.
    return logged?.from === range.dot && logged.bytes !== range.bytes;
  }
}

/** Whether the dot lies between the first and the last update of a log. A log that follows a deletion begins later. */
function spans(log: readonly UpdateRange[] | undefined, dot: number): boolean {
  return log !== undefined && (log[0] as UpdateRange).from <= dot && dot <= (log.at(-1) as UpdateRange).dot;
}
