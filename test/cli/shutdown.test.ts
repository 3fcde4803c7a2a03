/** Tests which events end a server process. */
import { type ChildProcess, type ChildProcessWithoutNullStreams, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, openSync, readSync, writeSync } from 'node:fs';
import { connect as dial } from 'node:net';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { describe, expect, it, vi } from 'vitest';
import { connect } from '../../src/client/index.js';
import { freePort } from '../processes/free-port.js';
import { aNode, atTheEnd, urlOf } from '../node/nodes.js';

const COMMAND = fileURLToPath(new URL('../../dist/cli/merganser.js', import.meta.url));

interface Server {
  readonly child: ChildProcess;
  readonly url: string;
  readonly log: () => string;
}

/** A server whose output goes through pipes. */
async function aServer(...args: readonly string[]): Promise<Server> {
  const port = await freePort(new Set());
  const child = spawn(process.execPath, [COMMAND, 'start', '--data', 'none', '--listen', `127.0.0.1:${port}`, ...args]);
  return started(child, port);
}

async function started(child: ChildProcess, port: number): Promise<Server> {
  atTheEnd(() => void child.kill('SIGKILL'));
  let log = '';
  child.stderr?.setEncoding('utf8').on('data', (text: string) => (log += text));
  const url = `http://127.0.0.1:${port}`;
  await vi.waitFor(async () => expect((await fetch(`${url}/livez`)).status).toBe(200));
  return { child, url, log: () => log };
}

async function isAlive(url: string): Promise<boolean> {
  return fetch(`${url}/livez`).then(
    ({ ok }) => ok,
    () => false,
  );
}

describe('a server', { timeout: 120_000 }, () => {
  it.each([[], ['--json-logs']])('keeps running when the readers of its output are gone: %j', async (...flags) => {
    const server = await aServer(...flags);
    server.child.stdout?.destroy();
    server.child.stderr?.destroy();
    // Each of these writes a line to the log.
    const peer = await aNode({ region: 'eu', join: [server.url] });
    await peer.close();
    expect(await isAlive(server.url)).toBe(true);
    const exited = once(server.child, 'exit');
    server.child.kill('SIGTERM');
    expect(await exited).toEqual([0, null]);
  });

  it.each([
    ['readable', []],
    ['JSON', ['--json-logs']],
  ])('serves clients while nobody reads its %s log', async (_, flags) => {
    const folder = await mkdtemp(join(tmpdir(), 'merganser-'));
    atTheEnd(() => rm(folder, { recursive: true }));
    const path = join(folder, 'log');
    execFileSync('mkfifo', [path]);
    const reader = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
    atTheEnd(() => closeSync(reader));
    const space = Buffer.alloc(4096, ' ');
    const fill = (): void => {
      for (;;) writeSync(reader, space);
    };
    expect(fill).toThrow('EAGAIN');
    const log = openSync(path, 'w');
    atTheEnd(() => closeSync(log));
    const port = await freePort(new Set());
    const start = [COMMAND, 'start', '--data', 'none', '--listen', `127.0.0.1:${port}`, ...flags];
    const server = await started(spawn(process.execPath, start, { stdio: ['ignore', log, log] }), port);
    // Writes further lines to the log.
    await (await aNode({ region: 'eu', join: [server.url] })).close();
    expect(await isAlive(server.url)).toBe(true);
    // The lines have waited for a reader.
    let text = '';
    await vi.waitFor(() => {
      text += space.toString('utf8', 0, readSync(reader, space));
      expect(text).toContain('eu');
    });
  });

  it('logs a rejected promise without a handler, and keeps running', async () => {
    const port = await freePort(new Set());
    const fault = `data:text/javascript,process.on('SIGUSR2', () => Promise.reject(new Error('no handler')))`;
    const start = [
      '--import',
      fault,
      COMMAND,
      'start',
      '--data',
      'none',
      '--listen',
      `127.0.0.1:${port}`,
      '--json-logs',
    ];
    const child = spawn(process.execPath, start);
    let log = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text: Buffer) => (log += String(text)));
    const { url } = await started(child, port);
    await vi.waitFor(() => expect(log).toContain('started with settings'));
    child.kill('SIGUSR2');
    await vi.waitFor(() => expect(log).toMatch(/INTERNAL_ERROR.*Error: no handler/));
    expect(await isAlive(url)).toBe(true);
  });

  it('ends although a call of the file system never returns', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'merganser-'));
    atTheEnd(() => rm(folder, { recursive: true }));
    execFileSync('mkfifo', [join(folder, 'silent')]);
    const port = await freePort(new Set());
    const fault = `data:text/javascript,import { open } from 'node:fs/promises'; open('silent')`;
    const start = ['--import', fault, COMMAND, 'start', '--data', 'none', '--listen', `127.0.0.1:${port}`];
    const { child } = await started(spawn(process.execPath, start, { cwd: folder }), port);
    // A second signal shortens the wait.
    await vi.waitUntil(() => !child.kill('SIGTERM'));
    expect(child.signalCode).toBe('SIGKILL');
  });

  it('serves clients while its terminal is paused', async () => {
    const port = await freePort(new Set());
    const command = `"${process.execPath}" "${COMMAND}" start --listen 127.0.0.1:${port}`;
    const terminal = spawn('script', ['--quiet', '--command', command, '/dev/null']);
    const server = await started(terminal, port);
    const PAUSE = '\u0013'; // Ctrl-S
    terminal.stdin.write(PAUSE);
    // Writes lines to the log.
    await (await aNode({ region: 'eu', join: [server.url] })).close();
    expect(await isAlive(server.url)).toBe(true);
  });

  it('keeps files for itself when more clients connect to its ports than it may open files', async () => {
    const port = await freePort(new Set());
    const redisPort = await freePort(new Set([port]));
    const start = [
      process.execPath,
      COMMAND,
      'start',
      '--data',
      'none',
      '--listen',
      `127.0.0.1:${port}`,
      '--redis-port',
      `${redisPort}`,
    ];
    const server = await started(spawn('sh', ['-c', 'ulimit -n 150; exec "$0" "$@"', ...start]), port);
    const db = await connect(server.url);
    atTheEnd(() => db.close());
    await db.counter('calls').increment();
    let refused = 0;
    const sockets = Array.from({ length: 200 }, (_, i) =>
      dial(i % 2 === 0 ? port : redisPort, '127.0.0.1')
        .on('error', () => undefined)
        .on('close', () => refused++),
    );
    await vi.waitFor(() => expect(refused).toBeGreaterThan(100));
    await db.counter('calls').increment();
    for (const socket of sockets) socket.destroy();
    const status = async (): Promise<unknown> => (await fetch(`${server.url}/status`)).json();
    const problems = [expect.stringContaining('ulimit')];
    await vi.waitFor(async () => expect(await status()).toMatchObject({ problems }));
    expect(await db.counter('calls').value()).toBe(2);
  });

  it('survives a hangup without a terminal, and takes one signal that comes twice as one', async () => {
    const peer = await aNode({ region: 'eu' });
    const server = await aServer('--join', urlOf(peer));
    server.child.kill('SIGHUP');
    await vi.waitFor(() => expect(server.log()).toContain('SIGHUP'));
    const exited = once(server.child, 'exit');
    server.child.kill('SIGINT');
    server.child.kill('SIGINT');
    expect(await exited).toEqual([0, null]);
  });

  it('takes over the address of one that is stopping', async () => {
    const peer = await aNode({ region: 'eu', node: 'eu' });
    const first = await aServer('--node', 'us', '--join', urlOf(peer), '--stop-timeout', '600000');
    await vi.waitFor(() => expect(peer.status().peers).toMatchObject([{ state: 'live' }]));
    peer.store.increment('calls');
    await vi.waitFor(async () => expect(await keysAt(first.url)).toBe(1));
    // Only `us` has the data now: it waits for `eu` to return.
    await peer.close();
    first.child.kill('SIGTERM');
    await vi.waitFor(async () => expect(await (await fetch(`${first.url}/readyz`)).text()).toMatch(/^stopping/));
    const { host } = new URL(first.url);
    const second = spawn(process.execPath, [COMMAND, 'start', '--data', 'none', '--listen', host, '--node', 'us']);
    atTheEnd(() => void second.kill('SIGKILL'));
    let log = '';
    second.stderr.setEncoding('utf8').on('data', (text: string) => (log += text));
    await vi.waitFor(() => expect(log).toContain('which is stopping'));
    const exited = once(first.child, 'exit');
    const again = await aNode({ region: 'eu', node: 'eu', join: [first.url] });
    expect(await exited).toEqual([0, null]);
    await vi.waitFor(async () => expect(await keysAt(first.url)).toBe(1));
    expect(again.store.counter('calls').value()).toBe(1);
  });

  it.each([
    ['npx', 'SIGTERM', ['merganser']],
    ['npm', 'SIGTERM', ['run', 'db', '--']],
    ['npx', 'SIGKILL', ['merganser']],
  ] as const)('ends when the %s that started it is stopped with %s', async (tool, signal, args) => {
    const port = await freePort(new Set());
    const flags = ['start', '--data', 'none', '--listen', `127.0.0.1:${port}`];
    const server = await started(inSession(tool, [...args, ...flags], await aProject(LOAD)), port);
    server.child.kill(signal);
    await vi.waitFor(async () => expect(await isAlive(server.url)).toBe(false));
  });

  it.each(['SIGTERM', 'SIGKILL'] as const)('ends if npx got %s before the program was loaded', async (signal) => {
    const project = await aProject(`process.once('SIGUSR2', () => ${LOAD});
      require('node:net').createServer().listen(0, '127.0.0.1'); // Keeps the process running.
      console.log(process.pid);`);
    const npx = inSession('npx', ['merganser', 'start', '--data', 'none', '--listen', '127.0.0.1:0'], project);
    const log = outputOf(npx.stderr);
    const pid = Number(await once(npx.stdout, 'data'));
    npx.kill(signal);
    await once(npx, 'exit');
    process.kill(pid, 'SIGUSR2');
    await vi.waitFor(() => expect(npx.stderr.readableEnded).toBe(true));
    expect(log()).toContain('the npm process that started the server has ended');
  });
});

describe('a command that npm has started', () => {
  it('ends when npx is stopped', async () => {
    const node = await aNode();
    node.store.increment('calls');
    const npx = inSession('npx', ['merganser', 'watch', 'calls', '--at', urlOf(node)], await aProject(LOAD));
    await once(npx.stdout, 'data');
    npx.kill('SIGTERM');
    await vi.waitFor(() => expect(npx.stdout.readableEnded).toBe(true));
  });

  it.each([
    ['merganser start', true],
    ['merganser start 2>&1 | cat', true],
    ['true && A=1 nohup merganser start; true', true],
    ['merganser start & wait', false],
    ['nohup merganser start 2>&1 &', false],
    ['merganser start &> /dev/fd/1', false],
    ['setsid --fork merganser start', false],
    ['sh merganser.sh; true', false],
    ['. ./merganser.sh', false],
  ])('in the script `%s` watches npm: %s', async (script, isWatching) => {
    const module = JSON.stringify(new URL('../../dist/cli/npm-process.js', import.meta.url));
    const project = await aProject(`import(${module}).then((npm) => console.log(npm.endOfNpm(process.env)?.()));`);
    await writeFile(join(project, 'merganser.sh'), 'merganser start &\nwait\n');
    // Starts the script as npm does, which itself would take a second.
    const shell = inSession('sh', ['-c', script], project, {
      PATH: `${join(project, 'node_modules', '.bin')}:${process.env.PATH}`,
      npm_lifecycle_script: script,
      npm_config_user_agent: 'npm/11',
    });
    const output = outputOf(shell.stdout);
    await once(shell, 'close');
    expect(output()).toBe(isWatching ? 'false\n' : 'undefined\n');
  });
});

/** An expression that runs the command line. */
const LOAD = `import(${JSON.stringify(pathToFileURL(COMMAND))})`;

/** Creates a project in which the command `merganser` runs this program. Returns its folder. */
async function aProject(program: string): Promise<string> {
  const project = await mkdtemp(join(tmpdir(), 'merganser-'));
  atTheEnd(() => rm(project, { recursive: true }));
  const commands = join(project, 'node_modules', '.bin');
  await mkdir(commands, { recursive: true });
  await writeFile(join(commands, 'merganser'), `#!/usr/bin/env node\n${program}\n`, { mode: 0o755 });
  await writeFile(join(project, 'package.json'), JSON.stringify({ scripts: { db: 'merganser' } }));
  return project;
}

/** Starts a program in a session of its own, as in a terminal. All its processes end with the test. */
function inSession(program: string, args: readonly string[], cwd: string, env = {}): ChildProcessWithoutNullStreams {
  const child = spawn(program, args, { cwd, env: { ...process.env, NO_COLOR: '1', ...env }, detached: true });
  atTheEnd(() => {
    try {
      process.kill(-(child.pid as number), 'SIGKILL');
    } catch {
      // All of them have ended.
    }
  });
  return child;
}

/** Returns a function that returns the text of a stream so far. */
function outputOf(stream: Readable): () => string {
  let output = '';
  stream.setEncoding('utf8').on('data', (text: string) => (output += text));
  return () => output;
}

async function keysAt(url: string): Promise<number> {
  return ((await (await fetch(`${url}/status`)).json()) as { keys: number }).keys;
}
