/** Reads and replaces a whole key at one moment, as plain data (plain-key.ts). */
import { toBase64url } from '../../../base/base64url.js';
import { NEVER } from '../../../base/expiry-time.js';
import { finish, listAll } from '../../../base/steps.js';
import type { Access } from '../../writes/access.js';
import { expiryTime } from '../../data-types/expiry/key-expiry.js';
import type { PlainKey } from '../../data-types/formats/key-format.js';
import { copierOf } from './element-copy.js';
import { markComplete, type StoreWithSteps } from './partial-key.js';
import { checkSetting, newCheckOfParts, plainWrites, readPlainKey, withPresentSetting } from './plain-key.js';
import { longWork } from '../../../base/long-work.js';

/** The content of a key, in parts if it is large; none if the key does not exist. */
export function readWholeKey(store: StoreWithSteps, access: Access, key: string): PlainKey[] {
  const { replica } = access;
  for (const cell of replica.cells.cellsOfKey(key)) replica.resolveTree(cell);
  if (store.type(key) !== 'doc') return listAll(readPlainKey(access, key));
  // The export of a doc would wait for its other readers.
  const expireAt = expiryTime(access, 'doc', key);
  return [{ key, type: 'doc', value: toBase64url(store.doc(key).update()), ...(expireAt !== NEVER && { expireAt }) }];
}

/** Replaces a key of any type, or changes nothing. Errors: BAD_ARGUMENT, CONFIG_CONFLICT, and those of writes. */
export function writeWholeKey(store: StoreWithSteps, access: Access, key: string, content: readonly PlainKey[]): void {
  const parts = content.map((part) => withPresentSetting(access, { ...part, key }));
  const [first] = parts;
  if (first !== undefined) {
    access.guard.checkMemory();
    checkSetting(access, first);
    const check = newCheckOfParts(access, first, /* isReplacement */ false);
    for (const part of parts) finish(check(part));
  }
  access.guard.atomically(() => {
    deleteAllTypes(store, key);
    for (const part of parts)
      for (const write of plainWrites(store, access, part)) {
        write();
        longWork.noteProgress();
      }
    if (first !== undefined) markComplete(store, access, parts.at(-1) as PlainKey);
  });
}

/** Replaces `to` with a copy of another key and its expiry, or changes nothing. Errors: as `writeWholeKey`. */
export function copyWholeKey(store: StoreWithSteps, access: Access, from: string, to: string): void {
  const { replica } = access;
  for (const cell of replica.cells.cellsOfKey(from)) replica.resolveTree(cell);
  const type = access.typeOf(from);
  const copyTo = type === undefined ? undefined : copierOf(access, type, from, to);
  // The other types have one cell. Their formats know their settings, and write the content as this node's own.
  if (type === undefined || copyTo === undefined)
    return writeWholeKey(store, access, to, readWholeKey(store, access, from));
  const expireAt = expiryTime(access, type, from);
  access.guard.checkMemory();
  access.guard.atomically(() => {
    deleteAllTypes(store, to);
    copyTo(to);
    markComplete(store, access, { key: to, ...(expireAt !== NEVER && { expireAt }) });
  });
}

/** Regions may have created the key as several types. Each deletion uncovers the next one. */
function deleteAllTypes(store: StoreWithSteps, key: string): void {
  for (let deleted: string | undefined; store.type(key) !== deleted; store.delete(key)) deleted = store.type(key);
}
