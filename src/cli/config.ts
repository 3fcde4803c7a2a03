/**
 * `merganser config`: shows the settings that `merganser start` would use with the same flags, and the source of each.
 * Invalid values are errors here as well. Secrets are masked.
 */
import { withDefaultFolder } from './settings/default-folder.js';
import {
  chosenFile,
  collectSettings,
  type Flags,
  type Setting,
  shownValue,
  warningsAbout,
} from './settings/settings.js';
import { table } from './table.js';

export function config(flags: Flags): void {
  const settings = withDefaultFolder(collectSettings(flags, process.env), chosenFile(flags, process.env));
  for (const warning of warningsAbout(settings, process.env)) process.stderr.write(`warning: ${warning}\n`);
  // Shortens `merganser.toml:3 (region)` to `merganser.toml:3`, because the output names the setting anyway.
  const placeOf = (source: string): string => source.replace(/ \(.*\)$/, '');
  if (flags.json === true) {
    const entries = settings.map((setting) => [
      setting.option.name,
      { value: shownValue(setting), source: placeOf(setting.source) },
    ]);
    process.stdout.write(`${JSON.stringify(Object.fromEntries(entries), null, 2)}\n`);
    return;
  }
  const rows = settings.map((setting) => [setting.option.name, describeValue(setting), placeOf(setting.source)]);
  process.stdout.write(table(['setting', 'value', 'source'], rows));
}

function describeValue(setting: Setting): string {
  const value = shownValue(setting);
  // The setting is unset. `withoutValue` describes how the node behaves without it.
  if (value === null) return `(${setting.option.withoutValue})`;
  const text = [value].flat().join(', ');
  const isTimeWithoutUnit = setting.option.value === '<time>' && /^\d+$/.test(text);
  return isTimeWithoutUnit ? `${text}ms` : text;
}
