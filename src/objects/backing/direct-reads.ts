/**
 * Reads objects from S3 with plain HTTP requests, because the middleware of the AWS SDK delays the first byte by two
 * milliseconds.
 *
 * The first read goes through the SDK, and `noteRead` copies the host, path and region from its request. The
 * credentials also come from the SDK. If a direct read returns neither the object nor `NoSuchKey`, the caller (s3.ts)
 * falls back on the SDK, which retries, corrects clock skew and explains errors. Direct reads then stay off until a
 * read through the SDK has succeeded.
 */
import { type Agent, type IncomingMessage, request as sendPlain } from 'node:http';
import { request as sendEncrypted } from 'node:https';
import type { S3Client } from '@aws-sdk/client-s3';
import { onAbort } from '../../base/abort.js';
import { ALGORITHM, encodePathPart, sign, signedTime, UNSIGNED_PAYLOAD } from './signing.js';

/**
 * Extracts the region from the header `Authorization`. It does not match for S3 Express, which signs with another
 * service name than `s3`, so those buckets always use the SDK.
 */
const REGION = /^AWS4-HMAC-SHA256 Credential=[^,]+\/\d{8}\/([^/]+)\/s3\/aws4_request,/;
/** The most bytes of an error response that are searched for `NoSuchKey`. */
const MAX_ERROR_BYTES = 16 << 10;

/** Without this header, a server or proxy may compress its answer (RFC 9110, section 12.5.3). */
export const AS_STORED = { 'accept-encoding': 'identity' } as const;

/** Without this header, S3 omits the checksum of an object. */
export const WITH_CHECKSUM = { 'x-amz-checksum-mode': 'ENABLED' } as const;

/** A request as the SDK has sent it. */
export interface SentRequest {
  readonly protocol: string;
  readonly hostname: string;
  readonly port?: number;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
}

/** The headers that choose the bytes and the version of an object. */
export interface ReadConditions {
  readonly range?: string;
  readonly 'if-match'?: string;
}

/** Where the objects of the bucket are. */
interface Route {
  readonly isEncrypted: boolean;
  readonly hostname: string;
  readonly port: number | undefined;
  /** The header `Host`. */
  readonly host: string;
  /** The path before a key, such as `/BUCKET/`. */
  readonly prefix: string;
  readonly region: string;
}

export interface Connections {
  readonly httpAgent: Agent;
  readonly httpsAgent: Agent;
  /** How long a connection may be silent before the request fails, in milliseconds. */
  readonly socketTimeout: number;
}

export class DirectReads {
  readonly #config: S3Client['config'];
  readonly #connections: Connections;
  /** Undefined while reads are left to the SDK. */
  #route: Route | undefined;

  constructor({ config }: S3Client, connections: Connections) {
    this.#config = config;
    this.#connections = connections;
  }

  /** Learns the route from a successful read through the SDK, which enables direct reads. */
  noteRead(key: string, { protocol, hostname, port, path, headers }: SentRequest): void {
    const { host, authorization = '' } = headers;
    const region = REGION.exec(authorization)?.[1];
    const keyPath = pathOf(key);
    if (region === undefined || host === undefined || !path.endsWith(`/${keyPath}`)) return;
    const prefix = path.slice(0, -keyPath.length);
    // Strip the brackets that the SDK keeps around an IPv6 address.
    const bare = hostname.replace(/^\[|]$/g, '');
    this.#route = { isEncrypted: protocol === 'https:', hostname: bare, port, host, prefix, region };
  }

  /**
   * Returns the answer with the bytes, 'missing' if there is no such object, and undefined if the caller must fall back
   * on the SDK.
   */
  async read(
    key: string,
    conditions: ReadConditions,
    signal: AbortSignal,
  ): Promise<IncomingMessage | 'missing' | undefined> {
    const route = this.#route;
    if (route === undefined) return undefined;
    try {
      const path = route.prefix + pathOf(key);
      const answer = await this.#send(route, path, await this.#signedHeaders(route, path, conditions), signal);
      if (answer.statusCode === 200 || answer.statusCode === 206) return answer;
      if (await isNoSuchKey(answer)) return 'missing';
    } catch {
      // Keep the route if the reader has aborted, because that is no failure of the store.
      if (signal.aborted) return undefined;
    }
    this.#route = undefined;
    return undefined;
  }

  /** The headers of a GET request, signed with AWS Signature Version 4. */
  async #signedHeaders(
    { host, region }: Route,
    path: string,
    conditions: ReadConditions,
  ): Promise<Record<string, string>> {
    const { accessKeyId, secretAccessKey, sessionToken } = await this.#config.credentials();
    const time = signedTime(Date.now() + this.#config.systemClockOffset);
    const scope = `${time.slice(0, 8)}/${region}/s3/aws4_request`;
    const bodyHash = UNSIGNED_PAYLOAD;
    const headers: Record<string, string> = {
      ...conditions,
      ...WITH_CHECKSUM,
      host,
      'x-amz-content-sha256': bodyHash,
      'x-amz-date': time,
    };
    if (sessionToken !== undefined) headers['x-amz-security-token'] = sessionToken;
    const signature = sign(secretAccessKey, { method: 'GET', path, query: '', headers, bodyHash, time, scope });
    const names = Object.keys(headers).sort().join(';');
    headers['authorization'] =
      `${ALGORITHM} Credential=${accessKeyId}/${scope}, SignedHeaders=${names}, Signature=${signature}`;
    // Added after signing, because proxies change this header.
    return Object.assign(headers, AS_STORED);
  }

  /** Sends a GET request, and resolves once the headers arrive. The timeout and `signal` also apply to the body. */
  #send(
    { isEncrypted, hostname, port }: Route,
    path: string,
    headers: Record<string, string>,
    signal: AbortSignal,
  ): Promise<IncomingMessage> {
    const { httpAgent, httpsAgent, socketTimeout: timeout } = this.#connections;
    const options = { hostname, port, path, headers, timeout, agent: isEncrypted ? httpsAgent : httpAgent };
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      let answer: IncomingMessage | undefined;
      const request = (isEncrypted ? sendEncrypted : sendPlain)(options, (message) => {
        answer = message;
        resolve(message);
      }).end();
      const removeAbortListener = onAbort(signal, () => request.destroy());
      request.on('error', reject).on('timeout', () => request.destroy());
      request.on('close', () => {
        removeAbortListener();
        // If the server switches to another protocol, the request closes without an error event.
        if (answer === undefined) reject(new Error('the server has closed the connection without an answer'));
      });
    });
  }
}

function pathOf(key: string): string {
  return key.split('/').map(encodePathPart).join('/');
}

/** Consumes an error response. Returns whether it is `NoSuchKey`: the bucket exists, but the object does not. */
async function isNoSuchKey(answer: IncomingMessage): Promise<boolean> {
  let text = '';
  for await (const chunk of answer as AsyncIterable<Buffer>) {
    text += chunk.toString('latin1');
    if (text.length > MAX_ERROR_BYTES) return false;
  }
  return answer.statusCode === 404 && text.includes('<Code>NoSuchKey</Code>');
}
