/**
 * The data folder of a server whose settings name none: `merganser-data/NAME`, beside the settings file or else in the
 * working directory. NAME is that of `--node`, or the default name without the name of the machine, which changes when
 * a laptop joins another network or a container is created again.
 *
 * A node with port 0 and without `--node` has a new name at each start. It could never find a folder again, so it gets
 * none.
 */
import { lstat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { MerganserError } from '../../base/error.js';
import { DEFAULT_REGION, defaultName } from '../../node/runtime/config.js';
import { isOtherUser } from './other-user.js';
import { DEFAULT_DATA_PARENT, NO_DATA_FOLDER } from './server-options.js';
import { DEFAULT_FILE } from './settings-file.js';
import { DEFAULT_SOURCE, resolveSettings, type Setting } from './settings.js';

/** Fills in the setting `data` if it is missing. Errors: BAD_CONFIG. @param file the path of the settings file */
export function withDefaultFolder(settings: readonly Setting[], file: string = DEFAULT_FILE): readonly Setting[] {
  const data = settings.find(isData) as Setting;
  const { node, region = DEFAULT_REGION, listen } = resolveSettings(settings).node;
  if (data.texts !== undefined) return settings;
  const name = node ?? (listen.port === 0 ? undefined : defaultName(region, undefined, listen));
  // The names `.` and `..` would lead to other folders.
  const folder = name && resolve(dirname(file), DEFAULT_DATA_PARENT, name.replace(/^\./, '%2E'));
  return settings.with(settings.indexOf(data), { ...data, texts: [folder ?? NO_DATA_FOLDER] });
}

/** In a shared directory, another user could plant tokens in the folder, or read the data. Errors: BAD_DATA_FOLDER. */
export async function refuseOthersFolder(
  settings: readonly Setting[],
  isOther: (uid: number) => boolean = isOtherUser,
): Promise<void> {
  const { source, texts: [folder = NO_DATA_FOLDER] = [] } = settings.find(isData) as Setting;
  if (source !== DEFAULT_SOURCE || folder === NO_DATA_FOLDER) return;
  for (const path of [dirname(folder), folder]) {
    // The start reports a path that cannot be read.
    const owner = (await lstat(path).catch(() => undefined))?.uid;
    if (owner !== undefined && isOther(owner))
      throw new MerganserError(
        'BAD_DATA_FOLDER',
        `${path} belongs to another user. Name a data folder that you trust with --data DIR, or start the node as that user`,
      );
  }
}

/** Adds the remedies to an error of a folder that the user has not chosen. */
export function explainDefaultFolder(error: unknown, settings: readonly Setting[]): unknown {
  const isOfFolder = error instanceof MerganserError && error.code === 'BAD_DATA_FOLDER';
  const { source, texts = [] } = settings.find(isData) as Setting;
  if (!isOfFolder || source !== DEFAULT_SOURCE) return error;
  const remedy = `Choose another one with --data DIR, or keep the data in memory only with --data ${NO_DATA_FOLDER}`;
  return new MerganserError(error.code, `${error.message}\n${texts[0]} is the node's default data folder. ${remedy}`);
}

function isData({ option }: Setting): boolean {
  return option.name === 'data';
}
