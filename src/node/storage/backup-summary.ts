/**
 * The summary of a backup, and the options of a restore. These types belong to the API of the package, which must
 * compile without the types of Node.js. So they are apart from backup.ts, which needs those types.
 */
import type { CopyReport } from './copy-report.js';

/** The first record of a backup. */
export interface BackupHeader {
  /** The version of the file format. */
  readonly merganserBackup: number;
  readonly cluster: string;
  readonly node: string;
  /** The number of partitions, if there are several. */
  readonly partitions?: number;
  /** The version of the protocol that the data needs, from 6 on. */
  readonly protocol?: number;
  /** Set if all members ran release 0.10 or later, whose restores remember what they have added to a key. */
  readonly marksCopies?: true;
  /** Set by earlier releases, whose backups have no bytes of objects, if a bucket without a backing store had objects. */
  readonly lacksObjectBytes?: true;
}

/** The last record of a backup. */
export interface BackupEnd {
  /** The point in time that the backup shows, in ISO 8601. */
  readonly time: string;
  /** The number of keys at that time. */
  readonly keys: number;
  /** Set if no reachable node had the bytes of some objects. */
  readonly lacksObjectBytes?: true;
  /** Set if the backup still names deleted keys, because these members or evicted servers are away. */
  readonly deletionsWaitFor?: readonly string[];
}

/** @internal */
export function waitingFor(nodes: readonly string[]): Pick<BackupEnd, 'deletionsWaitFor'> {
  return nodes.length === 0 ? {} : { deletionsWaitFor: [...new Set(nodes)] };
}

/** What a restore has done with the keys that were deleted after the backup. */
export interface Deletions {
  /** The number of keys that stay deleted. */
  readonly deleted: number;
  /** The number of keys that `undelete` has written anew. */
  readonly undeleted: number;
}

/** What a restore has found in the backing stores of collections. Each field is absent if there is nothing to tell. */
interface DocumentReport {
  /** The number of documents whose unsaved changes were left out, because the cluster or the store has later ones. */
  readonly skippedDocuments?: number;
  /** The keys of the first hundred of them. The node's log has all. */
  readonly skippedKeys?: readonly string[];
  /** The collections whose backing store has none of the restored documents, until `save` writes them. */
  readonly unstoredCollections?: readonly string[];
}

export type BackupSummary = BackupHeader & BackupEnd & Partial<Deletions> & DocumentReport & CopyReport;

/** @internal */
export function joinDocumentReports(reports: readonly DocumentReport[]): DocumentReport {
  const skippedDocuments = reports.reduce((sum, report) => sum + (report.skippedDocuments ?? 0), 0);
  const skippedKeys = reports.flatMap((report) => report.skippedKeys ?? []).slice(0, 100);
  const unstoredCollections = [...new Set(reports.flatMap((report) => report.unstoredCollections ?? []))];
  return {
    ...(skippedDocuments > 0 && { skippedDocuments, skippedKeys }),
    ...(unstoredCollections.length > 0 && { unstoredCollections }),
  };
}

export interface RestoreOptions {
  /** Accepts a backup that the secret of this cluster has not signed. Its author can set all data and permissions. */
  readonly unsigned?: boolean;
  /** After the merge, writes the keys anew that were deleted since the backup. Use it at one node at a time. */
  readonly undelete?: boolean;
  /** Limits `undelete` to the keys that begin with this text. */
  readonly prefix?: string | undefined;
}
