/** `merganser import dump.rdb`: checks the whole file, then writes each key, reads it back and compares it. */
import { type FileHandle, mkdtemp, open, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Redis } from 'ioredis';
import { MerganserError } from '../../base/error.js';
import { payloadOfLibraries } from '../../node/frontends/redis/dump/payload.js';
import { EQUAL, reportKeys, shownKey } from '../copy-report.js';
import type { ImportFlags } from '../export.js';
import { standardInput, STDIO } from '../files.js';
import { nameOf } from '../upload.js';
import { bar, ProgressLine } from '../progress-line.js';
import { DEFAULT_ADDRESS } from '../request.js';
import { ClusterNodes } from './cluster-nodes.js';
import { copyFunctions, type RedisFlags } from './copy.js';
import { differenceOf, outlasts } from './key-comparison.js';
import { type KeyValue, readKey, writeKey } from './key-value.js';
import { LOST_EXPIRIES } from './member-expiries.js';
import { batchesOf, isRefusal } from './plain-reads.js';
import { RdbFile, type RdbKey } from './rdb-file.js';
import { connectTo, nodeAsServer, reportOutages } from './server-connection.js';

/** Errors: those of `RdbFile` and `connectTo`. */
export async function importRdb(name: string, flags: ImportFlags & RedisFlags): Promise<void> {
  const handle = name === STDIO ? await copyOfInput() : await open(name);
  try {
    await importFile(() => new RdbFile(nameOf(name), handle.fd), flags);
  } finally {
    await handle.close();
  }
}

/** A dump is read twice. Its copy has no name, so it disappears however the process ends. Errors: BAD_ARGUMENT. */
async function copyOfInput(): Promise<FileHandle> {
  let handle: FileHandle | undefined;
  try {
    const folder = await mkdtemp(join(tmpdir(), 'merganser-'));
    handle = await open(join(folder, 'dump.rdb'), 'w+', 0o600);
    await rm(folder, { recursive: true });
    await writeFile(handle, standardInput());
    return handle;
  } catch (error) {
    await handle?.close();
    const cause = `cannot copy standard input to ${tmpdir()}: ${(error as Error).message}`;
    throw new MerganserError('BAD_ARGUMENT', `${cause}; set TMPDIR, or import a file`);
  }
}

async function importFile(read: () => RdbFile, flags: ImportFlags & RedisFlags): Promise<void> {
  const file = read();
  const line = new ProgressLine(process.stderr);
  const failed = new Map<string, string>();
  let total = 0;
  try {
    for (const { database, key, value } of file.keys()) {
      if (value === undefined) failed.set(shownKey(key, database), 'it is an array, or has the type of a module');
      if (value === undefined || outlasts(value, Date.now())) total++;
      if (flags.dryRun === true && value?.hasExpiringMembers === true && outlasts(value, Date.now()))
        failed.set(shownKey(key, database), LOST_EXPIRIES);
      line.show(`checking ${bar(file.progress)}`);
    }
    if (flags.dryRun !== true) await load(read(), flags, failed, line);
  } finally {
    line.clear();
  }
  const outcome = flags.dryRun === true ? 'can be read; nothing changed' : 'imported';
  process.stdout.write(`${total - failed.size} of ${total} keys ${outcome}\n`);
  if (file.savedAt !== undefined)
    process.stdout.write(`the dump lacks what its server wrote after ${file.savedAt.toISOString().slice(0, 19)}Z\n`);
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
