/**
 * Keeps the changes that were replaced before their upload, because changes of other keys may depend on them.
 *
 * Example: a client copies `a` to `b`, deletes `a`, copies `b` to `c`, and deletes `b`. Without the write of `b`, the
 * backing store would have the content under no name for a while. The uploader skips versions where the order allows it.
 */
import { hash } from 'node:crypto';
import { blobsOf, type ChangeRecord, type Records, type ReplacedRecord } from '../records/records.js';
import type { Blob } from '../slices/slice.js';

export class ReplacedChanges {
  readonly #bucket: string;
  readonly #records: Records;
  readonly #release: (key: string, blobs: readonly Blob[]) => void;
  readonly #byId = new Map<string, ReplacedRecord>();
  readonly #byKey = new Map<string, ChangeRecord[]>();
  readonly #blobIds = new Set<string>();

  constructor(bucket: string, records: Records, release: (key: string, blobs: readonly Blob[]) => void) {
    this.#bucket = bucket;
    this.#records = records;
    this.#release = release;
  }

  /** Oldest first. */
  of(key: string): readonly ChangeRecord[] {
    return this.#byKey.get(key) ?? [];
  }

  uses({ id }: Blob): boolean {
    return this.#blobIds.has(id);
  }

  /** Writes the record. Pass the result to `noteRecord` once the transaction has succeeded. */
  write(key: string, change: ChangeRecord): string {
    const id = idOf(key, change);
    this.#records.replaced(this.#bucket, id).set({ key, change });
    return id;
  }

  deleteUpTo(key: string, last: number): void {
    const changes = this.of(key);
    for (let [first] = changes; first !== undefined && (first.timestamp ?? 0) <= last; [first] = changes) {
      const id = idOf(key, first);
      this.#records.replaced(this.#bucket, id).delete();
      this.noteRecord(id);
    }
  }

  /** Must be called when a record was written or deleted. Returns the key of its object. */
  noteRecord(id: string): string | undefined {
    const [known, record] = [this.#byId.get(id), this.#records.replaced(this.#bucket, id).get()];
    if (record === undefined && known !== undefined) this.#remove(id, known);
    else if (record !== undefined && known === undefined && id === idOf(record.key, record.change))
      this.#add(id, record);
    return (known ?? record)?.key;
  }

  #add(id: string, { key, change }: ReplacedRecord): void {
    const changes = this.#byKey.get(key) ?? [];
    changes.splice(changes.findLastIndex(({ timestamp = 0 }) => timestamp <= (change.timestamp ?? 0)) + 1, 0, change);
    this.#byKey.set(key, changes);
    this.#byId.set(id, { key, change });
    for (const blob of blobsOf(change)) this.#blobIds.add(blob.id);
  }

  #remove(id: string, { key, change }: ReplacedRecord): void {
    const changes = this.#byKey.get(key) ?? [];
    changes.splice(changes.indexOf(change), 1);
    if (changes.length === 0) this.#byKey.delete(key);
    this.#byId.delete(id);
    for (const blob of blobsOf(change)) this.#blobIds.delete(blob.id);
    this.#release(key, blobsOf(change));
  }
}

function idOf(key: string, { timestamp = 0 }: ChangeRecord): string {
  return `${timestamp}-${hash('sha1', key)}`;
}
