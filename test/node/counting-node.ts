/**
 * A node in a process of its own, which counts its work. The process runs without V8's optimising compilers, because
 * they remove some allocations, at times that depend on the machine.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { NodeOptions } from '../../src/node/index.js';
import { aFolder, atTheEnd } from './nodes.js';

/** Totals since the start of the process. */
export interface Counts {
  /** Bytes that were allocated on the JavaScript heap. */
  readonly heapBytes: number;
  /** Searches in the index of keys. */
  readonly lookups: number;
  /** Cells that were created. */
  readonly cells: number;
  /** Passes over the writes of a client's transaction, to decode them. */
  readonly decodings: number;
  readonly journalBytes: number;
}

export interface CountingNode {
  readonly url: string;
  counts(): Promise<Counts>;
}

const urlOf = (path: string): string => JSON.stringify(new URL(`../../dist/${path}.js`, import.meta.url).href);

const PROGRAM = `
import { GCProfiler, getHeapStatistics } from 'node:v8';
import { Driver } from ${urlOf('node/cluster/driver')};
import { createNode } from ${urlOf('node/index')};
import { AnswerGate } from ${urlOf('node/storage/answer-gate')};
import { Journal } from ${urlOf('node/storage/journal')};
import { TransactionReader } from ${urlOf('protocol/transaction')};
import { Cells, NO_PARENT } from ${urlOf('store/replica/cells/cells')};
import { engineOf } from ${urlOf('store/engine')};

const counts = { heapBytes: 0, lookups: 0, cells: 0, decodings: 0 };
function count(name, { prototype }, method, applies = () => true) {
  const original = prototype[method];
  prototype[method] = function (a, b, c, d) {
    if (applies(this, c)) counts[name]++;
    return original.call(this, a, b, c, d);
  };
}
count('lookups', Cells, 'find', (_, parent) => parent === NO_PARENT);
count('lookups', Cells, 'findSole');
count('cells', Cells, 'create');
count('decodings', TransactionReader, 'readPart', ({ writes }) => writes.length === 0);

const options = JSON.parse(process.argv[1]);
const node = await createNode(options);
if (options.join === undefined) node.bootstrap();
await node.ready();

// A slow machine would run more steps. So a step waits for the end of a burst of writes, and an idle one does not count.
const { step } = Driver.prototype;
const countWrites = () => engineOf(node.store).replica.vv.dots.reduce((sum, dot) => sum + dot, 0);
let [seenWrites, steppedWrites, idleBytes] = [0, 0, 0];
Driver.prototype.step = function () {
  const isInBurst = countWrites() > seenWrites + 10;
  seenWrites = countWrites();
  if (isInBurst) return;
  const before = getHeapStatistics().used_heap_size;
  const { lookups } = counts;
  step.call(this);
  if (countWrites() === steppedWrites) {
    idleBytes += Math.max(0, getHeapStatistics().used_heap_size - before);
    counts.lookups = lookups;
  }
  steppedWrites = countWrites();
};

// How many answers share an append depends on the speed of the disk, so here they wait for none.
Object.defineProperty(AnswerGate.prototype, 'confirmed', { get: () => Infinity });

// A slow machine would divide a burst among more appends, and each of them repeats the keys that all calls change.
// So the journal runs only while a request to sync is open.
const { step: stepJournal, requestSync } = Journal.prototype;
let requested;
Journal.prototype.requestSync = function () {
  queueMicrotask(() => (requested = engineOf(node.store).replica.vv.clone()));
  requestSync.call(this);
};
Journal.prototype.step = function () {
  if (requested !== undefined && !this.synced.covers(requested)) stepJournal.call(this);
};

// What was allocated is either still in use, or was freed by a collection.
const collections = new GCProfiler();
let freedBytes = 0;
collections.start();
process.on('message', () => {
  const usedBytes = getHeapStatistics().used_heap_size;
  for (const { beforeGC, afterGC } of collections.stop().statistics)
    freedBytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize;
  collections.start();
  process.send({ ...counts, heapBytes: usedBytes + freedBytes - idleBytes });
});
process.on('disconnect', () => process.exit());
process.send(node.url);
`;

export async function aCountingNode(options: NodeOptions): Promise<CountingNode> {
  const data = await aFolder();
  const all = JSON.stringify({ listen: '127.0.0.1:0', settleMs: 0, returnMs: 0, data, ...options });
  const flags = ['--no-opt', '--no-maglev', '--input-type=module', '--eval', PROGRAM];
  const child = spawn(process.execPath, [...flags, all], { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
  const exit = once(child, 'exit');
  atTheEnd(async () => {
    child.kill('SIGKILL');
    await exit;
  });
  const nextMessage = async <T>(): Promise<T> => {
    const [message] = await Promise.race([once(child, 'message'), exit]);
    if (child.exitCode !== null) throw new Error(`the node has ended with status ${child.exitCode}`);
    return message as T;
  };
  const journalBytes = (): number =>
    readdirSync(data)
      .filter((name) => /\.(?:journal|checkpoint)$/.test(name))
      .reduce((sum, name) => sum + statSync(join(data, name)).size, 0);
  return {
    url: await nextMessage<string>(),
    async counts() {
      child.send('counts');
      return { ...(await nextMessage<Counts>()), journalBytes: journalBytes() };
    },
  };
}
