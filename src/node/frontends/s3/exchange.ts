/**
 * `Exchange`, which every S3 operation receives: an authenticated request and its response. Also the functions that
 * several operations share, for XML bodies, stored headers and numeric parameters.
 */
import { createHash } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { setImmediate } from 'node:timers/promises';
import { TextDecoder } from 'node:util';
import { countMemory } from '../../../objects/blobs/held-memory.js';
import type { Objects } from '../../../objects/objects.js';
import type { StoredHeaders } from '../../../objects/object-store.js';
import type { WorkQueue } from '../../../system/work-queue.js';
import type { Permissions } from '../../access/permissions.js';
import type { Query } from './signature.js';
import { S3Error } from './s3-error.js';
import { toXmlParts, type Xml, XmlReader } from './xml.js';

/** Enough for a thousand keys of the greatest length, and for ten thousand parts with their checksums. */
const MAX_DOCUMENT_BYTES = 2 << 20;
/** Worst-case memory per byte of XML. It is high because the parser builds some strings character by character. */
const XML_MEMORY_PER_BYTE = 32;
/** Bytes of a document that are parsed before other clients are served. */
const XML_BYTES_PER_TURN = 16 << 10;

export interface Exchange {
  readonly store: Objects;
  /** Limits the server-side copies of objects and parts in flight at this node. Each is weighted by its size. */
  readonly copying: WorkQueue;
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly query: Query;
  /** Empty if the request concerns all buckets. */
  readonly bucket: string;
  /** Empty if the request concerns the bucket. */
  readonly key: string;
  readonly permissions: Permissions;
  /** Aborted when the connection closes. */
  readonly signal: AbortSignal;
  /**
   * Returns the decoded body, which throws if a checksum or signature is wrong. At its end, a verified checksum is
   * added to `stored`, the headers that are stored with the object.
   */
  readonly body: (stored: Record<string, string>) => AsyncIterable<Uint8Array>;
  /**
   * Returns a callback that verifies an MD5 against `Content-MD5`; undefined without that header. `body` does not
   * verify this header, so the code that consumes the body must run the callback.
   */
  readonly md5Check: () => ((md5: string) => void) | undefined;
  /** The length of the decoded body; undefined if the request does not declare it. */
  readonly size: number | undefined;
}

/** Executes a request and answers it. Errors are answered by the caller. */
export type Operation = (exchange: Exchange) => Promise<void>;

/** Answers with a document. Other clients are served while a long list is written. */
export async function sendXml(response: ServerResponse, root: string, content: Xml): Promise<void> {
  let text = '';
  for (const part of toXmlParts(root, content)) {
    if (text !== '') await setImmediate();
    text += part;
  }
  response.writeHead(200, { 'content-type': 'application/xml', 'content-length': Buffer.byteLength(text) }).end(text);
}

/** Reads a body that is an XML document. The caller must have checked a permission. Errors: MalformedXML. */
export async function readXml({ body, md5Check, signal }: Exchange, root: string): Promise<Xml> {
  const checkMd5 = md5Check();
  const hash = createHash('md5');
  const reader = new XmlReader();
  const decoder = new TextDecoder('utf-8', { fatal: true });
  let bytes = 0;
  // Charge the parser's memory to this request, which `signal` identifies.
  const stopCounting = countMemory(signal, () => XML_MEMORY_PER_BYTE * bytes);
  try {
    // The document is not stored, so its checksum goes into a throwaway object.
    for await (const part of body({})) {
      bytes += part.length;
      if (bytes > MAX_DOCUMENT_BYTES) throw new S3Error('MalformedXML', 'the document is too long');
      hash.update(part);
      for (let at = 0; at < part.length; at += XML_BYTES_PER_TURN) {
        reader.write(decodePart(decoder, part.subarray(at, at + XML_BYTES_PER_TURN)));
        // Yield to the event loop explicitly, because `for await` does not if the body is already buffered.
        await setImmediate();
      }
    }
  } finally {
    stopCounting();
  }
  checkMd5?.(hash.digest('hex'));
  const content = reader.end(root);
  if (content === undefined) throw new S3Error('MalformedXML', `the body is no XML document with the element ${root}`);
  return content;
}

/**
 * Decodes UTF-8 strictly, because a replacement character in a key would address a different object. Errors:
 * MalformedXML.
 */
function decodePart(decoder: TextDecoder, bytes: Uint8Array): string {
  try {
    return decoder.decode(bytes, { stream: true });
  } catch {
    throw new S3Error('MalformedXML', 'the document is not in UTF-8');
  }
}

/** The headers that are stored with an object. */
const STORED_HEADERS = new Set([
  'cache-control',
  'content-disposition',
  'content-encoding',
  'content-language',
  'content-type',
  'expires',
]);
const METADATA_PREFIX = 'x-amz-meta-';
const MAX_METADATA_BYTES = 2048;

/** The headers of a request that are stored with its object. Errors: MetadataTooLarge. */
export function storedHeaders({ headers }: IncomingMessage): Record<string, string> {
  const stored: Record<string, string> = { 'content-type': 'binary/octet-stream' };
  let bytes = 0;
  for (const [name, value] of Object.entries(headers)) {
    const isMetadata = name.startsWith(METADATA_PREFIX);
    if (!isMetadata && !STORED_HEADERS.has(name)) continue;
    // Only user-defined metadata counts towards the limit, without the prefix of its names.
    if (isMetadata) bytes += name.length - METADATA_PREFIX.length + String(value).length;
    stored[name] = String(value);
  }
  if (bytes > MAX_METADATA_BYTES)
    throw new S3Error('MetadataTooLarge', `the metadata has ${bytes} bytes; at most ${MAX_METADATA_BYTES} are allowed`);
  // The encoding `aws-chunked` concerns the request, not the object.
  const encodings = (stored['content-encoding'] ?? '')
    .split(/, */)
    .filter((name) => !['', 'aws-chunked'].includes(name));
  delete stored['content-encoding'];
  if (encodings.length > 0) stored['content-encoding'] = encodings.join(', ');
  return stored;
}

/** The headers of an answer that returns an object. */
export function returnedHeaders(stored: StoredHeaders): Record<string, string> {
  return Object.fromEntries(
    Object.entries(stored).filter(([name]) => STORED_HEADERS.has(name) || name.startsWith(METADATA_PREFIX)),
  );
}

/**
 * Parses a non-negative integer query parameter, capped at `max`. Returns `absent` if the parameter is missing or
 * empty. Errors: InvalidArgument.
 */
export function numberIn(query: Query, name: string, { max, absent = max }: { max: number; absent?: number }): number {
  const { [name]: text = '' } = query;
  if (text === '') return absent;
  const number = Number(text);
  if (!/^\d+$/.test(text)) throw new S3Error('InvalidArgument', `${name} is a number from 0 to ${max}`);
  return Math.min(number, max);
}
