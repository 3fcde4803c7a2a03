/** Estimates the memory of the values in a Yjs document. An empty array of two bytes takes up to 200 in memory. */
import * as Y from 'yjs';
import { decodedBytes } from '../../base/limited-decoding.js';
import { ITEMS_PER_STEP, type Steps } from '../../base/steps.js';
import { DOCUMENT_BYTES } from '../../crdt/doc-operations.js';

/** The memory of the values that are measured in one step. */
const BYTES_PER_STEP = 50_000;

/** Approximate memory of the plain values and subdocuments in lists of operations. Cost: proportional to both. */
export function* valueBytes(lists: Iterable<readonly Y.AbstractStruct[]>): Steps<number> {
  let [bytes, bytesAtPause, count] = [0, 0, 0];
  for (const operations of lists)
    for (const operation of operations) {
      if (operation instanceof Y.Item) bytes += bytesOf(operation);
      if (++count % ITEMS_PER_STEP !== 0 && bytes - bytesAtPause < BYTES_PER_STEP) continue;
      bytesAtPause = bytes;
      yield;
    }
  return bytes;
}

function bytesOf({ content }: Y.Item): number {
  if (content instanceof Y.ContentAny || content instanceof Y.ContentJSON) return decodedBytes(content.arr);
  if (content instanceof Y.ContentEmbed) return decodedBytes(content.embed);
  if (content instanceof Y.ContentFormat) return decodedBytes(content.value);
  return content instanceof Y.ContentDoc ? DOCUMENT_BYTES + decodedBytes(content.opts) : 0;
}
