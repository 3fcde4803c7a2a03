/**
 * Masks the credentials in an address that a message quotes. It works on the text instead of a parsed URL, because an
 * unescaped password often makes the URL invalid, as in `s3://KEY:ab/cd@bucket`.
 */

/** A query parameter such as `password` or `secretKey`. The group is the part before its value. */
const SECRET_PARAMETER = /([?&][\w-]*(?:pass|secret|token|key|sig)[\w-]*=)[^&]*/gi;
/** Everything up to the last `@`. The group is the scheme, if there is one. */
const USER_AND_PASSWORD = /^([\w+.-]+:\/\/)?.*@/s;

/** The address with `***` in place of its user, its password and the values of secret query parameters. */
export function maskedAddress(address: string): string {
  const masked = address.replace(SECRET_PARAMETER, '$1***');
  // In the URL of a local folder, an `@` is part of the path.
  return masked.startsWith('file:///') ? masked : masked.replace(USER_AND_PASSWORD, '$1***@');
}
