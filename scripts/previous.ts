/**
 * Builds another release beside the present one, for the tests in test/release and for the simulator (`--previous`).
 *
 * The name of a release is either a folder with its build, such as an unpacked package, or a revision of this repository, which is
 * built once into `.cache/previous`. Tests read it from `PREVIOUS`; the default is the latest release.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Release } from '../src/testing/simulator/release.js';

export const PREVIOUS: string = process.env['PREVIOUS'] ?? '5db26098';
/** The release before that one. Its nodes must be refused, and its data must open. */
export const REFUSED: string = '35cb3a53';

/** Returns the folder of the release's build. */
export function buildOf(release: string): string {
  if (existsSync(join(release, 'dist'))) return resolve(release);
  const commit = commitOf(release);
  const folder = resolve('.cache', 'previous', commit);
  if (existsSync(folder)) return folder;
  const unfinished = `${folder}-${process.pid}`;
  mkdirSync(unfinished, { recursive: true });
  try {
    execFileSync('tar', ['-x', '-C', unfinished], { input: git('archive', commit) });
    compile(unfinished);
    // Another process may have been faster.
    if (!existsSync(folder)) renameSync(unfinished, folder);
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
  return folder;
}

function git(...words: readonly string[]): Buffer {
  return execFileSync('git', words, { maxBuffer: 1 << 28 });
}

function commitOf(release: string): string {
  try {
    return git('rev-parse', '--verify', '--quiet', `${release}^{commit}`).toString().trim();
  } catch (cause) {
    throw new Error(`${release} is neither a build nor a revision; in a shallow clone, run git fetch --unshallow`, {
      cause,
    });
  }
}

/** Builds the server, the SDK and the simulator. The types were checked before the release. */
function compile(cwd: string): void {
  const env = {
    ...process.env,
    NODE_EXTRA_CA_CERTS: process.env['REGISTRY_CA_CERTS'] ?? process.env['NODE_EXTRA_CA_CERTS'],
  };
  const npm = (...words: string[]): void => void execFileSync('npm', words, { cwd, env, stdio: 'inherit' });
  // A release runs with its own versions of the libraries.
  npm('ci', '--ignore-scripts', '--no-audit', '--no-fund');
  npm('exec', '--no', '--', 'tsc', '-b', '--noCheck', 'src/cli', 'src/react', 'src/testing');
  npm('exec', '--no', '--', 'vite', 'build', '--config', 'scripts/bundle.config.ts');
}

/** Returns the program that a build's `merganser` command runs. */
export function commandOf(build: string): string {
  return join(build, 'dist', 'cli', 'merganser.js');
}

/** Loads the parts of a build that the simulator runs. */
export async function releaseOf(build: string): Promise<Release> {
  const { href } = pathToFileURL(join(build, 'dist', 'testing', 'simulator', 'release.js'));
  const { CURRENT } = (await import(/* @vite-ignore */ href)) as { readonly CURRENT: Release };
  // A copy, because the simulator tells releases apart by their identity, and may itself run from this build.
  return { ...CURRENT };
}
