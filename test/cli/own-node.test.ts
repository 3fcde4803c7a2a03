import { once } from 'node:events';
import { appendFile, chmod, mkdtemp, rename, symlink, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { giveTo, run, runAs } from './run.js';

it('commands use the address and the secret of the node in their folder', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'merganser-'));
  const secretFile = join(folder, 'secret');
  await writeFile(secretFile, (await run(['secret'])).out);
  const node = await aNode({ listen: '0.0.0.0:0', secretFile });
  const lines = [`listen = "0.0.0.0:${new URL(urlOf(node)).port}"`, 'secret-file = "secret"'];
  await writeFile(join(folder, 'merganser.toml'), lines.join('\n'));
  expect(await run(['ready', '--timeout', '0'], {}, folder)).toEqual({ code: 0, out: '', err: '' });
  expect((await run(['status'], {}, folder)).out).toContain(node.name);
  expect((await run(['members'], {}, folder)).out).toContain(node.name);
  expect((await run(['ca'], {}, folder)).out).toContain('BEGIN CERTIFICATE');
  expect((await run(['status'], { MERGANSER_TOKEN: 'wrong' }, folder)).err).toMatch(/^NOT_AUTHENTICATED/);
  const other = await aNode();
  expect((await run(['ready', '--at', urlOf(other)], {}, folder)).code).toBe(0);
  await other.close();
  const quietly = ['ready', '--at', urlOf(other), '--timeout', '1ms', '--quiet'];
  expect(await run(quietly, {}, folder)).toEqual({ code: 1, out: '', err: '' });
});

describe('if merganser.toml belongs to another user', () => {
  const [ROOT, DAEMON, NOBODY] = [0, 1, 65_534];
  let folder: string;
  let config: string;
  /** The credentials that the server at the address in merganser.toml has received. */
  let received: (string | undefined)[];

  beforeEach(async () => {
    received = [];
    const server = createServer(({ headers }, response) => {
      received.push(headers.authorization);
      response.end('{}');
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    atTheEnd(() => void server.close());
    folder = await mkdtemp(join(tmpdir(), 'merganser-'));
    await chmod(folder, 0o755);
    config = join(folder, 'merganser.toml');
    const secret = join(folder, 'secret');
    await writeFile(secret, (await run(['secret'])).out);
    await writeFile(config, `listen = "127.0.0.1:${(server.address() as AddressInfo).port}"\nno-tls = true\n`);
    giveTo(NOBODY, config);
  });

  it('commands refuse the file unless --config names it', async () => {
    const { err } = await runAs(DAEMON, ['status'], { MERGANSER_TOKEN: 'mgt_a.b' }, folder);
    expect(err).toMatch(/^BAD_CONFIG merganser\.toml in this folder belongs to another user.*--config merganser\.toml/);
    expect(received).toEqual([]);
    await runAs(DAEMON, ['status', '--config', 'merganser.toml'], { MERGANSER_TOKEN: 'mgt_a.b' }, folder);
    await runAs(NOBODY, ['status'], { MERGANSER_TOKEN: 'mgt_c.d' }, folder);
    expect(received).toEqual(['Bearer mgt_a.b', 'Bearer mgt_c.d']);
  });

  it.each([
    ['root', ROOT],
    ['another user', DAEMON],
  ])('%s starts no node with it unless --config names it', async (_, user) => {
    const { err } = await runAs(user, ['start'], {}, folder);
    expect(err).toContain('start its service with merganser restart');
    expect(err).toMatch(/^BAD_CONFIG merganser\.toml in this folder belongs to another user/);
    const named = await runAs(user, ['start', '--config', 'merganser.toml'], {}, folder);
    expect(named.err).toMatch(/^ADDRESS_IN_USE/);
  });

  it('a link of that user to a file of root starts no node either', async () => {
    const target = join(folder, 'of-root.toml');
    await rename(config, target);
    giveTo(ROOT, target);
    await symlink(target, config);
    giveTo(NOBODY, config);
    const { err } = await runAs(ROOT, ['start'], {}, folder);
    expect(err).toMatch(/^BAD_CONFIG merganser\.toml in this folder belongs to another user/);
  });

  it('root can use it, but sends no credentials of its own to the address', async () => {
    for (const [name, value] of Object.entries({ MERGANSER_TOKEN: 'mgt_a.b', MERGANSER_SECRET_FILE: 'secret' })) {
      const { err } = await runAs(ROOT, ['status'], { [name]: value }, folder);
      expect(err).toMatch(new RegExp(`^BAD_CONFIG .* the credentials in ${name} are not sent`));
    }
    expect(received).toEqual([]);
    expect((await runAs(ROOT, ['status'], {}, folder)).err).toMatch(/^NOT_A_NODE/);
    expect(received).toEqual([undefined]);
  });

  it('root refuses it in a shared folder, where anyone can have written it to receive data', async () => {
    await chmod(folder, 0o1777);
    for (const command of [
      ['import', 'secret'],
      ['service', 'install', '--print'],
    ]) {
      const { err } = await runAs(ROOT, command, {}, folder);
      expect(err).toMatch(/^BAD_CONFIG merganser\.toml in this folder belongs to another user/);
    }
    expect(received).toEqual([]);
    expect((await runAs(ROOT, ['status', '--config', 'merganser.toml'], {}, folder)).err).toMatch(/^NOT_A_NODE/);
  });

  it('root uses the secret that the file names only if it belongs to the same user', async () => {
    giveTo(ROOT, config);
    await appendFile(config, 'secret-file = "secret"\n');
    giveTo(NOBODY, config);
    expect((await runAs(ROOT, ['status'], {}, folder)).err).toMatch(/^BAD_CONFIG .*secret and merganser\.toml belong/);
    expect(received).toEqual([]);
    giveTo(NOBODY, join(folder, 'secret'));
    expect((await runAs(ROOT, ['status'], {}, folder)).err).toMatch(/^NOT_A_NODE/);
    expect(received).toEqual([expect.stringMatching(/^Merganser /)]);
  });
});
