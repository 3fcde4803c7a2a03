/**
 * Lists the objects of a bucket, one page at a time: those with a record, and those in its backing store.
 */
import type { BackedBucket } from './backed-bucket.js';
import type { BucketDirectory } from './bucket-directory.js';
import { listNames, mergePages, listedName } from './listing.js';
import type { ListOptions, ObjectInfo, ObjectPage } from '../object-store.js';
import type { ObjectsOptions } from '../objects-options.js';
import { infoOf, isDeletion, type Records } from '../records/records.js';
import { WorkQueue } from '../../system/work-queue.js';

/** The most listings that read records at a time. A page and the answer that follows can take several megabytes. */
const MAX_LISTINGS = 4;
/** Each listing takes one of the MAX_LISTINGS places. */
const LISTING_WEIGHT = 1;

interface NodeServices {
  readonly options: ObjectsOptions;
  readonly records: Records;
  readonly backed: ReadonlyMap<string, BackedBucket>;
  readonly directory: BucketDirectory;
}

export class ObjectListings {
  readonly #node: NodeServices;
  readonly #queue = new WorkQueue(MAX_LISTINGS);

  constructor(node: NodeServices) {
    this.#node = node;
  }

  async list(bucket: string, options: ListOptions, signal?: AbortSignal): Promise<ObjectPage> {
    if (!this.#node.directory.has(bucket)) await this.#node.options.caughtUp();
    this.#node.directory.checkExists(bucket);
    const backed = this.#node.backed.get(bucket);
    if (backed === undefined) return this.#queue.run(LISTING_WEIGHT, signal, () => this.#listRecords(bucket, options));
    // Merges the backing store's listing with the changes that it lacks. Skips pages that deletions have left empty.
    for (let { after } = options; ;) {
      const rest = { ...options, after };
      // Read the records before the backing store. A record is deleted only after its upload, so a change that is
      // uploaded meanwhile appears in at least one of the two listings.
      const deleted = new Set<string>();
      const changed = await this.#queue.run(LISTING_WEIGHT, signal, () => this.#listRecords(bucket, rest, deleted));
      const stored = await backed.cache.list(rest);
      const remaining = stored.objects.filter(({ key }) => !deleted.has(key));
      const affected = new Set(Array.from(deleted, (key) => listedName(key, options.prefix, options.delimiter)));
      const prefixes: string[] = [];
      for (const prefix of stored.prefixes)
        if (!affected.has(prefix) || changed.prefixes.includes(prefix) || (await hasOthers(backed, prefix, deleted)))
          prefixes.push(prefix);
      const page = mergePages(changed, { ...stored, objects: remaining, prefixes }, options.limit);
      if (page.next === undefined || page.objects.length + page.prefixes.length > 0) return page;
      after = page.next;
    }
  }

  /** Lists the objects that have a record. @param deleted receives the keys of the deletions within the page */
  async #listRecords(bucket: string, options: ListOptions, deleted?: Set<string>): Promise<ObjectPage> {
    const infos = new Map<string, ObjectInfo>();
    const { names, hasMore } = await listNames(options, async (after, limit) => {
      // Deletions do not count towards `limit`, so read on until there are enough existing objects.
      const found: string[] = [];
      for (let from = after; ;) {
        const wanted = limit - found.length;
        const keys = await this.#node.records.objectKeys(bucket, options.prefix, from, wanted);
        for (const key of keys) {
          const record = this.#node.records.object(bucket, key).get();
          if (record === undefined) continue;
          if (isDeletion(record)) deleted?.add(key);
          else {
            found.push(key);
            infos.set(key, infoOf(key, record));
          }
        }
        if (keys.length < wanted || found.length === limit) return found;
        from = keys.at(-1) as string;
      }
    });
    const objects = names.flatMap(({ name, isPrefix }) => (isPrefix ? [] : (infos.get(name) ?? [])));
    const prefixes = names.filter(({ isPrefix }) => isPrefix).map(({ name }) => name);
    const next = hasMore ? names.at(-1)?.name : undefined;
    return { objects, prefixes, ...(next !== undefined && { next }) };
  }
}

/** Whether the backing store has an object with this prefix that is not deleted. */
async function hasOthers({ cache }: BackedBucket, prefix: string, deleted: ReadonlySet<string>): Promise<boolean> {
  for (let after: string | undefined = ''; after !== undefined;) {
    const page = await cache.list({ prefix, delimiter: '', after, limit: Math.min(1000, deleted.size + 1) });
    if (page.objects.some(({ key }) => !deleted.has(key))) return true;
    after = page.next;
  }
  return false;
}
