/** What one key adds to a total. key-terms.ts reads it from keys, and document-terms.ts from documents. */
import type { Span } from '../../../base/calendar.js';
import { LATER, type Steps } from '../../../base/steps.js';
import type { Access } from '../../writes/access.js';
import type { Input } from './figures/aggregate.js';
import type { Period } from './period.js';
import type { Shape } from './shape.js';
import type { GroupKey } from './totals-request.js';
import type { ChangeRouter } from './change-router.js';
import type { Tally } from './tally.js';
import type { TotalFilter } from './total-filter.js';

export interface Term {
  /** One value for each grouping. Undefined for a term that does not count, but has notes or may count later. */
  key: GroupKey[] | undefined;
  /** One for each column, followed by the sums of a series. */
  readonly inputs: Input[];
  /** See notes.ts. */
  notes: string;
  /** The time of a document in a total with a period; otherwise NaN. */
  time: number;
  /** What can change it without a write. */
  dependsOn: 'clock' | 'liveness' | undefined;
}

export function emptyTerm(): Term {
  return { key: undefined, inputs: [], notes: '', time: Number.NaN, dependsOn: undefined };
}

/** The present state of a `Period`. Documents from `to` until `horizon` will count once it has moved. */
export interface Reach extends Span {
  readonly horizon: number;
}

/** The cells that may have a term, each once. Those that change after its start may be missed. */
export interface Listing {
  /** Takes a short time, and may be empty. Undefined at the end. */
  nextPage(): ArrayLike<number> | undefined;
  /** Whether the place of an existing cell comes after the pages so far. */
  isAhead(cell: number): boolean;
}

/** Finds what no single term shows. */
export interface Survey {
  /**
   * Gives the tally its findings. Returns whether that took a search, during which the store may have changed.
   * @param onChange is called when a missing field appears, until `end`
   */
  run(router: ChangeRouter, tally: Tally, onChange?: () => void): Steps<boolean>;
  end(): void;
}

export interface TermSource {
  readonly prefix: string;
  readonly shape: Shape;
  readonly period: Period | undefined;
  /** The conditions that all terms fulfil; undefined for keys. */
  readonly filters: readonly TotalFilter[] | undefined;
  readonly survey?: Survey;
  list(reach: Reach | undefined): Steps<Listing>;
  /**
   * Undefined if the key has nothing to add.
   * @param access the store, or a snapshot of it
   * @param cell any number, because a cell can be dropped and reused after it was listed
   */
  termOf(access: Access, cell: number, reach: Reach | undefined): Term | undefined;
  /** Removes the cause of an error of `termOf`, or throws it. */
  settle?(error: unknown): Steps<void>;
  /** Forgets what `settle` has learned from documents that have changed since. If so, all terms are outdated. */
  forgetUnfounded?(): boolean;
}

/** The changes feed and the indexes lack the cells of a large frame until it is merged. */
export function* untilReadable({ replica, guard }: Access): Steps<void> {
  while (replica.overlay !== undefined) yield LATER;
  guard.checkReadable();
}
