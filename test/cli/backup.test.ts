import { execFile } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFile,
  chmod,
  mkdtemp,
  readdir,
  readFile,
  readlink,
  rm,
  stat,
  symlink,
  truncate,
  writeFile,
} from 'node:fs/promises';
import { createServer } from 'node:http';
import { type AddressInfo, connect, createServer as createSocketServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import { beforeEach, expect, it, vi } from 'vitest';
import { download } from '../../src/cli/download.js';
import { Folder } from '../../src/node/storage/disk.js';
import { aNode, atTheEnd, urlOf } from '../node/nodes.js';
import type { Objects } from '../../src/objects/objects.js';
import { bytesOf, inChunks, plain } from '../objects/an-object-store.js';
import { COMMAND, giveTo, run, runAs } from './run.js';
import { Slices } from '../../src/objects/slices/slices.js';

let folder: string;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'merganser-backup-'));
  atTheEnd(() => rm(folder, { recursive: true }));
});

it('backup writes a file that restore merges into another cluster', async () => {
  const [node, other] = [await aNode({ node: 'us-1' }), await aNode()];
  for (let i = 0; i < 5000; i++) node.store.increment(`calls/${i}`);
  const file = join(folder, 'all.backup');
  const done = await run(['backup', file, '--at', urlOf(node)]);
  expect([done.code, done.out, done.err]).toEqual([
    0,
    expect.stringContaining('5000 keys of us-1 in merganser at 20'),
    '',
  ]);
  const again = await run(['backup', file, '--at', urlOf(node)]);
  expect([again.code, again.err]).toEqual([1, expect.stringContaining('exists; choose another name')]);
  const replaced = await run(['backup', file, '--force', '--json', '--at', urlOf(node)]);
  expect(JSON.parse(replaced.out)).toMatchObject({ file, keys: 5000, node: 'us-1', cluster: 'merganser' });
  const merged = await run(['restore', file, '--at', urlOf(other)]);
  expect([merged.code, merged.err]).toEqual([0, '']);
  expect(other.store.size).toBe(5000);
  expect(await readdir(folder)).toEqual(['all.backup']);
});

it('backup and restore warn of bytes of objects that no node has, and the status reports them', async () => {
  const [node, other] = [await aNode({ node: 'us-1' }), await aNode()];
  await node.objects.buckets.create('box');
  await node.objects.put('box', 'a', inChunks(bytesOf(10)), plain);
  const file = join(folder, 'all.backup');
  const lost = vi.spyOn(Slices.prototype, 'read').mockResolvedValue(undefined);
  atTheEnd(() => lost.mockRestore());
  const warned = { code: 0, err: expect.stringContaining('lacks the bytes of objects') };
  expect(await run(['backup', file, '--at', urlOf(node)])).toMatchObject(warned);
  expect(await run(['restore', file, '--at', urlOf(other)])).toMatchObject(warned);
  for (const now of [0, 60_000]) await (other.objects as Objects).maintain(now);
  expect(other.status().problems.join()).toMatch(/OBJECT_UNAVAILABLE: .* "box\/a"/);
});

it('a download that a signal ends leaves no file', async () => {
  const source = { node: urlOf(await aNode()), path: '/status', force: false };
  const kill = vi.spyOn(process, 'kill').mockReturnValue(true);
  atTheEnd(() => kill.mockRestore());
  let left: string[] | undefined;
  const ended = download(join(folder, 'all.backup'), source, async () => {
    process.emit('SIGHUP', 'SIGHUP');
    left = await readdir(folder);
    throw new Error('the process has ended');
  });
  await expect(ended).rejects.toThrow('the process has ended');
  expect([left, kill.mock.calls]).toEqual([[], [[process.pid, 'SIGHUP']]]);
});

it('only the user of the node can read its data on disk, and a backup', async () => {
  const data = join(folder, 'data');
  const node = await aNode({ data });
  node.store.increment('calls');
  await node.durable('disk');
  const file = join(folder, 'all.backup');
  expect(await run(['backup', file, '--at', urlOf(node)])).toMatchObject({ code: 0 });
  const paths = [
    data,
    file,
    ...(await readdir(data)).filter((name) => name !== 'lock').map((name) => join(data, name)),
  ];
  expect(paths.length).toBeGreaterThan(2);
  for (const path of paths) expect([path, (await stat(path)).mode & 0o077]).toEqual([path, 0]);
});

it('a backup does not use a file that another user has prepared', async () => {
  const node = await aNode();
  node.store.increment('calls');
  // `exec` keeps the process id, which is a part of the name of the unfinished file.
  const script = `touch .all.backup.$$.partial && chmod 666 .all.backup.$$.partial && exec "$@"`;
  const command = [process.execPath, COMMAND, 'backup', 'all.backup', '--at', urlOf(node)];
  await promisify(execFile)('bash', ['-c', script, 'bash', ...command], { cwd: folder });
  expect(await readdir(folder)).toEqual(['all.backup']);
  expect((await stat(join(folder, 'all.backup'))).mode & 0o077).toBe(0);
});

it('a - stands for the standard streams: a backup can be compressed on its way', async () => {
  const [node, other] = [await aNode({ node: 'us-1' }), await aNode()];
  for (let i = 0; i < 5000; i++) node.store.increment(`calls/${i}`);
  const command = `"${process.execPath}" "${COMMAND}"`;
  const shell = promisify(execFile);
  const pipe = (text: string): ReturnType<typeof shell> =>
    shell('bash', ['-c', `set -o pipefail; ${text}`], { cwd: folder });
  const written = await pipe(`${command} backup - --at ${urlOf(node)} | gzip > all.backup.gz`);
  expect(written).toEqual({ stdout: '', stderr: expect.stringContaining('5000 keys of us-1') });
  const merged = await pipe(`gunzip -c all.backup.gz | ${command} restore - --at ${urlOf(other)}`);
  expect(merged).toEqual({ stdout: expect.stringContaining('merged standard input: 5000 keys'), stderr: '' });
  expect([other.store.size, await readdir(folder)]).toEqual([5000, ['all.backup.gz']]);
  await expect(pipe(`${command} backup - --at ${urlOf(node)} | true`)).rejects.toMatchObject({
    stderr: expect.stringContaining('DISK_FAILED cannot write standard output'),
  });
});

it.each(['restore', 'import'])('%s explains a file that it cannot read or that is compressed', async (command) => {
  const at = urlOf(await aNode());
  const unreadable = await run([command, folder, '--at', at]);
  expect([unreadable.code, unreadable.err]).toEqual([1, expect.stringContaining(`BAD_ARGUMENT cannot read ${folder}`)]);
  const missing = await run([command, join(folder, 'none'), '--at', at]);
  expect([missing.code, missing.err]).toEqual([1, expect.stringContaining('NOT_FOUND there is no file')]);
  const file = join(folder, 'all.gz');
  await writeFile(file, gzipSync('{"key":"calls","type":"counter","value":1}'));
  const compressed = await run([command, file, '--at', at]);
  expect([compressed.code, compressed.err]).toEqual([1, expect.stringContaining('decompress it first, with gunzip')]);
});

it('restore and import report a disk that does not accept the data', async () => {
  const node = await aNode();
  node.store.increment('calls');
  const [backup, keys] = [join(folder, 'all.backup'), join(folder, 'keys.jsonl')];
  await run(['backup', backup, '--at', urlOf(node)]);
  await writeFile(keys, '{"key":"agents","type":"set","value":["ann"]}');
  const target = await aNode({ data: join(folder, 'data') });
  const full = new Error('ENOSPC: no space left on device');
  const failing = [vi.spyOn(Folder.prototype, 'names'), vi.spyOn(Folder.prototype, 'create')];
  for (const operation of failing) operation.mockRejectedValue(full);
  atTheEnd(() => failing.forEach((operation) => operation.mockRestore()));
  for (const command of [
    ['restore', backup],
    ['import', keys],
  ]) {
    const { code, err } = await run([...command, '--at', urlOf(target)]);
    expect([code, err]).toEqual([1, expect.stringMatching(/DISK_FAILED .* in memory only .* ENOSPC/)]);
  }
  expect(target.store.keys()).toEqual(['agents', 'calls']);
});

it('restore refuses a damaged or missing file without contacting the node', async () => {
  const node = await aNode();
  for (let i = 0; i < 1000; i++) node.store.increment(`calls/${i}`);
  const file = join(folder, 'all.backup');
  await run(['backup', file, '--at', urlOf(node)]);
  const { length } = await readFile(file);
  await truncate(file, length - 10);
  const cut = await run(['restore', file, '--at', 'http://127.0.0.1:1']);
  expect([cut.code, cut.err]).toEqual([1, expect.stringMatching(/BAD_BACKUP .* after \d+ bytes/)]);
  await writeFile(file, 'REDIS0009');
  await appendFile(file, 'more');
  expect((await run(['restore', file])).err).toContain('is a dump of Redis');
  await writeFile(file, 'something else');
  expect((await run(['restore', file])).err).toContain('BAD_BACKUP the file does not begin as a backup');
  expect((await run(['restore', join(folder, 'none')])).err).toContain('NOT_FOUND there is no file');
});

it('a broken transfer leaves no file', async () => {
  const node = await aNode();
  for (let i = 0; i < 1000; i++) node.store.increment(`calls/${i}`);
  const proxy = createServer((request, response) => {
    if (request.url !== '/v1/backup') {
      void fetch(`${urlOf(node)}${request.url}`).then(async (answer) => response.end(await answer.text()));
      return;
    }
    void (async () => {
      for await (const part of node.backup()) {
        response.write(part);
        if (part.length > 1000) break;
      }
      setImmediate(() => response.destroy());
    })();
  });
  proxy.listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  atTheEnd(() => void proxy.close());
  const at = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const broken = await run(['backup', join(folder, 'all.backup'), '--at', at]);
  expect([broken.code, broken.err]).toEqual([1, expect.stringContaining('BAD_BACKUP')]);
  expect(await readdir(folder)).toEqual([]);
});

it('pipes and devices are written and read directly, and stay', async () => {
  const node = await aNode();
  node.store.increment('calls');
  const merganser = (words: string): string => `"${process.execPath}" "${COMMAND}" ${words} --at ${urlOf(node)}`;
  const script = `set -e
    mkfifo pipe
    cat pipe > all.backup &
    ${merganser('backup pipe')}
    wait $!
    test -p pipe
    ${merganser('restore <(cat all.backup)')}
    ${merganser('export /dev/stdout')} | cat > keys`;
  await promisify(execFile)('bash', ['-c', script], { cwd: folder });
  const lines = (await readFile(join(folder, 'keys'), 'utf8')).trim().split('\n');
  expect(lines.map((line) => JSON.parse(line) as unknown)).toMatchObject([{ key: 'calls' }]);
});

it('a pipe or link that another user has put in the place of a file is refused, even with --force', async () => {
  const [pipe, link, target] = [join(folder, 'pipe'), join(folder, 'link'), join(folder, 'profile')];
  await writeFile(target, 'mine');
  await symlink(target, link);
  await promisify(execFile)('mkfifo', [pipe]);
  giveTo(65_534, pipe, link);
  const flags = ['--force', '--at', urlOf(await aNode())];
  expect((await run(['export', link, ...flags])).err).toMatch(
    /^BAD_ARGUMENT .*link is a symbolic link of another user/,
  );
  expect(await readFile(target, 'utf8')).toBe('mine');
  expect((await run(['backup', pipe, ...flags])).err).toMatch(/^BAD_ARGUMENT .*pipe belongs to another user/);
});

it('root uses not even its own link or pipe in a folder of another user, who could exchange it', async () => {
  await writeFile(join(folder, 'profile'), 'mine');
  await symlink('profile', join(folder, 'link'));
  await promisify(execFile)('mkfifo', [join(folder, 'pipe')]);
  await chmod(folder, 0o777);
  for (const name of ['link', 'pipe']) {
    const { err } = await runAs(0, ['export', name, '--force', '--at', '127.0.0.1:1'], {}, folder);
    expect(err).toMatch(/^BAD_CONFIG another user can change/);
  }
});

it('a symbolic link to a backup stays when the backup is replaced', async () => {
  const at = urlOf(await aNode());
  const [file, link] = [join(folder, 'monday.backup'), join(folder, 'latest.backup')];
  await writeFile(file, 'old');
  await symlink(file, link);
  expect(await run(['backup', link, '--force', '--at', at])).toMatchObject({ code: 0 });
  expect([await readlink(link), (await stat(file)).size > 3]).toEqual([file, true]);
});

it('backup reports a file that cannot be written, and an unreachable node', async () => {
  const node = await aNode();
  const file = join(folder, 'all.backup');
  await writeFile(file, '');
  const wrong: readonly (readonly [file: string, cause: RegExp])[] = [
    [join(folder, 'none', 'all.backup'), /its folder does not exist/],
    [join(file, 'all.backup'), /a part of its path is a file/],
    [folder, /is a folder/],
  ];
  for (const [path, cause] of wrong) {
    const { code, err } = await run(['backup', path, '--at', urlOf(node)]);
    expect([code, err]).toEqual([1, expect.stringMatching(/^BAD_ARGUMENT .*\n$/)]);
    expect(err).toMatch(cause);
  }
  await rm(file);
  const unreachable = await run(['backup', join(folder, 'all.backup'), '--at', 'http://127.0.0.1:1']);
  expect([unreachable.code, unreachable.err]).toEqual([2, expect.stringContaining('CONNECT_FAILED')]);
  expect(await readdir(folder)).toEqual([]);
});

it('export and import move keys as JSON lines', async () => {
  const [node, other] = [await aNode(), await aNode()];
  node.store.increment('calls', 5);
  node.store.set('agents').add('ann');
  node.store.gauge('busy').set(1);
  const file = join(folder, 'keys.jsonl');
  const written = await run(['export', file, '--at', urlOf(node)]);
  expect([written.out, written.err]).toEqual([expect.stringContaining('keys.jsonl: 3 lines'), '']);
  const lines = await run(['export', '--json', '--prefix', 'ca', '--at', urlOf(node)]);
  expect(lines.out).toBe('{"key":"calls","type":"counter","value":5}\n');
  const trial = await run(['import', file, '--dry-run', '--at', urlOf(other)]);
  expect(trial.out).toMatch('nothing changed; an import would create 2 keys');
  expect(other.store.size).toBe(0);
  const imported = await run(['import', file, '--at', urlOf(other)]);
  expect(imported.out).toBe('2 keys imported, 1 gauges, presences, bounded counters or custom types omitted\n');
  expect([other.store.counter('calls').value(), other.store.set('agents').values()]).toEqual([5, ['ann']]);
  await writeFile(file, '{"key":"calls","type":"counter","value":1}\n{"key":"x"}\n');
  const wrong = await run(['import', file, '--replace', '--at', urlOf(other)]);
  expect([wrong.code, wrong.err]).toEqual([
    1,
    expect.stringContaining('BAD_ARGUMENT line 2: a line must be an object'),
  ]);
  expect(other.store.counter('calls').value()).toBe(1);
});

it('export ends quietly when the next command of a pipe does', async () => {
  const node = await aNode();
  for (let i = 0; i < 20_000; i++) node.store.increment(`calls/${i}`);
  const command = `"${process.execPath}" "${COMMAND}" export --at ${urlOf(node)}`;
  const shell = promisify(execFile);
  const { stdout, stderr } = await shell('bash', ['-c', `set -o pipefail; ${command} | head -1`]);
  expect([stdout, stderr]).toEqual(['{"key":"calls/0","type":"counter","value":1}\n', '']);
});

it('a misspelt parameter neither imports nor exports anything', async () => {
  const node = await aNode();
  const base = urlOf(node).replace('ws', 'http');
  const post = { method: 'POST', body: '{"key":"a","type":"flag","value":true}' };
  for (const [path, request, detail] of [
    ['import?dryrun', post, 'did you mean dry-run?'],
    ['import?dry-run=yes', post, 'dry-run must be true or false'],
    ['export?prefx=a', {}, 'did you mean prefix?'],
    ['backup?prefix=a', {}, 'there is no parameter'],
    ['backup?unsinged', post, 'did you mean unsigned?'],
  ] as const) {
    const response = await fetch(`${base}/v1/${path}`, request);
    expect([response.status, await response.text()]).toEqual([400, expect.stringContaining(detail)]);
  }
  expect(node.store.keys()).toEqual([]);
});

it('an import that breaks off is no fault of the node, and the keys before it are imported', async () => {
  const node = await aNode();
  const { port } = new URL(urlOf(node));
  const socket = connect(Number(port), '127.0.0.1');
  const lines = `{"key":"a","type":"flag","value":true}\n{"key":"b","type":"set","value":["x"],"more":true}\n`;
  const head = 'POST /v1/import HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 10000\r\n\r\n';
  const grown = new Promise<void>((resolve) => {
    node.store.watch('set', 'b', resolve);
  });
  socket.write(head + lines);
  await grown;
  const removed = new Promise<void>((resolve) => {
    node.store.watch('set', 'b', resolve);
  });
  socket.destroy();
  await removed;
  expect([node.store.keys(), node.status().problems]).toEqual([['a'], []]);
});

it('a node that still joins its cluster is not exported, because it lacks keys', async () => {
  const silent = createSocketServer().listen(0, '127.0.0.1');
  await once(silent, 'listening');
  atTheEnd(() => void silent.close());
  const { port } = silent.address() as AddressInfo;
  const node = await aNode({ join: [`ws://127.0.0.1:${port}`], eager: true, joinMs: 600_000 });
  for (const command of [['export'], ['import', COMMAND], ['backup', join(folder, 'all.backup')]]) {
    const refused = await run([...command, '--at', urlOf(node)]);
    expect([refused.code, refused.err]).toEqual([2, expect.stringContaining('does not serve yet')]);
  }
});
