/**
 * Masks credentials in errors and in the log. Error messages quote the operator's input, and a common mistake is to
 * pass a secret or private key where its file name is expected. URLs can contain passwords too.
 */
import { MAX_NAME_BYTES } from '../base/limits.js';

/**
 * In each pattern, the capture group is a harmless prefix that is kept; the rest of the match becomes `***`. No pattern
 * matches a quote or half an escape sequence, so a line of JSON stays valid.
 */
const CREDENTIALS: readonly RegExp[] = [
  // A cluster secret or an invitation code.
  /(mg[si]_)[\w-]{43}/g,
  // An access token. Its name stays visible.
  new RegExp(String.raw`(mgt_[\w.-]{1,${MAX_NAME_BYTES}}\.)[\w-]{43}`, 'g'),
  // The signature of a JWT.
  /((?<![\w-])eyJ[\w-]{10,}\.[\w-]+\.)[\w-]+/g,
  // A private key in PEM format, with real or escaped line breaks.
  /(BEGIN [A-Z ]{0,20}PRIVATE KEY-----)(?:[\w+/=\s]|\\[nr])+/g,
  // The password in `scheme://user:password@host`.
  /(:\/\/[^\s/:@"\\]*:)[^\s/"\\]+(?=@)/g,
  // A password with a slash. A port and a path, as in `http://host:7400/ann@example.com`, are not a password. The limit
  // on the length keeps the search linear.
  /(:\/\/[^\s/:@"\\[]*:)(?!\d+[/,]|\*{3}@)[^\s"\\]{1,256}(?=@)/g,
];

export function withoutSecrets(text: string): string {
  return CREDENTIALS.reduce((rest, credential) => rest.replace(credential, '$1***'), text);
}
