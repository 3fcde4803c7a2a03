import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { mkdtemp, readFile, writeFile } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { addressesToward } from '../../src/cli/invite.js';
import { readSettings } from '../../src/cli/settings/settings.js';
import { newSecret } from '../../src/node/access/secret.js';
import type { MerganserNode } from '../../src/node/index.js';
import { aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { COMMAND, run } from './run.js';

const aFolder = (): Promise<string> => mkdtemp(join(tmpdir(), 'merganser-'));

/** The arguments of the line that `merganser invite` prints. */
async function invitation(node: MerganserNode, env: Record<string, string> = {}): Promise<string[]> {
  const { out } = await run(['invite', '--at', urlOf(node)], env);
  expect(out).toMatch(/^merganser join \S+ mgi_[\w-]{43}\n$/);
  return out.trim().split(' ').slice(1);
}

it('one copied line joins a new machine, once', async () => {
  const [secret, folder] = [newSecret(), await aFolder()];
  const us = await aNode({ region: 'us', cluster: 'shop', secret });
  us.store.counter('calls').increment(3);
  const line = await invitation(us, { MERGANSER_SECRET: secret });
  const joined = await run([...line, '--region', 'eu', '--grace', '5s'], {}, folder);
  expect(joined).toMatchObject({ code: 0, out: expect.stringContaining('merganser service install') as string });
  expect(joined.out).toContain('wrote merganser.toml and merganser.secret');
  const { node: options } = readSettings({ config: join(folder, 'merganser.toml') }, {});
  expect(options).toMatchObject({ region: 'eu', cluster: 'shop', graceMs: 5000, data: join(folder, 'data') });
  const eu = await aNode({ ...options, listen: '127.0.0.1:0' });
  await vi.waitFor(() => expect(eu.store.counter('calls').value()).toBe(3));
  const again = await run([...line, '--region', 'eu'], {}, await aFolder());
  expect(again).toMatchObject({ code: 1, err: expect.stringMatching(/^BAD_INVITATION .* used/) as string });
});

it('a machine joins a cluster without a secret as well', async () => {
  const folder = await aFolder();
  const us = await aNode({ region: 'us' });
  const line = await invitation(us);
  // The invitation stays valid until the line is complete.
  expect((await run(line, {}, folder)).err).toMatch(/^BAD_ARGUMENT .* add --region NAME/);
  expect((await run([...line, '--region', 'eu'], {}, folder)).code).toBe(0);
  const { node } = readSettings({ config: join(folder, 'merganser.toml') }, {});
  expect(node).toMatchObject({ insecure: true, join: [`${urlOf(us).replace('http', 'ws')}/peer`] });
  expect(node.secretFile).toBeUndefined();
});

it('a new machine keeps its own settings and secret until the operator agrees', async () => {
  const [secret, folder] = [newSecret(), await aFolder()];
  const us = await aNode({ region: 'us', secret });
  const line = [...(await invitation(us, { MERGANSER_SECRET: secret })), '--region', 'eu'];
  await writeFile(join(folder, 'merganser.secret'), 'mine');
  const refused = await run(line, {}, folder);
  expect(refused.err).toMatch(/^BAD_ARGUMENT This replaces merganser\.secret/);
  expect(await readFile(join(folder, 'merganser.secret'), 'utf8')).toBe('mine');
  // The invitation was not used up.
  expect((await run([...line, '--yes'], {}, folder)).code).toBe(0);
  expect(await readFile(join(folder, 'merganser.secret'), 'utf8')).toBe(`${secret}\n`);
});

it('the secret is not written into a file that another user creates while the command runs', async () => {
  const [secret, folder] = [newSecret(), await aFolder()];
  const us = await aNode({ region: 'us', secret });
  const [command, , code] = (await invitation(us, { MERGANSER_SECRET: secret })) as [string, string, string];
  const file = join(folder, 'merganser.secret');
  const relay = createServer((socket) => {
    socket.on('error', () => socket.destroy());
    socket.once('data', (request) => {
      writeFileSync(file, '');
      const toNode = connect(Number(new URL(urlOf(us)).port), '127.0.0.1').on('error', () => socket.destroy());
      toNode.write(request);
      socket.pipe(toNode).pipe(socket);
    });
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  atTheEnd(() => void relay.close());
  const address = `http://127.0.0.1:${(relay.address() as AddressInfo).port}`;
  const { err } = await run([command, address, code, '--region', 'eu'], {}, folder);
  expect(await readFile(file, 'utf8')).toBe('');
  expect(err).toMatch(/^BAD_ARGUMENT cannot write .*merganser\.secret: another program has created it/);
});

it('the code can come from standard input, and leaves the list of processes before the network is used', async () => {
  const us = await aNode({ region: 'us' });
  const [command, address, code] = (await invitation(us)) as [string, string, string];
  const silentServer = createServer().listen(0, '127.0.0.1');
  await once(silentServer, 'listening');
  const elsewhere = `http://127.0.0.1:${(silentServer.address() as AddressInfo).port}`;
  const visible = spawn(process.execPath, [COMMAND, command, elsewhere, code, '--region', 'eu'], {
    cwd: await aFolder(),
  });
  await once(silentServer, 'connection');
  expect(await readFile(`/proc/${visible.pid}/cmdline`, 'utf8')).toMatch(/^merganser join\0*$/);
  visible.kill();
  silentServer.close();
  const piped = spawn(process.execPath, [COMMAND, command, address, '--region', 'eu'], { cwd: await aFolder() });
  piped.stdin.end(`${code}\n`);
  expect(await once(piped, 'exit')).toEqual([0, null]);
});

it('only administrators can invite, and an incomplete line is refused', async () => {
  const us = await aNode({ secret: newSecret() });
  expect((await run(['invite', '--at', urlOf(us)])).err).toMatch(/^NOT_AUTHENTICATED/);
  const { code, err } = await run(['join', urlOf(us), 'mgi_abc', '--region', 'eu'], {}, await aFolder());
  expect([code, err]).toEqual([1, expect.stringMatching(/^BAD_INVITATION .*copy the whole line/)]);
});

it.each([
  ['http://localhost', 80],
  ['https://localhost', 443],
])('joining %s connects to port %i, and chooses an unprivileged port', async (url, port) => {
  const dial = vi.spyOn(Socket.prototype, 'connect').mockImplementationOnce(function (this: Socket) {
    queueMicrotask(() => this.emit('connect'));
    return Object.defineProperty(this, 'localAddress', { value: '127.0.0.1' });
  });
  atTheEnd(() => dial.mockRestore());
  expect(await addressesToward(url, undefined)).toEqual({ listen: ['127.0.0.1:7401'] });
  expect(dial.mock.calls.flat(2)).toContainEqual({ host: 'localhost', port });
});
