/** The options with which a node accepts the JSON Web Tokens of an application. They need a cluster secret. */
export interface JwtOptions extends JwtIssuerOptions {
  /** Further issuers, each with its own keys, audiences and rules. */
  readonly jwtIssuers?: readonly JwtIssuerOptions[];
}

export interface JwtIssuerOptions {
  /** The required claim `iss`. */
  readonly jwtIssuer?: string;
  /** The claim `aud` must have or list one of these. `client_id=NAME` and `azp=NAME` test that claim instead. */
  readonly jwtAudience?: string | readonly string[];
  /** Rules that map claims to permissions, such as `read,write:agents/{sub}/*`. */
  readonly jwtAllow?: readonly string[];
  /** The address of the issuer's public keys, a JWK Set. It needs HTTPS, except on this machine. */
  readonly jwksUrl?: string;
  /** A file with the issuer's public keys: in the PEM format, or a JWK Set. */
  readonly jwtKeyFile?: string;
  /** A file with the secrets that the issuer signs with, one per line, each of at least 32 bytes. */
  readonly jwtSecretFile?: string;
  /** Another issuer of this node, whose users are the same, as in a replicated pool of Cognito. */
  readonly jwtSameUsersAs?: string;
}
