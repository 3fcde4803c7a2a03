/** `merganser start`: runs a node until the process is stopped (shutdown.ts), and shows its addresses and its state. */
import { styleText } from 'node:util';
import { DEFAULT_PORT } from '../base/address.js';
import type { MerganserNode } from '../node/node.js';
import { permitMoreInlining } from '../node/compiler.js';
import { urlHost } from '../node/config.js';
import { hostForOthers, isLoopback } from '../node/reachability.js';
import type { StorageStatus } from '../node/status.js';
import { flagsToShare } from '../sync/partitions/overview-text.js';
import { portOf } from './request.js';
import { MEMORY_ONLY } from './status-text.js';
import { onShutdown } from './shutdown.js';
import { collectSmallHeapLessOften } from './collector.js';
import { detachFromReader } from './detach-output.js';
import { processLog } from './process-log.js';
import { ProgressLine } from './progress-line.js';
import { ServerNode } from './server-node.js';
import { refuseOtherUser } from './settings/other-user.js';
import { changedSettings, collectSettings, type Flags, resolveSettings, type Settings } from './settings/settings.js';

export async function start(flags: Flags): Promise<void> {
  const collected = collectSettings(flags, process.env);
  // Refuse a merganser.toml that another user owns. `merganser service install` transfers the file to the service's
  // user, so the error suggests starting the service instead.
  refuseOtherUser(collected, 'start its service with merganser restart');
  const settings = resolveSettings(collected);
  const progress = new ProgressLine(process.stdout);
  // The progress line is a status line on the terminal. Erase it before each log entry, so that the two do not mix.
  const log = processLog(settings.jsonLogs, settings.logLevel, () => progress.clear());
  // Keep a closed or stalled output pipe from crashing or blocking the server.
  for (const stream of [process.stdout, process.stderr]) detachFromReader(stream);
  const server = new ServerNode(settings, log);
  const reloadOnSighup = (): void => void server.node?.reloadCredentials();
  onShutdown(() => server.stop(), log, reloadOnSighup);
  // This process runs nothing but the node, so the node may raise V8's process-wide limit for inlining.
  permitMoreInlining();
  const node = await server.start();
  // `uploads` has one entry for each bucket with a backing store.
  const hasBackingStore = Object.keys(node.status().objects.uploads).length > 0;
  // Streaming from a backing store such as S3 allocates many buffers, which would trigger constant full GCs.
  if (hasBackingStore) collectSmallHeapLessOften();
  // Log the non-default settings for auditing, except on a terminal, where the operator has just entered them.
  if (!process.stdout.isTTY)
    log.info({ audit: 'start', settings: changedSettings(collected) }, 'started with settings');
  // Log unhandled rejections instead of crashing. The node can safely continue: the store changes only in synchronous
  // steps, so a rejected promise cannot leave it half changed.
  process.on('unhandledRejection', (error) =>
    log.error({ code: 'INTERNAL_ERROR', error: stackOf(error) }, 'unexpected error'),
  );
  if (settings.jsonLogs) return;
  progress.clear();
  process.stdout.write(greeting(node, settings));
  // Prefer `server.node`, because the server replaces its node after an eviction.
  progress.follow(() => describeActivity(server.node ?? node));
}

/** The progress line under the greeting: why the node is still joining or still stopping. Undefined otherwise. */
function describeActivity({ joiningReason, stoppingReason }: MerganserNode): string | undefined {
  if (stoppingReason !== undefined) return `  stopping: ${stoppingReason} (Ctrl-C ends the process at once)`;
  return joiningReason === undefined ? undefined : `  joining: ${joiningReason}`;
}

function stackOf(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}

/** Describes where the data of a node is. */
function dataPlace(storage: StorageStatus | undefined): string {
  return storage === undefined ? `${MEMORY_ONLY}; --data DIR keeps it on disk` : storage.folder;
}

/** The lines that a started node prints: its names, its addresses, and the commands for the next steps. */
function greeting(node: MerganserNode, { node: { listen, join, tls, secret, secretFile } }: Settings): string {
  const nodeUrl = new URL(node.url as string);
  const address = urlHost({ host: hostForOthers(listen.host), port: portOf(nodeUrl) });
  const url = `${nodeUrl.protocol}//${address}`;
  const webSocketUrl = url.replace('http', 'ws');
  // With a secret, `--at` is shown without a scheme, so that the command chooses TLS even on this machine.
  const usesTls = tls !== false && (secret ?? secretFile) !== undefined;
  const isLocal = isLoopback(listen.host);
  // Suggest the next port for a second node on this machine. Port 0 means that the system has chosen a random port.
  const nextPort = (listen.port === 0 ? DEFAULT_PORT : listen.port) + 1;
  const nextAddress = `${listen.host}:${nextPort}`;
  const { partitions } = node.status();
  const place = partitions === undefined ? '--region other' : flagsToShare(partitions, node.region);
  const addNodeCommand = isLocal ? `start ${place} --listen ${nextAddress} --join ${webSocketUrl}` : 'invite';
  const rows = [
    `${styleText('bold', 'merganser')}  node ${node.name}, region ${node.region}, cluster ${node.cluster}`,
    `  console   ${url}`,
    `  status    merganser status --at ${usesTls ? address : url}`,
    `  clients   connect('${webSocketUrl}')`,
    `  data      ${dataPlace(node.storage)}`,
    `  one more  merganser ${addNodeCommand}`,
  ];
  if (join === undefined && isLocal)
    rows.push(`  alone     until another node joins; from other machines only after --listen 0.0.0.0:${listen.port}`);
  return `${rows.join('\n')}\n`;
}
