/**
 * Derives the number of threads, and the options of each, from the settings of a server. Thread 0 has the name, the
 * ports and the data folder of a server without threads, so the number can change with any restart.
 */
import { existsSync, readdirSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { MerganserError } from '../../base/error.js';
import {
  checkName,
  DEFAULT_MOVE_RATE,
  MIN_BANDWIDTH,
  MIN_MEMORY,
  MIN_WEIGHT,
  peerAddress,
  urlHost,
  WILDCARD_HOSTS,
} from '../../node/runtime/config.js';
import { processLimit } from '../../node/memory/budgets.js';
import { ControlGroups } from '../../node/runtime/control-groups.js';
import { hostForOthers } from '../../node/runtime/reachability.js';
import { THREAD_NUMBER, THREADS_FOLDER } from '../../node/storage/disk.js';
import type { ListeningOptions, Settings } from '../settings/settings.js';

const MAX_PORT = 65_535;
/** Limits of `auto`. Each thread has a link to every other node, and needs several partitions for an even share. */
const AUTO = { maxThreads: 16, bytesPerThread: 256e6, partitionsPerThread: 4 };

export interface ThreadPlan {
  /** The number of threads that stay. */
  readonly count: number;
  /** The numbers of further threads that have a data folder. They run until they have handed over their data. */
  readonly retiring: readonly number[];
}

/** Returns undefined if the server needs no worker threads. Errors: BAD_CONFIG. */
export function planThreads({ node, threads = 1 }: Settings): ThreadPlan | undefined {
  const { partitions = 1, maxMemory = Number.POSITIVE_INFINITY } = node;
  if (partitions === 1) {
    if (threads === 1) return undefined;
    refuse(
      'the threads divide the partitions among them, so add --partitions 16 at all nodes, and --repartition if they have data',
    );
  }
  const memory = processLimit(maxMemory);
  const limits = [AUTO.maxThreads, memory / AUTO.bytesPerThread, partitions / AUTO.partitionsPerThread];
  const count = threads === 'auto' ? Math.max(1, Math.floor(Math.min(usableCores(), ...limits))) : threads;
  const retiring = threadsOnDisk(node.data).filter((index) => index >= count);
  if (count === 1 && retiring.length === 0) return undefined;
  if (count > partitions) refuse(`${count} threads cannot divide ${partitions} partitions; use fewer threads`);
  if (memory / count < MIN_MEMORY)
    refuse(`${count} threads need ${(count * MIN_MEMORY) / 1e6}mb of memory; raise --max-memory, or use fewer threads`);
  checkPorts(node, Math.max(count - 1, ...retiring));
  return { count, retiring };
}

/** The cores of the machine, or the CPU quota of the container or of a group above it. */
export function usableCores(cgroup?: string): number {
  return Math.min(Math.ceil(new ControlGroups(cgroup).cpuQuota()), availableParallelism());
}

function threadsOnDisk(data: string | undefined): number[] {
  if (data === undefined || !existsSync(join(data, THREADS_FOLDER))) return [];
  return readdirSync(join(data, THREADS_FOLDER)).flatMap((name) => (THREAD_NUMBER.test(name) ? [Number(name)] : []));
}

/** @param last the highest number of a thread */
function checkPorts(
  { listen, redisPort = 0, globalRedisPort = 0, s3Port = 0, advertise, node }: ListeningOptions,
  last: number,
): void {
  if (advertise?.length === 0) refuse('the threads dial each other, so replace --advertise none with an address');
  if (listen.port === 0 && node === undefined) refuse('the threads need lasting names; add --node, or choose a port');
  const ports = [listen.port, redisPort, globalRedisPort, s3Port].filter((port) => port !== 0).sort((a, b) => a - b);
  const crowded = ports.find((port, at) => port + last >= (ports[at + 1] ?? MAX_PORT + 1));
  if (crowded !== undefined)
    refuse(
      `the threads need the ports ${crowded} to ${crowded + last}; move --listen, --redis-port, --global-redis-port or --s3-port`,
    );
}

function refuse(cause: string): never {
  throw new MerganserError('BAD_CONFIG', `--threads: ${cause}`);
}

/** The name of thread 0, given the name of any thread. */
export function serverOf(node: string): string {
  return node.replace(/\.thread\d+$/, '');
}

/** The options of thread 0: those of the server, with a share of each limit. */
export function optionsOfFirst(server: ListeningOptions, count: number): ListeningOptions {
  const { listen, weight, maxMemory, objectsMemory, objectsDisk, maxBandwidth, moveRate = DEFAULT_MOVE_RATE } = server;
  const share = (amount: number, least = 0): number => Math.max(least, Math.floor(amount / count));
  return {
    ...(WILDCARD_HOSTS.has(listen.host) &&
      listen.port !== 0 && { advertise: [urlHost({ ...listen, host: hostForOthers(listen.host) })] }),
    ...server,
    moveRate: share(moveRate, MIN_BANDWIDTH),
    ...(maxBandwidth !== undefined && { maxBandwidth: share(maxBandwidth, MIN_BANDWIDTH) }),
    ...(weight !== undefined && { weight: Math.max(MIN_WEIGHT, weight / count) }),
    ...(maxMemory !== undefined && { maxMemory: share(maxMemory) }),
    ...(server.redisMaxmemory !== undefined && { redisMaxmemory: share(server.redisMaxmemory) }),
    ...(objectsMemory !== undefined && { objectsMemory: share(objectsMemory) }),
    ...(objectsDisk !== undefined && { objectsDisk: share(objectsDisk) }),
  };
}

/** The options of a further thread, from the options, the name and the URL of thread 0. Errors: BAD_CONFIG. */
export function optionsOfThread(first: ListeningOptions, name: string, url: string, index: number): ListeningOptions {
  const { listen, redisPort, globalRedisPort, s3Port, advertise, data, machine = name } = first;
  const shifted = (port: number): number => (port === 0 ? 0 : port + index);
  const shiftedUrl = (address: string): string => {
    const own = new URL(peerAddress(address));
    own.port = `${shifted(Number(own.port) || (own.protocol === 'wss:' ? 443 : 80))}`;
    return own.href;
  };
  return {
    ...first,
    node: checkName(`${name}.thread${index}`),
    machine,
    listen: { ...listen, port: shifted(listen.port) },
    join: [...new Set([advertise?.[0] ?? url, ...(first.join ?? [])].map(peerAddress))],
    ...(redisPort !== undefined && { redisPort: shifted(redisPort) }),
    ...(globalRedisPort !== undefined && { globalRedisPort: shifted(globalRedisPort) }),
    ...(s3Port !== undefined && { s3Port: shifted(s3Port) }),
    ...(advertise !== undefined && { advertise: advertise.map(shiftedUrl) }),
    ...(data !== undefined && { data: join(data, THREADS_FOLDER, `${index}`) }),
  };
}
