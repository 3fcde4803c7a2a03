import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { AnswerGate } from '../../../src/node/storage/answer-gate.js';
import { Folder } from '../../../src/node/storage/disk.js';
import { JournalFiles } from '../../../src/node/storage/journal-files.js';
import { Random } from '../../../src/testing/random.js';
import { RawClient, requestOf } from '../frontends/redis/raw-client.js';
import { aClient, aFolder, aNode, urlOf } from '../nodes.js';
import { FailingDisk } from './failing-disk.js';
import { Machine } from './machine.js';

/** A node whose journals wait for `before.append` and `before.sync`. */
async function aNodeWithDisk(options = {}) {
  const before: Partial<Record<'append' | 'sync', () => Promise<void>>> = {};
  const create = Reflect.get(Folder.prototype, 'create');
  const spy = vi.spyOn(Folder.prototype, 'create').mockImplementation(async function (this: Folder, name) {
    const file = await create.call(this, name);
    if (!/^\d+\./.test(name)) return file;
    return {
      append: async (bytes) => (await before.append?.(), file.append(bytes)),
      sync: async () => (await before.sync?.(), file.sync()),
      close: () => file.close(),
    };
  });
  onTestFinished(() => spy.mockRestore());
  const node = await aNode({ data: await aFolder(), ...options });
  /** Returns the function that ends the hang. */
  const hang = (call: 'append' | 'sync'): (() => void) => {
    let end = (): void => undefined;
    const ended = new Promise<void>((resolve) => (end = resolve));
    before[call] = () => ended;
    return end;
  };
  return { node, url: urlOf(node), before, hang };
}

function post(url: string, body: string): Promise<Response> {
  return fetch(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body });
}

describe('the answer to a write', () => {
  it('waits for the journal in every interface, while reads go on', async () => {
    const { node, url, hang } = await aNodeWithDisk();
    const [db, redis, other, reader] = [
      await aClient(url),
      ...(await Promise.all([1, 2, 3].map(() => RawClient.open(url)))),
    ];
    // However slow the machine is, the node must not lose its patience.
    const patient = vi.spyOn(AnswerGate.prototype, 'answersFromMemory', 'get').mockReturnValue(false);
    onTestFinished(() => patient.mockRestore());
    const end = hang('append');
    const answered: string[] = [];
    const writes = Object.entries({
      sdk: db.counter('n').increment(),
      http: post(`${url}/v1/counters/n`, '{"increment":1}'),
      acquire: node.acquire((store) => store.counter('n').increment()),
      embedded: node.durable(0),
      redis: redis.call('SADD', 'set', 'a'),
      unchanged: other.call('SADD', 'set', 'a'),
    }).map(([name, write]) => write.then(() => answered.push(name)));
    await expect.poll(() => db.counter('n').value()).toBe(3);
    await expect.poll(() => reader.call('SCARD', 'set')).toBe(1);
    await db.counter('n').value();
    expect(answered).toEqual([]);
    end();
    await Promise.all(writes);
  });

  it('keeps its place in a pipeline', async () => {
    const { url } = await aNodeWithDisk();
    const redis = await RawClient.open(url);
    const commands = [['INCR', 'n'], ['PING'], ['INCR', 'n'], ['QUIT']];
    redis.send(Buffer.concat(commands.map((command) => Buffer.from(requestOf(command)))));
    const replies = [];
    for (const _ of commands) replies.push(await redis.reply());
    expect(replies).toEqual([1, expect.anything(), 2, expect.anything()]);
  });

  it('does not wait for fsync', async () => {
    const { node, url, hang } = await aNodeWithDisk({ fsync: 'always' });
    const counter = (await aClient(url)).counter('n');
    const end = hang('sync');
    for (let i = 0; i < 50; i++) await counter.increment();
    expect(node.status().storage?.answersFromMemory).toBeUndefined();
    end();
  });

  it('comes from memory while the disk hangs, and the status says so', async () => {
    const { node, url, hang } = await aNodeWithDisk();
    const counter = (await aClient(url)).counter('n');
    const end = hang('append');
    for (let i = 0; i < 50; i++) await counter.increment();
    expect(node.status().problems.join()).toContain('answers now come from memory');
    end();
    await expect.poll(() => node.status().problems).toEqual([]);
  });

  it('comes from memory once the disk has failed', async () => {
    const { node, url, before } = await aNodeWithDisk();
    before.append = () => Promise.reject(new Error('EIO'));
    expect(await (await RawClient.open(url)).call('INCR', 'n')).toBe(1);
    expect(node.status().problems.join()).toMatch(/DISK_FAILED.*EIO.*answers now come from memory/);
    delete before.append;
  });
});

it('has every answered write in the files at each moment, also while checkpoints replace them', async () => {
  const disk = new FailingDisk(Random.seeded(1));
  // Each operation takes a turn, so that writes arrive between all steps of a checkpoint.
  Object.defineProperty(disk, 'silence', { get: () => new Promise((resolve) => setImmediate(resolve)) });
  const timers = { after: (ms: number, task: () => void) => (ms < 100 && setImmediate(task), () => undefined) };
  const { store, journal } = await Machine.start(disk, { checkpointBytes: 300, timers, now: () => performance.now() });
  await journal.save(true);
  let answered = 0;
  const names = new Set<string>();
  for (let i = 1; names.size < 12; i++) {
    store.increment('calls');
    void Promise.resolve(journal.answerGate.written()).then(() => (answered = Math.max(answered, i)));
    await new Promise((resolve) => setImmediate(resolve));
    const [least, copy] = [answered, disk.afterKill()];
    for (const name of await copy.names()) names.add(name);
    expect((await Machine.start(copy)).store.counter('calls').value()).toBeGreaterThanOrEqual(least);
  }
  expect(answered).toBeGreaterThan(20);
  await journal.close();
});

it('calls no write synced that was appended while a small volume freed the replaced journal', async () => {
  const disk = new FailingDisk(Random.seeded(1));
  Object.defineProperty(disk, 'silence', { get: () => new Promise((resolve) => setImmediate(resolve)) });
  const adopt = Reflect.get(JournalFiles.prototype, 'adopt');
  const slow = vi.spyOn(JournalFiles.prototype, 'adopt').mockImplementation(async function (this: JournalFiles, file) {
    await adopt.call(this, file);
    for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve));
  });
  onTestFinished(() => slow.mockRestore());
  const timers = { after: (ms: number, task: () => void) => (ms < 100 && setImmediate(task), () => undefined) };
  const confirmed: [FailingDisk, number][] = [];
  let onSynced = (): void => undefined;
  const options = { checkpointBytes: 300, timers, now: () => performance.now(), onSynced: () => onSynced() };
  const { store, journal } = await Machine.start(disk, options);
  onSynced = () => void confirmed.push([disk.restarted(), journal.synced.get(store.replica.self)]);
  await journal.save(true);
  while (slow.mock.calls.length < 6) {
    store.increment('calls');
    void journal.answerGate.written();
    await new Promise((resolve) => setImmediate(resolve));
  }
  await journal.close();
  for (const [copy, dot] of confirmed)
    expect((await Machine.start(copy)).store.counter('calls').value()).toBeGreaterThanOrEqual(dot);
});
