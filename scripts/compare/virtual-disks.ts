/**
 * Gives the nodes of a test cluster data folders on the simulator's file system, for good.
 *
 * A test cluster takes no option `data`, and a finished build cannot get one. So the bundles that are loaded afterwards
 * get substitutes for the modules of files, and for the function with which the cluster starts a node.
 */
import fs from 'node:fs';
import Module from 'node:module';
import threads from 'node:worker_threads';
import { FileSystem, folderOf, snapshotOf } from '../../property-tests/whole-nodes/environment/file-system.js';
import { fsModulesOf } from '../../property-tests/whole-nodes/environment/fs-modules.js';
import type * as nodes from '../../src/node/create-node.js';
import { pass } from './virtual-time.js';

/** A call, even a sync, is much quicker than the shortest time between two steps. */
const LATENCY_MS = 1 / 16;
const BOOT_ID = '/proc/sys/kernel/random/boot_id';
const NO_FILES = new FileSystem(() => LATENCY_MS);

let files = NO_FILES;

/** Begins a run with empty disks, or without any. */
export function resetDisks(hasDisks: boolean): void {
  files = hasDisks ? new FileSystem(() => LATENCY_MS) : NO_FILES;
}

/** A test cluster closes a killed node in order. Returns a function that undoes what the node writes from now on. */
export function freezeDisk(region: string): () => void {
  return files === NO_FILES ? () => undefined : snapshotOf(files.get(folderOf(region)));
}

export function eraseDisk(region: string): void {
  files.remove(folderOf(region));
}

function isSimulated(file: unknown): boolean {
  return typeof file === 'number' || file === '/' || file === BOOT_ID || String(file).startsWith(folderOf(''));
}

/** A node also reads real files, such as those of its package. */
function combined(real: object, simulated: object): object {
  const calls = Object.entries(simulated)
    .filter(([, call]) => typeof call === 'function')
    .map(([name, call]) => [
      name,
      (...args: unknown[]): unknown => (isSimulated(args[0]) ? call : Reflect.get(real, name))(...args),
    ]);
  return { ...real, ...Object.fromEntries(calls) };
}

function withFolders(real: typeof nodes): typeof nodes {
  const startForTest: typeof nodes.startForTest = (options, timing) =>
    real.startForTest(files === NO_FILES ? options : { ...options, data: folderOf(options.region!) }, timing);
  return { ...real, startForTest };
}

export function replaceDisks(): void {
  const loop = { current: { name: '' }, pass };
  const simulated = fsModulesOf(() => ({ files, loop }) as never).fs;
  const promises = combined(fs.promises, simulated.promises);
  const substitutes: Readonly<Record<string, object>> = {
    'node:fs': { ...combined(fs, simulated), promises },
    'node:fs/promises': promises,
    // Without threads, a node makes its system calls itself.
    'node:worker_threads': { ...threads, Worker: undefined },
  };
  const real = Reflect.get(Module.prototype, 'require');
  Module.prototype.require = function (this: Module, name: string): unknown {
    if (!this.filename.includes('/dist/bundle/')) return real.call(this, name);
    const exports = substitutes[name] ?? real.call(this, name);
    return name === './chunks/create-node.cjs' ? withFolders(exports) : exports;
  };
}
