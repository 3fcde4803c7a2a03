/** `merganser import dump.rdb`: checks the whole file, then writes each key, reads it back and compares it. */
import type { Redis } from 'ioredis';
import { MerganserError } from '../../base/error.js';
import { payloadOfLibraries } from '../../node/frontends/redis/dump/payload.js';
import { EQUAL, reportKeys, shownKey } from '../copy-report.js';
import type { ImportFlags } from '../export.js';
import { bar, ProgressLine } from '../progress-line.js';
import { DEFAULT_ADDRESS } from '../request.js';
import { ClusterNodes } from './cluster-nodes.js';
import { copyFunctions, type RedisFlags } from './copy.js';
import { differenceOf, outlasts } from './key-comparison.js';
import { type KeyValue, readKey, writeKey } from './key-value.js';
import { batchesOf, isRefusal } from './plain-reads.js';
import { RdbFile, type RdbKey } from './rdb-file.js';
import { connectTo, nodeAsServer, reportOutages } from './server-connection.js';

/** Errors: those of `RdbFile` and `connectTo`. */
export async function importRdb(name: string, flags: ImportFlags & RedisFlags): Promise<void> {
  const line = new ProgressLine(process.stderr);
  const failed = new Map<string, string>();
  let total = 0;
  try {
    const file = new RdbFile(name);
    for (const { database, key, value } of file.keys()) {
      if (value === undefined) failed.set(shownKey(key, database), 'it is an array, or has the type of a module');
      if (value === undefined || outlasts(value, Date.now())) total++;
      line.show(`checking ${bar(file.progress)}`);
    }
    if (flags.dryRun !== true) await load(new RdbFile(name), flags, failed, line);
  } finally {
    line.clear();
  }
  const outcome = flags.dryRun === true ? 'can be read; nothing changed' : 'imported';
  process.stdout.write(`${total - failed.size} of ${total} keys ${outcome}\n`);
  if (reportKeys(failed, 'were not copied')) process.exitCode = 1;
  else if (flags.dryRun !== true) process.stdout.write(EQUAL);
}

async function load(
  file: RdbFile,
  flags: ImportFlags & RedisFlags,
  failed: Map<string, string>,
  line: ProgressLine,
): Promise<void> {
  const server = await nodeAsServer(flags.at ?? DEFAULT_ADDRESS);
  const target = await connectTo(server);
  const nodes = new ClusterNodes(target);
  const importKey = async ({ database, key, value }: RdbKey, selected: Promise<void>): Promise<void> => {
    try {
      await selected;
      if (value === undefined || !outlasts(value, Date.now())) return;
      const difference = await nodes.atKey(key, (node) => writeAndCompare(node, key, value, flags));
      if (difference !== undefined) failed.set(shownKey(key, database), difference);
    } catch (error) {
      if (!isRefusal(error)) throw error;
      failed.set(shownKey(key, database), error.message);
    }
  };
  const importAll = async (): Promise<void> => {
    for (const batch of batchesOf(file.keys())) {
      for (const database of new Set(batch.map((one) => one.database))) {
        const selected = nodes.select(database);
        await Promise.all(batch.filter((one) => one.database === database).map((one) => importKey(one, selected)));
      }
      line.show(bar(file.progress));
    }
    if (flags.functions === true)
      await copyFunctions(() => target.call('FUNCTION', 'RESTORE', payloadOfLibraries(file.libraries)));
  };
  const outage = new Promise((_, reject) => {
    const giveUp = (): void => reject(new MerganserError('CONNECT_FAILED', 'the node is gone; repeat the import'));
    reportOutages(target, server, line, giveUp);
  });
  try {
    await Promise.race([importAll(), outage]);
  } finally {
    nodes.close();
    target.disconnect();
  }
}

async function writeAndCompare(
  node: Redis,
  key: Buffer,
  value: KeyValue,
  { replace }: ImportFlags,
): Promise<string | undefined> {
  const isKept = replace !== true && (await node.exists(key)) > 0;
  if (!isKept) await writeKey(node, key, value);
  const difference = differenceOf(value, await readKey(node, key));
  return difference !== undefined && isKept ? `${difference}; --replace replaces it` : difference;
}
