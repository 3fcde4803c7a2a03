import { execFile, spawn } from 'node:child_process';
import { mkdtemp, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { describe, expect, it, vi } from 'vitest';
import { watch } from '../../../src/cli/data/data.js';
import { withTerminal } from '../../../src/cli/data/process-terminal.js';
import { blocksOf } from '../../example-code.js';
import { SECRET } from '../../node/access/credentials.js';
import { aClient, aNode, atTheEnd, urlOf } from '../../node/nodes.js';
import { COMMAND, type Finished, run } from '../run.js';

it.each([
  ['an open node', {}],
  ['a node with a secret', { secret: SECRET }],
])('docs/start/command-line.md shows commands that print what it says, at %s', async (_, options) => {
  const url = new URL(urlOf(await aNode(options)));
  const merganser = `npx() { shift; "${process.execPath}" "${COMMAND}" "$@" --at ${url.host}; }\n`;
  const env = { ...process.env, ...('secret' in options && { MERGANSER_SECRET: options.secret }) };
  const outputs: string[] = [];
  for (const code of blocksOf('docs/start/command-line.md', 'sh'))
    outputs.push((await promisify(execFile)('sh', ['-c', merganser + code], { env })).stdout);
  expect(outputs).toEqual(blocksOf('docs/start/command-line.md', 'text'));
});

it('watch ends when its output is closed', async () => {
  const node = await aNode();
  node.store.increment('calls');
  const write = vi
    .spyOn(process.stdout, 'write')
    .mockImplementation(() => process.stdout.emit('error', new Error('EPIPE')));
  const watched = withTerminal(urlOf(node), new AbortController(), (terminal) =>
    watch('calls', undefined, { terminal }),
  ).finally(() => write.mockRestore());
  await expect(watched).resolves.toBeUndefined();
});

/** A node, and a function that runs commands on it. */
async function aCommandLine(): Promise<(...args: readonly string[]) => Promise<Finished>> {
  const at = urlOf(await aNode());
  return (...args) => run([...args, '--at', at]);
}

describe('the commands for data', () => {
  it('create and replace a whole document', async () => {
    const merganser = await aCommandLine();
    await merganser('set', 'calls:a/1', '{"state":"queued","at":1}', '--type', 'map');
    await merganser('set', 'calls:b', '{"state":"waiting"}', '--type', 'map');
    await merganser('set', 'calls:a/1', '{"state":"up"}');
    const { out } = await merganser('find', 'calls', 'order=state', '--limit', '1', '--json');
    expect(out).toBe('[{"id":"a/1","doc":{"state":"up"}}]\n');
    expect((await merganser('set', 'calls:b', 'state')).err).toContain('set KEY FIELD VALUE');
    expect((await merganser('keys', 'calls:*')).err).toContain('not a pattern');
  });

  it('find the one document of a unique index', async () => {
    const node = await aNode();
    node.store.collection('users', { unique: ['email'] }).set('u1', { email: 'ann' });
    const { out } = await run(['find', 'users', 'email=ann', '--unique', '--json', '--at', urlOf(node)]);
    expect(out).toBe('{"id":"u1","doc":{"email":"ann"}}\n');
  });

  it('read what the SDK wrote, and write what it reads, also under keys that a URL would change', async () => {
    const url = urlOf(await aNode());
    const db = await aClient(url);
    const key = 'a/b c?d=%2F&é';
    await db.set(key).add('');
    await db.set(key).add('x/y');
    expect((await run(['get', key, '--json', '--at', url])).out).toBe('["","x/y"]\n');
    expect((await run(['get', key, '', '--at', url])).out).toBe('true\n');
    await run(['set', key, '../z', '--at', url]);
    expect(await db.set(key).has('../z')).toBe(true);
    expect(await run(['get', '..', '--at', url])).toMatchObject({
      code: 1,
      err: expect.stringContaining('cannot be sent over HTTP') as string,
    });
  });

  it('keep numbers, texts and bytes apart', async () => {
    const url = urlOf(await aNode());
    const db = await aClient(url);
    for (const [word, value] of [
      ['-5', -5],
      ['"5"', '5'],
      ['five', 'five'],
      ['{"a": [true, null]}', { a: [true, null] }],
    ] as const) {
      expect(await run(['set', 'r', word, '--at', url])).toMatchObject({ code: 0, out: 'ok\n' });
      expect(await db.register('r').get()).toEqual(value);
    }
    expect((await run(['set', 'r', '12345678901234567890', '--at', url])).err).toMatch(/^BAD_VALUE .*rounded/);
    await db.register('r').set(Uint8Array.of(104, 105));
    expect((await run(['get', 'r', '--at', url])).out).toBe('hi');
    expect((await run(['get', 'r', '--json', '--at', url])).out).toBe('{"$bytes":"aGk"}\n');
  });

  it('name the mistake in a command, and exit with 1', async () => {
    const merganser = await aCommandLine();
    for (const [args, message] of [
      [
        ['get', 'nothing'],
        'NOT_FOUND there is no key "nothing"\nNothing has this name or address. Check its spelling.',
      ],
      [['set', 'r', '12345678901234567890'], 'send it as a text\nA value is not valid, for the reason in the message.'],
      [['watch', 'nothing'], 'there is no key "nothing"; to wait for it, name its type, as in --type counter'],
      [['find', 'calls', 'state==queued'], 'BAD_ARGUMENT "state==queued" has two equals signs'],
      [['call', 'conter', 'c', 'value'], 'BAD_ARGUMENT there is no type "conter"; did you mean counter?'],
      [['call', 'counter', 'c', 'valeu'], 'BAD_ARGUMENT a counter has no method "valeu"; did you mean value?'],
      [['call', 'map', 'm', 'set'], 'BAD_ARGUMENT a word is missing; the form is set ELEMENT VALUE'],
      [['call', 'set', 's', 'add', 'a', 'b'], 'BAD_ARGUMENT "b" is one word too many; the form is add ELEMENT'],
      [['set', 'r', 'two', 'words', 'more'], 'BAD_ARGUMENT "more" is one word too many'],
      [['set', 'c', '5', '--type', 'counter'], 'BAD_ARGUMENT a counter cannot be set; call one of increment,'],
      [
        ['call', 'log', 'l', 'append', 'x', '--with', 'cap'],
        'BAD_ARGUMENT "cap" is not a setting; it looks like cap=1000',
      ],
    ] as const)
      expect(await merganser(...args)).toMatchObject({
        code: 1,
        out: '',
        err: expect.stringContaining(message) as string,
      });
  });

  it('list more keys than one answer has', async () => {
    const node = await aNode();
    for (let i = 0; i < 2500; i++) node.store.increment(`k${i}`, 1);
    const { out } = await run(['keys', 'k', '--at', urlOf(node)]);
    expect(new Set(out.trim().split('\n')).size).toBe(2500);
    expect((await run(['keys', '--limit', '3', '--json', '--at', urlOf(node)])).out).toBe('["k0","k1","k10"]\n');
  });

  it('watch a value, also after a restart of the node', async () => {
    const node = await aNode({ node: 'eu-1' });
    node.store.register('r').set('first');
    const child = spawn(process.execPath, [COMMAND, 'watch', 'r', '--at', urlOf(node)], { stdio: 'pipe' });
    atTheEnd(() => void child.kill());
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
    expect(await lines.next()).toMatchObject({ value: 'first' });
    node.store.register('r').set('second');
    expect(await lines.next()).toMatchObject({ value: 'second' });
    await node.close();
    const again = await aNode({ node: 'eu-1', listen: new URL(urlOf(node)).host });
    again.store.register('r').set('third');
    expect(await lines.next()).toMatchObject({ value: 'third' });
  });

  it('have the permissions of the access token, or of the secret', async () => {
    const file = join(await mkdtemp(join(tmpdir(), 'merganser-')), 'secret');
    await writeFile(file, (await run(['secret'])).out);
    const node = await aNode({ secretFile: file });
    const at = ['--at', urlOf(node)];
    const secret = ['--secret-file', file];
    const created = await run(['token', 'create', 'shop', '--allow', 'read,write:cart/*', ...at, ...secret]);
    const token = { MERGANSER_TOKEN: created.out.trim() };
    expect((await run(['incr', 'cart/1', ...at], token)).code).toBe(0);
    expect((await run(['incr', 'other', ...at], token)).err).toMatch(/^NOT_ALLOWED/);
    expect((await run(['get', 'cart/1', ...at])).err).toMatch(/^NOT_AUTHENTICATED/);
    expect((await run(['get', 'cart/1', ...at, ...secret])).out).toBe('1\n');
  });
});

describe('merganser prompt', () => {
  it('continues after a line that fails, and exits with 1', async () => {
    const child = spawn(process.execPath, [COMMAND, 'prompt', '--at', urlOf(await aNode())], { stdio: 'pipe' });
    let out = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text));
    child.stdin.end(`get nothing\nset a "b c"\nset a {"b\nset a 'it''s'\nget a\nexit\nset a d\n`);
    const code = await new Promise((resolve) => void child.once('close', resolve));
    expect([code, out]).toEqual([1, 'ok\nok\nits\n']);
  });

  it('refuses input that is not UTF-8, as commands do', async () => {
    const node = await aNode();
    const merganser = `"${process.execPath}" "${COMMAND}"`;
    const script = String.raw`printf 'set a caf\351\nset b ["\\ufffd"]\n' | ${merganser} prompt --at $0
      ${merganser} set "$(printf 'caf\351')" 1 --at $0; true`;
    const { stderr } = await promisify(execFile)('sh', ['-c', script, urlOf(node)]);
    expect(stderr.match(/not in UTF-8/g)).toHaveLength(2);
    expect(node.store.keys()).toEqual(['b']);
  });

  it('completes commands, types, methods, keys and collections on a terminal', async () => {
    const node = await aNode();
    node.store.register('customer/7').set('Ann');
    node.store.sorted('scores').set('ann', 250);
    // More than a page of other keys comes before the documents.
    for (let i = 0; i < 150; i++) node.store.increment(`call/${i}`, 1);
    for (const at of [7, 8]) node.store.collection('calls').set(`c${at}`, { at });
    const line = `"${process.execPath}" "${COMMAND}" prompt --at ${urlOf(node)}`;
    const terminal = spawn('script', ['--quiet', '--command', line, '/dev/null'], {
      env: { ...process.env, TERM: 'xterm' },
    });
    atTheEnd(() => void terminal.kill());
    let shown = '';
    const shows = (text: string): Promise<void> =>
      new Promise((resolve) => {
        const check = (): void => {
          if (!shown.includes(text)) return;
          shown = shown.slice(shown.indexOf(text) + text.length);
          terminal.stdout.off('data', check);
          resolve();
        };
        terminal.stdout.on('data', check);
        check();
      });
    terminal.stdout.setEncoding('utf8').on('data', (text: string) => (shown += text));
    await shows('local> ');
    terminal.stdin.write('ge\t');
    await shows('get ');
    terminal.stdin.write('cus\t');
    await shows('tomer/7 ');
    terminal.stdin.write('\r');
    await shows('Ann');
    await shows('local> ');
    terminal.stdin.write('call so\t');
    await shows('sorted ');
    terminal.stdin.write('sc\t');
    await shows('ores ');
    terminal.stdin.write('to\t');
    await shows('top ');
    terminal.stdin.write('--json\r');
    await shows('[{"member":"ann","score":250}]');
    await shows('local> ');
    terminal.stdin.write('find ca\t');
    await shows('lls ');
    terminal.stdin.write('at=7 --json\r');
    await shows('[{"id":"c7","doc":{"at":7}}]');
    terminal.stdin.write('exit\r');
    expect(await new Promise((resolve) => void terminal.once('close', resolve))).toBe(0);
  });
});

it('`keys --json` prints one array, however many keys there are', async () => {
  const node = await aNode();
  for (let i = 0; i < 1001; i++) node.store.counter(`k${i}`).increment();
  for (const prefix of ['k', 'none'])
    expect(JSON.parse((await run(['keys', prefix, '--json', '--at', urlOf(node)])).out)).toEqual(
      node.store.keys(prefix),
    );
});

it('`call` refuses to watch a write', async () => {
  const merganser = await aCommandLine();
  expect((await merganser('call', 'counter', 'n', 'increment', '1', '--watch')).err).toContain('increment writes');
});
