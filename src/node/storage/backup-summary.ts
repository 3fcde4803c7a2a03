/**
 * The summary of a backup, and the options of a restore. These types belong to the API of the package, which must
 * compile without the types of Node.js. So they are apart from backup.ts, which needs those types.
 */

export interface BackupHeader {
  readonly merganserBackup: number;
  readonly cluster: string;
  readonly node: string;
  /** Set if buckets without a backing store had objects when the backup began. No backup has their bytes. */
  readonly lacksObjectBytes?: true;
}

/** The last record. */
export interface BackupEnd {
  /** The moment, ISO 8601. */
  readonly time: string;
  readonly keys: number;
}

export type BackupSummary = BackupHeader & BackupEnd;

export interface RestoreOptions {
  /** Accepts a backup that the secret of this cluster has not signed. Its author can set all data and permissions. */
  readonly unsigned?: boolean;
}
