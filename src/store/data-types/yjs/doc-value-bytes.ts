/**
 * Estimates the memory of the values in a Yjs document. The encoded size is a poor guide: an empty array takes two
 * bytes in an update, but up to 200 in memory.
 *
 * `decodedBytes` measures only the items of an array or object, so a single value is passed to it as `[value]`.
 */
import * as Y from 'yjs';
import { decodedBytes, ITEM_BYTES } from '../../../base/limited-decoding.js';
import type { Steps } from '../../../base/steps.js';
import { utf8Length } from '../../../base/text.js';
import { DOCUMENT_BYTES } from '../../../crdt/doc/doc-operations.js';

/** `valueBytes` pauses each time that it has measured about this many bytes. */
const BYTES_PER_STEP = 20_000;

/**
 * Approximate memory of the texts, plain values and subdocuments in lists of operations, in bytes. The time that this
 * takes is proportional to the result.
 */
export function* valueBytes(lists: Iterable<readonly Y.AbstractStruct[]>): Steps<number> {
  let bytes = 0;
  // The value of `bytes` at which the next pause is due.
  let pauseAt = BYTES_PER_STEP;
  for (const operations of lists)
    for (const operation of operations) {
      // An operation has one kind of content: a list of plain values, a text, or something else. The code below
      // measures all three, and the absent kinds add nothing.
      const content = operation instanceof Y.Item ? operation.content : undefined;
      const values = content instanceof Y.ContentAny || content instanceof Y.ContentJSON ? content.arr : [];
      // Each operation brings the pause closer, so that a long run of operations without values pauses too.
      pauseAt -= ITEM_BYTES;
      bytes += bytesOfOtherContent(content);
      const text = content instanceof Y.ContentString ? content.str : '';
      for (let at = 0; at < text.length; at += BYTES_PER_STEP) {
        if (at > 0) yield;
        bytes += lengthOf(text.slice(at, at + BYTES_PER_STEP));
      }
      // Each iteration either measures one value or pauses. A pause that is due is taken even if no value is left.
      for (let i = 0; i < values.length || bytes >= pauseAt;) {
        if (bytes < pauseAt) bytes += decodedBytes([values[i++]], lengthOf);
        else {
          pauseAt = bytes + BYTES_PER_STEP;
          yield;
        }
      }
    }
  return bytes;
}

/** The memory of binary content, an embedded object, a format or a subdocument; 0 for any other content. */
function bytesOfOtherContent(content: Y.Item['content'] | undefined): number {
  if (content instanceof Y.ContentBinary) return lengthOf(content.content);
  if (content instanceof Y.ContentEmbed) return decodedBytes([content.embed], lengthOf);
  if (content instanceof Y.ContentFormat) return decodedBytes([content.key, content.value], lengthOf);
  return content instanceof Y.ContentDoc ? DOCUMENT_BYTES + decodedBytes(content.opts, lengthOf) : 0;
}

/**
 * The encoded length. crdt/doc/doc-operations.ts measures incoming updates in the same way, so a document has the same
 * estimated size whether it arrives in many updates or in one.
 */
function lengthOf(content: string | Uint8Array): number {
  return typeof content === 'string' ? utf8Length(content) : content.length;
}
