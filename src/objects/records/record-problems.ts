/**
 * Detects two problems that need an operator, for the status of the node:
 *
 * - An object has a record (its metadata), but no node has its bytes, as after the restore of a backup.
 * - A change waits for its upload, but no member is configured with the backing store of its bucket.
 *
 * A *round* is one run of `Objects.maintain`. That background task copies the *blobs* (the bytes of objects) that this
 * node lacks from other nodes. It calls `noteRecord` for each object, `noteMissing` for each blob that it fails to find
 * on other nodes, and finally `endRound`.
 *
 * A single failed copy proves nothing: the object may just have been deleted, or a connection may have broken. So an
 * object is reported only if its bytes were missing in two consecutive rounds, and all members answered after both.
 */
import type { AnyRecord } from './records.js';
import type { Blob } from '../slices/slice.js';
import type { ObjectsStatus } from '../status.js';

/** The most missing blobs that a round remembers. The limit saves memory if the bytes of all objects are missing. */
const MAX_MISSING = 1000;

export class RecordProblems {
  /** The result of the last complete round. */
  status: Pick<ObjectsStatus, 'bytesProblem' | 'uploadProblem'> = {};
  readonly #isBacked: (bucket: string) => boolean;
  /** The ids of the blobs that were found on no node in this round, and in the previous one. */
  #missing = new Set<string>();
  #missingBefore = new Set<string>();
  /** By blob id: the `BUCKET/KEY` of the object, for each blob of `#missingBefore` that still has a record. */
  readonly #objectByBlob = new Map<string, string>();
  /** The `BUCKET/KEY` of the first change in this round that no member can upload. */
  #stranded: string | undefined;

  /** @param isBacked whether any member has a backing store for a bucket */
  constructor(isBacked: (bucket: string) => boolean) {
    this.#isBacked = isBacked;
  }

  /** @param name `BUCKET/KEY` */
  noteRecord(name: string, { blobs = [], uploader }: AnyRecord): void {
    for (const { id } of blobs) if (this.#missingBefore.has(id)) this.#objectByBlob.set(id, name);
    // A record with an `uploader` is a change that waits for its upload to a backing store.
    if (uploader !== undefined && !this.#isBacked(name.slice(0, name.indexOf('/')))) this.#stranded ??= name;
  }

  /** Records that no node could supply some part of a blob. */
  noteMissing({ id }: Blob): void {
    if (this.#missing.size < MAX_MISSING) this.#missing.add(id);
  }

  /** Updates `status` with the findings of this round, and begins the next round. */
  async endRound(doAllMembersAnswer: () => Promise<boolean>): Promise<void> {
    // A member that does not answer may have the missing bytes, so the round proves nothing.
    if (this.#missing.size > 0 && !(await doAllMembersAnswer().catch(() => false))) this.#missing.clear();
    const missingTwice = [...this.#objectByBlob].filter(([id]) => this.#missing.has(id));
    const lost = [...new Set(missingTwice.map(([, name]) => name))];
    const further = lost.length > 1 ? ` and at least ${lost.length - 1} more` : '';
    this.status = {
      ...(lost.length > 0 && {
        bytesProblem: `all members are up, but none gives the bytes of the object ${JSON.stringify(lost[0])}${further}`,
      }),
      ...(this.#stranded !== undefined && {
        uploadProblem: `changes such as that of ${JSON.stringify(this.#stranded)} wait for a backing store that no member has`,
      }),
    };
    [this.#missingBefore, this.#missing] = [this.#missing, new Set()];
    this.#objectByBlob.clear();
    this.#stranded = undefined;
  }
}
