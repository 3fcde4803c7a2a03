/**
 * The credentials of a node: the secret of its cluster and its certificate. Their files are read again after each
 * change. If the new content is wrong, the node keeps the previous credentials, logs the error, and reports it in its
 * status until the file is corrected.
 *
 * There can be several secrets at a time. The status and the log show only their *fingerprints*. The certificate either
 * comes from a file, or the node issues it by itself.
 */
import { constants, unwatchFile, watchFile } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { MerganserError } from '../../base/error.js';
import { type ListenAddress, urlHost } from '../runtime/config.js';
import type { NodeLog } from '../runtime/log.js';
import type { CredentialOptions } from './credential-options.js';
import { isLoopback } from '../runtime/reachability.js';
import { Certificates } from './certificates.js';
import { ClusterSecret, secretsOfFile, splitSecrets } from './secret.js';
import type { CredentialsStatus } from './credentials-status.js';
import type { Jwts } from './jwt.js';
import { TrustedProxies } from './trusted-proxies.js';
import { FileDecoder } from '../../base/file-decoder.js';

/** Interval for checking whether the files have changed. */
const CHECK_MS = 5_000;
/** Interval of `#reloadIfInvalid`. */
const VALIDITY_CHECK_MS = 60_000;
const DAY_MS = 86_400_000;
/** `status` warns about a certificate this long before it expires. */
const WARNING_MS = 10 * DAY_MS;

interface LoggingOptions extends CredentialOptions {
  readonly log: NodeLog;
}

type CredentialKind = 'secret' | 'certificate';

export class Credentials {
  /** If it is undefined, clients have all permissions without credentials. */
  readonly secret: ClusterSecret | undefined;
  /** Undefined: connections are not encrypted. */
  readonly certificates: Certificates | undefined;
  readonly proxies: TrustedProxies;
  /** Undefined: the node accepts no JWTs. */
  readonly jwts: Jwts | undefined;
  readonly #secretFile: string | undefined;
  readonly #log: NodeLog;
  /** The error of the last reload, for each kind of credential that failed to reload. */
  readonly #failures = new Map<CredentialKind, string>();
  /** The callback of timers and file watchers. It is a field, because `unwatchFile` needs the same function object. */
  readonly #reloadInBackground = (): void => void this.reload();
  #timers: readonly NodeJS.Timeout[] = [];

  private constructor(
    { secretFile, log, trustProxies }: LoggingOptions,
    secret: ClusterSecret | undefined,
    certificates: Certificates | undefined,
    jwts: Jwts | undefined,
  ) {
    this.jwts = jwts;
    this.proxies = new TrustedProxies(trustProxies);
    this.#secretFile = secretFile;
    this.#log = log;
    this.secret = secret;
    this.certificates = certificates;
  }

  /**
   * Reads the secret and the certificate. Errors: BAD_CONFIG, BAD_CERTIFICATE, NO_CREDENTIALS; none shows the secret.
   * @param listen undefined if the node has no listener
   */
  static async open(options: LoggingOptions, listen: ListenAddress | undefined): Promise<Credentials> {
    const { secretFile, insecure } = options;
    // An application may pass the content of a file with several secrets as one text.
    const fromOption = options.secret === undefined ? undefined : [options.secret].flat().flatMap(splitSecrets);
    const texts = secretFile === undefined ? fromOption : await secretsIn(secretFile);
    const secret = texts && new ClusterSecret(texts);
    if (secretFile !== undefined) await warnIfPublic(secretFile, options.log);
    if (secret === undefined && listen !== undefined && insecure !== true) checkLoopback(listen);
    const jwts = await openJwts(options, secret);
    const credentials = new Credentials(options, secret, await Certificates.open(options, secret, listen), jwts);
    credentials.#warnOfKeyUsage();
    return credentials;
  }

  get status(): CredentialsStatus {
    return { secrets: this.secret?.fingerprints ?? [], certificate: this.certificates?.status };
  }

  /** Warnings for the node's status: failed reloads, and a certificate that expires soon or lacks a key usage. */
  problems(): string[] {
    const problems = [...this.#failures.values()];
    const { until = Number.POSITIVE_INFINITY, file } = this.certificates?.status ?? {};
    const ends = until < Date.now() ? 'expired' : 'ends';
    if (until - Date.now() < WARNING_MS)
      problems.push(
        `BAD_CERTIFICATE: the certificate ${file} ${ends} on ${new Date(until).toISOString().slice(0, 10)}`,
      );
    const usage = this.certificates?.usageProblem;
    if (usage !== undefined) problems.push(`BAD_CERTIFICATE: ${usage}`);
    for (const { name, keys } of this.jwts?.issuers ?? [])
      if (keys.problem !== undefined) problems.push(`BAD_CONFIG: ${keys.problem} of ${name}`);
    return problems;
  }

  /**
   * Warns if the certificate cannot serve as a client certificate. Other nodes would refuse it when this node dials.
   */
  #warnOfKeyUsage(): void {
    const problem = this.certificates?.usageProblem;
    if (problem !== undefined) this.#log.warn({ code: 'BAD_CERTIFICATE' }, problem);
  }

  /** Begins to watch the files. A certificate that the node issues by itself is checked every day. */
  watch(): void {
    for (const { keys } of this.jwts?.issuers ?? []) keys.watch();
    for (const file of this.#files)
      watchFile(file, { interval: CHECK_MS, persistent: false }, this.#reloadInBackground);
    this.#timers = [
      setInterval(this.#reloadInBackground, DAY_MS).unref(),
      setInterval(() => this.#reloadIfInvalid(), VALIDITY_CHECK_MS).unref(),
    ];
  }

  /**
   * Retries a failed reload, because the failure may be transient. Also replaces certificates that the node issued
   * while its clock was wrong, and that became invalid when the clock was corrected.
   */
  #reloadIfInvalid(): void {
    if (this.certificates?.areIssuedInvalid === true || this.#failures.size > 0) this.#reloadInBackground();
  }

  unwatch(): void {
    for (const { keys } of this.jwts?.issuers ?? []) keys.unwatch();
    for (const timer of this.#timers) clearInterval(timer);
    for (const file of this.#files) unwatchFile(file, this.#reloadInBackground);
  }

  /** Reads the files again. */
  async reload(): Promise<void> {
    await this.#tryReload('secret', async () => {
      if (this.secret === undefined || this.#secretFile === undefined) return;
      const before = String(this.secret.fingerprints);
      this.secret.replace(await secretsIn(this.#secretFile));
      const { fingerprints } = this.secret;
      if (String(fingerprints) !== before)
        this.#log.info({ audit: 'secret', fingerprints }, 'the secret of the cluster was replaced');
    });
    await this.#tryReload('certificate', async () => {
      if (this.certificates === undefined) return;
      const before = this.certificates.status;
      await this.certificates.renew();
      this.#warnOfKeyUsage();
      const { fingerprint, file } = this.certificates.status;
      if (file !== undefined && fingerprint !== before.fingerprint)
        this.#log.info({ audit: 'certificate', fingerprint }, 'the certificate was replaced');
    });
  }

  /** Runs `read`, and records its outcome in `#failures`. After an error, the previous credential stays in use. */
  async #tryReload(kind: CredentialKind, read: () => Promise<void>): Promise<void> {
    try {
      await read();
      this.#failures.delete(kind);
    } catch (error) {
      const { code, message } = error as MerganserError;
      const problem = `${message}; the node still uses the previous ${kind}`;
      this.#failures.set(kind, `${code}: ${problem}`);
      this.#log.error({ code }, problem);
    }
  }

  get #files(): readonly string[] {
    const { files = [] } = this.certificates ?? {};
    return this.#secretFile === undefined ? files : [this.#secretFile, ...files];
  }
}

/** Errors: BAD_CONFIG. */
async function openJwts(options: LoggingOptions, secret: ClusterSecret | undefined): Promise<Jwts | undefined> {
  const { jwtIssuer, jwtAudience, jwtAllow, jwksUrl, jwtKeyFile, jwtSecretFile, jwtIssuers = [] } = options;
  const hasMain = (jwtIssuer ?? jwtAudience ?? jwtAllow ?? jwksUrl ?? jwtKeyFile ?? jwtSecretFile) !== undefined;
  const issuers = hasMain ? [options, ...jwtIssuers] : jwtIssuers;
  if (issuers.length === 0) return undefined;
  if (secret === undefined)
    throw new MerganserError(
      'BAD_CONFIG',
      'JWTs need --secret-file, because a node without a secret allows everything',
    );
  // Imported lazily, so that other nodes need not load jose.
  const { Jwts } = await import('./jwt.js');
  return Jwts.open(issuers, jwtIssuer, options.log);
}

/** Reads the secrets of a file. Errors: BAD_CONFIG. */
async function secretsIn(file: string): Promise<string[]> {
  const content = await readFile(file)
    .then((bytes) => new FileDecoder({ isLenient: true }).decode(bytes, true))
    .catch((error: unknown) => {
      throw new MerganserError('BAD_CONFIG', `cannot read the secret: ${(error as Error).message}`);
    });
  return secretsOfFile(file, content);
}

/**
 * Warns if the secret file is world-readable. This is not an error, because the permissions of the folder may protect
 * the file, and containers often mount secrets world-readable.
 */
async function warnIfPublic(file: string, log: NodeLog): Promise<void> {
  const isPublic = process.platform !== 'win32' && ((await stat(file)).mode & constants.S_IROTH) !== 0;
  if (isPublic) log.warn({ file }, 'all users of this machine may read the secret file; restrict it with chmod o-r');
}

/**
 * Refuses an address that other machines can reach. Errors: NO_CREDENTIALS, with the commands that protect the node.
 */
function checkLoopback(listen: ListenAddress): void {
  if (isLoopback(listen.host)) return;
  const address = urlHost(listen);
  throw new MerganserError(
    'NO_CREDENTIALS',
    `other machines can reach ${address}, and the node has no secret. Create one, use it at all nodes, and start again:
  (umask 077 && merganser secret > merganser.secret)
  merganser start --listen ${address} --secret-file merganser.secret`,
  );
}
