/** Gives the nodes of this process constant readings of memory, for good. Real ones differ between runs, and are slow. */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import v8 from 'node:v8';

const MACHINE_BYTES = 16 * 2 ** 30;
const PROCESS_BYTES = 100 * 2 ** 20;

export function replaceMemory(): void {
  const [heap, spaces] = [v8.getHeapStatistics(), v8.getHeapSpaceStatistics()];
  Object.assign(v8, { getHeapStatistics: () => heap, getHeapSpaceStatistics: () => spaces });
  Object.assign(os, { freemem: () => MACHINE_BYTES, totalmem: () => MACHINE_BYTES });
  Object.assign(process, { constrainedMemory: () => 0 });
  process.memoryUsage.rss = () => PROCESS_BYTES;
  const { readFileSync } = fs;
  Object.assign(fs, {
    readFileSync: (path: fs.PathOrFileDescriptor, options: never) =>
      String(path).startsWith('/sys/fs/cgroup/') ? 'max' : readFileSync(path, options),
  });
  syncBuiltinESMExports();
}
