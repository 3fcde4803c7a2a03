/** The credentials of commands, and the certificate authorities that they trust, from the environment variables. */
import { rootCertificates } from 'node:tls';
import { MerganserError } from '../base/error.js';
import { authorityCertificates } from '../node/access/authority.js';
import { NODE_NAME } from '../node/access/certificates.js';
import { ClusterSecret, secretsOfFile, splitSecrets } from '../node/access/secret.js';
import { isLoopback } from '../node/runtime/reachability.js';
import { readTextFile } from './settings/settings-file.js';

/**
 * Returns the TLS options for verifying a node's certificate; empty for the defaults of Node.js. MERGANSER_CA is the
 * file that `--ca` names. Errors: BAD_CONFIG.
 */
export async function trustedAuthorities(
  url: URL,
): Promise<{ readonly ca?: string | string[]; readonly servername?: string }> {
  const { MERGANSER_CA: file } = process.env;
  const secret = secretInEnvironment();
  // For a loopback address, trust only the certificate authority derived from the secret, even with `--ca`. This proves
  // that the server knows the secret. Every node with a secret has a certificate from that authority, issued for the
  // fixed host name `NODE_NAME`.
  if (secret !== undefined && isLoopback(url.hostname))
    return { ca: await authorityCertificates(secret), servername: NODE_NAME };
  if (file !== undefined) return { ca: readTextFile(file) };
  return secret === undefined ? {} : { ca: [...rootCertificates, await authorityCertificates(secret)] };
}

/** The access token in the environment. White space around it is removed, because files end with a line break. */
export function tokenInEnvironment(): string | undefined {
  const token = process.env.MERGANSER_TOKEN?.trim();
  if (token === undefined || /^[ -~]*$/.test(token)) return token;
  const cause = 'MERGANSER_TOKEN contains a line break or another character that no access token has';
  throw new MerganserError('BAD_CONFIG', `${cause}; copy the token again`);
}

/** The secret of the cluster in the environment. Errors: BAD_CONFIG. */
export function secretInEnvironment(): ClusterSecret | undefined {
  const { MERGANSER_SECRET: secret, MERGANSER_SECRET_FILE: file } = process.env;
  if (secret === undefined && file === undefined) return undefined;
  return new ClusterSecret(file === undefined ? splitSecrets(`${secret}`) : secretsOfFile(file, readTextFile(file)));
}
