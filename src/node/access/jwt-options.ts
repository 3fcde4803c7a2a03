/** The options with which a node accepts the JSON Web Tokens of an application. They need a cluster secret. */
export interface JwtOptions {
  /** The required claim `iss`. */
  readonly jwtIssuer?: string;
  /** The value that the claim `aud` must have or list. */
  readonly jwtAudience?: string;
  /** Rules that map claims to permissions, such as `read,write:agents/{sub}/*`. */
  readonly jwtAllow?: readonly string[];
  /** The address of the issuer's public keys, a JWK Set. It needs HTTPS, except on this machine. */
  readonly jwksUrl?: string;
  /** A file with the issuer's public keys: in the PEM format, or a JWK Set. */
  readonly jwtKeyFile?: string;
  /** A file with the secrets that the issuer signs with, one per line, each of at least 32 bytes. */
  readonly jwtSecretFile?: string;
}
