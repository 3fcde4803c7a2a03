/** The options and the report that `merganser restore` and `merganser import` share. */
import { type Command, Option } from 'commander';
import { printable } from '../base/printable.js';
import type { CopyOptions } from '../node/storage/copy-options.js';
import type { CopyReport } from '../node/storage/copy-report.js';

const REFUSALS = [
  'a bounded counter needs --bounded, the same bounds, and the rights for its value',
  'a custom type needs a format that reads and writes; otherwise copy its keys yourself',
];

export function addCopyOptions(command: Command): Command {
  return command
    .addOption(new Option('--add', 'add amounts and merge members into the keys that exist').conflicts('replace'))
    .option('--prefix <text>', 'only keys that begin with this text')
    .option('--to <prefix>', 'write the keys with this beginning in place of --prefix')
    .option('--bounded', 'also copy and change bounded counters, which creates their rights anew');
}

/** The parameters of the request. */
export function copyQuery({ add, replace, bounded, dryRun, prefix, to }: CopyOptions): string[] {
  const switches = Object.entries({ add, replace, bounded, 'dry-run': dryRun }).filter(([, isOn]) => isOn === true);
  const texts = Object.entries({ prefix, to }).filter(([, text]) => text !== undefined);
  return [
    ...switches.map(([name]) => name),
    ...texts.map(([name, text]) => `${name}=${encodeURIComponent(text as string)}`),
  ];
}

/** Returns the lines that describe a report. Sets the exit code 1 if keys were skipped. */
export function concludeCopy(report: CopyReport, { add = false, dryRun = false }: CopyOptions): string[] {
  const { added = 0, replaced = 0, differing = 0, refused = 0, bounded = 0, addedKeys = [] } = report;
  const list = (count: number, title: string, keys: readonly string[] = []): string[] => {
    const names = [...keys.map(printable), ...(count > keys.length ? ['…'] : [])];
    if (count === 0) return [];
    return dryRun ? [`would ${title}:`, ...names.map((name) => `  ${name}`)] : [`${title}: ${names.join(', ')}`];
  };
  const rights = `${bounded} bounded counters, whose rights are new; debits that the copy lacks can be made again`;
  const remedy = add
    ? '--add cannot tell what they lack, or their content does not fit; --replace replaces them'
    : '--add adds to them, and --replace replaces them';
  if (differing + refused > 0) process.exitCode = 1;
  return [
    ...(dryRun ? list(addedKeys.length, 'add', addedKeys) : []),
    ...(!dryRun && added > 0 ? [`added to ${added} keys that exist`] : []),
    ...list(replaced, `replace ${replaced} keys`, report.replacedKeys),
    ...list(bounded, `${dryRun ? 'write' : 'wrote'} ${rights}`, report.boundedKeys),
    ...list(refused, `${dryRun ? '' : 'could '}not write ${refused} keys`, report.refusedKeys),
    ...(refused > 0 ? REFUSALS : []),
    ...list(
      differing,
      `${dryRun ? 'skip' : 'skipped'} ${differing} keys that exist with other content`,
      report.differingKeys,
    ),
    ...(differing > 0 ? [remedy] : []),
  ];
}
