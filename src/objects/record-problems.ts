/**
 * Finds the objects that need an operator: those whose bytes no node gives, as after the restore of a backup, and
 * changes that wait for a backing store which no member has. Each round of the maintenance shows all records to this
 * class, and tries to copy the blobs that this node owns and lacks.
 *
 * A single failed copy proves nothing: the object may just have been deleted, or a connection has broken. So an object
 * is reported only after it has failed in two rounds in a row, at the end of which all members have answered.
 */
import type { AnyRecord } from './records.js';
import type { Blob } from './slices/slice.js';
import type { ObjectsStatus } from './status.js';

/** Limits the memory, because the bytes of all objects can be missing. */
const MAX_MISSING = 1000;

export class RecordProblems {
  /** The result of the last complete round. */
  status: Pick<ObjectsStatus, 'bytesProblem' | 'uploadProblem'> = {};
  readonly #isBacked: (bucket: string) => boolean;
  /** The ids of the blobs that no node has given in this round, and in the previous one. */
  #missing = new Set<string>();
  #missingBefore = new Set<string>();
  /** The objects to which the blobs of `#missingBefore` still belong. */
  readonly #names = new Map<string, string>();
  /** The first change of this round that no member can upload. */
  #stranded: string | undefined;

  /** @param isBacked whether any member has a backing store for a bucket */
  constructor(isBacked: (bucket: string) => boolean) {
    this.#isBacked = isBacked;
  }

  /** @param name `BUCKET/KEY` */
  noteRecord(name: string, { blobs = [], uploader }: AnyRecord): void {
    for (const { id } of blobs) if (this.#missingBefore.has(id)) this.#names.set(id, name);
    if (uploader !== undefined && !this.#isBacked(name.slice(0, name.indexOf('/')))) this.#stranded ??= name;
  }

  /** Call it if no node has given a slice of a blob. */
  noteMissing({ id }: Blob): void {
    if (this.#missing.size < MAX_MISSING) this.#missing.add(id);
  }

  async endRound(doAllMembersAnswer: () => Promise<boolean>): Promise<void> {
    if (this.#missing.size > 0 && !(await doAllMembersAnswer().catch(() => false))) this.#missing.clear();
    const lost = [...new Set([...this.#names].flatMap(([id, name]) => (this.#missing.has(id) ? [name] : [])))];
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
    this.#names.clear();
    this.#stranded = undefined;
  }
}
