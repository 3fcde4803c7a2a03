/**
 * A backing store (the durable storage behind a bucket of the cluster) in Amazon S3 or an S3-compatible server. It
 * translates each method of `BackingStore` into requests of the AWS SDK, and works around the quirks of these servers.
 *
 * An HTTP status alone proves nothing, because a proxy can answer in place of the server. So each answer must also have
 * the headers or XML elements that S3 sends with it. In error messages, "it" is the server.
 */
import { hash, randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { HttpsProxyAgent } from 'https-proxy-agent';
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
  CopyObjectCommand,
  UploadPartCopyCommand,
  GetObjectTaggingCommand,
  PutObjectTaggingCommand,
  DeleteObjectTaggingCommand,
} from '@aws-sdk/client-s3';
import { Agent, type IncomingHttpHeaders, type IncomingMessage } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { Readable } from 'node:stream';
import { MerganserError } from '../../base/error.js';
import { checkCondition } from '../buckets/condition.js';
import { InOrder } from '../../system/in-order.js';
import { inParallel } from '../../system/in-parallel.js';
import { etagOfParts } from '../blobs/etag.js';
import { MIN_PART_BYTES } from '../blobs/expected-checksum.js';
import { compareUtf8 } from '../../base/text-order.js';
import { isCommonPrefix } from '../buckets/listing.js';
import type { ListOptions, ObjectInfo, ObjectPage, StoredHeaders } from '../object-store.js';
import type {
  BackedContent,
  BackedInfo,
  BackedPart,
  BackedWrite,
  BackingStore,
  BackedSource,
  BackedTags,
  BackedUpload,
  BackedUploads,
  NumberedPart,
} from './backing-store.js';
import { SENDER_HEADER, StoreRefusal, UnreadableObjectError } from './failure.js';
import {
  conditionOf,
  encodedWord,
  etagOf,
  hasBytesFrom,
  infoOf,
  METADATA_PREFIX,
  parametersOf,
  percentEncoded,
  quoted,
  unquoted,
  isDecompressed,
} from './s3-headers.js';
import { ignoringErrors, versionChanged, withKnownErrors, withOpenOutcomes, isTransient } from './s3-errors.js';
import { backoff } from '../../base/backoff.js';
import { CLASS_HEADER, decodeTags, encodeTags, isStorageHeader, TAGS_HEADER } from '../buckets/storage-headers.js';
import { DIAL_OPTIONS } from '../../base/name-lookup.js';
import { proxyFor } from '../../system/proxy.js';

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

/** Callers receive and report all errors, so the SDK need not write to the console. */
const SILENT_LOGGER = { debug: ignore, info: ignore, warn: ignore, error: ignore };
/** Sorts after all other characters, so `a/` followed by it sorts after the keys in `a/`. */
const LAST_CHARACTER = '\u{10ffff}';
/** An uploaded body up to this length is buffered in memory. A longer one is streamed. */
const MAX_BUFFERED_BYTES = 4 << 20;
const SILENCE_MS = 30_000;
const PARTS_AT_ONCE = 4;
/** The SDK does not retry a request with a stream, so this class does. */
const STREAM_ATTEMPTS = 5;
const MAX_ACCEPTED_OPTIONS = 1000;
/** The bucket counts as existing for this long after an answer that shows it. */
const BUCKET_SEEN_MS = 60_000;
/** Without this header, a server or proxy may compress its answer (RFC 9110, section 12.5.3). */
const AS_STORED = { 'accept-encoding': 'identity' } as const;
/** Without this header, S3 omits the checksum of an object. */
const WITH_CHECKSUM = { 'x-amz-checksum-mode': 'ENABLED' } as const;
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
/** The S3 errors for an object that the node may not read, or that is encrypted with a customer's key (SSE-C). */
const UNREADABLE = new Set(['AccessDenied', 'InvalidArgument', 'InvalidRequest']);

/** The answers to `testWrite` from servers that would accept a proper write. */
const FAILURES_OF_TEST = new Set(['PreconditionFailed', 'NoSuchKey', 'BadDigest', 'InvalidDigest', 'NotImplemented']);

/** The parameters that name an object. Here and below, names in upper case are those of the SDK. */
interface Target {
  readonly Bucket: string;
  readonly Key: string;
}

interface SentBody {
  readonly Body: Readable | Buffer;
  readonly ContentLength: number;
  readonly ContentMD5?: string;
}

/** The fields that the middleware of `#exposeHttpExchange` adds to each result of the SDK. */
interface HttpExchange {
  /** The raw response headers. */
  readonly headers: IncomingHttpHeaders;
}

export class S3Backing implements BackingStore {
  readonly #client: S3Client;
  readonly #bucket: string;
  /** If set, the server may not be Amazon S3. */
  readonly #endpoint: string | undefined;
  /** The results of `optionsIn` with which a write has succeeded. */
  readonly #acceptedOptions = new Set(['']);
  /** The header `Server` of the last answer. */
  #server = '';
  #bucketSeenAt = -Infinity;
  readonly #conditionalWrites = new InOrder();
  readonly hasStorageOptions = true;
  /** Returns the value of SENDER_HEADER. */
  sender: (() => string) | undefined;

  readonly uploads: BackedUploads = {
    begin: async (key, headers, abortSignal) => {
      const request = new CreateMultipartUploadCommand({ ...this.#target(key), ...parametersOf(headers) });
      const { UploadId } = await withKnownErrors(() => this.#client.send(request, { abortSignal }));
      if (UploadId === undefined) throw new Error('its answer lacks the id of the upload');
      return UploadId;
    },
    put: async (upload, PartNumber, part, signal) =>
      etagOf(
        await this.#sendBody(
          part,
          signal,
          (body) => new UploadPartCommand({ ...this.#upload(upload), PartNumber, ...body }),
        ),
      ),
    copy: async (upload, PartNumber, source, abortSignal) => {
      const from = this.#source(source);
      if (from === undefined) return undefined;
      const CopySourceRange = `bytes=${source.range.start}-${source.range.end - 1}`;
      const request = new UploadPartCopyCommand({ ...this.#upload(upload), PartNumber, ...from, CopySourceRange });
      return etagOf((await withKnownErrors(() => this.#client.send(request, { abortSignal }))).CopyPartResult ?? {});
    },
    complete: (upload, parts, write) =>
      this.#ifConditionHolds(upload.key, write, () =>
        withKnownErrors(() => withOpenOutcomes(() => this.#complete(upload, parts, write))),
      ),
    abort: async (upload) => void (await this.#client.send(new AbortMultipartUploadCommand(this.#upload(upload)))),
  };

  readonly tags: BackedTags = {
    get: async (key, abortSignal) => {
      // BAD_ARGUMENT: the server implements no tags.
      const answer = await ignoringErrors(['BAD_ARGUMENT'], () =>
        this.#client.send(new GetObjectTaggingCommand(this.#target(key)), { abortSignal }),
      );
      return encodeTags((answer?.TagSet ?? []).map(({ Key = '', Value = '' }) => [Key, Value]));
    },
    set: async (key, tags, abortSignal) => {
      const target = this.#target(key);
      await withKnownErrors(() =>
        tags === ''
          ? this.#client.send(new DeleteObjectTaggingCommand(target), { abortSignal })
          : this.#client.send(new PutObjectTaggingCommand({ ...target, Tagging: { TagSet: decodeTags(tags) } }), {
              abortSignal,
            }),
      );
    },
  };

  constructor({ bucket, endpoint, region, credentials, silenceMs = SILENCE_MS }: S3Options) {
    this.#bucket = bucket;
    this.#endpoint = [endpoint, process.env['AWS_ENDPOINT_URL_S3'], process.env['AWS_ENDPOINT_URL']].find(Boolean);
    const url =
      this.#endpoint ?? `https://${bucket}.s3.${region ?? process.env['AWS_REGION'] ?? 'us-east-1'}.amazonaws.com`;
    // The SDK ignores HTTPS_PROXY and NO_PROXY.
    const proxy = proxyFor(url);
    // Use agents without a connection limit. With the SDK's limit of 50, fifty slow readers would block all requests.
    const agentOptions = { ...DIAL_OPTIONS, keepAlive: true };
    const connections = {
      httpAgent: new Agent(agentOptions),
      httpsAgent: proxy === undefined ? new HttpsAgent(agentOptions) : new HttpsProxyAgent(proxy, agentOptions),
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
  }

  /** Installs a middleware that runs around each signed request, and adds an `HttpExchange` to its result. */
  #exposeHttpExchange(): void {
    this.#client.middlewareStack.add(
      (next, { commandName }) =>
        async (args) => {
          // Forbid compression. The header is added after signing, because proxies change it.
          Object.assign((args.request as HttpExchange).headers, AS_STORED);
          if (this.sender !== undefined) (args.request as HttpExchange).headers[SENDER_HEADER] = this.sender();
          let result = await next(args).catch((error: S3ServiceException) => {
            this.#noteAnswer(error.$response?.headers, error.name === 'NoSuchKey');
            throw error;
          });
          this.#noteAnswer((result.response as HttpExchange).headers, true);
          const isRead = commandName === 'GetObjectCommand' || commandName === 'HeadObjectCommand';
          if (isRead && isDecompressed((result.response as HttpExchange).headers)) {
            (result.output as { Body?: Readable }).Body?.destroy();
            Object.assign((args.request as HttpExchange).headers, { 'accept-encoding': 'gzip' });
            result = await next(args);
          }
          const { headers } = result.response as HttpExchange;
          Object.assign(result.output as object, { headers });
          return result;
        },
      { step: 'deserialize', priority: 'high' },
    );
  }

  #noteAnswer(headers: IncomingHttpHeaders | undefined, showsBucket: boolean): void {
    this.#server = String(headers?.['server'] ?? this.#server);
    if (showsBucket) this.#bucketSeenAt = performance.now();
  }

  /** Whether the server is known to obey the conditions of a write, and to take parts of any sizes. */
  get #isLikeAmazon(): boolean {
    return this.#endpoint === undefined || this.#server === 'AmazonS3' || this.#server.startsWith('MinIO');
  }

  /**
   * Other servers may ignore the condition of a client, so it is checked first. That cannot decide a race between
   * nodes, so the write is refused at Google's, which is known to ignore it, and takes no condition of its own beside
   * the headers of S3. Errors: VERSION_CHANGED, BACKING_STORE_FAILED.
   */
  #ifConditionHolds(key: string, write: BackedWrite, send: () => Promise<string>): Promise<string> {
    const isConditional = (write.ifMatch ?? write.ifNoneMatch) !== undefined;
    if (!isConditional || write.isConditionRequired !== true || this.#isLikeAmazon) return send();
    return this.#conditionalWrites.run(key, async () => {
      checkCondition(key, await this.info(key, write.signal), write);
      if (this.#server !== 'UploadServer') return send();
      const message =
        'the backing store, Google Cloud Storage, ignores the conditions of a write; omit If-Match and If-None-Match';
      throw new StoreRefusal('NotImplemented', 501, message);
    });
  }

  /** Installs a middleware that runs before signing, and sets headers that save the SDK from hashing bodies. */
  #avoidHashingInSdk(): void {
    this.#client.middlewareStack.add(
      (next, { commandName }) =>
        (args) => {
          const { headers } = args.request as { readonly headers: Record<string, string> };
          // The signature covers the MD5, and S3 compares the body with it. So the SDK need not hash the body again.
          if ('content-md5' in headers) headers['x-amz-content-sha256'] = 'UNSIGNED-PAYLOAD';
          // Request the checksum with a raw header. With the SDK's parameter, the SDK would also compute the checksum.
          if (commandName === 'GetObjectCommand' || commandName === 'HeadObjectCommand')
            Object.assign(headers, WITH_CHECKSUM);
          return next(args);
        },
      { step: 'build' },
    );
  }

  /**
   * Sends a write that must fail twice over, by its condition and by its checksum. A server checks the permission
   * first, so either of these failures shows that the node may write.
   */
  async testWrite(abortSignal: AbortSignal): Promise<void> {
    const key = `merganser-write-test-${randomUUID()}`;
    const doomed = { IfMatch: quoted(['0'.repeat(32)]), Body: 'test', ContentMD5: hash('md5', 'other', 'base64') };
    try {
      await this.#client.send(new PutObjectCommand({ ...this.#target(key), ...doomed }), { abortSignal });
    } catch (error) {
      if (FAILURES_OF_TEST.has((error as Error).name)) return;
      throw error;
    }
    // The server has ignored both.
    await this.delete(key, abortSignal).catch(() => undefined);
  }

  /** Errors: BAD_KEY for a path that names the bucket itself, or that some servers would resolve to another object. */
  checkKey(key: string): void {
    if (key === '') throw new MerganserError('BAD_KEY', 'a backing store in S3 accepts no empty key');
    if (key.split('/').some((part) => part === '.' || part === '..'))
      throw new MerganserError('BAD_KEY', 'a backing store in S3 accepts no key with . or .. between slashes');
    // MinIO reads, replaces and deletes `a` in place of `/a`. Amazon keeps them apart.
    if (this.#endpoint !== undefined && key.startsWith('/'))
      throw new MerganserError('BAD_KEY', 'a backing store with an endpoint accepts no key that begins with a slash');
  }

  /**
   * Whether some servers are known to refuse this object, though others accept it. If so, the cluster writes the object
   * to S3 before it answers the client, so that the client receives the error.
   */
  mayRefuse(key: string, headers: StoredHeaders, partSizes: readonly number[]): boolean {
    if (!this.#acceptedOptions.has(optionsIn(headers))) return true;
    const [first = 0] = partSizes;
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
      // R2 takes only parts of one size, and a last one that is not larger.
      (!this.#isLikeAmazon &&
        partSizes.some((size, i) => size > first || (size < first && i < partSizes.length - 1))) ||
      partSizes.some((size, i) => size > MAX_PART_BYTES || (size < MIN_PART_BYTES && i < partSizes.length - 1))
    );
  }

  #target(key: string): Target {
    this.checkKey(key);
    return { Bucket: this.#bucket, Key: key };
  }

  #upload({ key, id }: BackedUpload): Target & { readonly UploadId: string } {
    return { ...this.#target(key), UploadId: id };
  }

  /** Undefined if the source is at another server. */
  #source({ store, key, etag }: BackedSource): { CopySource: string; CopySourceIfMatch: string } | undefined {
    if (!(store instanceof S3Backing) || store.#endpoint !== this.#endpoint) return undefined;
    store.checkKey(key);
    return {
      CopySource: `${store.#bucket}/${encodeURIComponent(key).replaceAll('%2F', '/')}`,
      CopySourceIfMatch: quoted([etag]),
    };
  }

  async copy(key: string, source: BackedSource, write: BackedWrite, keepsTags: boolean): Promise<string | undefined> {
    const from = this.#source(source);
    if (from === undefined) return undefined;
    const request = new CopyObjectCommand({
      ...this.#target(key),
      ...from,
      ...parametersOf(write.headers),
      MetadataDirective: 'REPLACE',
      ...(!keepsTags && { TaggingDirective: 'REPLACE' }),
    });
    return etagOf(
      (await withKnownErrors(() => this.#client.send(request, { abortSignal: write.signal }))).CopyObjectResult ?? {},
    );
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
      // A missing bucket causes the same answer.
      const hasBucket = performance.now() - this.#bucketSeenAt < BUCKET_SEEN_MS;
      if (statusCode === 404 && headers?.['x-amz-request-id'] !== undefined && hasBucket) return undefined;
      if (![301, 400, 403, 404].includes(statusCode ?? 0)) throw error;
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
    end?: number,
  ): Promise<BackedContent | undefined> {
    const command = new GetObjectCommand({
      ...this.#target(key),
      Range: start > 0 || end !== undefined ? `bytes=${start}-${end === undefined ? '' : end - 1}` : undefined,
      IfMatch: etag === undefined ? undefined : `"${etag}"`,
    });
    const output = await ignoringErrors(['NoSuchKey'], () => this.#client.send(command, { abortSignal: signal }));
    if (output === undefined) return undefined;
    const answer = output.Body as IncomingMessage;
    try {
      const info = infoOf(key, answer.headers, start);
      if (!hasBytesFrom(start, info.size, answer, end))
        throw new Error(`it sent other bytes of ${key} than all from ${start} on`);
      return { info, body: answer };
    } catch (error) {
      answer.destroy();
      throw error;
    }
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
    const request = (): Promise<string> =>
      isWhole ? this.#writeWhole(target, first, write) : this.#writeInParts(target, parts, write);
    const isConditional = (write.ifMatch ?? write.ifNoneMatch) !== undefined;
    // The cluster answers a failure of its own condition by reading the object again, which also settles a doubt.
    const send = isConditional && write.isConditionRequired !== true ? request : () => withOpenOutcomes(request);

    // If the object does not exist, S3 refuses a condition with NoSuchKey.
    const etag = await this.#ifConditionHolds(
      key,
      write,
      async () => (await ignoringErrors(isConditional ? ['NoSuchKey'] : [], send)) ?? Promise.reject(versionChanged()),
    );
    if (this.#acceptedOptions.size < MAX_ACCEPTED_OPTIONS) this.#acceptedOptions.add(optionsIn(write.headers));
    return etag;
  }

  /** Writes an object with a single request. Returns its ETag. */
  async #writeWhole(target: Target, part: BackedPart, write: BackedWrite): Promise<string> {
    const parameters = { ...target, ...conditionOf(write), ...parametersOf(write.headers) };
    return etagOf(await this.#sendBody(part, write.signal, (body) => new PutObjectCommand({ ...parameters, ...body })));
  }

  /** Writes an object as a multipart upload. Returns its ETag. */
  async #writeInParts(target: Target, parts: readonly BackedPart[], write: BackedWrite): Promise<string> {
    const upload = { key: target.Key, id: await this.uploads.begin(target.Key, write.headers, write.signal) };
    try {
      return await this.#complete(
        upload,
        parts.map((part, i) => ({ ...part, number: i + 1 })),
        write,
      );
    } catch (error) {
      // Abort the upload, because S3 keeps charging for the parts of an unfinished one.
      await this.uploads.abort(upload).catch(() => undefined);
      throw error;
    }
  }

  /** The SDK's lib-storage would cut other parts than the client has, and so change the ETag that it has received. */
  async #complete(upload: BackedUpload, parts: readonly NumberedPart[], write: BackedWrite): Promise<string> {
    const { signal } = write;
    const Parts: { PartNumber: number; ETag: string }[] = [];
    const send = async ([i, part]: [number, NumberedPart]): Promise<void> => {
      const etag = part.etag ?? (await this.uploads.put(upload, part.number, part, signal));
      Parts[i] = { PartNumber: part.number, ETag: quoted([etag]) };
    };
    await inParallel(parts.entries(), send, { workers: PARTS_AT_ONCE });
    const parameters = { ...this.#upload(upload), ...conditionOf(write), MultipartUpload: { Parts } };
    const answer = await this.#client.send(new CompleteMultipartUploadCommand(parameters), { abortSignal: signal });
    // Ceph 16 confirms the upload with an empty ETag. The object must then have the ETag of these parts.
    if (answer.ETag !== '') return etagOf(answer);
    const expected = etagOfParts(parts.map(({ md5, etag }) => etag ?? md5));
    if ((await this.info(upload.key, signal))?.etag === expected) return expected;
    throw new Error('its answer lacks an ETag, and it has another object than the uploaded one');
  }

  /**
   * Uploads the bytes of a part. Throws the errors of the SDK, and the errors of reading the part.
   * @param requestWith builds the SDK command around the body
   */
  async #sendBody(
    part: BackedPart,
    signal: AbortSignal,
    requestWith: (body: SentBody) => PutObjectCommand | UploadPartCommand,
    attempt = 1,
    wholeAttempts = 0,
  ): Promise<{ readonly ETag?: string | undefined }> {
    const { size, read } = part;
    const lengthAndMd5 = (): Omit<SentBody, 'Body'> => ({
      ContentLength: size,
      ...(part.md5 !== '' && { ContentMD5: Buffer.from(part.md5, 'hex').toString('base64') }),
    });
    if (size <= MAX_BUFFERED_BYTES) {
      // Buffer a short body, because the SDK can retry a request with a buffer by itself.
      const chunks: Uint8Array[] = [];
      for await (const chunk of requireLength(size, read())) chunks.push(chunk);
      const request = requestWith({ Body: joined(chunks), ...lengthAndMd5() }) as PutObjectCommand;
      return this.#client.send(request, { abortSignal: signal });
    }
    // A longer body is streamed. If reading it fails, the request is aborted, and that failure is reported.
    const failed = new AbortController();
    let isWhole = false;
    const Body = Readable.from(
      requireLength(size, read(), () => (isWhole = true)),
      { objectMode: false },
    );
    let failure: unknown;
    Body.on('error', (error) => {
      failure ??= error;
      failed.abort();
    });
    try {
      const request = requestWith({ Body, ...lengthAndMd5() }) as PutObjectCommand;
      return await this.#client.send(request, { abortSignal: AbortSignal.any([signal, failed.signal]) });
    } catch (error) {
      const mayRetry = failure === undefined && !part.isStreamed && attempt < STREAM_ATTEMPTS && isTransient(error);
      // After an early answer, the connection would wait for the rest of the body.
      failed.abort();
      const { $metadata } = error as Partial<S3ServiceException>;
      // For `withOpenOutcomes`. An attempt that has not sent the whole body cannot have stored it.
      if ($metadata !== undefined) $metadata.attempts = wholeAttempts + 1;
      if (!mayRetry) throw failure ?? error;
    } finally {
      Body.destroy();
    }
    await delay(Math.random() * backoff(attempt, 100, 2000), undefined, { signal });
    return this.#sendBody(part, signal, requestWith, attempt + 1, wholeAttempts + Number(isWhole));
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
    const objects = (answer.Contents ?? []).map(
      ({ Key = '', Size = 0, ETag, LastModified, StorageClass = 'STANDARD' }): ObjectInfo => ({
        key: decoded(Key),
        size: Size,
        etag: unquoted(ETag),
        modified: LastModified?.getTime() ?? 0,
        headers: StorageClass === 'STANDARD' ? {} : { [CLASS_HEADER]: StorageClass },
      }),
    );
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

/** The options of a write that a server or a policy may refuse. Tags with ordinary characters count as one option. */
function optionsIn(headers: StoredHeaders): string {
  const options = Object.entries(headers).filter(([name]) => isStorageHeader(name));
  return options
    .map(([name, value]) => (name === TAGS_HEADER && /^[\w.=&-]*$/.test(value) ? name : `${name}:${value}`))
    .join();
}

function ignore(): void {}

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
  onLastChunk?: () => void,
): AsyncGenerator<Uint8Array, void, undefined> {
  let left = size;
  for await (const chunk of bytes) {
    left -= chunk.length;
    if (left <= 0) onLastChunk?.();
    yield chunk;
  }
  if (left > 0) throw new Error(`the object ended ${left} bytes too early`);
}

/** Decodes a key in a listing, where `+` stands for a space. */
function decodeKey(text: string): string {
  return decodeURIComponent(text.replaceAll('+', ' '));
}
