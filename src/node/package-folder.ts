/**
 * The folder of the installed package. Code must not use paths relative to its own file, because the build also
 * combines modules into files elsewhere (scripts/bundle.config.ts).
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const PACKAGE_FOLDER: string = packageAround(folderOf(import.meta.url));

/**
 * The release that this process runs. Read at its start, because an upgrade replaces the files under a running process.
 * `unknown` if an application contains the code without the package.
 */
export const RELEASE: string = releaseIn(PACKAGE_FOLDER);

function releaseIn(folder: string): string {
  const file = join(folder, 'package.json');
  if (!existsSync(file)) return 'unknown';
  const { name, version } = JSON.parse(readFileSync(file, 'utf8')) as Readonly<Record<string, string>>;
  return name === 'merganser' && version !== undefined ? version : 'unknown';
}

/** @param url the URL of this module; undefined if a bundler has combined an application into one CommonJS file */
function folderOf(url: string | undefined): string {
  return url?.startsWith('file:') === true ? dirname(fileURLToPath(url)) : dirname(process.execPath);
}

/** The nearest folder with a package.json, from `folder` upwards; the root folder if there is none. */
function packageAround(folder: string): string {
  const above = dirname(folder);
  return above === folder || existsSync(join(folder, 'package.json')) ? folder : packageAround(above);
}
