/**
 * Situations after which other databases lost data or did not start again, according to their public issue trackers:
 * Redis (AOF), etcd (WAL), RocksDB and NATS JetStream.
 */
import { execFile } from 'node:child_process';
import { appendFile, mkdir, mkdtemp, readdir, readFile, rename, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { enable, flag } from '../../../src/crdt/scalars/flag.js';
import { registerType } from '../../../src/protocol/register-type.js';
import { Handle } from '../../../src/store/data-types/handles/handle.js';
import { Folder } from '../../../src/node/storage/disk.js';
import { encodeMark } from '../../../src/node/storage/sync-mark.js';
import { Random } from '../../../src/testing/random.js';
import { FailingDisk } from './failing-disk.js';
import { Machine } from './machine.js';

let path: string;
beforeEach(async () => {
  path = await mkdtemp(join(tmpdir(), 'merganser-'));
});
afterEach(() => rm(path, { recursive: true }));

type Started = Awaited<ReturnType<typeof Machine.start>>;

async function run(work: (machine: Started) => Promise<void> | void = () => undefined): Promise<Started> {
  const folder = await Folder.open(path);
  const machine = await Machine.start(folder);
  await work(machine);
  await machine.journal.close();
  await folder.close();
  return machine;
}

/** Each group of changes takes a record of its own. */
async function count(machine: Started, upTo: number): Promise<void> {
  const { store } = machine;
  while (store.counter('calls').value() < upTo) {
    store.increment('calls');
    await machine.settle();
  }
}

/** Size of the record with which a journal ends after an orderly stop. */
const END_BYTES = 8 + encodeMark(0, 0).length;

async function files(): Promise<string[]> {
  const names = (await readdir(path)).filter((name) => name.endsWith('.journal'));
  return names.sort().map((name) => join(path, name));
}

const calls = ({ store }: Started): number => store.counter('calls').value();

describe('a node starts again', () => {
  it.each([
    ['zeros at the end of the last file', async (file: string) => appendFile(file, new Uint8Array(600))],
    ['other bytes at the end of the last file', async (file: string) => appendFile(file, 'helloworlx'.repeat(60))],
    ['an empty file behind the last one', async () => writeFile(join(path, '000009.journal'), '')],
  ])('with all data after a loss of power left %s', async (_case, harm) => {
    await run((machine) => count(machine, 5));
    await harm((await files()).at(-1) as string);
    expect([calls(await run()), calls(await run())]).toEqual([5, 5]);
  });

  it('without the last change after a full disk has cut its record off, and keeps later changes', async () => {
    await run((machine) => count(machine, 5));
    const file = (await files()).at(-1) as string;
    await truncate(file, (await stat(file)).size - END_BYTES - 3);
    const left = calls(await run());
    expect(left).toBeLessThan(5);
    expect(calls(await run(({ store }) => store.increment('calls', 10)))).toBe(left + 10);
    expect(calls(await run())).toBe(left + 10);
  });

  it('on a full disk, and deletes nothing there', async () => {
    const disk = new FailingDisk(Random.seeded(1));
    const first = await Machine.start(disk);
    first.store.increment('calls', 5);
    await first.journal.close();
    disk.error = new Error('no space left');
    const second = await Machine.start(disk);
    expect(calls(second)).toBe(5);
    await second.journal.close();
    disk.error = undefined;
    expect(calls(await Machine.start(disk))).toBe(5);
  });

  it('and numbers its writes onwards, although everything was deleted before', async () => {
    const { store } = await run(({ store }) => {
      for (let i = 0; i < 5; i++) store.set('orders').add(`${i}`);
      for (let i = 0; i < 5; i++) store.set('orders').delete(`${i}`);
    });
    const again = await run();
    expect([again.store.size, again.store.vv()]).toEqual([0, expect.objectContaining(store.vv())]);
  });
});

describe('a damaged file', () => {
  /** Changes one bit at this place of the first file, from 0 to 1. */
  async function harm(place: number): Promise<void> {
    const [file = ''] = await files();
    const bytes = await readFile(file);
    const at = Math.floor(bytes.length * place);
    bytes[at] = (bytes[at] as number) ^ 1;
    await writeFile(file, bytes);
  }

  it.each([0.02, 0.3, 0.8])('is not taken for the end that a loss of power leaves (at %d)', async (place) => {
    await run((machine) => count(machine, 5));
    await harm(place);
    const before = await readdir(path);
    const folder = await Folder.open(path);
    await expect(Machine.start(folder, { acceptDamage: false })).rejects.toMatchObject({
      code: 'BAD_DATA_FOLDER',
      message: expect.stringMatching(/^000001.journal is damaged after \d+ of \d+ bytes.*--accept-damage/),
    });
    await folder.close();
    expect(await readdir(path)).toEqual(before);
  });

  it('is kept under another name if the node starts without the rest', async () => {
    await run((machine) => count(machine, 5));
    await harm(0.5);
    const { found, store } = await run((machine) => machine.settle());
    expect(found.damage).toContain('000001.journal is damaged');
    expect(store.counter('calls').value()).toBeLessThan(5);
    expect(await readdir(path)).toContain('000001.damaged');
    expect((await run()).found.damage).toBeUndefined();
  });
});

describe('a journal whose files disappear while the node runs', () => {
  it.each<[string, () => Promise<unknown>]>([
    ['one file was deleted', async () => rm((await files())[0] as string)],
    ['the folder was deleted', () => rm(path, { recursive: true })],
    ['the folder was moved', () => rename(path, `${path}-moved`)],
    ['another folder has its place', () => rename(path, `${path}-moved`).then(() => mkdir(path))],
  ])('writes all data again after %s', async (_what, harm) => {
    const folder = await Folder.open(path);
    const machine = await Machine.start(folder);
    machine.store.increment('calls', 3);
    expect(await machine.journal.save()).toBe(true);
    await harm();
    machine.store.increment('calls');
    expect([await machine.journal.save(), machine.journal.status.problem]).toEqual([
      false,
      expect.stringMatching(/deleted|no such file/),
    ]);
    // The journal tries again.
    expect([await machine.journal.save(), machine.journal.status.problem]).toEqual([true, undefined]);
    await expect(Folder.open(path)).rejects.toMatchObject({ code: 'BAD_DATA_FOLDER' });
    await machine.journal.close();
    await folder.close();
    expect(calls(await run())).toBe(4);
    await rm(`${path}-moved`, { recursive: true, force: true });
  });
});

it('several files can be created at the same time after the folder was deleted', async () => {
  const folder = await Folder.open(path);
  await rm(path, { recursive: true });
  const opened = await Promise.all(['a', 'b', 'c'].map((name) => folder.create(name)));
  for (const file of opened) await file.close();
  expect(folder.replacements).toBe(1);
  await folder.close();
});

it('takes over the lock of a killed process at once, also with a long path, and leaves no files of locks', async () => {
  const long = join(path, 'd'.repeat(97 - '//lock'.length - path.length));
  await mkdir(long);
  const listenAndDie = `for (const name of ['lock', 'lock.3fa9']) net.createServer().listen(name);
    setImmediate(() => process.kill(process.pid, 'SIGKILL'));`;
  await promisify(execFile)(process.execPath, ['-e', listenAndDie], { cwd: long }).catch(() => undefined);
  expect(await readdir(long)).toEqual(['lock', 'lock.3fa9']);
  await (await Folder.open(long)).close();
  expect(await readdir(long)).toEqual([]);
});

describe('a folder whose lock disappears while the node runs', () => {
  it('is locked again', async () => {
    const folder = await Folder.open(path);
    const machine = await Machine.start(folder);
    await rm(join(path, 'lock'));
    machine.store.increment('calls');
    expect(await machine.journal.save()).toBe(true);
    await expect(Folder.open(path)).rejects.toMatchObject({ code: 'BAD_DATA_FOLDER' });
    await machine.journal.close();
    await folder.close();
  });

  it('belongs to the process that locks it first, and the other one confirms nothing more', async () => {
    const first = await Machine.start(await Folder.open(path));
    first.store.increment('calls', 3);
    expect(await first.journal.save()).toBe(true);
    await rm(join(path, 'lock'));
    const folder = await Folder.open(path);
    const second = await Machine.start(folder);
    first.store.increment('calls');
    for (let i = 0; i < 3; i++) expect(await first.journal.save()).toBe(false);
    expect(first.journal.status.problem).toContain('another process uses');
    second.store.increment('calls', 10);
    await second.journal.close();
    await folder.close();
    // The write that was not confirmed may be there or not.
    expect([13, 14]).toContain(calls(await run()));
  });
});

it('does not start with data of a type that the program does not know, and changes nothing', async () => {
  class Lamp extends Handle {
    switchOn(): void {
      const { slots, self } = this.access.replica;
      this.access.mutate(this.writableCell(), (head, dot) => enable(slots, head, self, dot));
    }
  }
  registerType({
    crdt: { ...flag, name: 'lamp', tag: 64 },
    open: (access, key) => new Lamp(access, key, 64),
    remove: () => undefined,
  });
  await run(({ store }) => store.open<Lamp>('lamp', 'hall').switchOn());
  const program = `
    import { createNode } from 'merganser';
    createNode({ cluster: 'c', data: ${JSON.stringify(path)} }).catch(({ code, message }) => console.log(code, message));`;
  const before = await readdir(path);
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program]);
  expect(stdout).toMatch(/^BAD_DATA_FOLDER 000001.journal cannot be read: type \d+ is not known.*register the type/);
  expect(await readdir(path)).toEqual(before);
});

it('keeps what the disk confirmed, although the process before had not synced its last changes', async () => {
  const disk = new FailingDisk(Random.seeded(1));
  const first = await Machine.start(disk, { fsync: 'off' });
  // The first checkpoint is synced under every policy.
  await first.settle();
  first.store.increment('calls', 5);
  await first.settle();
  // The process is killed, and the next one uses the same disk. Then the power fails.
  const second = await Machine.start(disk);
  second.store.increment('calls', 1);
  await second.settle();
  expect(calls(await Machine.start(disk.restarted()))).toBe(6);
});

it('reports a hole between two files, and does not apply the changes behind it', async () => {
  await run((machine) => count(machine, 3));
  const [file = ''] = await files();
  const { size } = await stat(file);
  await run((machine) => count(machine, 6));
  // Removes whole records of the first file.
  const half = await run();
  expect(calls(half)).toBe(6);
  await truncate(file, size - END_BYTES - 3);
  const { found, store } = await run();
  expect(found.damage).toContain('a part of the journal is missing');
  expect(store.counter('calls').value()).toBeLessThan(3);
});

it('does not count the changes of the process before as synced until the disk has confirmed them', async () => {
  const disk = new FailingDisk(Random.seeded(1));
  const first = await Machine.start(disk, { fsync: 'off' });
  // The first checkpoint is synced under every policy.
  await first.settle();
  first.store.increment('calls', 5);
  await first.settle();
  disk.error = new Error('EIO');
  const { journal, store } = await Machine.start(disk);
  expect(journal.synced.covers(store.replica.vv)).toBe(false);
  expect(await journal.save()).toBe(false);
  disk.error = undefined;
  expect(await journal.save()).toBe(true);
  expect(calls(await Machine.start(disk.restarted()))).toBe(5);
});

it('starts although the disk refuses to remove an unfinished checkpoint', async () => {
  const disk = new FailingDisk(Random.seeded(1));
  const first = await Machine.start(disk);
  first.store.increment('calls', 5);
  await first.settle();
  await disk.create('9.checkpoint');
  disk.error = new Error('EIO');
  expect(calls(await Machine.start(disk))).toBe(5);
});
