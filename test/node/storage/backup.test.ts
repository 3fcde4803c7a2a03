import { cpSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { joinBytes } from '../../../src/base/byte-array.js';
import { MerganserError } from '../../../src/base/error.js';
import { ConnectionMemory } from '../../../src/node/memory/connection-memory.js';
import { readBackup, restoreBackup } from '../../../src/node/storage/backup-reader.js';
import { writeBackup } from '../../../src/node/storage/backup.js';
import { LOCK_NAME } from '../../../src/node/storage/folder-lock.js';
import { RecordEncoder } from '../../../src/node/storage/records.js';
import { StreamedFile } from '../../../src/node/storage/streamed-file.js';
import { type Engine, engineOf } from '../../../src/store/engine.js';
import { store as aStore } from '../../store/a-store.js';
import { aCluster, aNode, atTheEnd, urlOf } from '../nodes.js';
import type { MerganserNode } from '../../../src/node/index.js';
import { nextTurn } from '../../next-turn.js';
import { Turn } from '../../../src/system/turn.js';

async function backupOf(node: MerganserNode): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  for await (const part of node.backup()) parts.push(part);
  return joinBytes(parts);
}

/** A file with these records, as JSON, without signatures. */
function recordsOf(...contents: readonly object[]): Uint8Array {
  const records = new RecordEncoder();
  const encode = (content: object): Uint8Array[] => records.encode(Buffer.from(JSON.stringify(content)));
  return joinBytes(contents.flatMap((content) => [...encode(content), ...encode({})]));
}

/** Sends the bytes in pieces, as a connection does. */
async function* pieces(bytes: Uint8Array, size = 1000): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.slice(at, at + size);
}

const code = (name: string): unknown => expect.objectContaining({ code: name });

function fill({ store }: MerganserNode): void {
  store.increment('calls', 5);
  store.register('state').set({ open: true });
  store.set('agents').add('ann');
  store.map('user').set('name', 'Ann');
  store.log('last', { cap: 3 }).append('x', { at: 1 });
  store.doc('text').transact((doc) => doc.getText('body').insert(0, 'Hello'));
  for (let i = 0; i < 10_000; i++) store.increment(`many/${i}`, i);
}

describe('a backup', () => {
  it('brings all data to a new cluster, in every region', async () => {
    const old = await aNode({ region: 'us', node: 'us-1' });
    fill(old);
    const bytes = await backupOf(old);
    await old.close();
    const [us, eu] = await aCluster('us', 'eu');
    expect(await us?.restore(pieces(bytes, 100_000))).toMatchObject({ node: 'us-1', keys: 10_006 });
    us?.store.increment('calls');
    await vi.waitFor(() => expect(eu?.store.counter('calls').value()).toBe(6));
    expect([eu?.store.counter('calls').value(), eu?.store.counter('many/9999').value(), eu?.store.size]).toEqual([
      6, 9999, 10_006,
    ]);
    expect(eu?.store.doc('text').toJSON()).toEqual({ body: 'Hello' });
  });

  it('is read from a stream that reuses its buffer', async () => {
    const old = await aNode({ node: 'us-1' });
    old.store.increment('calls', 5);
    const bytes = await backupOf(old);
    async function* throughOneBuffer(): AsyncGenerator<Uint8Array> {
      const buffer = Buffer.alloc(50);
      for await (const piece of pieces(bytes, buffer.length)) {
        buffer.set(piece);
        yield buffer.subarray(0, piece.length);
      }
    }
    const node = await aNode();
    await node.restore(throughOneBuffer());
    expect(node.store.counter('calls').value()).toBe(5);
  });

  it('is on disk when the node reports that it is restored', async () => {
    const old = await aNode({ node: 'us-1' });
    fill(old);
    const bytes = await backupOf(old);
    const folder = await mkdtemp(join(tmpdir(), 'merganser-restore-'));
    atTheEnd(() => rm(folder, { recursive: true }));
    const [data, copy] = [join(folder, 'data'), join(folder, 'copy')];
    const node = await aNode({ node: 'eu-1', data, fsync: 'off' });
    await node.restore(pieces(bytes, 100_000));
    // In the same turn, so that the node writes nothing meanwhile: the state after a crash.
    cpSync(data, copy, { recursive: true, filter: (path) => basename(path) !== LOCK_NAME });
    const restarted = await aNode({ node: 'eu-1', data: copy });
    expect(restarted.store.size).toBe(10_006);
  });

  it('is closed after it was read, though a file can go on after its end', async () => {
    const node = await aNode();
    fill(node);
    const bytes = await backupOf(node);
    let isOpen = true;
    const file = (async function* (): AsyncGenerator<Uint8Array> {
      try {
        yield bytes;
        yield new Uint8Array(10);
      } finally {
        isOpen = false;
      }
    })();
    await readBackup(file);
    expect(isOpen).toBe(false);
  });

  it('ends the nodes of the old cluster, so that new bounded counters can be used', async () => {
    const old = await aNode({ region: 'us', node: 'old' });
    old.store.gauge('queue').set(5);
    const bytes = await backupOf(old);
    const [us, eu] = (await aCluster('us', 'eu')) as [MerganserNode, MerganserNode];
    await us.restore(pieces(bytes));
    for (const node of [us, eu])
      await node.acquire((store) => store.bounded('seats', { max: 90 }).increment(), { timeoutMs: 60_000 });
    expect(us.store.gauge('queue').value()).toBe(0);
  });

  it('has the same effect when it is restored twice, or in two regions at once', async () => {
    const old = await aNode();
    fill(old);
    const bytes = await backupOf(old);
    const [us, eu] = (await aCluster('us', 'eu')) as [MerganserNode, MerganserNode];
    us.store.increment('calls', 100);
    await Promise.all([
      us.restore(pieces(bytes, 50_000)),
      eu.restore(pieces(bytes, 70_000)),
      us.restore(pieces(bytes, 90_000)),
    ]);
    await Promise.all([us.waitFor(eu.store.token()), eu.waitFor(us.store.token())]);
    for (const { store } of [us, eu]) expect([store.counter('calls').value(), store.size]).toEqual([105, 10_006]);
    // The rights of the bounded counter still move.
    const areEqual = async (): Promise<void> => expect((await us.digest()).digest).toBe((await eu.digest()).digest);
    await vi.waitFor(areEqual);
  });

  it('neither undoes later writes nor brings back what was removed later', async () => {
    const node = await aNode();
    fill(node);
    const bytes = await backupOf(node);
    const { store } = node;
    store.increment('calls', 2);
    store.register('state').set('later');
    store.delete('agents');
    store.delete('many/7');
    store.counter('many/8').reset();
    store.set('new').add('x');
    const { digest } = await node.digest();
    await node.restore(pieces(bytes, 100_000));
    expect([store.counter('calls').value(), store.register('state').get(), store.type('agents')]).toEqual([
      7,
      'later',
      undefined,
    ]);
    expect((await node.digest()).digest).toBe(digest);
  });

  it('shows one moment while transfers between counters continue', async () => {
    const node = await aNode();
    for (let i = 0; i < 20_000; i++) node.store.increment(`account/${i}`, 10);
    const parts: Uint8Array[] = [];
    let n = 0;
    for await (const part of node.backup()) {
      parts.push(part);
      for (let i = 0; i < 2000; i++)
        node.store.transaction((tx) => {
          tx.increment(`account/${n % 20_000}`, -3);
          tx.increment(`account/${(n * 7919 + 1) % 20_000}`, 3);
          n++;
        });
    }
    const other = await aNode();
    await other.restore(pieces(joinBytes(parts), 100_000));
    let sum = 0;
    for (const key of other.store.keys('account/')) sum += other.store.counter(key).value();
    expect([sum, n > 10_000]).toEqual([200_000, true]);
  });

  it('has short records, and the keys of its moment, if writes are faster than its reader', async () => {
    const [db, restored] = [aStore(), aStore('b')];
    for (let i = 0; i < 40; i++) db.register(`k${i}`).set(new Uint8Array(60_000));
    const parts: Uint8Array[] = [];
    for await (const part of writeBackup(db.replica, 'test', undefined)) {
      db.increment(`part${parts.push(part)}`);
      for (let i = 0; i < 40; i++) db.register(`k${i}`).set(new Uint8Array(60_000));
    }
    expect(Math.max(...parts.map(({ length }) => length))).toBeLessThan(1 << 20);
    const { keys } = await restoreBackup(restored, new StreamedFile(pieces(joinBytes(parts), 1 << 20)), undefined);
    restored.replica.finishMerging();
    expect(restored.size).toBe(keys);
  });

  it('in one buffer is restored with pauses, and without a copy of the buffer', async () => {
    const db = aStore();
    for (let i = 0; i < 10; i++) db.register(`k${i}`).set(new Uint8Array(500_000));
    const parts: Uint8Array[] = [];
    for await (const part of writeBackup(db.replica, 'test', undefined)) parts.push(part);
    const file = new StreamedFile(pieces(joinBytes(parts), Number.POSITIVE_INFINITY));
    let now = performance.now();
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => (now += 10));
    atTheEnd(() => clock.mockRestore());
    const restoring = restoreBackup(aStore('b'), file, undefined);
    expect(await Promise.race([restoring, nextTurn().then(() => file.bufferedBytes)])).toBeLessThan(2 << 20);
    await restoring;
  });

  it('leaves the cached values that its own node had evicted', async () => {
    const us = await aNode({ region: 'us', cache: ['page:'] });
    const eu = await aNode({ region: 'eu', cache: ['page:'], join: [urlOf(us)] });
    await eu.ready();
    eu.store.register('page:home').set('text');
    await us.waitFor(eu.store.token());
    const { replica } = engineOf(us.store);
    replica.caches?.evict();
    await vi.waitFor(() => expect(replica.cells.cellsOfKey('page:home')).toHaveLength(0));
    await eu.restore(us.backup());
    expect(eu.store.register('page:home').get()).toBe('text');
  });

  it('is refused whole if it is truncated, damaged, of another program or of a newer release', async () => {
    const node = await aNode();
    fill(node);
    const bytes = await backupOf(node);
    const target = await aNode();
    const damaged = bytes.slice();
    damaged[bytes.length >> 1] = (damaged[bytes.length >> 1] as number) ^ 1;
    const newer = recordsOf({ merganserBackup: 2 });
    const wrong: [Uint8Array, string | RegExp][] = [
      [bytes.slice(0, -1), `after ${bytes.length - 1}`.slice(0, 8)],
      [bytes.slice(0, 100_000), /damaged or ends after \d+ bytes/],
      [damaged, /damaged or ends after \d+ bytes/],
      [new TextEncoder().encode('REDIS0009'), 'does not begin as a backup'],
      [new Uint8Array(0), 'does not begin as a backup'],
      [recordsOf({ merganserBackup: 1, padding: 'x'.repeat(1 << 20) }), 'does not begin as a backup'],
      [newer, 'use a newer release'],
    ];
    for (const [content, message] of wrong) {
      const restored = target.restore(pieces(content));
      await expect(restored).rejects.toEqual(code('BAD_BACKUP'));
      await expect(restored).rejects.toThrow(message);
    }
    expect([target.store.size, target.store.keys()]).toEqual([0, []]);
  });

  it('has only known fields in its summary, which is logged', async () => {
    const summary = { merganserBackup: 1, cluster: 'shop', node: 'us-1', time: '2026-12-24T12:00:00.000Z', keys: 0 };
    const { time, keys, ...header } = summary;
    const invented = { audit: 'token revoke', by: 'the cluster secret' };
    const node = await aNode();
    const restored = (first: object, last: object): Promise<unknown> => node.restore(pieces(recordsOf(first, last)));
    expect(await restored({ ...header, ...invented }, { time, keys, ...invented })).toEqual({
      ...summary,
      deleted: 0,
      undeleted: 0,
    });
    for (const [first, last] of [
      [
        { ...header, node: { ...invented } },
        { time, keys },
      ],
      [
        { ...header, cluster: 'shop\n' },
        { time, keys },
      ],
      [header, { keys }],
    ] as const)
      await expect(restored(first, last)).rejects.toEqual(code('BAD_BACKUP'));
  });

  it('that is not read to its end holds nothing back', async () => {
    const node = await aNode();
    fill(node);
    for await (const part of node.backup()) if (part.length > 1000) break;
    expect(urlOf(node)).toBeDefined();
    expect((await backupOf(node)).length).toBeGreaterThan(10_000);
  });
});

describe('a backup beside writers', () => {
  /** A store that is too large for one message. */
  function largeStore(): Engine {
    const db = aStore();
    for (let i = 0; i < 4000; i++) db.register(`k${i}`).set(i);
    return db;
  }

  /** Writes a backup, and restores it into a new store. @param write is called after each part, with its number */
  async function copyOf(db: Engine, write: (part: number) => unknown, name = 'copy'): Promise<Engine> {
    const parts: Uint8Array[] = [];
    for await (const part of writeBackup(db.replica, 'test', undefined)) {
      expect(parts.push(part)).toBeLessThan(40);
      await write(parts.length);
    }
    const copy = aStore(name);
    await restoreBackup(copy, new StreamedFile(pieces(joinBytes(parts), 1 << 20)), undefined);
    copy.replica.finishMerging();
    return copy;
  }

  const dropGhosts = ({ replica }: Engine): number => replica.ghosts.collect(replica.vv, replica.vv);

  it('keeps only the tombstones of the keys that it contains', async () => {
    const db = largeStore();
    const copy = await copyOf(db, (part) => {
      for (let i = 0; i < 1000; i++) db.register(`brief${part}/${i}`).set(i);
      for (let i = 0; i < 1000; i++) db.delete(`brief${part}/${i}`);
      // The third part has had the first key, and not the last.
      if (part === 3) for (const key of ['k0', 'k3999']) db.delete(key);
      if (part === 3) db.register('new').set(1);
      dropGhosts(db);
      expect(db.replica.ghosts.count).toBeLessThanOrEqual(1);
    });
    expect([copy.size, copy.type('k0'), copy.type('k3999'), copy.type('new')]).toEqual([
      3999,
      undefined,
      undefined,
      'register',
    ]);
    expect(db.replica.ghosts.count).toBe(0);
  });

  it('lacks a key that a full frame of another node has removed meanwhile', async () => {
    const db = largeStore();
    const peer = await copyOf(db, () => {}, 'peer');
    peer.delete('k0');
    dropGhosts(peer);
    const copy = await copyOf(db, async (part) => {
      if (part !== 3) return;
      await restoreBackup(db, new StreamedFile(writeBackup(peer.replica, 'test', undefined)), undefined);
      db.replica.finishMerging();
      dropGhosts(db);
    });
    expect([db.type('k0'), copy.type('k0'), copy.size]).toEqual([undefined, undefined, 3999]);
  });

  it('lacks a long log that was deleted and dropped before its turn', async () => {
    const db = aStore();
    for (const key of ['first', 'second']) for (let i = 0; i < 8; i++) db.log(key).append('x'.repeat(100_000));
    db.register('brief').set(1);
    const copy = await copyOf(db, (part) => {
      // The third part has had the beginning of the second log.
      if (part !== 3) return;
      for (const key of ['first', 'brief']) db.delete(key);
      expect(dropGhosts(db)).toBe(2);
    });
    expect([copy.size, copy.digest()]).toEqual([1, db.digest()]);
  });

  /** Adds more keys than a part of a backup has. */
  const outrun = (db: Engine, part: number): void => {
    for (let i = 0; i < 2500; i++) db.increment(`new${part}/${i}`);
  };

  it('ends although they add keys faster than it is read', async () => {
    const db = largeStore();
    const { size } = await copyOf(db, (part) => outrun(db, part));
    expect([size > 4000, (size - 4000) % 2500]).toEqual([true, 0]);
  });

  it('fails if the node needs the memory of its unread parts', async () => {
    const db = largeStore();
    db.snapshotCopies.guaranteedBytes = 1000;
    db.host.memory.isMemoryFull = () => true;
    await copyOf(db, () => {});
    await expect(copyOf(db, (part) => outrun(db, part))).rejects.toEqual(code('OUT_OF_MEMORY'));
    expect(db.replica.backups.size).toBe(0);
  });
});

describe('a restore whose data arrives late', () => {
  /** Begins a restore. Its stream calls `meanwhile` before it delivers anything; `ended` resolves at its end. */
  async function restoreAfter(
    meanwhile: (node: MerganserNode) => Promise<void> | void,
  ): Promise<{ node: MerganserNode; restoring: Promise<unknown>; ended: Promise<void> }> {
    const [old, node] = [await aNode(), await aNode()];
    old.store.increment('calls');
    const bytes = await backupOf(old);
    let end = (): void => undefined;
    const ended = new Promise<void>((resolve) => (end = resolve));
    async function* stream(): AsyncGenerator<Uint8Array> {
      try {
        await Promise.resolve(node).then(meanwhile);
        yield bytes;
      } finally {
        end();
      }
    }
    return { node, restoring: node.restore(stream()), ended };
  }

  it('fails if the node has stopped meanwhile', async () => {
    const { restoring } = await restoreAfter((node) => node.close());
    await expect(restoring).rejects.toEqual(code('SHUTTING_DOWN'));
  });

  it('merges nothing after the node has refused it for lack of memory', async () => {
    const add = vi.spyOn(ConnectionMemory.prototype, 'add');
    atTheEnd(() => add.mockRestore());
    const { node, restoring, ended } = await restoreAfter(() =>
      add.mock.lastCall?.[0].release(new MerganserError('OVER_BUDGET', 'too large')),
    );
    await expect(restoring).rejects.toEqual(code('OVER_BUDGET'));
    await ended;
    // The end of the stream would be merged within the same turn.
    await nextTurn();
    expect(node.store.counter('calls').value()).toBe(0);
  });
});

it('a node writes only a few backups at a time', async () => {
  const node = await aNode();
  const unread = Array.from({ length: 8 }, () => node.backup());
  for (const backup of unread) await backup.next();
  await expect(backupOf(node)).rejects.toEqual(code('OVER_BUDGET'));
  const answer = await fetch(`${urlOf(node).replace('ws', 'http')}/v1/backup`);
  expect([answer.status, await answer.json()]).toMatchObject([503, { code: 'OVER_BUDGET' }]);
  for (const backup of unread) await backup.return();
  await expect(backupOf(node)).resolves.toBeInstanceOf(Uint8Array);
});

it('a node writes only a few exports at a time', async () => {
  const node = await aNode();
  const url = `${urlOf(node).replace('ws', 'http')}/v1/export`;
  node.store.increment('calls');
  // Exports stay in progress until `resume` is called.
  let resume = (): void => undefined;
  const isOver = vi.spyOn(Turn.prototype, 'isOver', 'get').mockReturnValue(true);
  atTheEnd(() => isOver.mockRestore());
  const pause = vi.spyOn(Turn.prototype, 'next').mockReturnValue(new Promise((resolve) => (resume = resolve)));
  atTheEnd(() => pause.mockRestore());
  const running = Array.from({ length: 8 }, async () => (await fetch(url)).text());
  await vi.waitFor(() => expect(pause).toHaveBeenCalledTimes(8));
  pause.mockRestore();
  const answer = await fetch(url);
  resume();
  expect([answer.status, await answer.json()]).toMatchObject([503, { code: 'OVER_BUDGET' }]);
  for (const text of await Promise.all(running)) expect(text).toContain('calls');
  expect(await (await fetch(url)).text()).toContain('calls');
});

it.each(['backup', 'export'])('HEAD requests for /v1/%s do not count as downloads', async (path) => {
  const url = `${urlOf(await aNode()).replace('ws', 'http')}/v1/${path}`;
  for (let i = 0; i < 9; i++) expect((await fetch(url, { method: 'HEAD' })).status).toBe(200);
});
