import { execFileSync, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  chmod,
  chown,
  mkdir,
  mkdtemp,
  open,
  readdir,
  readFile,
  rename,
  rm,
  stat,
  symlink,
  writeFile,
} from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { readSettings } from '../../src/cli/settings/settings.js';
import { writePrivately } from '../../src/cli/settings/write-settings.js';
import { listenAddressFor, writeNode } from '../../src/cli/init.js';
import { ready } from '../../src/cli/ready.js';
import * as service from '../../src/cli/service.js';
import { unitText } from '../../src/cli/service-unit.js';
import { aNode } from '../node/nodes.js';
import { COMMAND, giveTo, run, runAs } from './run.js';

const ROOT = 0;
const DAEMON = 1;
const NOBODY = 65_534;

let folder: string;
let config: string;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'merganser-'));
  config = join(folder, 'merganser.toml');
});

/** Runs a command on a terminal, and types these lines. */
function type(args: string, ...lines: readonly string[]): string {
  const input = lines.map((line) => `${line}\n`).join('');
  const command = ['-qec', `${process.execPath} ${COMMAND} ${args}`, '/dev/null'];
  return execFileSync('script', command, { cwd: folder, input, encoding: 'utf8' });
}

describe('merganser init', () => {
  it.each([['init'], ['join', '127.0.0.1:1', `mgi_${'A'.repeat(43)}`, '--region', 'eu']])(
    'refuses a file for the secret that another user has created: %s',
    async (...command) => {
      await writeFile(join(folder, 'merganser.secret'), 'x'.repeat(40));
      giveTo(NOBODY, join(folder, 'merganser.secret'));
      const { err } = await run([...command, '--listen', '0.0.0.0:7400', '--yes'], {}, folder);
      expect(err).toMatch(/^BAD_CONFIG .*merganser.secret belongs to another user/);
    },
  );

  it.each([
    'init',
    'init --config ../link/merganser.toml',
    'init --config ../merganser.toml --secret-file secret',
    'join --config ../merganser.toml --secret-file secret --region eu',
  ])('lets root write nothing below a folder of another user: %s', async (line) => {
    const command = line.split(' ');
    const [foreign, own] = [join(folder, 'foreign'), join(folder, 'own')];
    await mkdir(join(foreign, 'node'), { recursive: true });
    await mkdir(own);
    await symlink('foreign/node', join(folder, 'link'));
    giveTo(DAEMON, foreign);
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const invitation = [`127.0.0.1:${(server.address() as AddressInfo).port}`, `mgi_${'A'.repeat(43)}`];
    server.on('connection', (socket) => socket.destroy());
    const args = [...command, ...(command[0] === 'join' ? invitation : []), '--listen', '0.0.0.0:7400'];
    const { err } = await runAs(ROOT, args, {}, command.includes('../link/merganser.toml') ? own : foreign);
    server.close();
    expect(err).toMatch(/^BAD_CONFIG another user can change .*foreign, and so replace/);
    expect(await readdir(foreign, { recursive: true })).toEqual(['node']);
  });

  it('creates no file through a link of another user', async () => {
    await symlink(join(folder, 'nologin'), config);
    giveTo(NOBODY, config);
    const { err } = await run(['init', '--yes'], {}, folder);
    expect(err).toMatch(/^BAD_ARGUMENT merganser\.toml is a symbolic link of another user/);
    expect(await readdir(folder)).toEqual(['merganser.toml']);
  });

  it('writes settings and a secret that only the user can read, and prints the next command', async () => {
    const { code, out } = await run(
      ['init', '--region', 'eu', '--listen', '0.0.0.0:7400', '--grace', '5s'],
      {},
      folder,
    );
    expect([code, out]).toEqual([0, expect.stringContaining('wrote merganser.toml and merganser.secret\nnext:')]);
    const { node } = readSettings({ config }, {});
    expect(node).toMatchObject({ region: 'eu', graceMs: 5000, data: join(folder, 'data') });
    expect(node.advertise).toEqual([expect.stringMatching(/^ws:\/\/.+:7400\/peer$/)]);
    expect(await readFile(node.secretFile ?? '', 'utf8')).toMatch(/^mgs_[\w-]{43}\n$/);
    const modes = await Promise.all(
      [config, join(folder, 'merganser.secret')].map(async (file) => (await stat(file)).mode),
    );
    expect(modes.map((mode) => mode & 0o777)).toEqual([0o600, 0o600]);
  });

  it('replaces a readable file by a private one of the same owner, which nobody has open', async () => {
    await writeFile(config, '# before\n', { mode: 0o644 });
    const owner = process.getuid?.() === ROOT ? NOBODY : (await stat(config)).uid;
    await chown(config, owner, -1);
    const opened = await open(config);
    await writePrivately(config, 'secret');
    const seen = await opened.readFile('utf8');
    await opened.close();
    const { mode, uid } = await stat(config);
    expect([seen, mode & 0o777, uid]).toEqual(['# before\n', 0o600, owner]);
    expect(await readdir(folder)).toEqual(['merganser.toml']);
  });

  it('lists every setting in the file, and each line is valid when it is enabled', async () => {
    await run(['init'], {}, folder);
    const text = await readFile(config, 'utf8');
    expect(text).toContain('# flush = 12\n');
    await writeFile(config, text.replaceAll(/^# ([\w-]+ = (?!\[?"<).*)$/gm, '$1'));
    expect(readSettings({ config }, {}).node).toMatchObject({ flushMs: 12, compress: true });
  });

  it('asks three questions on a terminal, and uses the defaults for empty answers', async () => {
    expect(type('init', 'eu', '10.0.0.5', '')).toContain('wrote merganser.toml');
    expect(readSettings({ config }, {}).node).toMatchObject({
      region: 'eu',
      listen: { host: '0.0.0.0', port: 7400 },
      advertise: ['ws://10.0.0.5:7400/peer'],
      data: join(folder, 'data'),
    });
    await rm(config);
    expect(type('init', '', 'none', 'none')).toContain('only this machine can reach the node');
    const { node } = readSettings({ config }, {});
    expect(node).toMatchObject({ region: 'local', listen: { host: '127.0.0.1', port: 7400 } });
    expect([node.data, node.secretFile]).toEqual([undefined, undefined]);
  });

  it('replaces a file only after a confirmation, and never a secret', async () => {
    const args = ['init', '--listen', '0.0.0.0:7400'];
    await run(args, {}, folder);
    const secret = await readFile(join(folder, 'merganser.secret'), 'utf8');
    await writeFile(config, 'region = "mine"\n');
    const refused = await run(args, {}, folder);
    expect(refused).toMatchObject({
      code: 1,
      err: expect.stringMatching(/^BAD_ARGUMENT This replaces merganser\.toml/) as string,
    });
    expect(await readFile(config, 'utf8')).toBe('region = "mine"\n');
    expect(type('init --region eu', 'y')).toContain('wrote merganser.toml');
    expect((await run([...args, '--yes'], {}, folder)).code).toBe(0);
    expect(await readFile(join(folder, 'merganser.secret'), 'utf8')).toBe(secret);
  });

  it('writes nothing if a setting is wrong', async () => {
    const { code, err } = await run(['init', '--grace', 'soon'], {}, folder);
    expect([code, err]).toEqual([1, expect.stringContaining('--grace')]);
    await expect(stat(config)).rejects.toThrow('ENOENT');
  });
});

it('paths in new settings mean the same files in another folder', async () => {
  await writeNode(config, { 'tls-cert': ['node.crt'], data: [join(folder, 'none')] });
  const { tlsCert, data } = readSettings({ config }, {}).node;
  expect([tlsCert, data]).toEqual([join(process.cwd(), 'node.crt'), join(folder, 'none')]);
});

it('a new node listens with the version of IP at which others reach it', () => {
  const addresses = ['10.0.0.2', 'fd00::2'].map((host) => listenAddressFor({ host, port: 7400 }));
  expect(addresses).toEqual(['0.0.0.0:7400', '[::]:7400']);
});

describe('merganser service', () => {
  /** A folder of programs that record and print how they are called, instead of changing the machine. */
  async function recorder(
    ...others: readonly string[]
  ): Promise<{ env: Record<string, string>; calls: () => Promise<string[]> }> {
    const log = join(folder, 'calls');
    for (const name of ['systemctl', 'journalctl', ...others]) {
      await writeFile(join(folder, name), `#!/bin/sh\necho "${name} $*" | tee -a '${log}'\n`);
      await chmod(join(folder, name), 0o755);
    }
    const env = { PATH: `${folder}:${process.env.PATH}`, SYSTEMD_UNIT_PATH: folder };
    return { env, calls: async () => (await readFile(log, 'utf8')).trim().split('\n') };
  }

  it('installs a unit that systemd accepts and rates as safe', async () => {
    const unit = join(folder, 'merganser.service');
    await run(['init', '--listen', '0.0.0.0:7400', '--stop-timeout', '60s'], {}, folder);
    const { out } = await run(['service', 'install', '--print'], {}, folder);
    // The user of the service exists only after an installation.
    await writeFile(unit, out.replace('User=merganser', 'User=nobody'));
    expect(out).toContain(`ReadWritePaths="${folder}/data"`);
    expect(out).toContain('TimeoutStopSec=90');
    expect(out).toMatch(/^StartLimitIntervalSec=0$[^]*^\[Service]$/m);
    expect(out).toMatch(/^ExecStartPost=.*"--quiet"$[^]*^ExecReload=kill -HUP \$MAINPID$/m);
    execFileSync('systemd-analyze', ['verify', unit], { stdio: 'pipe' });
    execFileSync('systemd-analyze', ['security', '--offline=yes', '--threshold=30', unit], { stdio: 'pipe' });
  });

  it('starts the node now and after each reboot, and removes nothing but the service', async () => {
    const { env, calls } = await recorder();
    await run(['init'], {}, folder);
    // Files of root would get a new user.
    giveTo(NOBODY, folder, config);
    // Whoever could change the unit could run commands as root.
    const umask = process.umask(0);
    const installing = runAs(ROOT, ['service', 'install', '--name', 'db'], env, folder);
    process.umask(umask);
    expect(await installing).toMatchObject({ code: 0, err: '' });
    expect((await stat(join(folder, 'db.service'))).mode & 0o777).toBe(0o644);
    expect(await readFile(join(folder, 'db.service'), 'utf8')).toContain(`"start" "--config" "${config}"`);
    for (const command of [['restart'], ['stop'], ['logs', '-f', '-n', '5'], ['service', 'uninstall']])
      expect(await run([...command, '--name', 'db'], env, folder)).toMatchObject({ code: 0 });
    expect(await calls()).toEqual([
      'systemctl daemon-reload',
      'systemctl daemon-reload',
      'systemctl enable --now db',
      'systemctl show --property ExecStartPost db',
      'systemctl restart db',
      'systemctl show --property ExecStartPost db',
      'systemctl stop db',
      'journalctl --unit db --lines 1 --output cat --quiet',
      'journalctl --unit db --lines 5 --output cat --follow',
      'systemctl disable --now db',
      'systemctl daemon-reload',
    ]);
    await expect(stat(join(folder, 'db.service'))).rejects.toThrow('ENOENT');
    expect((await stat(config)).isFile()).toBe(true);
  });

  it('gives the owner of merganser.toml no access to files of other users', async () => {
    const { env } = await recorder();
    const foreign = join(folder, 'foreign');
    const node = join(folder, 'node');
    await mkdir(node);
    await mkdir(foreign, { mode: 0o700 });
    await writeFile(join(foreign, 'shadow'), '', { mode: 0o600 });
    await chmod(folder, 0o755);
    for (const setting of [`secret-file = "${foreign}/shadow"`, `data = "${foreign}"`, `data = "${foreign}/data"`]) {
      await writeFile(join(node, 'merganser.toml'), setting);
      giveTo(NOBODY, node, join(node, 'merganser.toml'));
      const { err } = await runAs(ROOT, ['service', 'install'], env, node);
      expect(err).toMatch(/^SERVICE_FAILED the user nobody cannot use a file of the service: EACCES.*foreign/);
      giveTo(ROOT, node, join(node, 'merganser.toml'));
    }
    expect(await readdir(foreign)).toEqual(['shadow']);
    for (const path of [foreign, join(foreign, 'shadow')]) expect((await stat(path)).uid).toBe(process.getuid?.());
    await expect(stat(join(folder, 'merganser.service'))).rejects.toThrow('ENOENT');
  });

  it('lets the node write to its backing stores, and gives it only those that are new', async () => {
    const { env, calls } = await recorder('id', 'chown', 'runuser');
    const [existing, created] = [join(folder, 'photos'), join(folder, 'stores/calls')];
    await mkdir(existing);
    const stores = [`file://${existing}`, `file://${created}?write=through`, 's3://logs'];
    await writeFile(config, `data = "data"\nobjects = ${JSON.stringify(stores)}\ns3-port = 443\ntls-key = "node.key"`);
    expect(await runAs(ROOT, ['service', 'install'], env, folder)).toMatchObject({ code: 0, err: '' });
    const unit = await readFile(join(folder, 'merganser.service'), 'utf8');
    expect(unit).toContain(`ReadWritePaths="${folder}/data" "${existing}" "${created}"\n`);
    expect(unit).toContain('AmbientCapabilities=CAP_NET_BIND_SERVICE');
    expect(await calls()).toContain(`chown --recursive merganser: ${config} ${folder}/data ${created}`);
    expect((await stat(join(folder, 'stores'))).mode & 0o777).toBe((await stat(existing)).mode & 0o755);
    // The last line of the call that checks the access.
    expect(await calls()).toContainEqual(expect.stringContaining(`"${folder}/node.key"],"folders":["${folder}/data"`));
  });

  it('does not take the settings of another user for those of root if the file is replaced while it is read', async () => {
    const { env } = await recorder('id', 'chown', 'runuser');
    execFileSync('mkfifo', [config]);
    await writeFile(join(folder, 'of-root'), '');
    const installing = runAs(ROOT, ['service', 'install'], env, folder);
    // A pipe opens when the command opens its other end.
    const pipe = await open(config, 'w');
    giveTo(NOBODY, config);
    await rename(join(folder, 'of-root'), config);
    await pipe.writeFile('data = "foreign"');
    await pipe.close();
    expect((await installing).err).toMatch(/^BAD_CONFIG another program has replaced .*merganser\.toml/);
  });

  it('gives away no path that another user can redirect', async () => {
    const { env, calls } = await recorder('id', 'chown', 'runuser');
    const [foreign, shared] = [join(folder, 'foreign'), join(folder, 'shared')];
    for (const path of [foreign, shared]) await mkdir(path);
    await chmod(shared, 0o1777);
    await writeFile(join(foreign, 'merganser.toml'), '');
    await symlink(folder, join(foreign, 'link'));
    giveTo(DAEMON, foreign, join(foreign, 'link'));
    const refusal = /^BAD_CONFIG another user can change .*(?:foreign|shared), and so replace/;
    expect((await runAs(ROOT, ['service', 'install'], env, foreign)).err).toMatch(refusal);
    for (const setting of ['data = "foreign/link/data"', 'secret-file = "shared/secret"']) {
      await writeFile(config, setting);
      expect((await runAs(ROOT, ['service', 'install'], env, folder)).err).toMatch(refusal);
    }
    expect(await calls()).not.toContainEqual(expect.stringContaining('chown'));
  });

  it('gives away the data folder of a node, but no folder with other files', async () => {
    const { env, calls } = await recorder('id', 'chown', 'runuser');
    const data = join(folder, 'data');
    await aNode({ data });
    await writeFile(config, 'data = "data"');
    await mkdir(join(data, 'postgresql'));
    expect((await runAs(ROOT, ['service', 'install'], env, folder)).err).toMatch(/^BAD_CONFIG .* contains postgresql/);
    expect(await calls()).not.toContainEqual(expect.stringContaining('chown'));
    await rm(join(data, 'postgresql'), { recursive: true });
    expect(await runAs(ROOT, ['service', 'install'], env, folder)).toMatchObject({ code: 0, err: '' });
  });

  /** Lets commands in this process use the recorder, and the folder as their working directory. */
  async function inFolder(): Promise<void> {
    const { env } = await recorder('id', 'chown', 'runuser');
    for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
    const previous = process.cwd();
    process.chdir(folder);
    onTestFinished(() => {
      process.chdir(previous);
      vi.unstubAllEnvs();
    });
  }

  it('does not act on the service of another node', async () => {
    await inFolder();
    const file = join(folder, '100%.toml');
    for (const path of [file, config]) await writeFile(path, '');
    const unit = unitText({ file, user: 'nobody', command: [], files: [], folders: [], ports: [], stopMs: 0 });
    await writeFile(join(folder, 'merganser.service'), unit);
    for (const command of [service.install, service.uninstall, service.restart, service.stop, service.logs])
      await expect(command({})).rejects.toThrow(`the service merganser runs the node of ${file}`);
    await expect(stat(join(folder, 'calls'))).rejects.toThrow('ENOENT');
  });

  it('reports a node that has not become ready, and does not wait for one that has ended', async () => {
    await inFolder();
    await writeFile(join(folder, 'systemctl'), '#!/bin/sh\n[ $1 != show ] || echo "{ code=exited ; status=1 }"\n');
    await expect(service.restart({})).rejects.toThrow('its node did not become ready');
    vi.stubEnv('MAINPID', String(spawnSync('true').pid));
    await ready({ at: '127.0.0.1:1', quiet: true });
    expect(process.exitCode).toBe(1);
    process.exitCode = undefined;
  });

  it('refuses an owner without a name, for whom systemd would run the node as root', async () => {
    const { env } = await recorder();
    await writeFile(config, '');
    giveTo(54_321, config);
    const { err } = await runAs(ROOT, ['service', 'install', '--print'], env, folder);
    expect(err).toMatch(/^SERVICE_FAILED .* belongs to the user ID 54321, which has no name/);
  });

  it('refuses settings that would add a line to the unit', async () => {
    await writeFile(config, String.raw`data = "data\nExecStartPre=+sh evil.sh\nX="`);
    const { out, err } = await run(['service', 'install', '--print'], {}, folder);
    expect([out, err]).toEqual(['', expect.stringMatching(/^BAD_CONFIG .*data\\nExecStartPre.*choose another name/)]);
  });

  it('names the cause if there is no node or no service', async () => {
    const { env } = await recorder();
    expect((await run(['service', 'install'], env, folder)).err).toMatch(/^BAD_CONFIG there is no .*merganser init/);
    expect((await run(['service', 'uninstall'], env, folder)).err).toMatch(/^SERVICE_FAILED there is no service/);
    await writeFile(join(folder, 'journalctl'), '#!/bin/sh\n');
    expect((await run(['logs', '--follow'], env, folder)).err).toMatch(
      /^SERVICE_FAILED .*the output of merganser start/,
    );
    await writeFile(join(folder, 'systemctl'), '#!/bin/sh\necho "Access denied" >&2\nexit 1\n');
    expect((await run(['restart'], env, folder)).err).toMatch(
      /^SERVICE_FAILED systemctl restart merganser: Access denied/,
    );
  });
});

it('a service waits for the mounts of its files and data', () => {
  const unit = { file: '/srv/merganser.toml', user: 'merganser', command: [], ports: [], stopMs: 0 };
  expect(unitText({ ...unit, files: ['/keys/secret'], folders: ['/mnt/100% data'] }).split('[Service]')[0]).toContain(
    '\nRequiresMountsFor="/srv/merganser.toml" "/keys/secret" "/mnt/100%% data"\n',
  );
});

it('a service has a private /tmp, unless that would hide its own files', () => {
  const unit = { user: 'merganser', command: ['/usr/bin/merganser'], files: [], folders: [], ports: [7400], stopMs: 0 };
  expect(unitText({ ...unit, file: '/srv/merganser/merganser.toml' })).toContain('PrivateTmp=yes');
  expect(unitText({ ...unit, file: '/tmp/a.toml' })).toMatch(/TMPDIR=\/var\/tmp\n.*ReadWritePaths=-\/var\/tmp\n/s);
  expect(unitText({ ...unit, file: '/tmp/trial/merganser.toml' })).toContain('PrivateTmp=no');
  for (const paths of [{ files: ['/tmp/node.key'] }, { folders: ['/var/tmp/calls'] }])
    expect(unitText({ ...unit, file: '/srv/merganser.toml', ...paths })).toContain('PrivateTmp=no');
});
