/**
 * `merganser service`, `stop`, `restart` and `logs`: run the node of a folder as a systemd service, which starts after
 * a reboot. The owner of merganser.toml decides which user the service runs as (service-user.ts).
 */
import { readFile, realpath, rm, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { MerganserError } from '../base/error.js';
import { backingFolders } from '../node/assembly/backing-address.js';
import { checkName } from '../node/runtime/config.js';
import { exists } from './files.js';
import { settingsFileOf, unitText } from './service-unit.js';
import { giveToService, prepareFiles, PROGRAM, ROOT_UID, SYSTEM_USER, userNameOf } from './service-user.js';
import { refuseForeignFolder } from './settings/foreign-folder.js';
import { refuseSharedFolder } from './settings/other-user.js';
import { withDefaultFolder } from './settings/default-folder.js';
import { DEFAULT_FILE, readSettingsFile } from './settings/settings-file.js';
import { combineSettings, resolveSettings } from './settings/settings.js';
import { captureOutput, runCommand } from './system-command.js';

export interface ServiceFlags {
  readonly name?: string;
  readonly config?: string;
  readonly print?: boolean;
  readonly follow?: boolean;
  readonly lines?: string;
}

export type IfRunning = 'keep' | 'restart';

const DEFAULT_NAME = 'merganser';
/** Only its owner may change a unit, whatever the umask is: a unit can run commands as root. */
const UNIT_MODE = 0o644;

/**
 * Writes the systemd unit for the node of merganser.toml, and starts it. With `--print`, only prints the unit.
 * @param ifRunning what happens to a running service. Provisioning scripts repeat the installation on all machines at
 *   once, and restarting them all would lose data that is only in memory
 */
export async function install(
  { name = DEFAULT_NAME, config, print = false }: ServiceFlags,
  ifRunning: IfRunning = 'keep',
): Promise<void> {
  const file = resolve(config ?? DEFAULT_FILE);
  if (!(await exists(file))) throw new MerganserError('BAD_CONFIG', `there is no ${file}; merganser init creates it`);
  const { settings, owner } = readSettingsFile(file);
  // In a shared folder such as /tmp, anyone could have planted merganser.toml. Another user's file needs `--config`.
  if (config === undefined) refuseSharedFolder(owner);
  // Refuse a folder in which a third user could replace the file, and so run a node with the rights of its owner.
  refuseForeignFolder(file, owner);
  // Use only the settings of the file. The empty objects stand for the flags and the environment variables.
  const { node } = resolveSettings(withDefaultFolder(combineSettings({}, {}, settings), file));
  const { listen, redisPort, s3Port, data, objects = [], secretFile, tlsCert, tlsKey, tlsCa, stopMs = 0 } = node;
  const files = defined(secretFile, tlsCert, tlsKey, tlsCa);
  const folders = defined(data, ...backingFolders(objects));
  const ports = defined(listen.port, redisPort, node.globalRedisPort, node.sentinelPort, s3Port);
  const user = owner === ROOT_UID ? SYSTEM_USER : userNameOf(owner, file);
  const unit = unitText({ file, user, command: PROGRAM, files, folders, ports, stopMs });
  if (print) {
    process.stdout.write(unit);
    return;
  }
  await refuseOtherNode(name, file);
  // This first reload is only a test: on a machine without systemd, it fails before anything has been changed.
  runCommand('systemctl', ['daemon-reload']);
  // Certificates and existing folders for objects keep their owners, because other programs may use them too.
  if (owner === ROOT_UID) await giveToService(defined(file, secretFile, data), folders);
  prepareFiles([file, ...files], folders, user);
  const wasRunning = await isRunning(name);
  await writeUnit(unitFile(name), unit);
  runCommand('systemctl', ['daemon-reload']);
  // `--now` would wait for a service that is still starting, such as one whose node is refused.
  runCommand('systemctl', wasRunning ? ['enable', name] : ['enable', '--now', name]);
  if (wasRunning && ifRunning === 'keep') {
    const state = `the service ${name} is installed again, but its running process has the earlier settings`;
    process.stdout.write(`${state}; ${restartCommand(name)} applies the new ones\n`);
    return;
  }
  if (wasRunning) runCommand('systemctl', ['restart', name]);
  checkStart(name);
  process.stdout.write(`the service ${name} runs as user ${user}, and starts after a reboot
  merganser status, logs, restart, stop      manage it
  merganser service uninstall                removes it, but not its data
`);
}

export async function uninstall(flags: ServiceFlags): Promise<void> {
  const name = await serviceOf(flags);
  const file = unitFile(name);
  if (!(await exists(file)))
    throw new MerganserError('SERVICE_FAILED', `there is no service ${name}: ${file} does not exist`);
  runCommand('systemctl', ['disable', '--now', name]);
  await rm(file);
  runCommand('systemctl', ['daemon-reload']);
  process.stdout.write(`removed the service ${name}; its settings and data remain\n`);
}

/** Stops the service. The node first hands over its data, for at most `--stop-timeout`. */
export async function stop(flags: ServiceFlags): Promise<void> {
  const name = await serviceOf(flags);
  runCommand('systemctl', ['stop', name]);
  process.stdout.write(`stopped the service ${name}; ${restartCommand(name)} or a reboot starts it again\n`);
}

/** Restarts the service, or starts it if it is stopped. Errors: SERVICE_FAILED, also if the node does not serve. */
export async function restart(flags: ServiceFlags): Promise<void> {
  const name = await serviceOf(flags);
  runCommand('systemctl', ['restart', name]);
  checkStart(name);
}

/** Errors: SERVICE_FAILED, also if the service has never written a line. */
export async function logs({ follow = false, lines = '100', ...flags }: ServiceFlags): Promise<void> {
  const name = await serviceOf(flags);
  // Check first that the log is not empty. Otherwise journalctl would print nothing, or wait for ever with `--follow`.
  const lastLine = captureOutput('journalctl', ['--unit', name, '--lines', '1', '--output', 'cat', '--quiet']);
  if (lastLine.status === 0 && lastLine.stdout === '')
    throw new MerganserError(
      'SERVICE_FAILED',
      `systemd shows no log of a service ${name}. Without a service, the output of merganser start is the log`,
    );
  runCommand('journalctl', ['--unit', name, '--lines', lines, '--output', 'cat', ...(follow ? ['--follow'] : [])]);
}

/**
 * The service that a command acts on: `--name`, or else the default service. Errors: BAD_ARGUMENT if the working
 * directory has a merganser.toml, but the default service runs a different node.
 */
async function serviceOf({ name }: ServiceFlags): Promise<string> {
  if (name === undefined && (await exists(DEFAULT_FILE))) await refuseOtherNode(DEFAULT_NAME, resolve(DEFAULT_FILE));
  return name ?? DEFAULT_NAME;
}

/** Errors: BAD_ARGUMENT if the service `name` is installed for a different merganser.toml than `file`. */
async function refuseOtherNode(name: string, file: string): Promise<void> {
  const installed = settingsFileOf(await readFile(unitFile(name), 'utf8').catch(() => ''));
  if (installed === undefined) return;
  const own = await realpath(file);
  // If the service's merganser.toml no longer exists, assume that its folder was moved here. Treat it as the same node,
  // so that the service can be installed again.
  const other = await realpath(installed).catch(({ code }: NodeJS.ErrnoException) =>
    code === 'ENOENT' ? own : installed,
  );
  if (other === own) return;
  throw new MerganserError(
    'BAD_ARGUMENT',
    `the service ${name} runs the node of ${installed}, not that of ${file}; name the service of this node with --name`,
  );
}

/**
 * Checks the exit status of `merganser ready`, which the unit runs as `ExecStartPost`. `systemctl` does not report that
 * status: the unit ignores it, so that systemd does not kill a node that is still waiting for its data.
 * Errors: SERVICE_FAILED if the node did not become ready.
 */
function checkStart(name: string): void {
  const { stdout } = captureOutput('systemctl', ['show', '--property', 'ExecStartPost', name]);
  if (!/code=exited ; status=[1-9]/.test(stdout)) return;
  throw new MerganserError(
    'SERVICE_FAILED',
    `the service ${name} was started, but its node did not become ready; merganser status and merganser logs show why`,
  );
}

/** A service whose node still waits for its data is `activating`, for which `is-active` fails. */
async function isRunning(name: string): Promise<boolean> {
  if (!(await exists(unitFile(name)))) return false;
  const { status, stdout } = captureOutput('systemctl', ['is-active', name]);
  return status === 0 || stdout.trim() === 'activating';
}

function restartCommand(name: string): string {
  return `merganser restart${name === DEFAULT_NAME ? '' : ` --name ${name}`}`;
}

/** The path of a unit. systemd reads the same environment variable. */
function unitFile(name: string): string {
  return join(process.env.SYSTEMD_UNIT_PATH ?? '/etc/systemd/system', `${checkName(name)}.service`);
}

function defined<T>(...values: readonly (T | undefined)[]): T[] {
  return values.filter((value) => value !== undefined);
}

async function writeUnit(file: string, text: string): Promise<void> {
  try {
    await writeFile(file, text, { mode: UNIT_MODE });
  } catch (error) {
    throw new MerganserError('SERVICE_FAILED', `cannot write ${file}: ${(error as Error).message}`);
  }
}
