/**
 * The command line. Each command's module is loaded when the command is called. An error is printed in one line with
 * its code, followed by its remedy.
 *
 * The commands are declared in the order of `--help`. shared-options.ts adds the options that many of them have.
 */
import { Command, Option } from 'commander';
import { DEFAULT_PORT } from '../base/address.js';
import { MerganserError } from '../base/error.js';
import type { BackupFlags, RestoreFlags } from './backup.js';
import { addDataCommands, collect } from './data/commands.js';
import type { PromptFlags } from './data/prompt.js';
import { checkUtf8 } from './data/words.js';
import { errorText } from './error-text.js';
import type { DemoFlags } from './demo/command.js';
import { inGroups, withTimeUnit } from './help.js';
import type { CaFlags } from './ca.js';
import type { InviteFlags } from './invite.js';
import type { MembersFlags } from './members.js';
import type { PartitionsAction, PartitionsFlags } from './partitions.js';
import type { PlanFlags } from './plan/command.js';
import { SERVER_OPTIONS } from './settings/server-options.js';
import { RELEASE } from '../node/runtime/package-folder.js';
import type { Flags } from './settings/settings.js';
import type { ReadyFlags } from './ready.js';
import type { ServiceFlags } from './service.js';
import { addSharedOptions } from './shared-options.js';
import type { SlowlogFlags } from './slowlog.js';
import type { StatusFlags } from './status.js';
import type { TokenFlags } from './token.js';
import type { UpgradeFlags } from './upgrade.js';
import type { UploadsFlags } from './uploads.js';
import { addCopyOptions } from './copy-flags.js';
import type { CompactFlags } from './compact.js';
import type { VerifyFlags } from './verify.js';
import type { RightsFlags } from './rights.js';
import { addTransferCommands } from './transfer-commands.js';
import { oneOf } from './settings/option-values.js';
import type { FailoverFlags } from './failover.js';
import { raiseDialTimeout } from './dial-defaults.js';

/** Exit status if a node cannot be reached. */
const UNREACHABLE_STATUS = 2;
/** The default of `--data` for commands that write merganser.toml. */
const DATA_DEFAULT = "data; 'none' keeps the data in memory only";
/** The option `--yes` of commands that ask for a confirmation. */
const YES = ['--yes', 'skip the confirmation'] as const;

/** The option that selects the node which a command contacts. */
function atOption(whichNode: string, note = ''): [flags: string, description: string] {
  return ['--at <url>', `${whichNode} (default: that of merganser.toml, or http://127.0.0.1:${DEFAULT_PORT})${note}`];
}

/**
 * Adds the flags of `merganser start`.
 * @param defaults the defaults that differ from those of `merganser start`, by the names of the flags
 * @param omitted flags that the command sets itself
 */
function withServerOptions(
  command: Command,
  defaults: Readonly<Record<string, string>> = {},
  omitted: readonly string[] = [],
): Command {
  for (const { name, value, isRepeatable, isSecret, help, defaultText, withoutValue, heading } of inGroups(
    SERVER_OPTIONS,
  )) {
    if (isSecret === true || omitted.includes(name)) continue;
    const isSwitch = value === undefined;
    const shown = defaults[name] ?? defaultText ?? withoutValue ?? '';
    const isMilliseconds = value === '<time>' && /^\d+$/.test(shown);
    const defaultNote = isSwitch ? '' : ` (default: ${isMilliseconds ? withTimeUnit(Number(shown)) : shown})`;
    const repeatNote = isRepeatable === true ? '; repeatable' : '';
    const option = new Option(isSwitch ? `--${name}` : `--${name} ${value}`, `${help}${defaultNote}${repeatNote}`);
    // Makes commander report `--no-compress` as `noCompress: true`, not as `compress: false`.
    option.negate = false;
    option.helpGroup(heading);
    command.addOption(isRepeatable === true ? option.argParser(collect) : option);
  }
  return command
    .option('--config <file>', 'file with settings (default: merganser.toml, if it is in the working directory)')
    .addHelpText(
      'after',
      '\nmerganser.toml and environment variables set the same options: listen = "…" or MERGANSER_LISTEN for --listen.\nFlags take precedence over variables, and these over the file.',
    );
}

const program = new Command('merganser')
  .description('An active-active in-memory database: every region holds all data and accepts reads and writes.')
  .version(RELEASE);

program.commandsGroup('Run a node:');

withServerOptions(program.command('start').description('start a node')).action(async (flags: Flags) =>
  (await import('./start.js')).start(flags),
);

const SERVICE = ['--service', 'also start the node, now and after each reboot, as service install does'] as const;

withServerOptions(
  program
    .command('init')
    .description('prepare a node in this folder: write its settings, and a secret if other machines can reach it')
    .option(...SERVICE)
    .option(...YES),
  { data: DATA_DEFAULT, 'secret-file': 'merganser.secret, if other machines can reach the node' },
).action(async (flags: Flags) => (await import('./init.js')).init(flags));

withServerOptions(
  program
    .command('join')
    .description('prepare a node in this folder that joins a cluster; merganser invite prints the whole line')
    .argument('<address>', 'a node of the cluster')
    .argument(
      '[invitation]',
      'the code, which works once. Without it, the command asks for it or reads standard input: other users of this machine can see arguments',
    )
    .option(...SERVICE)
    .option(...YES),
  {
    region: 'the command asks',
    listen: `0.0.0.0:${DEFAULT_PORT}`,
    data: DATA_DEFAULT,
    'secret-file': 'merganser.secret',
  },
  // The invitation contains these settings.
  ['cluster', 'join', 'partitions'],
).action(async (address: string, code: string | undefined, flags: Flags) =>
  (await import('./invite.js')).join(address, code, flags),
);

withServerOptions(program.command('config').description('show each setting of a node, and where it is set'))
  .option('--json', 'print JSON')
  .action(async (flags: Flags) => (await import('./config.js')).config(flags));

program
  .command('plan')
  .description('estimate the nodes, memory and traffic for your data; exit status 1 if it exceeds a limit')
  .requiredOption('--keys <n>', 'number of keys, like 500m')
  .option('--regions <n>', 'number of regions (default: 1)')
  .option('--copies <n>', 'copies of each key in each region (default: 2)')
  .option('--type <type>', 'register, counter, log, window or document (default: register)')
  .option('--key-size <size>', 'average size of a key (default: 18b; 42b for documents)')
  .option(
    '--value-size <size>',
    'average size of the value of a register or log entry, or of all values of a document (default: 100b)',
  )
  .option('--entries <n>', 'entries of a log (default: 100)')
  .option('--buckets <n>', 'buckets that a window holds, up to twice its keep (default: 3000)')
  .option('--fields <n>', 'fields of a document (default: 10)')
  .option('--updated', 'documents are changed after their first write')
  .option('--ids <n>', 'writes with an id per hour (default: 0)')
  .option('--totals <n>', 'live totals or tables over all keys, as on a board (default: 0)')
  .option('--writes <n>', 'writes per second in all regions together (default: 10k, fewer for logs and documents)')
  .option('--node-memory <size>', 'the --max-memory of a node (default: 16gb)')
  .option('--json', 'print JSON')
  .action(async (flags: PlanFlags) => (await import('./plan/command.js')).plan(flags));

const service = program.command('service').description('run the node of this folder as a service of systemd');
const NAME = ['--name <name>', 'the name of the service (default: merganser)'] as const;
service
  .command('install')
  .description('start the node now and after each reboot')
  .option(...NAME)
  .option('--config <file>', 'the settings of the node (default: merganser.toml)')
  .option('--print', 'print the unit, and change nothing')
  .action(async (flags: ServiceFlags) => (await import('./service.js')).install(flags));
service
  .command('uninstall')
  .description('stop the node and remove the service; settings and data remain')
  .option(...NAME)
  .action(async (flags: ServiceFlags) => (await import('./service.js')).uninstall(flags));
program
  .command('stop')
  .description('stop the service, once another node has all data or --stop-timeout has passed')
  .option(...NAME)
  .action(async (flags: ServiceFlags) => (await import('./service.js')).stop(flags));
program
  .command('restart')
  .description('restart the service, or start it after a stop; waits up to six hours until the node serves')
  .option(...NAME)
  .action(async (flags: ServiceFlags) => (await import('./service.js')).restart(flags));
program
  .command('logs')
  .description('show the log of the service')
  .option(...NAME)
  .option('-f, --follow', 'continue with new lines')
  .option('-n, --lines <n>', 'number of lines (default: 100)')
  .action(async (flags: ServiceFlags) => (await import('./service.js')).logs(flags));

program
  .command('ready')
  .description('wait until a node serves; exit status 1 if it does not in time')
  .option(...atOption('the node'))
  .option('--timeout <time>', 'how long to wait, like 30s; 0 checks once (default: without limit)')
  .option('--quiet', 'do not print why the node is not ready')
  .action(async (flags: ReadyFlags) => (await import('./ready.js')).ready(flags));

program.commandsGroup('Read and write data:');

for (const command of addDataCommands(program, async (parsed) =>
  (await import('./data/process-terminal.js')).performAlone(parsed),
))
  command.option(...atOption('any node of the cluster'));

program
  .command('prompt')
  .description('read commands like these from a prompt with completion, or from standard input')
  .option(...atOption('any node of the cluster'))
  .action(async (flags: PromptFlags) => (await import('./data/prompt.js')).prompt(flags));

program.commandsGroup('Show the state of a cluster:');

program
  .command('status')
  .description('show the state of a node and its peers; with several nodes, also whether their data is equal')
  .option(...atOption('the node', '; repeatable'), collect)
  .option('--digest', 'compute a digest of all data on each node; equal digests mean equal data')
  .option('--json', 'print JSON')
  .action(async (flags: StatusFlags) => (await import('./status.js')).status(flags));

program
  .command('members')
  .description('list the members of the cluster')
  .option(...atOption('the node'))
  .option('--json', 'print JSON')
  .action(async (flags: MembersFlags) => (await import('./members.js')).members(flags));

program
  .command('partitions')
  .description('show where the partitions are; pause or resume their moves; reset lost ones')
  .argument('[action]', 'pause, resume or reset', (text) => oneOf(text, ['pause', 'resume', 'reset']))
  .option('--key <key>', 'show only the partition of this key, and its nodes')
  .option(...atOption('any node of the region'))
  .option(...YES)
  .option('--json', 'print JSON')
  .action(async (action: PartitionsAction | undefined, flags: PartitionsFlags) =>
    (await import('./partitions.js')).partitions(action, flags),
  );

program
  .command('verify')
  .description(
    'compare the data of a node and its peers now; exit status 1 if anything differs, 2 if a peer was not compared',
  )
  .option(...atOption('a node that compares with its peers', '; repeatable'), collect)
  .option('--repair', 'repair differences, also where the correct value is uncertain')
  .option(...YES)
  .option('--json', 'print JSON')
  .action(async (flags: VerifyFlags) => (await import('./verify.js')).verify(flags));

program
  .command('slowlog')
  .description('list the last commands of clients that took longer than --slow-ms of the node')
  .option(...atOption('the node'))
  .option('--json', 'print JSON')
  .action(async (flags: SlowlogFlags) => (await import('./slowlog.js')).slowlog(flags));

program.commandsGroup('Change the members of a cluster:');

program
  .command('invite')
  .description('print the line that joins a new machine to this cluster')
  .option('--expires <time>', 'how long the line works (default: 1h)')
  .option(...atOption('the node that it joins first'))
  .action(async (flags: InviteFlags) => (await import('./invite.js')).invite(flags));

program
  .command('upgrade-check')
  .description('check whether a node can be restarted with this release; exit status 1 if not')
  .option(...atOption('the node'))
  .option('--partitions <count>', 'also check whether all nodes can be split into so many partitions')
  .option('--to <release>', 'check a downgrade to this release, such as 0.6')
  .option('--json', 'print JSON')
  .action(async (flags: UpgradeFlags) => (await import('./upgrade.js')).upgradeCheck(flags));

program
  .command('drain')
  .description('move the clients and data of a node to others, so that it can be restarted without haste')
  .option(...atOption('the node'))
  .action(async (flags: UpgradeFlags) => (await import('./upgrade.js')).drain(flags));

program
  .command('failover')
  .description('let a node decide conditions although their voters are down, or move the global port with --to')
  .option('--to <region>', 'the new primary region, which serves the global port for Redis clients')
  .option(...atOption('the new decider, or with --to any node'))
  .option(...YES)
  .action(async (flags: FailoverFlags) => (await import('./failover.js')).failover(flags));

program
  .command('leave')
  .description('remove this node from its cluster for good: it hands over its data and ends')
  .option(...atOption('the node that leaves'))
  .option(...YES)
  .option('--force', 'even if no other member has received all data in time')
  .action(async (flags: MembersFlags) => (await import('./members.js')).leave(flags));

program
  .command('evict')
  .description('remove a node that will not return; if it still runs, it rejoins with its data')
  .argument('<node>', 'the name of the node to remove')
  .option(...atOption('the node that removes it'))
  .option(...YES)
  .option('--force', 'even if the node still responds, or has the only copy of a partition')
  .action(async (node: string, flags: MembersFlags) => (await import('./members.js')).evict(node, flags));

program
  .command('reset')
  .description('restart a node without its data, which it fetches anew; keeps the old files aside')
  .option(...atOption('the node'))
  .option(...YES)
  .action(async (flags: MembersFlags) => (await import('./reset.js')).reset(flags));

program
  .command('bootstrap')
  .description('confirm, once, that a cluster is new; bounded counters can then be used')
  .option(...atOption('any node of the cluster'))
  .option(...YES)
  .action(async (flags: MembersFlags) => (await import('./members.js')).bootstrap(flags));

program
  .command('rights')
  .description('list or recover the rights of bounded counters that crashes or evictions have frozen')
  .option(...atOption('the node that has crashed'))
  .option('--prefix <text>', 'only keys that begin with this text')
  .option('--recover', 'make the rights usable again')
  .option(...YES)
  .option('--json', 'print JSON')
  .action(async (flags: RightsFlags) => (await import('./rights.js')).rights(flags));

program.commandsGroup('Copy data:');

program
  .command('backup')
  .description('write all data of one moment to a file while the node serves')
  .argument('<file>', 'the new file, or - for standard output')
  .option(...atOption('any node of the cluster'))
  .option('--force', 'replace an existing file')
  .option('--json', 'print JSON')
  .action(async (file: string, flags: BackupFlags) => (await import('./backup.js')).backup(file, flags));

addCopyOptions(program.command('restore'))
  .description('merge a backup into the data of a cluster; --undelete brings back deleted keys')
  .argument('<file>', 'a file that merganser backup has written, or - for standard input')
  .option(...atOption('any node of the cluster'))
  .option('--undelete', 'also write the keys anew that were deleted after the backup')
  .option('--replace', 'replace the keys that exist')
  .option('--dry-run', 'list what would be added, replaced and skipped, and change nothing')
  .option('--unsigned', 'accept a file without a signature of this cluster; its author can change all data and tokens')
  .option('--json', 'print JSON')
  .action(async (file: string, flags: RestoreFlags) => (await import('./backup.js')).restore(file, flags));

program
  .command('compact')
  .description('remove deleted data from the data folders of all members now')
  .option(...atOption('any node of the cluster'))
  .option('--json', 'print JSON')
  .action(async (flags: CompactFlags) => (await import('./compact.js')).compact(flags));

for (const command of addTransferCommands(program)) command.option(...atOption('any node of the cluster'));

program
  .command('failed-uploads')
  .description('list the changes that a node cannot write to a backing store')
  .option(...atOption('the node'))
  .option('--json', 'print JSON')
  .action(async (flags: UploadsFlags) => (await import('./uploads.js')).listFailed(flags));

program
  .command('discard-upload')
  .description('give up a write or deletion of an object that its backing store refuses')
  .argument('<bucket>', 'the bucket of the object')
  .argument('<key>', 'its key')
  .option(...atOption('the node that lists the failure'))
  .option(...YES)
  .action(async (bucket: string, key: string, flags: UploadsFlags) =>
    (await import('./uploads.js')).discard(bucket, key, flags),
  );

program.commandsGroup('Control access:');

program
  .command('secret')
  .description('print a new random secret for a cluster')
  .action(async () => {
    const { newSecret } = await import('../node/access/secret.js');
    process.stdout.write(`${newSecret()}\n`);
  });

program
  .command('ca')
  .description('print the certificate of the authority that issues the certificates of the nodes')
  .option('--browser', 'limit it to the names of the present members, so that browsers can install it')
  .option(
    '--permit <range>',
    'with --browser, also permit this subnet or domain, like 10.0.0.0/24; repeatable',
    collect,
  )
  .option(...atOption('with --browser, any node of the cluster'))
  .action(async (flags: CaFlags) => (await import('./ca.js')).ca(flags));

const token = program.command('token').description('create, list, replace and revoke the access tokens of clients');
token
  .command('create')
  .description('create an access token and print it')
  .argument('<name>', 'a name for operators, which also appears in errors')
  .option('--allow <permission>', "what it permits, like 'read,write:cart/*', monitor or admin; repeatable", collect)
  .option('--expires <time>', 'when it expires, like 90d (default: never)')
  .option(...atOption('any node of the cluster'))
  .action(async (name: string, flags: TokenFlags) => (await import('./token.js')).create(name, flags));
token
  .command('list')
  .description('list the access tokens, which are shown by name only')
  .option(...atOption('any node of the cluster'))
  .option('--json', 'print JSON')
  .action(async (flags: TokenFlags) => (await import('./token.js')).list(flags));
token
  .command('check')
  .description('show what a JWT grants, and why a rule does not apply')
  .argument('[jwt]', 'the token (default: standard input)')
  .option(...atOption('any node of the cluster'))
  .option('--json', 'print JSON')
  .action(async (jwt: string | undefined, flags: TokenFlags) => (await import('./token.js')).check(jwt, flags));
token
  .command('rotate')
  .description('print a new text for an access token; the previous one stays valid for a while')
  .argument('<name>')
  .option('--overlap <time>', 'how long both are valid (default: 24h)')
  .option('--expires <time>', 'when the new text expires, like 90d (default: after as long as the previous one)')
  .option(...atOption('any node of the cluster'))
  .action(async (name: string, flags: TokenFlags) => (await import('./token.js')).rotate(name, flags));
token
  .command('s3')
  .description('print the keys with which S3 clients use an access token')
  .argument('<name>')
  .option(...atOption('any node of the cluster'))
  .action(async (name: string, flags: TokenFlags) => (await import('./token.js')).s3(name, flags));
token
  .command('revoke')
  .description('end an access token at once, and the connections that use it')
  .argument('<name>')
  .option(...atOption('any node of the cluster'))
  .action(async (name: string, flags: TokenFlags) => (await import('./token.js')).revoke(name, flags));

program.commandsGroup('Other:').helpCommand('help [command]', 'show the options of a command');

program
  .command('demo')
  .description('run several regions on this machine, with live traffic and links that you can cut')
  .option('--regions <n>', 'number of regions, 2 to 5 (default: 3)')
  .option('--nodes <n>', 'nodes per region, 1 to 5; several divide its partitions (default: 1)')
  .option('--port <n>', 'port of the first region; the others use the next ones (default: 7400)')
  .option('--script', 'play a cut, writes on both sides, the heal and a crash, then exit')
  .option('--apart <time>', 'duration of the cut; a bare number is seconds (default: 8s)')
  .option('--speed <x>', 'simulated seconds per second (default: 60)')
  .option('--seed <n>', 'random seed of the calls (default: 1)')
  .option('--no-open', 'do not open the pages in a browser')
  .option('--no-open-message', 'do not print instructions')
  .action(async (flags: DemoFlags) => (await import('./demo/command.js')).demo(flags));

addSharedOptions(program, [...program.commands, ...token.commands, ...service.commands]);

// Ignores a closed pipe: the next command, such as `head`, may end before this one.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') process.exitCode = 1;
});

program.hook('preAction', () => checkUtf8(process.argv.slice(2).join(' ')));

raiseDialTimeout();
program.parseAsync().catch(async (error: unknown) => {
  if (!(error instanceof MerganserError)) throw error;
  process.stderr.write(errorText(error));
  const { UNREACHABLE } = await import('./request.js');
  process.exit(UNREACHABLE.has(error.code) ? UNREACHABLE_STATUS : 1);
});
