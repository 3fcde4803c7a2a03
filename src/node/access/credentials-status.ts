/** What the status of a node shows of its secret and its certificate. */

/** The certificate as operators see it. */
export interface CertificateStatus {
  readonly fingerprint: string;
  /** The path of the certificate file; undefined if the node has issued its own certificate. */
  readonly file: string | undefined;
  /** When the certificate expires, in milliseconds since 1970. */
  readonly until: number;
}

/** The credentials as operators see them. */
export interface CredentialsStatus {
  /** Fingerprints of the secrets, which reveal nothing about them; none if the node requires no credentials. */
  readonly secrets: readonly string[];
  /** Undefined if connections are not encrypted. */
  readonly certificate: CertificateStatus | undefined;
}
