/** Declares `merganser export` and `merganser import`, and selects the code for their kind of source or target. */
import type { Command } from 'commander';
import { MerganserError } from '../base/error.js';
import { addCopyOptions } from './copy-flags.js';
import { collect } from './data/commands.js';
import type { ExportFlags, ImportFlags } from './export.js';
import type { RecordFlags } from './records.js';
import type { RedisFlags } from './redis/copy.js';
import { oneOf } from './settings/option-values.js';
import { isRdbFile, STDIO } from './files.js';

type Flags = ExportFlags & ImportFlags & RecordFlags & RedisFlags;

const KINDS = {
  keys: { name: 'a file of keys', options: ['dryRun', 'prefix', 'to', 'add', 'bounded', 'force', 'json', 'encoding'] },
  records: {
    name: 'a file with --collection',
    options: [
      'dryRun',
      'force',
      'json',
      'collection',
      'id',
      'generateIds',
      'columns',
      'format',
      'type',
      'text',
      'decimal',
      'encoding',
      'sheet',
      'table',
      'path',
      'keepSums',
    ],
  },
  redis: { name: 'a Redis server', options: ['once', 'functions'] },
  rdb: { name: 'a dump of Redis', options: ['dryRun', 'functions'] },
  cluster: { name: 'another cluster', options: ['once'] },
};
type Kind = keyof typeof KINDS;

const ID = ['--id <field>', 'with --collection: the field with the id of a record (default: id)'] as const;
const ONCE = ['--once', 'with a server: copy all keys, but do not follow changes'] as const;
const FUNCTIONS = ['--functions', 'with Redis: also copy its functions, which replace none'] as const;

export function addTransferCommands(program: Command): Command[] {
  return [
    program
      .command('export')
      .description('write keys as JSON lines, a collection as JSON lines or CSV, or copy keys to Redis')
      .argument('[file]', 'the new file, - for standard output, or redis://HOST:PORT for a Redis server', '-')
      .option('--prefix <text>', 'only keys that begin with this text')
      .option('--collection <name>', 'write the documents of this collection as records')
      .option(...ID)
      .option('--format <format>', 'with --collection: jsonl or csv (default: csv if the file ends in .csv)', (text) =>
        oneOf(text, ['jsonl', 'csv']),
      )
      .option('--force', 'replace an existing file')
      .option('--json', 'accepted for uniformity')
      .option(...ONCE)
      .option(...FUNCTIONS)
      .action(runExport),
    addCopyOptions(program.command('import'))
      .description('load records from CSV, JSON or .xlsx, or keys from an export, from Redis or from another cluster')
      .argument('<source>', 'a file, - for standard input, redis://HOST:PORT, or http://HOST:PORT of another cluster')
      .option(
        '--collection <name>',
        'read CSV, TSV, .xlsx, a JSON array or JSON lines, also with gzip, into this collection',
      )
      .option(
        '--id <fields>',
        'with --collection: the field with the ids, or several, as in a,b (default: id or _id, else generated)',
        (text, earlier?: string) => (earlier === undefined ? text : `${earlier},${text}`),
      )
      .option('--generate-ids', 'number the records, even if they have a field id')
      .option('--columns <names>', 'the names of the columns, as in a,b, if the table has no header', (text) =>
        text.split(',').map((name) => name.trim()),
      )
      .option('--type <column=type>', 'read this column as text, number, boolean or json; repeatable', collect)
      .option('--text <column>', 'short for --type COLUMN=text', collect)
      .option('--decimal <mark>', 'point or comma, if the numbers of a table leave it open', (text) =>
        oneOf(text, ['point', 'comma']),
      )
      .option('--sheet <name>', 'the sheet of an .xlsx file (default: the one with the most rows)')
      .option('--table <name>', 'its table, by name or as a range like B3:F90 (default: the one with the most rows)')
      .option(
        '--path <path>',
        'the list of records within a JSON object, like data.calls; none: the object is one record',
      )
      .option('--keep-sums', 'import rows of totals, subtotals and units too (default: skip them)')
      .option('--encoding <name>', 'like windows-1252 (default: UTF-8, or what a byte order mark says)')
      .option('--replace', 'replace keys that exist (default: leave them; a copy from a server always replaces them)')
      .option('--dry-run', 'check the whole file, and change nothing')
      .option('--json', 'print JSON')
      .option(...ONCE)
      .option(...FUNCTIONS)
      .action(runImport),
  ];
}

async function runExport(target: string, flags: Flags): Promise<void> {
  const kind = checkOptions(kindOf(target, flags), flags);
  if (kind === 'redis') return (await import('./redis/copy.js')).copyToRedis(target, flags);
  if (kind === 'records') return (await import('./records.js')).exportRecords(target, flags);
  return (await import('./export.js')).exportKeys(target, flags);
}

async function runImport(source: string, flags: Flags): Promise<void> {
  if (/^(?:http|ws)s?:\/\//.test(source)) {
    checkOptions('cluster', flags);
    const token = process.env.MERGANSER_SOURCE_TOKEN?.trim() ?? null;
    return (await import('./cluster-copy/copy.js')).copyCluster({ address: source, token }, flags);
  }
  const mayBeRdb = source !== STDIO || !('collection' in flags);
  const kind = checkOptions(mayBeRdb && (await isRdbFile(source)) ? 'rdb' : kindOf(source, flags), flags);
  if (kind === 'rdb') return (await import('./redis/rdb-import.js')).importRdb(source, flags);
  if (kind === 'redis') return (await import('./redis/copy.js')).copyFromRedis(source, flags);
  if (kind === 'records') return (await import('./records.js')).importRecords(source, flags);
  return (await import('./export.js')).importKeys(source, flags);
}

function kindOf(location: string, flags: object): Kind {
  if (/^rediss?:\/\//.test(location)) return 'redis';
  return 'collection' in flags ? 'records' : 'keys';
}

/** Refuses an option of another kind. Ignoring it would be unsafe: a `--dry-run` would change data. */
function checkOptions(kind: Kind, flags: object): Kind {
  for (const { name, options } of Object.values(KINDS)) {
    const option = options.find((one) => one in flags && !KINDS[kind].options.includes(one));
    if (option === undefined) continue;
    const cause = `--${option.replace(/[A-Z]/, '-$&').toLowerCase()} applies to ${name}, not to ${KINDS[kind].name}`;
    throw new MerganserError('BAD_ARGUMENT', `${cause}; nothing was copied. Omit the option`);
  }
  return kind;
}
