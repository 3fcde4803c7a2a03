/**
 * The keys of the issuer of JWTs, from a file or a JWKS address. They are read regularly, and when no key fits a token.
 * If that fails, the known keys stay.
 */
import { createPublicKey, createSecretKey, type KeyObject, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { createRemoteJWKSet, customFetch, type JWK } from 'jose';
import { MerganserError } from '../../base/error.js';
import { FileDecoder } from '../../base/file-decoder.js';
import type { NodeLog } from '../runtime/log.js';
import { isLoopback } from '../runtime/reachability.js';
import type { JwtIssuerOptions } from './jwt-options.js';
import { fetchThrough } from './proxied-fetch.js';
import { proxyFor } from '../../system/proxy.js';

export interface IssuerKey {
  readonly key: KeyObject;
  readonly id?: string | undefined;
  /** The algorithms that the key may verify. A public key never serves as a secret (RFC 8725, section 2.1). */
  readonly algorithms: string[];
}

const WITH_SECRET = ['HS256', 'HS384', 'HS512'];
const WITH_PUBLIC_KEY = [
  ...['RS', 'PS', 'ES'].flatMap((family) => [`${family}256`, `${family}384`, `${family}512`]),
  'EdDSA',
  'Ed25519',
];
/** RFC 7518, section 3.2. */
const MIN_SECRET_BYTES = 32;
const PEM_BLOCK = /-----BEGIN ((?:RSA )?PUBLIC KEY|CERTIFICATE)-----[^]*?-----END \1-----/g;
const JSON_START = /^(?:\[\s*)?\{\s*"/;

const FILE_MS = 5000;
const ADDRESS_MS = 60_000;
const FETCH_TIMEOUT_MS = 3000;
/** The least time between two readings, so that forged tokens cannot flood the issuer. */
const COOLDOWN_MS = 1000;

export class IssuerKeys {
  keys: readonly IssuerKey[] = [];
  /** Why the last reading has failed. */
  problem: string | undefined;
  /** Called when a key is no longer trusted. */
  removed: () => void = () => undefined;
  readonly #read: () => Promise<IssuerKey[]>;
  readonly #intervalMs: number;
  readonly #log: NodeLog;
  #readAt = Number.NEGATIVE_INFINITY;
  #refreshing: Promise<void> | undefined;
  #timer: NodeJS.Timeout | undefined;

  private constructor(read: () => Promise<IssuerKey[]>, intervalMs: number, log: NodeLog) {
    this.#read = read;
    this.#intervalMs = intervalMs;
    this.#log = log;
  }

  /** A file must be readable now. An address need not be, so that a node starts while the issuer is down. */
  static async open({ jwksUrl, jwtKeyFile, jwtSecretFile }: JwtIssuerOptions, log: NodeLog): Promise<IssuerKeys> {
    if ([jwksUrl, jwtKeyFile, jwtSecretFile].filter((source) => source !== undefined).length !== 1)
      throw new MerganserError(
        'BAD_CONFIG',
        'JWTs need exactly one of --jwks-url, --jwt-key-file and --jwt-secret-file',
      );
    if (jwksUrl !== undefined) return new IssuerKeys(readerOfAddress(jwksUrl), ADDRESS_MS, log);
    const file = (jwtKeyFile ?? jwtSecretFile) as string;
    const read = async (): Promise<IssuerKey[]> => {
      const text = new FileDecoder({ isLenient: true }).decode(await readFile(file), true).trim();
      const keys = jwtKeyFile === undefined ? secretsIn(text) : publicKeysIn(text);
      if (keys.length === 0) throw new Error(`${file} has no ${jwtKeyFile === undefined ? 'secret' : 'public key'}`);
      return keys;
    };
    const opened = new IssuerKeys(read, FILE_MS, log);
    opened.keys = await read().catch((error: unknown) => {
      throw new MerganserError('BAD_CONFIG', describe(error));
    });
    return opened;
  }

  watch(): void {
    if (this.keys.length === 0) void this.refresh();
    this.#timer = setInterval(() => void this.refresh(), this.#intervalMs).unref();
  }

  unwatch(): void {
    clearInterval(this.#timer);
  }

  has(key: IssuerKey): boolean {
    return this.keys.some((known) => known === key || isSame(known, key));
  }

  /** Reads the keys again, after the cooldown. Never rejects. */
  refresh(): Promise<void> {
    return (this.#refreshing ??= this.#readAfterCooldown().finally(() => (this.#refreshing = undefined)));
  }

  async #readAfterCooldown(): Promise<void> {
    await sleep(Math.max(0, this.#readAt + COOLDOWN_MS - performance.now()));
    try {
      const before = this.keys;
      const keys = await this.#read();
      // Unchanged keys keep their objects, under which jose caches its imports.
      this.keys = keys.map((key) => before.find((old) => isSame(old, key)) ?? key);
      this.problem = undefined;
      if (before.some((old) => !this.keys.includes(old))) this.removed();
    } catch (error) {
      const isNew = this.problem === undefined;
      this.problem = `${describe(error)}; the node still uses the keys that it knows`;
      if (isNew) this.#log.warn({ code: 'BAD_CONFIG' }, this.problem);
    }
    this.#readAt = performance.now();
  }
}

function describe(error: unknown): string {
  const { message, cause } = error as Error;
  return `cannot read the keys for JWTs: ${message}${cause instanceof Error ? ` (${cause.message})` : ''}`;
}

function isSame(a: IssuerKey, b: IssuerKey): boolean {
  return a.id === b.id && String(a.algorithms) === String(b.algorithms) && a.key.equals(b.key);
}

/** Errors: BAD_CONFIG. */
function readerOfAddress(address: string): () => Promise<IssuerKey[]> {
  const url = URL.canParse(address) ? new URL(address) : undefined;
  const isLocal = url?.protocol === 'http:' && isLoopback(url.hostname.replaceAll(/[[\]]/g, ''));
  if (url === undefined || (url.protocol !== 'https:' && !isLocal))
    throw new MerganserError('BAD_CONFIG', '--jwks-url must begin with https://, or with http:// for this machine');
  const proxy = proxyFor(url.href);
  const remote = createRemoteJWKSet(url, {
    timeoutDuration: FETCH_TIMEOUT_MS,
    ...(proxy !== undefined && { [customFetch]: fetchThrough(proxy) }),
  });
  return async () => {
    await remote.reload();
    return keysOfSet(remote.jwks()?.keys ?? []);
  };
}

function secretsIn(text: string): IssuerKey[] {
  const secrets = text.split('\n').flatMap((line) => (line.trim() === '' ? [] : [Buffer.from(line.trim())]));
  const isPublic = text.includes('-----BEGIN') || JSON_START.test(text) || [text, ...text.split('\n')].some(isBareKey);
  if (isPublic) throw new Error('public keys belong in --jwt-key-file');
  if (secrets.some(({ length }) => length < MIN_SECRET_BYTES))
    throw new Error(`a secret needs at least ${MIN_SECRET_BYTES} bytes`);
  return secrets.map((secret) => ({ key: createSecretKey(secret), algorithms: WITH_SECRET }));
}

/** Whether a text is a public key or a certificate in base64, without the lines that PEM puts around it. */
function isBareKey(text: string): boolean {
  const key = Buffer.from(text, 'base64');
  return [
    (): unknown => createPublicKey({ key, format: 'der', type: 'spki' }),
    (): unknown => createPublicKey({ key, format: 'der', type: 'pkcs1' }),
    (): unknown => new X509Certificate(key),
  ].some((parse) => {
    try {
      parse();
      return true;
    } catch {
      return false;
    }
  });
}

function publicKeysIn(text: string): IssuerKey[] {
  if (text.startsWith('{')) return keysOfSet((JSON.parse(text) as { keys?: JWK[] }).keys ?? []);
  return (text.match(PEM_BLOCK) ?? []).map((pem) => ({ key: createPublicKey(pem), algorithms: WITH_PUBLIC_KEY }));
}

/** Skips the keys that serve other purposes or cannot be used (RFC 7517, section 5). */
function keysOfSet(set: readonly JWK[]): IssuerKey[] {
  return set.flatMap((jwk) => {
    try {
      if ((jwk.use ?? 'sig') !== 'sig' || jwk.key_ops?.includes('verify') === false) return [];
      const algorithms = WITH_PUBLIC_KEY.filter((algorithm) => algorithm === (jwk.alg ?? algorithm));
      return { key: createPublicKey({ format: 'jwk', key: jwk }), id: jwk.kid, algorithms };
    } catch {
      return [];
    }
  });
}
