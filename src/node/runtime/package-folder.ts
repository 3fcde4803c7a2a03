/**
 * The folder of the installed package. Code must not use paths relative to its own file, because the build also
 * combines modules into files elsewhere (scripts/bundle.config.ts).
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const PACKAGE_FOLDER: string = findPackageFolder(folderOf(import.meta.url));

/**
 * The version of Merganser that this process runs. It is read once at startup, because an upgrade may replace
 * package.json while the process runs. It is `unknown` if an application has bundled the code without that file.
 */
export const RELEASE: string = releaseIn(PACKAGE_FOLDER);

function releaseIn(folder: string): string {
  const file = join(folder, 'package.json');
  if (!existsSync(file)) return 'unknown';
  const { name, version } = JSON.parse(readFileSync(file, 'utf8')) as Readonly<Record<string, string>>;
  return name === 'merganser' && version !== undefined ? version : 'unknown';
}

/**
 * The folder of this module, or the folder of the executable if the module has no file URL.
 * @param url `import.meta.url`, which is undefined in a CommonJS bundle
 */
function folderOf(url: string | undefined): string {
  return url?.startsWith('file:') === true ? dirname(fileURLToPath(url)) : dirname(process.execPath);
}

/** The nearest folder with a package.json, from `folder` upwards; the root folder if there is none. */
function findPackageFolder(folder: string): string {
  const above = dirname(folder);
  return above === folder || existsSync(join(folder, 'package.json')) ? folder : findPackageFolder(above);
}
