/**
 * Lets commands contact the node of this folder without flags: merganser.toml has its address and its secret. Flags and
 * environment variables take precedence.
 *
 * The result is passed on in two ways: the address as the option `--at`, and the credentials as environment variables,
 * which request.ts reads.
 *
 * Another user can write a merganser.toml with an address of their own, to receive the credentials of others. Such a
 * file is therefore refused (other-user.ts). There is one exception, because nodes run under service accounts: root may
 * use such a file, unless further users can write to its folder. The command still fails if it would expose root's own
 * credentials to the address in the file.
 */
import type { Command } from 'commander';
import { MerganserError } from '../../base/error.js';
import { DEFAULT_HOST, urlHost, WILDCARD_HOSTS } from '../../node/runtime/config.js';
import { otherUserIn, refuseOtherUser, refuseSharedFolder, TRUST } from './other-user.js';
import { DEFAULT_FILE, readOwnedFile } from './settings-file.js';
import { collectSettings, type Environment, resolveSettings } from './settings.js';

/**
 * Fills in `--at` and the credentials in `process.env`. main.ts calls it before a command that sends requests to a
 * node. Errors: BAD_CONFIG.
 */
export function useOwnNode(command: Command): void {
  const { env } = process;
  const options = command.opts<Record<string, string | undefined>>();
  const { at, config, ca = env.MERGANSER_CA, secretFile } = options;
  const settings = collectSettings({ config }, env);
  const isRoot = process.getuid?.() === 0;
  if (!isRoot) refuseOtherUser(settings);
  // The ID of the file's owner, if that is another user. Only root gets this far with such a file.
  const otherUser = otherUserIn(settings);
  if (otherUser !== undefined) refuseSharedFolder(otherUser);

  const { node } = resolveSettings(settings);
  const url = localAddressOf(node);
  // Export the flags first, so that `refuseCredentials` sees them too.
  if (ca !== undefined) env.MERGANSER_CA = ca;
  if (secretFile !== undefined) env.MERGANSER_SECRET_FILE = secretFile;
  if (at === undefined) {
    const isEncrypted = node.tls !== false;
    if (otherUser !== undefined) refuseCredentials(env, isEncrypted);
    // Commands that accept several nodes collect `--at` with a parser function, and expect an array.
    const isRepeatable = command.options.find(({ long }) => long === '--at')?.parseArg !== undefined;
    command.setOptionValue('at', isRepeatable ? [url] : url);
  }

  const hasOwnCredentials = secretFile !== undefined || env.MERGANSER_TOKEN !== undefined;
  if (hasOwnCredentials) return;
  // `owner` is the owner of merganser.toml, if the setting comes from that file.
  const { owner } = settings.find(({ option }) => option.name === 'secret-file') ?? {};
  const untrustedOwner = owner === otherUser ? owner : undefined;
  exportSecret(node, untrustedOwner);
}

type NodeSettings = ReturnType<typeof resolveSettings>['node'];

/** The address at which the node can be reached from this machine. A wildcard such as 0.0.0.0 becomes DEFAULT_HOST. */
function localAddressOf({ listen: { host, port }, tls }: NodeSettings): string {
  const address = urlHost({ host: WILDCARD_HOSTS.has(host) ? DEFAULT_HOST : host, port });
  return tls === false ? `http://${address}` : address;
}

/**
 * Puts the node's secret, or the path of its secret file, into `process.env`.
 * @param untrustedOwner the ID of the other user, if that user's merganser.toml has named the secret file
 */
function exportSecret({ secret, secretFile }: NodeSettings, untrustedOwner: number | undefined): void {
  const { env } = process;
  if (secretFile !== undefined && untrustedOwner !== undefined) {
    // Read the file here, with a check of its owner, and pass on only its content.
    delete env.MERGANSER_SECRET_FILE;
    env.MERGANSER_SECRET = readSecretOf(untrustedOwner, secretFile);
  } else if (secretFile !== undefined) env.MERGANSER_SECRET_FILE = secretFile;
  // During a rotation, `secret` is an array of secrets.
  else if (secret !== undefined) env.MERGANSER_SECRET = [secret].flat().join(' ');
}

/** Errors: BAD_CONFIG if the command would send credentials of this user to an address that another user has set. */
function refuseCredentials(env: Environment, isEncrypted: boolean): void {
  // A token is sent as it is, so it is always at risk. The secret is never sent, only an HMAC that proves it. With TLS,
  // that proof is bound to the TLS session and cannot be replayed elsewhere, so the secret is safe to use.
  const variables = ['MERGANSER_TOKEN', ...(isEncrypted ? [] : ['MERGANSER_SECRET_FILE', 'MERGANSER_SECRET'])];
  const variable = variables.find((name) => env[name] !== undefined);
  if (variable === undefined) return;
  throw new MerganserError(
    'BAD_CONFIG',
    `${DEFAULT_FILE} in this folder belongs to another user, so the credentials in ${variable} are not sent to the address in it; ${TRUST}, or name the node with --at`,
  );
}

/**
 * Reads the secret that merganser.toml of another user names. Errors: BAD_CONFIG if the secret file has a different
 * owner. Without this check, that user could name a secret that only root can read, and receive a request that is
 * signed with it.
 */
function readSecretOf(owner: number, file: string): string {
  const secret = readOwnedFile(file);
  if (secret.stats.uid === owner) return secret.text;
  throw new MerganserError(
    'BAD_CONFIG',
    `${file} and ${DEFAULT_FILE} belong to different users, so the secret is not used; ${TRUST}`,
  );
}
