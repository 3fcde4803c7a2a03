/** The changes of a prefix that spans all partitions. Its cursor joins the cursors of the partitions. */
import type { ChangePage } from '../changes.js';

const SEPARATOR = '~';

/** The cursor of each partition. A cursor of another cluster gives empty ones, with which all keys are listed. */
export function splitCursor(cursor: string, count: number): string[] {
  const parts = cursor.split(SEPARATOR);
  return parts.length === count ? parts : Array.from({ length: count }, () => '');
}

/** Merges the next page of each partition. If only some begin again, all must, because a reader discards all keys. */
export function mergeChangePages(pages: readonly ChangePage[]): ChangePage {
  const reset = pages.some((page) => page.reset);
  if (reset && !pages.every((page) => page.reset)) return { changes: [], cursor: '', reset, more: true };
  return {
    changes: pages.flatMap(({ changes }) => changes),
    cursor: pages.map(({ cursor }) => cursor).join(SEPARATOR),
    reset,
    more: pages.some(({ more }) => more),
  };
}
