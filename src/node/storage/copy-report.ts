/** What a restore or an import has done with the keys that it could not simply create. */

/** Each field is absent if there is nothing to tell. A list has the first 100 keys, and in a dry run 10,000. */
export interface CopyReport {
  /** The keys that existed, and have got amounts or members. */
  readonly added?: number;
  /** In a dry run: those, and the keys that would be created. */
  readonly addedKeys?: readonly string[];
  /** In a dry run: the keys that would be replaced. */
  readonly replaced?: number;
  readonly replacedKeys?: readonly string[];
  /** The keys that were skipped, because they exist with other content. */
  readonly differing?: number;
  readonly differingKeys?: readonly string[];
  /** The keys that could not be written, such as bounded counters without the option `bounded`. */
  readonly refused?: number;
  readonly refusedKeys?: readonly string[];
  /** The bounded counters that were written. That has created their rights anew. */
  readonly bounded?: number;
  readonly boundedKeys?: readonly string[];
}

/** @internal */
export const REPORTED = ['added', 'replaced', 'differing', 'refused', 'bounded'] as const;

/** @internal */
export function listedKeys(isDryRun: boolean): number {
  return isDryRun ? 10_000 : 100;
}

/** @internal */
export function joinCopyReports(reports: readonly CopyReport[], isDryRun: boolean): CopyReport {
  return Object.fromEntries(
    REPORTED.flatMap((kind) => {
      const count = reports.reduce((sum, report) => sum + (report[kind] ?? 0), 0);
      const keys = reports.flatMap((report) => report[`${kind}Keys`] ?? []).slice(0, listedKeys(isDryRun));
      return [...(count > 0 ? [[kind, count]] : []), ...(keys.length > 0 ? [[`${kind}Keys`, keys]] : [])];
    }),
  ) as CopyReport;
}
