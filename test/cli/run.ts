/** Runs the command line as users do. */
import { type ChildProcessWithoutNullStreams, execFile, execFileSync, spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, vi } from 'vitest';
import { atTheEnd } from '../node/nodes.js';

export const COMMAND: string = fileURLToPath(new URL('../../dist/cli/merganser.js', import.meta.url));

/** A node on a busy machine can be silent for longer than commands usually wait. */
const PATIENT = { MERGANSER_TIMEOUT: '60s' };

export interface Finished {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

/** Runs a command to its end, in the given working directory. Rejects if a signal ends it, or it cannot start. */
export function run(args: readonly string[], env: Record<string, string> = {}, cwd?: string): Promise<Finished> {
  return execute([process.execPath, COMMAND, ...args], env, cwd);
}

/** Runs a command like `run`, as the user with this ID. */
export function runAs(
  user: number,
  args: readonly string[],
  env: Record<string, string>,
  cwd: string,
): Promise<Finished> {
  const asUser = ['setpriv', `--reuid=${user}`, `--regid=${user}`, '--clear-groups'];
  return execute([...AS_ROOT, ...asUser, process.execPath, COMMAND, ...args], env, cwd);
}

/** Gives files to the user with this ID. */
export function giveTo(user: number, ...files: readonly string[]): void {
  const [program = '', ...args] = [...AS_ROOT, 'chown', '--no-dereference', `${user}:${user}`, ...files];
  execFileSync(program, args);
}

/** Makes a program run as root. Without the rights for it, that is a root of a namespace with users of its own. */
const AS_ROOT = process.getuid?.() === 0 ? [] : ['unshare', '--map-root-user', '--map-auto'];

function execute(
  [program = '', ...args]: readonly string[],
  env: Record<string, string>,
  cwd: string | undefined,
): Promise<Finished> {
  return new Promise((resolve, reject) => {
    execFile(
      program,
      args,
      { env: { ...process.env, NO_COLOR: '1', ...PATIENT, ...env }, cwd, maxBuffer: Infinity },
      (error, out, err) => {
        const code = error === null ? 0 : error.code;
        if (typeof code === 'number') resolve({ code, out, err });
        else reject(new Error(`the command has no exit status: ${error?.signal ?? code}\n${err}`, { cause: error }));
      },
    );
  });
}

export interface Server {
  readonly url: string;
  readonly child: ChildProcessWithoutNullStreams;
  readonly log: () => string;
}

/** Starts a server on a free port, with further variables in its environment. By default, it has no data folder. */
export async function aServerWith(env: Record<string, string>, ...args: readonly string[]): Promise<Server> {
  const data = args.includes('--config') ? [] : ['--data', 'none'];
  const child = spawn(process.execPath, [COMMAND, 'start', '--listen', '127.0.0.1:0', ...data, ...args], {
    env: { ...process.env, NO_COLOR: '1', ...env },
  });
  atTheEnd(() => void child.kill('SIGKILL'));
  let out = '';
  let log = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (log += text));
  await vi.waitFor(() => expect(out).toContain('one more'));
  return { url: /--at (\S+)/.exec(out)?.[1] ?? '', child, log: () => log };
}

/** Starts an import, and waits until it follows changes. Returns a function that ends it as Ctrl-C does. */
export async function following(
  args: readonly string[],
  env: Record<string, string> = {},
): Promise<() => Promise<Finished>> {
  const child = spawn(process.execPath, [COMMAND, 'import', ...args], { env: { ...process.env, ...PATIENT, ...env } });
  atTheEnd(() => void child.kill('SIGKILL'));
  let [out, err] = ['', ''];
  child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (err += text));
  const ended = new Promise<Finished>((resolve) =>
    child.on('close', (code) => resolve({ code: code ?? -1, out, err })),
  );
  await vi.waitFor(() => expect(child.exitCode !== null || out.includes('following changes')).toBe(true));
  expect(out + err).toContain('following changes');
  return () => {
    child.kill('SIGINT');
    return ended;
  };
}
