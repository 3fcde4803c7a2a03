/**
 * The commands that read and write data, with their options. `merganser` has them as its own commands, and
 * `merganser prompt` and the console's page "Prompt" accept them as lines. actions.ts has what they do.
 */
import { type Command, Option } from 'commander';
import { TYPE_NAMES } from '../../crdt/schema.js';

const TYPE = ['--type <type>', 'the type of the key, if it does not exist yet'] as const;
const SETTLED = ['--settled', 'wait for the writes of all regions, and until their duplicates are undone'] as const;
const JSON_OUTPUT = ['--json', 'print JSON, in one line per value'] as const;

/** Adds the commands to a program, and returns them. */
export function addDataCommands(program: Command, run: (command: Command) => Promise<void>): Command[] {
  return [
    ...readingCommands(program),
    totalsCommand(program),
    ...writingCommands(program),
    callCommand(program),
    ...backingCommands(program),
  ].map((command) => command.action(() => run(command)));
}

function readingCommands(program: Command): Command[] {
  return [
    program
      .command('get')
      .description('print the value of a key, or of an element, field or member of it')
      .argument('<key>')
      .argument('[element]')
      .addOption(settingOption())
      .option(...SETTLED)
      .option(...JSON_OUTPUT),
    program
      .command('settings')
      .description('print the type of a key, its settings and its expiry')
      .argument('<key>')
      .option(...JSON_OUTPUT),
    program
      .command('find')
      .description('list the documents of a collection that fulfil all conditions')
      .argument('<collection>')
      .argument('[conditions...]', 'like state=queued or at:gte=5; order=FIELD and limit=N are options')
      .option('--limit <n>', 'the maximum number of documents')
      .option('--unique', 'print the one document with these values in a unique index')
      .option('--scan', 'read all documents if no index fits')
      .option('--count', 'print only their number')
      .option(...SETTLED)
      .option('--watch', 'print them again after every change')
      .option(...JSON_OUTPUT),
    program
      .command('keys')
      .description('list the keys in order')
      .argument('[prefix]', 'only keys that begin with this text', '')
      .option('--limit <n>', 'the maximum number of keys')
      .option(...JSON_OUTPUT),
    program
      .command('watch')
      .description('print a value, or the keys with a prefix, now and after every change')
      .argument('<key>', 'a key, or a prefix such as calls/')
      .argument('[element]')
      .option('--cursor <cursor>', 'continue the changes of a prefix after this page of --json')
      .option(...TYPE)
      .addOption(settingOption())
      .option(...JSON_OUTPUT),
  ];
}

function totalsCommand(program: Command): Command {
  return program
    .command('totals')
    .description('print the count, the sum and the largest parts of a prefix or a collection')
    .argument('<source>', 'a collection, or a prefix that ends with /, : or *')
    .argument('[conditions...]', 'for a collection, like state=answered')
    .option(
      '--by <field>',
      'group by a field, by its time as in start:day, or by a segment of keys; repeatable',
      collect,
    )
    .option('--sum <field>', 'add this field instead of counting')
    .option('--value <figure>', 'a column of a table, like longest=max:wait; repeatable', collect)
    .option('--top <n>', 'the number of the largest keys or groups; 10 by default')
    .option('--span <time>', 'count this recent time, like 15m')
    .option('--today <zone>', 'count today in this time zone')
    .option('--ago <time>', 'shift the span or the day into the past, like 7d')
    .option('--time <field>', 'the field to which --span or --today applies')
    .option('--step <time>', 'print the series of all windows in steps of this time')
    .option('--time-zone <zone>', 'the zone of days and hours; that of --today, or UTC')
    .option('--decimal <mark>', 'how to read 1,250: point or comma')
    .option('--dates <order>', 'how to read 03/04/26: dmy, mdy or ymd; serial for day numbers')
    .option('--durations <units>', 'how to read 2:23: m:ss or h:mm')
    .option('--only-currency <code>', 'skip the amounts in other currencies')
    .option(...SETTLED)
    .addOption(new Option('--csv', 'print the rows as CSV').conflicts('json'))
    .option('--watch', 'print them again after every change')
    .option(...JSON_OUTPUT);
}

function writingCommands(program: Command): Command[] {
  return [
    withWriteOptions(
      program
        .command('set')
        .description('set a value, a field or a score, add an element, or turn a flag on')
        .argument('<key>')
        .argument('[words...]', 'VALUE, or ELEMENT and VALUE; - reads the value from standard input')
        .option(...TYPE),
    ),
    withWriteOptions(
      program
        .command('incr')
        .description('add to a counter, or to a field or score')
        .argument('<key>')
        .argument('[words...]', 'N, or ELEMENT and N; 1 by default')
        .option(...TYPE),
    ),
    withWriteOptions(
      program
        .command('delete')
        .description('delete a key, an element, field or member of it, or all keys with a prefix')
        .argument('[key]')
        .argument('[element]')
        .addOption(
          new Option('--prefix <text>', 'delete all keys that begin with this text, like t/acme/').conflicts([
            'with',
            'ttl',
            'durable',
          ]),
        )
        .option('--dry-run', 'with --prefix: only count the keys')
        .option('--yes', 'with --prefix: do not ask'),
    ),
  ];
}

function callCommand(program: Command): Command {
  return withWriteOptions(
    program
      .command('call')
      .description('call any method of a type; without a key, list its methods')
      .argument('<type>', TYPE_NAMES.join(', '))
      .argument('[key]')
      .argument('[method]')
      .argument('[operands...]')
      .option(...SETTLED)
      .option('--watch', 'repeat a method that reads after every change')
      .option(...JSON_OUTPUT),
  );
}

function backingCommands(program: Command): Command[] {
  return [
    program
      .command('save')
      .description('write a document to the backing store of its collection now, or all documents')
      .argument('<collection>')
      .argument('[id]')
      .option('--to <bucket>', 'first make this bucket the backing store of the collection'),
    program
      .command('load')
      .description('read a document from the backing store of its collection and print it, or read all documents')
      .argument('<collection>')
      .argument('[id]')
      .option('--from <bucket>', 'first make this bucket the backing store of the collection')
      .option(...JSON_OUTPUT),
  ];
}

/** Adds the options that all writes have. */
function withWriteOptions(command: Command): Command {
  return command
    .addOption(settingOption())
    .option('--ttl <time>', 'when the key expires, like 30m')
    .option('--durable <copies>', 'wait for this number of other regions, for a replica in this region, or for disk');
}

function settingOption(): Option {
  return new Option('--with <setting>', 'a setting of the key, like cap=1000; repeatable').argParser(collect);
}

/** Collects the values of a repeatable option. */
export function collect(value: string, values: readonly string[] | undefined): string[] {
  return [...(values ?? []), value];
}
