/**
 * Builds another release beside the present one, for tests of rolling upgrades with real processes (test/node/upgrade.test.ts)
 * and in the simulator (`--previous`).
 *
 * The name of a release is either a folder with its build, such as an unpacked package, or a revision of this repository, which is
 * built once into `.cache/previous`. Tests read it from `PREVIOUS`. The default is the present build, because nothing has been
 * released yet.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, renameSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Release } from '../src/testing/index.js';

export const PREVIOUS: string = process.env['PREVIOUS'] ?? '.';

/** Returns the folder of the release's build. */
export function buildOf(release: string): string {
  if (existsSync(join(release, 'dist'))) return resolve(release);
  const git = (...words: string[]): Buffer => execFileSync('git', words, { maxBuffer: 1 << 28 });
  const commit = git('rev-parse', '--verify', `${release}^{commit}`).toString().trim();
  const folder = resolve('.cache', 'previous', commit);
  if (existsSync(folder)) return folder;
  const unfinished = `${folder}-${process.pid}`;
  mkdirSync(unfinished, { recursive: true });
  execFileSync('tar', ['-x', '-C', unfinished], { input: git('archive', commit) });
  symlinkSync(resolve('node_modules'), join(unfinished, 'node_modules'));
  execFileSync('npm', ['run', '--silent', 'build'], { cwd: unfinished, stdio: 'inherit' });
  renameSync(unfinished, folder);
  return folder;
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
