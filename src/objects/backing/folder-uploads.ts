/** Uploads in parts to a backing folder (folder.ts). Each part waits in a temporary file until the object is written. */
import { hash, randomUUID } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { PRIVATE_FILE, PRIVATE_FOLDER } from '../slices/disk-tier.js';
import type { BackedUploads, BackingStore } from './backing-store.js';
import { joinParts } from './kit.js';
import { rename } from '../../system/rename.js';

/** @param prefix the beginning of the paths of temporary folders */
export function folderUploads(store: Pick<BackingStore, 'write'>, prefix: string): BackedUploads {
  // Hashed, because the records of a restored backup can contain any id.
  const folderOf = (id: string): string => prefix + hash('sha1', id);
  return {
    async begin() {
      const id = randomUUID();
      await mkdir(folderOf(id), { mode: PRIVATE_FOLDER });
      return id;
    },
    async put({ id }, number, part, signal) {
      const unfinished = join(folderOf(id), randomUUID());
      await writeFile(unfinished, joinParts([part]), { mode: PRIVATE_FILE, signal });
      await rename(unfinished, join(folderOf(id), `${number}`));
      return part.md5;
    },
    complete({ key, id }, parts, write) {
      const all = parts.map((part) =>
        part.etag === undefined
          ? part
          : { ...part, read: () => createReadStream(join(folderOf(id), `${part.number}`)) },
      );
      return store.write(key, all, write);
    },
    abort: ({ id }) => rm(folderOf(id), { recursive: true, force: true }),
  };
}
