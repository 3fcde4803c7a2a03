/**
 * Masks the credentials in an address that a message quotes. It works on the text instead of a parsed URL, because an
 * unescaped password often makes the URL invalid, as in `s3://KEY:ab/cd@bucket`.
 */

/** A query parameter such as `password` or `secretKey`. The group is the part before its value. */
const SECRET_PARAMETER = /([?&][\w-]*(?:pass|secret|token|key|sig)[\w-]*=)[^&]*/gi;
/** Everything up to the last `@`. The group is the scheme, if there is one. */
const USER_AND_PASSWORD = /^([\w+.-]+:\/\/)?.*@/s;
/** An S3 address without credentials before its query. They would have a colon, unlike a lone password of Redis. */
const PLAIN_UNTIL_QUERY = /^s3:\/\/[^:@&?]*\?/;

/** The address with `***` in place of its user, its password and the values of secret query parameters. */
export function maskedAddress(address: string): string {
  const masked = address.replace(SECRET_PARAMETER, '$1***');
  // In the URL of a local folder, an `@` is part of the path.
  if (masked.startsWith('file:///')) return masked;
  // An `@` in a secret parameter is ambiguous. The secret precedes it in `redis://u:pw?key=x@host`, and surrounds it in
  // `redis://host:1?key=p@w`. So show only the scheme.
  const hasAtInSecret = address.match(SECRET_PARAMETER)?.some((parameter) => parameter.includes('@')) === true;
  if (hasAtInSecret && !PLAIN_UNTIL_QUERY.test(address)) return `${USER_AND_PASSWORD.exec(address)?.[1] ?? ''}***`;
  return masked.replace(USER_AND_PASSWORD, '$1***@');
}

/**
 * A network error without its host and port, if these may be part of a password. A URL parser reads "pw" as the host of
 * `redis://pw?x@host`, which would appear in `getaddrinfo ENOTFOUND pw`.
 */
export function maskedReason(reason: string, address: string): string {
  const hasAtAfterHost = /:\/\/[^/?#]*[/?#].*@/s.test(address);
  return hasAtAfterHost ? reason.replace(/\b(E[A-Z_]{4,}) .*/s, '$1') : reason;
}
