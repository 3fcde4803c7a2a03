/** `merganser start`: runs a node until the process is stopped (shutdown.ts), and shows its addresses and its state. */
import { styleText } from 'node:util';
import { DEFAULT_PORT } from '../base/address.js';
import type { NodeLog } from '../node/runtime/log.js';
import { DEFAULT_COPIES, urlHost } from '../node/runtime/config.js';
import { hostForOthers, isLoopback } from '../node/runtime/reachability.js';
import { flagsToShare } from '../sync/partitions/overview-text.js';
import { portOf } from './request.js';
import { MEMORY_ONLY } from './status-text.js';
import { onShutdown } from './shutdown.js';
import { compactHeapAfterStart } from './collector.js';
import { startDedicated } from './dedicated.js';
import { detachFromReader } from './detach-output.js';
import { processLog } from './process-log.js';
import { ProgressLine } from './progress-line.js';
import { ServerNode } from './server-node.js';
import { explainDefaultFolder, refuseOthersFolder, withDefaultFolder } from './settings/default-folder.js';
import { refuseOtherUser } from './settings/other-user.js';
import {
  changedSettings,
  chosenFile,
  collectSettings,
  type Flags,
  resolveSettings,
  type Settings,
  warningsAbout,
} from './settings/settings.js';
import type { StartedNode, Unready } from './threads/messages.js';
import { planThreads } from './threads/plan.js';
import { Supervisor } from './threads/supervisor.js';
import { permitTurbofan, permitTurbofanWhileBusy } from './turbofan.js';
import { limitYoungGeneration, releaseYoungGeneration } from './young-generation.js';
import type { StorageStatus } from '../node/storage/storage-status.js';

/** A start that takes longer is loading data. */
const LONG_START_MS = 500;

export async function start(flags: Flags): Promise<void> {
  const given = collectSettings(flags, process.env);
  // Refuse a merganser.toml that another user owns. `merganser service install` transfers the file to the service's
  // user, so the error suggests starting the service instead.
  refuseOtherUser(given, 'start its service with merganser restart');
  const collected = withDefaultFolder(given, chosenFile(flags, process.env));
  await refuseOthersFolder(collected);
  const settings = resolveSettings(collected);
  const progress = new ProgressLine(process.stdout);
  // The progress line is a status line on the terminal. Erase it before each log entry, so that the two do not mix.
  const log = processLog(settings.jsonLogs, settings.logLevel, () => progress.clear());
  // Keep a closed or stalled output pipe from crashing or blocking the server.
  for (const stream of [process.stdout, process.stderr]) detachFromReader(stream);
  for (const warning of warningsAbout(collected, process.env)) log.warn({}, warning);
  const plan = planThreads(settings);
  // Flags apply to all threads, whose heaps differ.
  if (plan !== undefined) {
    releaseYoungGeneration();
    permitTurbofan(true);
  }
  const server = plan === undefined ? inMainThread(settings, log) : new Supervisor(settings, plan, log);
  onShutdown(
    () => server.stop(),
    log,
    () => server.reload(),
  );
  const node = await server.start().catch((error: unknown) => {
    throw explainDefaultFolder(error, collected);
  });
  // Log the non-default settings for auditing, except on a terminal, where the operator has just entered them.
  if (!process.stdout.isTTY)
    log.info({ audit: 'start', settings: changedSettings(collected) }, 'started with settings');
  if (settings.jsonLogs) return;
  progress.clear();
  process.stdout.write(greeting(node, settings, plan?.count ?? 1));
  progress.follow(() => describeActivity(server.unready));
}

/** A server without worker threads. */
function inMainThread(settings: Settings, log: NodeLog): Pick<Supervisor, keyof Supervisor> {
  const server = new ServerNode(settings, log);
  return {
    async start() {
      const longStart = setTimeout(() => permitTurbofan(true), LONG_START_MS).unref();
      const node = await startDedicated(server, log);
      clearTimeout(longStart);
      compactHeapAfterStart();
      limitYoungGeneration();
      permitTurbofanWhileBusy();
      return node;
    },
    stop: () => server.stop(),
    reload: () => void server.node?.reloadCredentials(),
    get unready() {
      return { joining: server.node?.joiningReason, refused: undefined, stopping: server.node?.stoppingReason };
    },
  };
}

/** The progress line under the greeting: why the node is still joining or still stopping. Undefined otherwise. */
function describeActivity({ joining, stopping }: Partial<Unready> = {}): string | undefined {
  if (stopping !== undefined) return `  stopping: ${stopping} (Ctrl-C ends the process at once)`;
  return joining === undefined ? undefined : `  joining: ${joining}`;
}

/** Describes where the data of a node is. */
function dataPlace(storage: StorageStatus | undefined): string {
  return storage === undefined ? `${MEMORY_ONLY}; --data DIR keeps it on disk` : storage.folder;
}

/** The lines that a started node prints: its names, its addresses, and the commands for the next steps. */
function greeting(
  node: StartedNode,
  { node: { listen, join, tls, secret, secretFile, partitions = 1, copies = DEFAULT_COPIES } }: Settings,
  threads: number,
): string {
  const nodeUrl = new URL(node.url as string);
  const address = urlHost({ host: hostForOthers(listen.host), port: portOf(nodeUrl) });
  const url = `${nodeUrl.protocol}//${address}`;
  const webSocketUrl = url.replace('http', 'ws');
  // With a secret, `--at` is shown without a scheme, so that the command chooses TLS even on this machine.
  const usesTls = tls !== false && (secret ?? secretFile) !== undefined;
  const isLocal = isLoopback(listen.host);
  // Suggest the next port for a second node on this machine. Port 0 means that the system has chosen a random port.
  const nextPort = (listen.port === 0 ? DEFAULT_PORT : listen.port) + threads;
  const nextAddress = `${listen.host}:${nextPort}`;
  const place = partitions === 1 ? '--region other' : flagsToShare({ count: partitions, copies }, node.region);
  const addNodeCommand = isLocal ? `start ${place} --listen ${nextAddress} --join ${webSocketUrl}` : 'invite';
  const rows = [
    `${styleText('bold', 'merganser')}  node ${node.name}, region ${node.region}, cluster ${node.cluster}`,
    `  console   ${url}`,
    `  status    merganser status --at ${usesTls ? address : url}`,
    `  clients   connect('${webSocketUrl}')`,
    `  data      ${dataPlace(node.storage)}`,
    ...(threads > 1 ? [`  threads   ${threads}, each a node with a port of its own`] : []),
    `  one more  merganser ${addNodeCommand}`,
  ];
  if (join === undefined && isLocal)
    rows.push(`  alone     until another node joins; from other machines only after --listen 0.0.0.0:${listen.port}`);
  return `${rows.join('\n')}\n`;
}
