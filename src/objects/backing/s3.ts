/**
 * A backing store (the durable storage behind a bucket of the cluster) in Amazon S3 or an S3-compatible server. It
 * translates each method of `BackingStore` into requests of the AWS SDK, and works around the quirks of these servers.
 *
 * An HTTP status alone proves nothing, because a proxy can answer in place of the server. So each answer must also have
 * the headers or XML elements that S3 sends with it. In error messages, "it" is the server.
 */
import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  HeadObjectCommand,
  ListObjectsV2Command,
  type ListObjectsV2CommandInput,
  type ListObjectsV2CommandOutput,
  PutObjectCommand,
  S3Client,
  type S3ServiceException,
  UploadPartCommand,
} from '@aws-sdk/client-s3';
import { Agent, type IncomingHttpHeaders, type IncomingMessage } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { Readable } from 'node:stream';
import { type ErrorCode, MerganserError } from '../../base/error.js';
import { ALGORITHMS } from '../checksums.js';
import { etagOfParts } from '../etag.js';
import { MIN_PART_BYTES } from '../expected-checksum.js';
import { compareUtf8 } from '../../base/text-order.js';
import { parseHttpDate } from '../http-date.js';
import { isCommonPrefix } from '../listing.js';
import type { ListOptions, NamedChecksum, ObjectInfo, ObjectPage, StoredHeaders } from '../object-store.js';
import type { BackedContent, BackedInfo, BackedPart, BackedWrite, BackingStore } from './backing-store.js';
import { AS_STORED, DirectReads, type ReadConditions, type SentRequest, WITH_CHECKSUM } from './direct-reads.js';
import { UnreadableObjectError } from './failure.js';
import { UNSIGNED_PAYLOAD } from './signing.js';

export interface S3Options {
  readonly bucket: string;
  /** The URL of an S3-compatible server; undefined for Amazon S3. */
  readonly endpoint: string | undefined;
  readonly region: string | undefined;
  /** By default, they come from the places that all programs of AWS use, such as AWS_ACCESS_KEY_ID. */
  readonly credentials?: { readonly accessKeyId: string; readonly secretAccessKey: string } | undefined;
  /** How long a connection may be silent before the request fails, in milliseconds. */
  readonly silenceMs?: number;
}

/** Maps stored headers to the parameters with which the SDK sets them. */
const PARAMETER_BY_HEADER = {
  'cache-control': 'CacheControl',
  'content-disposition': 'ContentDisposition',
  'content-encoding': 'ContentEncoding',
  'content-language': 'ContentLanguage',
  'content-type': 'ContentType',
  expires: 'Expires',
} as const;
/** Callers receive and report all errors, so the SDK need not write to the console. */
const SILENT_LOGGER = { debug: ignore, info: ignore, warn: ignore, error: ignore };
const METADATA_PREFIX = 'x-amz-meta-';
/** Sorts after all other characters, so `a/` followed by it sorts after the keys in `a/`. */
const LAST_CHARACTER = '\u{10ffff}';
/** An uploaded body up to this length is buffered in memory. A longer one is streamed. */
const MAX_BUFFERED_BYTES = 4 << 20;
const SILENCE_MS = 30_000;
const NOT_ASCII = /[^\t -~]/g;
const MD5 = /^[0-9a-f]{32}$/;
/** The ETag of an object with 2 to 10,000 parts. Some servers end an ETag with `-1` to show that it is no MD5. */
const ETAG_OF_PARTS = /^([0-9a-f]{32})-([2-9]|[1-9]\d{1,3}|10000)$/;
/** A checksum in Base64. A composite checksum (computed from those of parts) ends with `-` and the number of parts. */
const CHECKSUM = /^[\w+/]+={0,2}(?:-(?:[1-9]\d{0,3}|10000))?$/;
/** Keys that some servers refuse: with `//`, a control character, or a path segment of only dots and spaces. */
const UNUSUAL_KEY = /\/\/|\p{Cc}|(?:^|\/)[\s.]+(?:\/|$)/u;
/** The longest path segment of a key on servers that keep objects in files. */
const MAX_FILE_NAME_BYTES = 255;
/**
 * The limit of S3 for metadata. Servers differ in the headers that they count, and in whether they decode them first.
 */
const MAX_HEADER_BYTES = 2048;
/** The limit of S3 for a part. */
const MAX_PART_BYTES = 5 * 2 ** 30;
/** Maps the names of permanent S3 errors, which no retry can fix, to the error codes of Merganser. */
const PERMANENT_ERRORS: Readonly<Partial<Record<string, ErrorCode>>> = {
  EntityTooLarge: 'MESSAGE_TOO_LARGE',
  EntityTooSmall: 'BAD_ARGUMENT',
  InvalidObjectName: 'BAD_KEY',
  InvalidURI: 'BAD_KEY',
  KeyTooLongError: 'BAD_KEY',
  MetadataTooLarge: 'BAD_ARGUMENT',
  NotImplemented: 'BAD_ARGUMENT',
  RequestHeaderSectionTooLarge: 'BAD_ARGUMENT',
  XMinioInvalidObjectName: 'BAD_KEY',
  XMinioInvalidResourceName: 'BAD_KEY',
};
/** The S3 errors for an object that the node may not read, or that is encrypted with a customer's key (SSE-C). */
const UNREADABLE = new Set(['AccessDenied', 'InvalidArgument', 'InvalidRequest']);

/** The parameters that name an object. Here and below, names in upper case are those of the SDK. */
interface Target {
  readonly Bucket: string;
  readonly Key: string;
}

interface SentBody {
  readonly Body: Readable | Buffer;
  readonly ContentLength: number;
  readonly ContentMD5: string;
}

/** The fields that the middleware of `#exposeHttpExchange` adds to each result of the SDK. */
interface HttpExchange {
  readonly request: SentRequest;
  /** The raw response headers. */
  readonly headers: IncomingHttpHeaders;
}

export class S3Backing implements BackingStore {
  readonly #client: S3Client;
  readonly #bucket: string;
  /** A faster path for reads: plain HTTP requests, modelled on the last successful read through the SDK. */
  readonly #directReads: DirectReads;
  /** Whether a custom endpoint is configured, so that the server may not be Amazon S3. */
  readonly #hasEndpoint: boolean;

  constructor({ bucket, endpoint, region, credentials, silenceMs = SILENCE_MS }: S3Options) {
    this.#bucket = bucket;
    this.#hasEndpoint = [endpoint, process.env['AWS_ENDPOINT_URL_S3'], process.env['AWS_ENDPOINT_URL']].some(Boolean);
    // Silence the SDK's warning that it will drop this version of Node.js. The SDK is pinned, so users are unaffected.
    process.env['AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED'] ??= 'true';
    // Use agents without a connection limit. With the SDK's limit of 50, fifty slow readers would block all requests.
    const connections = {
      httpAgent: new Agent({ keepAlive: true }),
      httpsAgent: new HttpsAgent({ keepAlive: true }),
      socketTimeout: silenceMs,
    };
    this.#client = new S3Client({
      logger: SILENT_LOGGER,
      // Otherwise the SDK sorts its middleware again for each request.
      cacheMiddleware: true,
      requestHandler: { ...connections, connectionTimeout: silenceMs },
      // Copy the credentials, because the SDK adds a field to the object.
      ...(credentials !== undefined && { credentials: { ...credentials } }),
      ...(endpoint !== undefined && { endpoint, forcePathStyle: true }),
      // The SDK needs a region even for another server. For Amazon, it finds the region in its own configuration.
      ...((region ?? endpoint) !== undefined && { region: region ?? 'us-east-1' }),
      // Other servers do not know the newer checksums. Each write has an MD5, and the cluster checks what it reads.
      requestChecksumCalculation: 'WHEN_REQUIRED',
      responseChecksumValidation: 'WHEN_REQUIRED',
    });
    this.#exposeHttpExchange();
    this.#avoidHashingInSdk();
    this.#directReads = new DirectReads(this.#client, connections);
  }

  /** Installs a middleware that runs around each signed request, and adds an `HttpExchange` to its result. */
  #exposeHttpExchange(): void {
    this.#client.middlewareStack.add(
      (next) => async (args) => {
        // Forbid compression. The header is added after signing, because proxies change it.
        Object.assign((args.request as SentRequest).headers, AS_STORED);
        const result = await next(args);
        const { headers } = result.response as Pick<HttpExchange, 'headers'>;
        Object.assign(result.output as object, { request: args.request, headers });
        return result;
      },
      { step: 'deserialize', priority: 'high' },
    );
  }

  /** Installs a middleware that runs before signing, and sets headers that save the SDK from hashing bodies. */
  #avoidHashingInSdk(): void {
    this.#client.middlewareStack.add(
      (next, { commandName }) =>
        (args) => {
          const { headers } = args.request as { readonly headers: Record<string, string> };
          // The signature covers the MD5, and S3 compares the body with it. So the SDK need not hash the body again.
          if ('content-md5' in headers) headers['x-amz-content-sha256'] = UNSIGNED_PAYLOAD;
          // Request the checksum with a raw header. With the SDK's parameter, the SDK would also compute the checksum.
          if (commandName === 'GetObjectCommand' || commandName === 'HeadObjectCommand')
            Object.assign(headers, WITH_CHECKSUM);
          return next(args);
        },
      { step: 'build' },
    );
  }

  /** Errors: BAD_KEY for a path that names the bucket itself, or that some servers would resolve to another object. */
  checkKey(key: string): void {
    if (key === '') throw new MerganserError('BAD_KEY', 'a backing store in S3 accepts no empty key');
    if (key.split('/').some((part) => part === '.' || part === '..'))
      throw new MerganserError('BAD_KEY', 'a backing store in S3 accepts no key with . or .. between slashes');
    // MinIO reads, replaces and deletes `a` in place of `/a`. Amazon keeps them apart.
    if (this.#hasEndpoint && key.startsWith('/'))
      throw new MerganserError('BAD_KEY', 'a backing store with an endpoint accepts no key that begins with a slash');
  }

  /**
   * Whether some servers are known to refuse this object, though others accept it. If so, the cluster writes the object
   * to S3 before it answers the client, so that the client receives the error.
   */
  mayRefuse(key: string, headers: StoredHeaders, partSizes: readonly number[]): boolean {
    let headerBytes = 0;
    for (const [name, value] of Object.entries(headers)) {
      // Some servers refuse unusual characters in the name of a header.
      if (/[^\w.-]/.test(name)) return true;
      const encoded = name.startsWith(METADATA_PREFIX) ? encodedWord(value) : percentEncoded(value);
      headerBytes += name.length + encoded.length;
    }
    return (
      headerBytes > MAX_HEADER_BYTES ||
      UNUSUAL_KEY.test(key) ||
      key.split('/').some((part) => Buffer.byteLength(part) > MAX_FILE_NAME_BYTES) ||
      partSizes.some((size, i) => size > MAX_PART_BYTES || (size < MIN_PART_BYTES && i < partSizes.length - 1))
    );
  }

  #target(key: string): Target {
    this.checkKey(key);
    return { Bucket: this.#bucket, Key: key };
  }

  /** The metadata of an object; undefined if the object does not exist. */
  async info(key: string, signal: AbortSignal): Promise<BackedInfo | undefined> {
    const request = new HeadObjectCommand(this.#target(key));
    try {
      const answer = await this.#client.send(request, { abortSignal: signal });
      return infoOf(key, (answer as unknown as HttpExchange).headers, /* start */ 0);
    } catch (error) {
      const { statusCode, headers } = (error as S3ServiceException).$response ?? {};
      // Trust a 404 only if it has a request id, which shows that it comes from S3 and not from a proxy.
      if (statusCode === 404 && headers?.['x-amz-request-id'] !== undefined) return undefined;
      if (statusCode !== 404 && statusCode !== 403 && statusCode !== 400) throw error;
    }
    // The answer to HEAD has no body with an error name. So send a GET to learn the cause, and discard its bytes.
    const content = await this.read(key, /* start */ 0, /* etag */ undefined, signal).catch((error: Error) => {
      throw UNREADABLE.has(error.name) ? new UnreadableObjectError(error.message) : error;
    });
    (content?.body as IncomingMessage | undefined)?.destroy();
    return content?.info;
  }

  /**
   * Streams an object from the offset `start`; undefined if the object does not exist. Errors: VERSION_CHANGED if
   * `etag` is given and does not match.
   */
  async read(
    key: string,
    start: number,
    etag: string | undefined,
    signal: AbortSignal,
  ): Promise<BackedContent | undefined> {
    const target = this.#target(key);
    const conditions: ReadConditions = {
      ...(start > 0 && { range: `bytes=${start}-` }),
      ...(etag !== undefined && { 'if-match': `"${etag}"` }),
    };
    // A direct read returns undefined if it is not possible yet or has failed. The SDK is the fallback.
    const answer =
      (await this.#directReads.read(key, conditions, signal)) ?? (await this.#readWithSdk(target, conditions, signal));
    if (answer === 'missing') return undefined;
    try {
      const info = infoOf(key, answer.headers, start);
      if (!hasBytesFrom(start, info.size, answer))
        throw new Error(`it sent other bytes of ${key} than all from ${start} on`);
      return { info, body: answer };
    } catch (error) {
      answer.destroy();
      throw error;
    }
  }

  async #readWithSdk(
    target: Target,
    conditions: ReadConditions,
    signal: AbortSignal,
  ): Promise<IncomingMessage | 'missing'> {
    const command = new GetObjectCommand({ ...target, Range: conditions.range, IfMatch: conditions['if-match'] });
    const answer = await ignoringErrors(['NoSuchKey'], () => this.#client.send(command, { abortSignal: signal }));
    if (answer === undefined) return 'missing';
    // Enable direct reads, which copy the host, path and region from this successful request.
    this.#directReads.noteRead(target.Key, (answer as unknown as HttpExchange).request);
    return answer.Body as IncomingMessage;
  }

  /** The size of one part of a multipart object; undefined if the server does not report it. */
  async partSize(key: string, etag: string, PartNumber: number, signal: AbortSignal): Promise<number | undefined> {
    const request = new HeadObjectCommand({ ...this.#target(key), PartNumber });
    try {
      const answer = await this.#client.send(request, { abortSignal: signal });
      // A server that ignores `PartNumber` describes the whole object, and omits `PartsCount`.
      if (answer.PartsCount === undefined) return undefined;
      if (etagOf(answer) !== etag) throw versionChanged();
      return answer.ContentLength;
    } catch (error) {
      // Other servers refuse the parameter, or keep gaps between the numbers of the parts.
      const status = (error as S3ServiceException).$metadata?.httpStatusCode;
      if (status === 400 || status === 416 || status === 501) return undefined;
      throw error;
    }
  }

  /** Creates or replaces an object, and returns its ETag. Errors: VERSION_CHANGED if a condition in `write` fails. */
  async write(key: string, parts: readonly BackedPart[], write: BackedWrite): Promise<string> {
    const target = this.#target(key);
    const [first] = parts;
    const isWhole = parts.length === 1 && first !== undefined;
    const send = (): Promise<string> =>
      isWhole ? this.#writeWhole(target, first, write) : this.#writeInParts(target, parts, write);
    const isConditional = (write.ifMatch ?? write.ifNoneMatch) !== undefined;
    if (!isConditional) return withKnownErrors(send);
    // If the object does not exist, S3 refuses a condition with NoSuchKey.
    const etag = await ignoringErrors(['NoSuchKey'], send);
    if (etag === undefined) throw versionChanged();
    return etag;
  }

  /** Writes an object with a single request. Returns its ETag. */
  async #writeWhole(target: Target, part: BackedPart, write: BackedWrite): Promise<string> {
    const parameters = { ...target, ...conditionOf(write), ...parametersOf(write.headers) };
    return etagOf(await this.#sendBody(part, write.signal, (body) => new PutObjectCommand({ ...parameters, ...body })));
  }

  /** Writes an object as a multipart upload. Returns its ETag. */
  async #writeInParts(target: Target, parts: readonly BackedPart[], write: BackedWrite): Promise<string> {
    const { headers, signal } = write;
    const begin = new CreateMultipartUploadCommand({ ...target, ...parametersOf(headers) });
    const { UploadId } = await this.#client.send(begin, { abortSignal: signal });
    const upload = { ...target, UploadId };
    try {
      const Parts = [];
      for (const [i, part] of parts.entries()) {
        const PartNumber = i + 1;
        const requestWith = (body: SentBody): UploadPartCommand =>
          new UploadPartCommand({ ...upload, PartNumber, ...body });
        const { ETag } = await this.#sendBody(part, signal, requestWith);
        Parts.push({ ETag, PartNumber });
      }
      const parameters = { ...upload, ...conditionOf(write), MultipartUpload: { Parts } };
      const answer = await this.#client.send(new CompleteMultipartUploadCommand(parameters), { abortSignal: signal });
      // Ceph 16 confirms the upload with an empty ETag. The object must then have the ETag of these parts.
      if (answer.ETag !== '') return etagOf(answer);
      const expected = etagOfParts(parts.map(({ md5 }) => md5));
      if ((await this.info(target.Key, signal))?.etag === expected) return expected;
      throw new Error('its answer lacks an ETag, and it has another object than the uploaded one');
    } catch (error) {
      // Abort the upload, because S3 keeps charging for the parts of an unfinished one.
      await this.#client.send(new AbortMultipartUploadCommand(upload)).catch(() => undefined);
      throw error;
    }
  }

  /**
   * Uploads the bytes of a part. Throws the errors of the SDK, and the errors of reading the part.
   * @param requestWith builds the SDK command around the body
   */
  async #sendBody(
    { size, md5, read }: BackedPart,
    signal: AbortSignal,
    requestWith: (body: SentBody) => PutObjectCommand | UploadPartCommand,
  ): Promise<{ readonly ETag?: string | undefined }> {
    const lengthAndMd5 = { ContentLength: size, ContentMD5: Buffer.from(md5, 'hex').toString('base64') };
    if (size <= MAX_BUFFERED_BYTES) {
      // Buffer a short body, because the SDK can retry a request with a buffer by itself.
      const chunks: Uint8Array[] = [];
      for await (const chunk of requireLength(size, read())) chunks.push(chunk);
      const request = requestWith({ Body: joined(chunks), ...lengthAndMd5 }) as PutObjectCommand;
      return this.#client.send(request, { abortSignal: signal });
    }
    // A longer body is streamed. If reading it fails, the request is aborted, and that failure is reported.
    const failed = new AbortController();
    const Body = Readable.from(requireLength(size, read()), { objectMode: false });
    let failure: unknown;
    Body.on('error', (error) => {
      failure ??= error;
      failed.abort();
    });
    try {
      const request = requestWith({ Body, ...lengthAndMd5 }) as PutObjectCommand;
      return await this.#client.send(request, { abortSignal: AbortSignal.any([signal, failed.signal]) });
    } catch (error) {
      throw failure ?? error;
    } finally {
      Body.destroy();
    }
  }

  /** Deletes an object if it exists. Errors: VERSION_CHANGED if `etag` is given and does not match. */
  async delete(key: string, signal: AbortSignal, etag?: string): Promise<void> {
    const request = new DeleteObjectCommand({ ...this.#target(key), IfMatch: etag && quoted([etag]) });
    // Both errors mean that there is nothing to delete: BAD_KEY for a key that the server refuses, and NoSuchKey for
    // the conditional deletion of a missing object.
    const answer = await ignoringErrors(['BAD_KEY', 'NoSuchKey'], () =>
      this.#client.send(request, { abortSignal: signal }),
    );
    const $metadata = answer?.$metadata;
    if ($metadata === undefined) return;
    // S3 answers 204. Another status can come from a proxy, or from a server that differs from S3, so check that the
    // object is really gone.
    if ($metadata.httpStatusCode !== 204 && (await this.info(key, signal)) !== undefined)
      throw new Error(`it answered the deletion of ${key} with ${$metadata.httpStatusCode}, and still has the object`);
  }

  async list({ prefix, delimiter, after, limit }: ListOptions, signal: AbortSignal): Promise<ObjectPage> {
    // If the last page ended with a common prefix such as `a/`, the next one begins after all keys in `a/`.
    const StartAfter = isCommonPrefix(after, prefix, delimiter) ? after + LAST_CHARACTER : after;
    const parameters = {
      Bucket: this.#bucket,
      Prefix: prefix,
      ...(delimiter !== '' && { Delimiter: delimiter }),
      ...(after !== '' && { StartAfter }),
      MaxKeys: limit,
      // Request URL-encoded keys, because XML cannot contain all characters.
      EncodingType: 'url' as const,
    };
    const answer = await withKnownErrors(() => this.#firstNonEmptyPage(parameters, signal));
    // Some servers ignore the requested encoding.
    const decoded = answer.EncodingType === 'url' ? decodeKey : String;
    const objects = (answer.Contents ?? []).map(({ Key = '', Size = 0, ETag, LastModified }): ObjectInfo => ({
      key: decoded(Key),
      size: Size,
      etag: unquoted(ETag),
      modified: LastModified?.getTime() ?? 0,
      headers: {},
    }));
    const prefixes = (answer.CommonPrefixes ?? []).map(({ Prefix = '' }) => decoded(Prefix));
    // The next page begins after the last key or the last common prefix, whichever sorts later.
    const last = [objects.at(-1)?.key ?? '', prefixes.at(-1) ?? ''].sort(compareUtf8).at(-1);
    return { objects, prefixes, ...(answer.IsTruncated === true && last !== undefined && { next: last }) };
  }

  /**
   * Returns the first page that is not empty, or the last page. S3 can send empty pages in the middle of a listing, for
   * example while it skips many delete markers.
   */
  async #firstNonEmptyPage(first: ListObjectsV2CommandInput, signal: AbortSignal): Promise<ListObjectsV2CommandOutput> {
    for (let parameters = first; ;) {
      const answer = await this.#client.send(new ListObjectsV2Command(parameters), { abortSignal: signal });
      const { IsTruncated, Contents = [], CommonPrefixes = [], NextContinuationToken: token } = answer;
      // A real listing has at least one of these elements. An answer without both may come from a proxy.
      if ((IsTruncated ?? answer.Name) === undefined) throw new Error('its answer is no listing');
      if (IsTruncated !== true || Contents.length + CommonPrefixes.length > 0) return answer;
      if (token === undefined || token === parameters.ContinuationToken)
        throw new Error('its listing does not advance');
      parameters = { ...first, ContinuationToken: token };
    }
  }
}

function ignore(): void {}

/** Whether an answer has exactly the bytes of an object from `start` to its end. */
function hasBytesFrom(start: number, size: number, { statusCode, headers }: IncomingMessage): boolean {
  const range = headers['content-range'];
  if (range === undefined) return start === 0 && statusCode === 200;
  return range === `bytes ${start}-${size - 1}/${size}`;
}

/** Describes an object by the headers of an answer that has its bytes from `start` on. */
function infoOf(key: string, answer: IncomingHttpHeaders, start: number): BackedInfo {
  const { 'content-length': length, 'last-modified': modified = '' } = answer;
  // Without a length, the end of an answer could not be told from an interruption.
  if (length === undefined) throw new Error('its answer lacks the header Content-Length');
  // A proxy that compresses an answer marks its ETag as weak.
  if (answer.etag?.startsWith('W/') === true && answer['content-encoding'] !== undefined)
    throw new Error(`a proxy has compressed ${key}; turn its compression off`);
  const headers: Record<string, string> = {};
  for (const name of Object.keys(answer))
    if (Object.hasOwn(PARAMETER_BY_HEADER, name) || name.startsWith(METADATA_PREFIX))
      headers[name] = String(answer[name]);
  const etag = etagOf({ ETag: answer.etag });
  const size = start + Number(length);
  return {
    key,
    size,
    etag,
    modified: parseHttpDate(modified) || 0,
    headers,
    ...checksumIn(answer, etag, start),
  };
}

/**
 * Chooses the checksum with which the cluster verifies an object, from the headers of an answer. In order of
 * preference: an ETag that is a plain MD5, an `x-amz-checksum-*` header, a multipart ETag. Empty if none is usable.
 */
function checksumIn(answer: IncomingHttpHeaders, etag: string, start: number): Pick<BackedInfo, 'md5' | 'checksum'> {
  // The ETag has nothing to do with MD5 if S3 encrypts the object with a key of the user, and in S3 Express.
  const isEtagOpaque =
    String(answer['x-amz-server-side-encryption']).startsWith('aws:kms') ||
    answer['x-amz-server-side-encryption-customer-algorithm'] !== undefined ||
    answer['x-amz-storage-class'] === 'EXPRESS_ONEZONE';
  if (MD5.test(etag) && !isEtagOpaque) return { md5: etag };
  // Ignore the checksum headers of a range response, because they may cover only one part.
  if (start > 0) return {};
  for (const algorithm of Object.keys(ALGORITHMS) as NamedChecksum['algorithm'][]) {
    const value = String(answer[`x-amz-checksum-${algorithm}`] ?? '');
    // Some servers omit the suffix `-N` from a composite checksum. So for a multipart object (with `-` in its ETag), a
    // value without the suffix is usable only if it is declared to cover the full object.
    const isUnambiguous = value.includes('-') || !etag.includes('-') || answer['x-amz-checksum-type'] === 'FULL_OBJECT';
    if (CHECKSUM.test(value) && isUnambiguous) return { checksum: { algorithm, value } };
  }
  const [, md5, count] = ETAG_OF_PARTS.exec(etag) ?? [];
  // As a last resort, use a multipart ETag as a composite MD5, but only from Amazon, or MinIO without encryption. Other
  // servers compute this ETag differently, so correct objects would count as damaged.
  const isPlainMinio = answer['server'] === 'MinIO' && answer['x-amz-server-side-encryption'] === undefined;
  const hasStandardEtags = answer['server'] === 'AmazonS3' || isPlainMinio;
  if (md5 === undefined || isEtagOpaque || !hasStandardEtags) return {};
  return { checksum: { algorithm: 'md5', value: `${Buffer.from(md5, 'hex').toString('base64')}-${count}` } };
}

function conditionOf({ ifMatch, ifNoneMatch }: BackedWrite): { IfMatch?: string; IfNoneMatch?: string } {
  return { ...(ifMatch && { IfMatch: quoted(ifMatch) }), ...(ifNoneMatch && { IfNoneMatch: quoted(ifNoneMatch) }) };
}

/**
 * Converts stored headers into parameters of the SDK. Encodes characters outside ASCII and replaces invalid dates,
 * because S3 would refuse them at every attempt.
 */
function parametersOf(headers: StoredHeaders): object {
  const parameters: Record<string, unknown> = {};
  const metadata: Record<string, string> = {};
  for (const [name, value] of Object.entries(headers)) {
    if (name.startsWith(METADATA_PREFIX)) metadata[name.slice(METADATA_PREFIX.length)] = encodedWord(value);
    // An invalid date stands for the past (RFC 9111, section 5.3).
    else if (name === 'expires') parameters['Expires'] = new Date(parseHttpDate(value) || 0);
    else if (name in PARAMETER_BY_HEADER)
      parameters[PARAMETER_BY_HEADER[name as keyof typeof PARAMETER_BY_HEADER]] = percentEncoded(value);
  }
  return { ...parameters, Metadata: metadata };
}

/**
 * The bytes of a header's value. Node.js reads each byte of a request's header as one Latin-1 character. A value with
 * other characters comes from a program that embeds the node, and is encoded as UTF-8.
 */
function bytesOf(value: string): Buffer {
  return Buffer.from(value, /[^\t -\xff]/.test(value) ? 'utf8' : 'latin1');
}

/** The form in which S3 itself returns metadata that is not ASCII (RFC 2047). */
function encodedWord(value: string): string {
  return value.search(NOT_ASCII) === -1 ? value : `=?UTF-8?B?${bytesOf(value).toString('base64')}?=`;
}

function percentEncoded(value: string): string {
  return bytesOf(value)
    .toString('latin1')
    .replace(NOT_ASCII, (c) => `%${c.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`);
}

/** Concatenates chunks. Avoids the copy if they are adjacent views of one buffer, as the chunks of one slice are. */
function joined(chunks: readonly Uint8Array[]): Buffer {
  const [first] = chunks;
  if (first === undefined) return Buffer.alloc(0);
  let end = first.byteOffset;
  for (const { buffer, byteOffset, length } of chunks) {
    if (buffer !== first.buffer || byteOffset !== end) return Buffer.concat(chunks);
    end += length;
  }
  return Buffer.from(first.buffer, first.byteOffset, end - first.byteOffset);
}

/** Passes on bytes. Throws if there are fewer than `size`, because S3 would wait for the missing ones. */
async function* requireLength(
  size: number,
  bytes: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, undefined> {
  let left = size;
  for await (const chunk of bytes) {
    left -= chunk.length;
    yield chunk;
  }
  if (left > 0) throw new Error(`the object ended ${left} bytes too early`);
}

function quoted(etags: readonly string[]): string {
  return etags.map((etag) => (etag === '*' ? etag : `"${etag}"`)).join(', ');
}

function unquoted(etag = ''): string {
  return etag.replace(/^(?:W\/)?"|"$/g, '');
}

/**
 * Returns the ETag without quotes. Throws if it is missing: such an answer does not come from S3, or would not tell
 * versions apart.
 */
function etagOf({ ETag }: { readonly ETag?: string | undefined }): string {
  const etag = unquoted(ETag);
  if (etag === '') throw new Error('its answer lacks an ETag');
  return etag;
}

/** Decodes a key in a listing, where `+` stands for a space. */
function decodeKey(text: string): string {
  return decodeURIComponent(text.replaceAll('+', ' '));
}

/** Runs a request. Converts a failed condition to VERSION_CHANGED, and PERMANENT_ERRORS to their codes. */
async function withKnownErrors<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    const status = (error as S3ServiceException).$metadata?.httpStatusCode;
    // 412: the condition does not hold. 409: another conditional write was faster.
    if (status === 412 || status === 409) throw versionChanged();
    const { name, message } = error as Error;
    const code =
      (status === 400 || status === 501) && Object.hasOwn(PERMANENT_ERRORS, name) ? PERMANENT_ERRORS[name] : undefined;
    throw code === undefined ? error : new MerganserError(code, `the backing store refuses the object: ${message}`);
  }
}

function versionChanged(): MerganserError {
  return new MerganserError('VERSION_CHANGED', 'the object in S3 is not the one that the request expects');
}

/** Like `withKnownErrors`, but returns undefined for the `expected` errors: SDK error names or Merganser codes. */
async function ignoringErrors<T>(expected: readonly string[], work: () => Promise<T>): Promise<T | undefined> {
  try {
    return await withKnownErrors(work);
  } catch (error) {
    if (expected.includes(error instanceof MerganserError ? error.code : (error as Error).name)) return undefined;
    throw error;
  }
}
