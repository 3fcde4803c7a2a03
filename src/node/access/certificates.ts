/**
 * The certificate of a node and its key. They come from files, or the node issues them by itself (authority.ts). They
 * can be renewed at any time: new connections then use the new certificate, and open ones continue.
 *
 * A node has up to two certificates, apart from the narrow forms of a self-issued main one (certificate-sources.ts):
 *
 *   `context`          the main certificate, for clients and other nodes
 *   `commandContext`   for the command line, which requests the server name `NODE_NAME` (SNI). The node issues this
 *                      certificate itself if it has the *cluster secret*, the key that all nodes share
 *
 * The command line uses TLS even on the node's own machine, because another program could have taken the port. The
 * second certificate is offered to remote connections too, because in a container the connections from the host look
 * remote. So it proves that a node of the cluster answers, but not which one. Administrative requests therefore name
 * their intended node (recipient.ts).
 *
 * Two nodes with the same cluster secret accept any certificate of each other, because their proof of the secret is
 * bound to the TLS session (peers/peer-proof.ts). If the operator gives the cluster an authority (`tlsCa`), each node
 * also needs a certificate from that authority, which can be limited to certain node names (`nodesIn`).
 */
import { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { createSecureContext, type SecureContextOptions, TLSSocket } from 'node:tls';
import { MerganserError } from '../../base/error.js';
import type { ListenAddress } from '../runtime/config.js';
import type { CredentialOptions } from './credential-options.js';
import { issueCertificate } from './authority.js';
import { type CertificateSource, fileSource, OTHER_ADDRESS, selfIssuedSource } from './certificate-sources.js';
import { Dependants } from './dependants.js';
import type { ClusterSecret } from './secret.js';
import type { CertificateStatus } from './credentials-status.js';

/** The TLS server name that the command line requests from a node on its own machine, if it has the secret. */
export const NODE_NAME = 'node.merganser.internal';

/** The TLS server name with which `merganser ca --browser` requests the main certificate, which has all names. */
export const ALL_NAMES = 'all-names.merganser.internal';

/** The certificates that are in use. */
interface LoadedCertificates {
  /** The TLS options with the node's main certificate and key. */
  readonly context: SecureContextOptions;
  /** The TLS options by the server name that a client requests. */
  readonly byName: ReadonlyMap<string, SecureContextOptions>;
  /** For other clients, by the local address. Empty if all get the main certificate. */
  readonly byAddress: ReadonlyMap<string, SecureContextOptions>;
  /** The certificates in `tlsCa`. */
  readonly authorities: readonly X509Certificate[];
  /** The TLS options with the second certificate, for `NODE_NAME`. Undefined if the node has no secret. */
  readonly commandContext: SecureContextOptions | undefined;
  readonly status: CertificateStatus;
  /** The extended key usages; undefined if the certificate allows all. */
  readonly usages: readonly string[] | undefined;
}

const [OPENSSL_MAJOR = 0, OPENSSL_MINOR = 0] = process.versions.openssl.split('.').map(Number);
/** The key exchange that also withstands quantum computers. OpenSSL has it since version 3.5. */
const POST_QUANTUM = OPENSSL_MAJOR > 3 || (OPENSSL_MAJOR === 3 && OPENSSL_MINOR >= 5) ? 'X25519MLKEM768:' : '';

/** Ciphers with forward secrecy that also authenticate the data, and key exchanges that take little time. */
const SECURE_TLS = {
  minVersion: 'TLSv1.2',
  ciphers: [
    'TLS_AES_256_GCM_SHA384',
    'TLS_CHACHA20_POLY1305_SHA256',
    'TLS_AES_128_GCM_SHA256',
    'ECDHE+AESGCM',
    'ECDHE+CHACHA20',
  ].join(':'),
  // With the default list, any client could choose 8,192-bit Diffie-Hellman, which blocks the node for 0.2 s.
  ecdhCurve: `${POST_QUANTUM}X25519:P-256:P-384:P-521`,
} as const;

/** The extended key usage clientAuth (RFC 5280). */
const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2';

export class Certificates {
  /** Whether mutual TLS is on: other nodes must present a certificate from the authority in `tlsCa`. */
  readonly isMutual: boolean;
  readonly #source: CertificateSource;
  readonly #secret: ClusterSecret | undefined;
  /** The callbacks that close links to other nodes, grouped by the authority that was trusted when each link opened. */
  readonly #linksByAuthority = new Dependants();
  #loaded: LoadedCertificates;

  private constructor(source: CertificateSource, secret: ClusterSecret | undefined, loaded: LoadedCertificates) {
    this.isMutual = loaded.context.ca !== undefined;
    this.#source = source;
    this.#secret = secret;
    this.#loaded = loaded;
  }

  /**
   * Returns undefined if connections are not encrypted. Errors: BAD_CERTIFICATE, BAD_CONFIG.
   * @param listen undefined if the node has no listener
   */
  static async open(
    options: CredentialOptions,
    secret: ClusterSecret | undefined,
    listen: ListenAddress | undefined,
  ): Promise<Certificates | undefined> {
    const source = fileSource(options) ?? selfIssuedSource(options, secret, listen);
    return source && new Certificates(source, secret, await loadCertificates(source, secret));
  }

  /**
   * Reads or issues the certificates again. If the authority has changed, closes the links that relied on the old one.
   * Errors: BAD_CERTIFICATE; the node then keeps the previous certificates.
   */
  async renew(): Promise<void> {
    const before = this.#authority;
    this.#loaded = await loadCertificates(this.#source, this.#secret);
    if (this.#authority !== before)
      this.#linksByAuthority.end(
        before,
        new MerganserError('BAD_CERTIFICATE', 'the authority of the cluster was replaced'),
      );
  }

  /**
   * Whether the current authority in `tlsCa` has issued a certificate, directly or through intermediate ones. A
   * successful TLS handshake does not prove that: a handshake for `NODE_NAME` trusts other authorities, and `tlsCa` may
   * have been replaced since the handshake.
   */
  hasIssued(certificate: X509Certificate): boolean {
    const { authorities } = this.#loaded;
    // Walk up the chain until it reaches a trusted authority. Fail at a missing issuer, a foreign root or a bad
    // signature.
    for (let current = certificate; ;) {
      const { fingerprint256 } = current;
      if (authorities.some((one) => one.fingerprint256 === fingerprint256 || isIssuer(one, current))) return true;
      const issuer = current.issuerCertificate;
      if (issuer === undefined || issuer.fingerprint256 === fingerprint256 || !isIssuer(issuer, current)) return false;
      current = issuer;
    }
  }

  /** Calls `end` when the authority in `tlsCa` is replaced. Returns a function that cancels the call. */
  followAuthority(end: () => void): () => void {
    // `add` expects a function that starts watching the authority. `renew` detects the change itself, so pass a no-op.
    const noWatcher = (): (() => void) => () => undefined;
    return this.#linksByAuthority.add(this.#authority, 'link', end, noWatcher);
  }

  /** The content of the `tlsCa` file, which serves as the identity of the authority. */
  get #authority(): string {
    return String(this.#loaded.context.ca);
  }

  get files(): readonly string[] {
    return this.#source.files;
  }

  /** Whether all connections need TLS, so that the node's URLs begin with `https` and `wss`. */
  get isRequired(): boolean {
    return this.#source.isRequired;
  }

  get status(): CertificateStatus {
    return this.#loaded.status;
  }

  /**
   * A warning if the certificate cannot serve as a client certificate, so that other nodes refuse it when this node
   * dials them. This is not fatal, because they can still dial this node.
   */
  get usageProblem(): string | undefined {
    const { usages, status } = this.#loaded;
    if (!this.isMutual || usages === undefined || usages.includes(CLIENT_AUTH)) return undefined;
    const cause = `the certificate ${status.file} lacks the extended key usage clientAuth`;
    return `${cause}, so this node cannot dial nodes with --tls-ca; issue it for serverAuth and clientAuth`;
  }

  /**
   * Whether the self-issued certificates are expired or not yet valid, for example because the clock was corrected
   * after they were issued. They are issued together, so checking the one for `NODE_NAME` is enough.
   */
  get areIssuedInvalid(): boolean {
    const { commandContext } = this.#loaded;
    return commandContext !== undefined && !isValidNow(new X509Certificate(String(commandContext.cert)));
  }

  /** The options of TLS, for both sides of a connection. */
  get context(): SecureContextOptions {
    return this.#loaded.context;
  }

  /** The options of TLS for a client that requests a server name; undefined if the name has no certificate of its own. */
  contextOfName(name: string): SecureContextOptions | undefined {
    const { context, commandContext, byName } = this.#loaded;
    if (name === NODE_NAME) return commandContext;
    return name === ALL_NAMES ? context : byName.get(name.toLowerCase());
  }

  /** The options of TLS for other clients, by the local address of their connection. */
  contextAt(address: string = OTHER_ADDRESS): SecureContextOptions {
    const { context, byAddress } = this.#loaded;
    // A listener on `::` reports an address of IPv4 like ::ffff:10.0.0.2.
    return byAddress.get(address.replace(/^::ffff:(?=.*\.)/, '')) ?? byAddress.get(OTHER_ADDRESS) ?? context;
  }
}

function isValidNow({ validFrom, validTo }: X509Certificate): boolean {
  return Date.parse(validFrom) <= Date.now() && Date.now() <= Date.parse(validTo);
}

function isIssuer(issuer: X509Certificate, issued: X509Certificate): boolean {
  return issuer.ca && issued.checkIssued(issuer) && issued.verify(issuer.publicKey);
}

const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^]*?-----END CERTIFICATE-----/g;

/**
 * A certificate names a node by the alternative name `URI:merganser:NAME`. Node.js puts a URI with special characters
 * in quotes. Such a URI still limits the certificate, but matches no node, because node names have no such characters.
 */
const NODE_URI = /^URI:"?merganser:/;

/** The node names to which a certificate is restricted. Undefined if it lists none, so that any node may use it. */
export function nodesIn(certificate: X509Certificate | undefined): ReadonlySet<string> | undefined {
  // Splits at commas outside quotes: Node.js quotes a name that contains a comma.
  const names = certificate?.subjectAltName?.match(/(?:"(?:\\.|[^"\\])*"|[^",])+/g) ?? [];
  const uris = names.map((name) => name.trim()).filter((name) => NODE_URI.test(name));
  const nodes = uris.map((uri) => uri.replace(NODE_URI, ''));
  return nodes.length === 0 ? undefined : new Set(nodes);
}

/** The error code from verifying the peer's certificate. Undefined if the certificate is valid, or there is none. */
export function verificationCode(socket: Socket): string | undefined {
  if (!(socket instanceof TLSSocket) || socket.authorized || socket.getPeerX509Certificate() === undefined)
    return undefined;
  return String(socket.authorizationError);
}

/** Adds the remedy to a result of `verificationCode`. */
export function explainVerification(code: string): string {
  if (code === 'INVALID_PURPOSE') return `${code}; it and its issuers must allow the usage clientAuth`;
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID')
    return `${code}; renew it, or correct the clock that is wrong`;
  return `${code}; it must come from an authority in --tls-ca`;
}

/** Reads or issues the certificates, and checks them. Errors: BAD_CERTIFICATE. */
async function loadCertificates(
  source: CertificateSource,
  secret: ClusterSecret | undefined,
): Promise<LoadedCertificates> {
  const [file] = source.files;
  try {
    const context = { ...(await source.readPem()), ...SECURE_TLS } as const;
    // Throws if the key does not belong to the certificate.
    createSecureContext(context);
    const certificate = new X509Certificate(context.cert);
    const { validFrom, validTo, fingerprint256: fingerprint } = certificate;
    if (!isValidNow(certificate))
      throw new Error(`it is valid from ${validFrom} to ${validTo}; renew it, or correct the clock of this machine`);
    const issued = secret && (await issueCertificate(secret, [NODE_NAME], Date.now()));
    const authorities = String(context.ca).match(PEM_CERTIFICATE) ?? [];
    const { byName = [], byAddress = [] } = (await source.issueNarrow?.()) ?? {};
    const secured = (all: Iterable<[string, SecureContextOptions]>): Map<string, SecureContextOptions> =>
      new Map(Array.from(all, ([host, pem]) => [host, { ...pem, ...SECURE_TLS }]));
    return {
      context,
      byName: secured(byName),
      byAddress: secured(byAddress),
      authorities: authorities.map((text) => new X509Certificate(text)),
      commandContext: issued && { ...issued, ...SECURE_TLS },
      usages: certificate.keyUsage,
      status: { fingerprint, file, until: Date.parse(validTo) },
    };
  } catch (error) {
    throw new MerganserError('BAD_CERTIFICATE', `cannot use the certificate ${file}: ${(error as Error).message}`);
  }
}
