/** The globals and the whole modules that the simulator replaces: those that need the operating system. */
import crypto from 'node:crypto';
import net from 'node:net';
import os from 'node:os';
import v8 from 'node:v8';
import * as yjs from 'yjs';
import { handshakeFailure } from '../../../src/base/handshake-failure.js';
import type { ResettableTcp } from '../../../src/client/tcp.js';
import type * as platform from '../../../src/client/platform.js';
import type { Listener } from '../../../src/node/assembly/listener.js';
import type * as nodeRequest from '../../../src/node/cluster/node-request.js';
import type * as identity from '../../../src/node/cluster/peers/identity.js';
import type * as heapLimit from '../../../src/node/memory/heap-limit.js';
import type * as systemMemory from '../../../src/node/memory/system-memory.js';
import type * as nodeConnection from '../../../src/node/partitions/node-connection.js';
import type * as garbageCollector from '../../../src/node/runtime/garbage-collector.js';
import * as packageFolder from '../../../src/node/runtime/package-folder.js';
import * as timedFs from '../../../src/node/runtime/timed-fs.js';
import { type FolderLock, LOCK_NAME } from '../../../src/node/storage/folder-lock.js';
import { testIdentity } from '../../../src/testing/identity.js';
import type { Random } from '../../../src/testing/random.js';
import { type EventLoop, Timer } from './event-loop.js';
import type { FileSystem } from './file-system.js';
import { fsModulesOf } from './fs-modules.js';
import type { Network } from './network.js';
import { type TcpSocket, WebSocket } from './sockets.js';

const MACHINE_BYTES = 1e10;
const HEAP_LIMIT_BYTES = 2 ** 32;
const HEAP_BYTES = 1e7;
/** What a node counts for a process without data: its heap and its program. */
export const EMPTY_BYTES = HEAP_BYTES + (40 << 20);

export interface Environment {
  readonly loop: EventLoop;
  readonly network: Network;
  readonly files: FileSystem;
  readonly random: Random;
  /** The memory of the running process beyond EMPTY_BYTES: all of it, and the part that V8 knows of. */
  memory(): { readonly resident: number; readonly external: number };
}

type Simulated = () => Environment;
type Public<Class> = Pick<Class, keyof Class>;

/** By path under src/, or by the name of a library. */
export function substitutesOf(simulated: Simulated, globals: object): Record<string, object> {
  class Dialling extends WebSocket {
    constructor(
      url: string,
      _protocols?: string[],
      options: { autoPong?: boolean; createConnection?(request: { host: string }): TcpSocket } = {},
    ) {
      const { network } = simulated();
      const { hostname, pathname } = new URL(url);
      super(network, options.createConnection?.({ host: hostname }) ?? network.connect(hostname));
      this.autoPong = options.autoPong ?? true;
      network.upgrade(this, pathname);
    }
  }
  const tcp = (): ResettableTcp => {
    const { network } = simulated();
    let socket: TcpSocket;
    return {
      createConnection: ({ host }) => (socket = network.connect(host)),
      cancel: () => undefined,
      reset() {
        if (socket.owner.isBrowser === true) return;
        // Without a cut, the bytes have reached the kernel of a paused node.
        if (network.isCut(socket.owner.name, socket.remoteAddress!)) socket.resetAndDestroy();
      },
    };
  };
  const ws = { options: {}, dns: undefined, tcp, explain: handshakeFailure };
  const { fs, timed } = fsModulesOf(simulated);
  const residentBytes = (): number => EMPTY_BYTES + simulated().memory().resident;
  return {
    ...builtInsOf(simulated),
    'node:timers': globals,
    'node:fs': fs,
    'node:fs/promises': fs.promises,
    ws: { WebSocket: Dialling },
    // Yjs warns if a process loads both of its builds.
    yjs,
    'client/platform.js': { loadPlatform: async () => ({ WebSocket: Dialling, ws }) } satisfies typeof platform,
    'node/assembly/listener.js': {
      Listener: {
        open: async (address: Listener['address']): Promise<Public<Listener>> => simulated().network.listen(address),
      },
    },
    'node/cluster/node-request.js': {
      requestNode: (url, { body }) => simulated().network.request(url, body as string | undefined),
    } satisfies Partial<typeof nodeRequest>,
    'node/cluster/peers/identity.js': {
      newIdentity: () => testIdentity(`${simulated().random.below(2 ** 32)}`),
    } satisfies typeof identity,
    'node/memory/heap-limit.js': {
      heapLimit: () => HEAP_LIMIT_BYTES,
      oldGenerationLimit: () => HEAP_LIMIT_BYTES,
    } satisfies Partial<typeof heapLimit>,
    'node/memory/system-memory.js': {
      systemMemory: () => ({ processBytes: residentBytes(), limitBytes: MACHINE_BYTES, availableBytes: MACHINE_BYTES }),
      residentBytes,
      systemLimit: () => MACHINE_BYTES,
      totalBytes: () => MACHINE_BYTES,
    } satisfies typeof systemMemory,
    'node/partitions/node-connection.js': {
      connectToNode: async (_access, node) => (await simulated().network.reach(node)).asNetSocket(),
    } satisfies Partial<typeof nodeConnection>,
    'node/runtime/garbage-collector.js': { exposeGc: () => () => undefined } satisfies typeof garbageCollector,
    'node/runtime/package-folder.js': packageFolder,
    'node/runtime/timed-fs.js': {
      ...timedFs,
      timedFs: () => timed,
      closeOpened: () => undefined,
    } satisfies typeof timedFs,
    'node/runtime/websocket/paced-socket.js': { PacedSocket: Dialling },
    'node/storage/folder-lock.js': {
      LOCK_NAME,
      FolderLock: { take: async (): Promise<Public<FolderLock>> => ({ release: async () => undefined }) },
    },
  };
}

function builtInsOf(simulated: Simulated): Record<string, object> {
  const heap = { ...v8.getHeapStatistics(), used_heap_size: HEAP_BYTES, heap_size_limit: HEAP_LIMIT_BYTES };
  const randomBytes = (length: number): Buffer => fillRandomly(simulated(), Buffer.alloc(length));
  const pause = (ms: number, value: unknown, { signal }: { signal?: AbortSignal } = {}): Promise<unknown> =>
    new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const abort = (): void => reject(new Error('aborted'));
      signal?.addEventListener('abort', abort);
      simulated().loop.after(ms, () => {
        signal?.removeEventListener('abort', abort);
        resolve(value);
      });
    });
  return {
    'node:crypto': {
      ...crypto,
      randomBytes,
      randomUUID: () =>
        randomBytes(16)
          .toString('hex')
          .replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-'),
    },
    'node:net': { ...net, connect: undefined, createServer: undefined },
    'node:os': {
      ...os,
      hostname: () => simulated().loop.current.name,
      networkInterfaces: () => ({}),
      tmpdir: () => '/',
    },
    'node:perf_hooks': { performance: { now: () => simulated().loop.now } },
    'node:timers/promises': { setTimeout: pause, setImmediate: () => simulated().loop.pass(0) },
    'node:v8': {
      getHeapStatistics: () => ({ ...heap, external_memory: simulated().memory().external }),
      getHeapSpaceStatistics: () => [],
      setFlagsFromString: () => undefined,
    } satisfies Partial<typeof v8>,
  };
}

export function globalsOf(simulated: Simulated): Record<string, unknown> {
  type Callback = (...args: unknown[]) => void;
  const timer =
    (repeats: boolean) =>
    (run: Callback, ms = 1, ...args: unknown[]) =>
      new Timer(simulated().loop, Math.max(1, ms), () => run(...args), repeats);
  const clear = (one: Timer | undefined): void => one?.clear();
  const math = Object.defineProperties({}, Object.getOwnPropertyDescriptors(Math));
  const simulatedProcess = {
    platform: 'linux',
    versions: process.versions,
    env: {},
    nextTick: (run: () => void) => simulated().loop.nextTick(run),
  };
  const globals = {
    process: simulatedProcess,
    crypto: { getRandomValues: (bytes: Uint8Array) => fillRandomly(simulated(), bytes) },
    performance: { now: () => simulated().loop.now },
    Date: class extends Date {
      static override now = (): number => simulated().loop.wall;
    },
    Math: Object.assign(math, { random: () => simulated().random.below(2 ** 32) / 2 ** 32 }),
    setTimeout: timer(false),
    setInterval: timer(true),
    setImmediate: (run: Callback, ...args: unknown[]) => new Timer(simulated().loop, 0, () => run(...args), false),
    clearTimeout: clear,
    clearInterval: clear,
    clearImmediate: clear,
    queueMicrotask,
  };
  return { ...globals, globalThis: globals };
}

function fillRandomly<Bytes extends Uint8Array>({ random }: Environment, bytes: Bytes): Bytes {
  for (let i = 0; i < bytes.length; i++) bytes[i] = random.below(256);
  return bytes;
}
