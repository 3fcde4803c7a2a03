/** A write-ahead record of the spending of rights, which survives a crash of the process. */

export interface SpendingRecord {
  /** Called before this process reserves rights, so that there is a record even if it spends none. */
  begin(): void;
  /** Called before the write `dot` spends rights. Errors: DISK_FAILED, INSUFFICIENT_RIGHTS while the disk is slow. */
  note(key: string, dot: number): void;
  /** Whether an earlier process has certainly spent nothing after `dot`: of one counter, or without `key`, of any. */
  spentNothingAfter(incarnation: number, dot: number, key: string | undefined): boolean;
}
