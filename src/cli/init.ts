/**
 * `merganser init`: prepares a node in the working directory. It writes merganser.toml and, if other machines can reach
 * the node, a secret for the cluster. The settings come from flags. Without any, the command asks three questions if
 * it runs on a terminal.
 *
 * An existing secret is kept, because the other nodes and the administrators use it.
 */
import { DEFAULT_PORT } from '../base/address.js';
import { MerganserError } from '../base/error.js';
import { lstat, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, relative, resolve } from 'node:path';
import { styleText } from 'node:util';
import { authorityCertificates } from '../node/access/authority.js';
import { ClusterSecret, newSecret, secretsOfFile } from '../node/access/secret.js';
import { DEFAULT_REGION, type ListenAddress, parseListen, urlHost } from '../node/runtime/config.js';
import { hostForOthers, isLoopback } from '../node/runtime/reachability.js';
import { ask, confirm } from './confirm.js';
import type { IfRunning } from './service.js';
import { exists } from './files.js';
import { refuseForeignFolder } from './settings/foreign-folder.js';
import { isOtherUser, pathToWrite } from './settings/other-user.js';
import { NO_DATA_FOLDER, SERVER_OPTIONS } from './settings/server-options.js';
import { DEFAULT_FILE, readTextFile } from './settings/settings-file.js';
import { type Flags, settingsIn } from './settings/settings.js';
import { runCommand } from './system-command.js';
import { writeError } from './write-error.js';
import { type SettingTexts, writePrivately, writeSettings } from './settings/write-settings.js';

const SECRET_FILE = 'merganser.secret';
const AUTHORITY_FILE = 'merganser-ca.crt';
const DATA_FOLDER = 'data';
/** The answer to the address prompt that keeps the node private to this machine. */
const NONE = 'none';
/** The address for all network interfaces, with IPv4. */
const ALL_INTERFACES = '0.0.0.0';

export async function init(flags: Flags): Promise<void> {
  const file = String(flags.config ?? DEFAULT_FILE);
  if (!(await mayWrite([file], flags.yes === true))) return;
  const settings = settingsIn(flags);
  const mustAsk = Object.keys(settings).length === 0 && process.stdin.isTTY;
  const secretFile = await writeNode(file, mustAsk ? settingsIn(await askForSettings()) : settings);
  await finishSetUp(file, secretFile, flags, 'keep');
  if (settings.join !== undefined) return;
  // The output of a script often ends in a log, where an invitation would give away the secret.
  if (flags.service === true && secretFile !== undefined && process.stdout.isTTY) {
    const { PROGRAM } = await import('./service-user.js');
    runCommand(PROGRAM[0], [PROGRAM[1], 'invite', '--config', file]);
  }
  const purpose = styleText('gray', '# once for a new cluster, before it uses bounded counters or take');
  process.stdout.write(`then:  merganser bootstrap         ${purpose}\n`);
}

/** Writes the authority for clients, and installs the service or says how to start. Errors: those of `install`. */
export async function finishSetUp(
  file: string,
  secretFile: string | undefined,
  flags: Flags,
  ifRunning: IfRunning,
): Promise<void> {
  const { 'tls-cert': ownCertificate, 'no-tls': isPlain } = settingsIn(flags);
  const issuesCertificates = secretFile !== undefined && (ownCertificate ?? isPlain) === undefined;
  const authority = issuesCertificates ? await writeAuthority(file, secretFile) : undefined;
  if (flags.service === true) await installService(file, ifRunning);
  else printNextSteps();
  if (authority !== undefined) process.stdout.write(`clients need ${authority} to check the nodes' certificates\n`);
}

/** Returns the name of the file; undefined if the secret cannot be read yet. Errors: DISK_FAILED. */
async function writeAuthority(file: string, secretFile: string): Promise<string | undefined> {
  let secret: ClusterSecret;
  try {
    if (!(await stat(secretFile)).isFile()) return undefined;
    secret = new ClusterSecret(secretsOfFile(secretFile, readTextFile(secretFile)));
  } catch {
    return undefined;
  }
  const path = resolve(dirname(file), AUTHORITY_FILE);
  try {
    // A new file, so that no symbolic link is followed.
    await rm(path, { force: true });
    await writeFile(path, await authorityCertificates(secret), { flag: 'wx', mode: 0o644 });
  } catch (error) {
    throw writeError(path, error);
  }
  return relative('', path);
}

async function installService(file: string, ifRunning: IfRunning): Promise<void> {
  try {
    await (await import('./service.js')).install({ config: file }, ifRunning);
  } catch (error) {
    // A repeated `join` would fail, because its invitation is used up.
    process.stdout.write('the settings are complete, but the service failed\n');
    printNextSteps();
    throw error;
  }
}

function printNextSteps(): void {
  process.stdout.write(
    `next:  merganser start             ${styleText('gray', '# runs the node in this terminal')}
   or  merganser service install   ${styleText('gray', '# runs it as a service, also after a reboot')}
`,
  );
}

/**
 * Whether the files may be written: none of them exists, or the user agrees to replace them.
 * Errors: BAD_CONFIG or BAD_ARGUMENT if another user could redirect a write, through a folder or a symbolic link.
 * @param yes the flag `--yes`, which agrees without a prompt
 */
export async function mayWrite(files: readonly string[], yes: boolean): Promise<boolean> {
  for (const file of files) refuseForeignFolder(file);
  const existing: string[] = [];
  for (const file of files) if (await exists(await pathToWrite(file))) existing.push(relative('', file));
  if (existing.length === 0) return true;
  const consequence = `This replaces ${existing.join(' and ')}.`;
  return confirm({ yes, consequence, question: 'Continue?' });
}

/**
 * Writes settings to a file, and a secret beside it if the node needs one and has none. Returns the path of the
 * secret. Errors: BAD_CONFIG, DISK_FAILED.
 * @param settings the list of values for each option name. Paths are relative to the working directory
 * @param writtenBefore files that the caller has already written, to include in the "wrote …" message
 */
export async function writeNode(
  file: string,
  settings: SettingTexts,
  writtenBefore: string[] = [],
): Promise<string | undefined> {
  const folder = dirname(resolve(file));
  const listen = parseListen(settings.listen?.[0] ?? `${DEFAULT_PORT}`);
  const isPublic = !isLoopback(listen.host);
  const needsSecret = isPublic && settings.insecure === undefined;
  const secret = needsSecret ? await secretFileFor(file, settings) : undefined;
  const data = settings.data?.[0] ?? resolve(folder, DATA_FOLDER);
  const written = [file, ...writtenBefore.map((path) => relative('', path))];
  if (secret?.isNew === true) {
    // When run as root, refuse a folder through which another user could redirect the write.
    refuseForeignFolder(secret.path);
    await writePrivately(secret.path, `${newSecret()}\n`, { isNew: true });
    written.push(relative('', secret.path));
  }
  await writeSettings(file, {
    ...withPortablePaths(folder, settings),
    ...(isPublic && { advertise: settings.advertise ?? [advertisedAddress(listen)] }),
    ...(secret !== undefined && { 'secret-file': [portablePath(folder, secret.path)] }),
    data: [data === NO_DATA_FOLDER ? data : portablePath(folder, data)],
  });
  process.stdout.write(`wrote ${written.join(' and ')}\n`);
  if (settings.region === undefined)
    process.stdout.write(`the node is in region ${DEFAULT_REGION}; --region NAME sets another one\n`);
  if (!isPublic)
    process.stdout.write(
      `only this machine can reach the node; --listen ${ALL_INTERFACES}:${listen.port} opens it to others\n`,
    );
  return secret?.path ?? settings['secret-file']?.[0];
}

export interface SecretFile {
  readonly path: string;
  /**
   * True if the file did not exist when it was checked. `writePrivately` then fails if the file has appeared since,
   * because another user may have planted it.
   */
  readonly isNew: boolean;
}

/**
 * Chooses the secret file: the setting `secret-file`, or else merganser.secret in the folder of `file`.
 * Errors: BAD_CONFIG if that merganser.secret belongs to another user, who may have planted it in a shared folder to
 * choose or read the secret.
 */
export async function secretFileFor(file: string, settings: SettingTexts): Promise<SecretFile> {
  const named = settings['secret-file']?.[0];
  if (named !== undefined) return { path: named, isNew: !(await exists(named)) };
  const secret = resolve(dirname(file), SECRET_FILE);
  const found = await lstat(secret).catch(() => undefined);
  if (found === undefined || !isOtherUser(found.uid)) return { path: secret, isNew: found === undefined };
  const remedy = 'name it with --secret-file if you trust this user, or run the command in another folder';
  throw new MerganserError('BAD_CONFIG', `${secret} belongs to another user, who would know the secret; ${remedy}`);
}

/** The address for other nodes. It has no scheme, because encryption depends on whether the node has a secret. */
function advertisedAddress({ host, port }: ListenAddress): string {
  return urlHost({ host: hostForOthers(host), port });
}

/** Converts each path among the settings with `portablePath`, for a merganser.toml in `folder`. */
function withPortablePaths(folder: string, settings: SettingTexts): SettingTexts {
  const paths = SERVER_OPTIONS.filter(({ name, isPath }) => isPath === true && settings[name] !== undefined);
  const converted = paths.map(({ name }) => [name, settings[name]?.map((path) => portablePath(folder, path))] as const);
  return { ...settings, ...Object.fromEntries(converted) };
}

/** Formats a path for merganser.toml: relative if it is inside `folder`, so that the folder can be moved. */
function portablePath(folder: string, path: string): string {
  const relativePath = relative(folder, resolve(path));
  // Write a folder that is really called `none` as `./none`, because `none` means "keep the data in memory only".
  if (relativePath === NO_DATA_FOLDER) return `./${relativePath}`;
  return relativePath.startsWith('..') ? resolve(path) : relativePath;
}

const REGION_QUESTION = `Region of this node, such as its data centre [${DEFAULT_REGION}]: `;

export async function askForRegion(): Promise<string> {
  const [region] = await ask([REGION_QUESTION]);
  return region || DEFAULT_REGION;
}

async function askForSettings(): Promise<Flags> {
  const host = hostForOthers(ALL_INTERFACES);
  const [region = '', address = '', data = ''] = await ask([
    REGION_QUESTION,
    `Address at which other machines reach it, or ${NONE} if only this machine uses it [${host}]: `,
    `Folder for its data, or ${NO_DATA_FOLDER} to keep it in memory only [${DATA_FOLDER}]: `,
  ]);
  return {
    region: region || DEFAULT_REGION,
    data: data || DATA_FOLDER,
    ...(address !== NONE && reachableAt(address || host)),
  };
}

/** The settings of a node that other machines reach at this address. @param address a host, with or without a port */
function reachableAt(address: string): Flags {
  const { host, port } = parseListen(/:\d+$/.test(address) ? address : `${address}:${DEFAULT_PORT}`);
  return { listen: listenAddressFor({ host, port }), advertise: [advertisedAddress({ host, port })] };
}

/** The `listen` setting for a node with this public address: all interfaces, IPv6 or IPv4 like the address. */
export function listenAddressFor({ host, port }: ListenAddress): string {
  return urlHost({ host: host.includes(':') ? '::' : ALL_INTERFACES, port });
}
