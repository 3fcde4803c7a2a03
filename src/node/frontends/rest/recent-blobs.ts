/**
 * Caches the small blobs (objects served at `/v1/blobs`) that were read recently, by their URL. The next request for
 * such a blob is answered without parsing the URL, opening the object and building the headers again.
 *
 * Cost: at most 5 MB, because the cache copies the content of a blob only up to 4 KB.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { ObjectReader } from '../../../objects/index.js';
import type { Permissions } from '../../access/permissions.js';
import { isPlainRead } from '../../http/objects/read-conditions.js';
import { type HeaderList, sendWhole, shortText } from '../../http/whole-answer.js';

export interface RecentBlob {
  /** The opened object. Its bytes stay in the object store. */
  readonly reader: ObjectReader;
  /** The key for which a client needs the permission to read. */
  readonly key: string;
  readonly headers: HeaderList;
  /** The bytes of a very short blob as Latin-1 text, which Node.js sends faster (../../http/whole-answer.ts). */
  text?: string | undefined;
}

const MAX_BLOBS = 1000;
const MAX_URL_CHARACTERS = 256;

export class RecentBlobs {
  readonly #blobs = new Map<string, RecentBlob>();

  /** Answers an unconditional GET of a whole blob from the cache. Returns false, with nothing sent, if it cannot. */
  answer(request: IncomingMessage, response: ServerResponse, permissions: Permissions): boolean {
    const blob = this.#blobs.get(request.url as string);
    if (blob === undefined || !isPlainRead(request) || !permissions.allows('read', blob.key)) return false;
    const { reader } = blob;
    // The blob may have been deleted since it was cached. A reader without `isCurrent` cannot rule that out.
    if (reader.isCurrent?.() !== true) return false;
    // `readNow` is a synchronous read, which succeeds only while the bytes are in memory.
    const bytes = reader.readNow?.(0, reader.info.size);
    if (bytes === undefined) return false;
    blob.text ??= shortText(bytes);
    sendWhole(response, 200, blob.headers, bytes, blob.text);
    return true;
  }

  remember(url: string, blob: RecentBlob): void {
    if (url.length > MAX_URL_CHARACTERS) return;
    if (this.#blobs.size >= MAX_BLOBS) this.#blobs.clear();
    this.#blobs.set(url, blob);
  }
}
