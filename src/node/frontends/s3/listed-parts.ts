/** Reads and validates the XML list of parts with which a client completes a multipart upload (uploads.ts). */
import { createHash } from 'node:crypto';
import type { Part } from '../../../objects/object-store.js';
import { etagsIn } from '../../http/objects/read-conditions.js';
import { checksumElements } from './checksums.js';
import { S3Error } from './s3-error.js';
import { textOf, type Xml } from './xml.js';

/** The minimum size of every part except the last. */
const MIN_PART_BYTES = 5 << 20;

export function listedNumber(part: Xml): number {
  return Number(textOf(part['PartNumber']));
}

export function listedEtag(part: Xml): string {
  return etagsIn(textOf(part['ETag']))[0] as string;
}

/**
 * The ETag of a multipart object: the MD5 of its parts' ETags, then the number of parts. The ETags of `parts` come from
 * the client, and may be malformed.
 */
export function joinedEtag(parts: readonly Xml[]): string {
  const hash = createHash('md5');
  for (const part of parts) hash.update(Buffer.from(listedEtag(part), 'hex'));
  return `${hash.digest('hex')}-${parts.length}`;
}

/**
 * Validates the client's list of parts against the parts that the store has received. Returns the uploaded parts
 * that are on the list, in order. Errors: EntityTooSmall, InvalidPart, InvalidPartOrder, MalformedXML.
 */
export function matchUploadedParts(listed: readonly Xml[], uploaded: readonly Part[]): Part[] {
  if (listed.length === 0) throw new S3Error('MalformedXML', 'the document names no parts');
  const uploadedByNumber = new Map(uploaded.map((part) => [part.number, part]));
  // A client that has sent a part twice can name it twice; the last one counts.
  const listedByNumber = new Map(listed.map((part) => [listedNumber(part), part]));
  const numbers = [...listedByNumber.keys()];
  const isAscending = numbers.every((number, i) => i === 0 || number > (numbers[i - 1] as number));
  if (!isAscending) throw new S3Error('InvalidPartOrder', 'the parts are not in the order of their numbers');
  return [...listedByNumber].map(([number, elements], i) => {
    const part = uploadedByNumber.get(number);
    if (part === undefined || listedEtag(elements) !== part.etag)
      throw new S3Error('InvalidPart', `part ${number} has not arrived, or has another ETag`);
    // The list may omit the checksum of a part, but a listed checksum must match.
    for (const [name, value] of Object.entries(checksumElements(part.headers)))
      if (textOf(elements[name] ?? value) !== value)
        throw new S3Error('InvalidPart', `part ${number} has another ${name}`);
    if (i < numbers.length - 1 && part.size < MIN_PART_BYTES)
      throw new S3Error(
        'EntityTooSmall',
        `part ${number} has ${part.size} bytes; only the last one may have less than 5 MiB`,
      );
    return part;
  });
}
