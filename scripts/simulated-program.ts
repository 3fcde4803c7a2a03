/**
 * Loads the real node into a simulated environment. The sources of `createNode` are bundled into one function, whose
 * parameters take the place of the clocks, timers, random numbers, sockets and files of Node.js. Nothing global
 * changes, and the node needs no hooks for the simulator.
 */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import v8 from 'node:v8';
import { compileFunction } from 'node:vm';
import { build } from 'vite';
import * as yjs from 'yjs';
import type { createNode } from '../src/node/create-node.js';
import { testIdentity } from '../src/testing/identity.js';
import type { Random } from '../src/testing/random.js';
import { type EventLoop, Timer } from '../property-tests/partitions/event-loop.js';
import type { FileSystem } from '../property-tests/partitions/file-system.js';
import { type Network, OPEN } from '../property-tests/partitions/network.js';

const SOURCES = fileURLToPath(new URL('../src/', import.meta.url));
const ENTRY = `${SOURCES}node/create-node.ts`;

/** Replaces a text in a file of src/. */
export type Edit = readonly [file: string, from: string | RegExp, to: string];

/** Makes a function return `result` at once. */
function stub(file: string, name: string, result: string): Edit {
  return [file, new RegExp(`(function|async) ${name}\\([^]*?\\{\\n`), `$& return ${result};`];
}

/** The functions that need the operating system. */
const STUBS: readonly Edit[] = [
  stub('node/create-node.ts', 'openListener', 'simulated().network.listen(address)'),
  stub('node/cluster/peers/identity.ts', 'newIdentity', 'simulatedIdentity()'),
  stub('node/cluster/peers/eviction-relay.ts', 'deliverEviction', 'false'),
  stub('node/assembly/endpoints.ts', 'fetchEvictions', 'undefined'),
  stub('node/storage/folder-lock.ts', 'take', '{ release() {} }'),
  stub('node/memory/system-memory.ts', 'systemMemory', '{ processBytes: 1e8, limitBytes: 1e10, availableBytes: 1e10 }'),
  // Without a record of spending, the rights of a crashed process stay frozen.
  ['node/storage/spending-file.ts', /\b(?:load|begin)\(\): void \{/g, '$& return;'],
  stub('node/storage/overdraft-file.ts', 'load', 'undefined'),
  ['node/storage/overdraft-file.ts', /#write\(bytes: .*\{/, '$& return;'],
  ['node/runtime/incarnation.ts', /(?<!let )\bnewest\b/g, 'simulated().loop.current.newestIncarnation'],
];

export interface Environment {
  readonly loop: EventLoop;
  readonly network: Network;
  readonly files: FileSystem;
  readonly random: Random;
}

/** Returns `createNode` for an environment. Only the environment of the last call may run. */
export type Program = (environment: Environment) => typeof createNode;

/** @param edits reintroduce a bug */
export async function loadProgram(edits: readonly Edit[] = []): Promise<Program> {
  let current: Environment;
  let exports: { createNode?: typeof createNode } | undefined;
  const code = await bundle([...STUBS, ...edits]);
  return (environment) => {
    current = environment;
    if (exports === undefined) {
      exports = {};
      const globals = { ...globalsOf(() => current), exports, __filename: ENTRY };
      compileFunction(`'use strict';${code}`, Object.keys(globals))(...Object.values(globals));
    }
    return exports.createNode as typeof createNode;
  };
}

async function bundle(edits: readonly Edit[]): Promise<string> {
  const unused = new Set(edits);
  const transform = (source: string, path: string): string => {
    let text = source;
    for (const edit of edits.filter(([file]) => path === SOURCES + file)) {
      const edited = text.replace(edit[1], edit[2]);
      if (edited !== text) unused.delete(edit);
      text = edited;
    }
    return text;
  };
  const id = edits.map(([file]) => SOURCES + file);
  const result = await build({
    configFile: false,
    logLevel: 'error',
    plugins: [{ name: 'edits', enforce: 'pre', transform: { filter: { id }, handler: transform } }],
    build: { ssr: ENTRY, write: false, rolldownOptions: { output: { format: 'cjs', codeSplitting: false } } },
  });
  for (const [file, from] of unused) throw new Error(`src/${file} no longer contains ${from}: update the simulator`);
  return (result as unknown as { output: [{ code: string }] }).output[0].code;
}

function globalsOf(simulated: () => Environment): Record<string, unknown> {
  type Callback = (...args: unknown[]) => void;
  const timer =
    (repeats: boolean) =>
    (run: Callback, ms = 1, ...args: unknown[]) =>
      new Timer(simulated().loop, Math.max(1, ms), () => run(...args), repeats);
  const clear = (one: Timer | undefined): void => one?.clear();
  const performance = { now: () => simulated().loop.now };
  const modules: Record<string, object> = { ...modulesOf(simulated), 'node:perf_hooks': { performance } };
  const require = createRequire(ENTRY);
  const math = Object.defineProperties({}, Object.getOwnPropertyDescriptors(Math));
  return {
    simulated,
    simulatedIdentity: () => testIdentity(`${simulated().random.below(2 ** 32)}`),
    require: (name: string): unknown => {
      // Yjs warns if a process loads both of its builds.
      if (name === 'yjs') return yjs;
      return name in modules ? { ...require(name), ...modules[name] } : require(name);
    },
    performance,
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
  };
}

/** The exports that differ from those of the real modules. */
function modulesOf(simulated: () => Environment): Record<string, object> {
  const heap = { ...v8.getHeapStatistics(), used_heap_size: 1e7, total_heap_size: 1e7, external_memory: 0 };
  const fileCalls = Object.keys(simulated().files.calls).map(
    (name) => [name, (...args: never[]) => simulated().files.calls[name]?.(...args)] as const,
  );
  function dial(url: string): object {
    return simulated().network.dial(url);
  }
  const pause = (ms: number, _value: unknown, { signal }: { signal?: AbortSignal } = {}): Promise<void> =>
    new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const abort = (): void => reject(new Error('aborted'));
      signal?.addEventListener('abort', abort);
      simulated().loop.after(ms, () => resolve(signal?.removeEventListener('abort', abort)));
    });
  return {
    ws: { WebSocket: Object.assign(dial, { OPEN }) },
    'node:v8': { getHeapStatistics: () => heap, getHeapSpaceStatistics: () => [] },
    'node:fs': { existsSync: (path: string) => simulated().files.find(path) !== undefined || existsSync(path) },
    'node:fs/promises': Object.fromEntries(fileCalls),
    'node:timers/promises': { setTimeout: pause, setImmediate: () => simulated().loop.pass(0) },
  };
}
