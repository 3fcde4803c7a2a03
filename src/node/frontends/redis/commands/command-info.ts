/**
 * COMMAND, with which clients learn the names, flags and key positions of all commands.
 */
import {
  acceptsCount,
  atLeast,
  type Command,
  type Commands,
  type Context,
  subcommandOf,
  withSubcommands,
} from '../execution/command.js';
import { Glob } from '../keys/glob.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { keyPositionsIn } from '../execution/request-keys.js';
import { CATEGORIES, categoriesOf, commandsIn, withSubcommandsListed } from './categories.js';

/** Without a subcommand, it describes all commands. */
export const COMMAND: Command = {
  ...withSubcommands(() => SUBCOMMANDS),
  arity: atLeast(1),
  run: (context) => describeAll(context),
};

const SUBCOMMANDS: Commands = {
  count: { arity: 2, run: ({ commands, reply }) => reply.integer(commands.size) },
  list: {
    arity: atLeast(2),
    run(context, request) {
      const { reply } = context;
      const names = withSubcommandsListed(context).map(([name]) => name);
      if (request.count === 2) return reply.bulks(names);
      const [filter, value] = [request.word(3), request.word(4)];
      if (request.count !== 5 || request.word(2) !== 'filterby') throw syntaxError();
      if (filter === 'module') return reply.array(0);
      if (filter === 'aclcat') return reply.bulks(CATEGORIES.includes(value) ? commandsIn(context, value) : []);
      if (filter !== 'pattern') throw syntaxError();
      const glob = new Glob(value);
      return reply.bulks(names.filter((name) => glob.matches(name)));
    },
  },
  info: {
    arity: atLeast(2),
    run(context, request) {
      const { commands, reply } = context;
      if (request.count === 2) return describeAll(context);
      reply.array(request.count - 2);
      for (let i = 2; i < request.count; i++) {
        const name = request.word(i);
        const [first = '', word] = name.split('|', 2);
        const command = word === undefined ? commands.get(first) : subcommandOf(commands.get(first), word);
        if (command === undefined) reply.nullArray();
        else describeCommand(context, name, command);
      }
      return undefined;
    },
  },
  getkeys: {
    arity: atLeast(3),
    run({ commands, reply }, request) {
      // The request without COMMAND GETKEYS.
      const keptLeadingArguments = 0;
      const examined = request.subrequest(keptLeadingArguments, 2, request.count);
      const parent = commands.get(examined.word(0));
      const command = subcommandOf(parent, examined.word(1)) ?? parent;
      if (command === undefined) throw new RedisError('ERR Invalid command specified');
      if (!acceptsCount(command, examined.count))
        throw new RedisError('ERR Invalid number of arguments specified for command');
      // Scripts need no keys.
      if (parent?.family === 'scripts' && command.keys !== undefined && examined.word(2) === '0') return reply.array(0);
      const positions =
        command.keys === undefined ? [] : [...keyPositionsIn(examined, command.keys), ...targetIn(examined)];
      if (positions.length === 0) throw new RedisError('ERR The command has no key arguments');
      return reply.bulks(positions.map((i) => examined.bytesAt(i)));
    },
  },
  // An empty reply is enough, because clients use COMMAND DOCS only for hints.
  docs: { arity: atLeast(2), run: ({ reply }) => reply.map(0) },
};

/** The first position of the options, in the commands that have the option STORE. */
const OPTIONS_AT: ReadonlyMap<string, number> = new Map([
  ['sort', 2],
  ['georadius', 6],
  ['georadiusbymember', 5],
]);

/** The position of the key after STORE or STOREDIST, if any. */
function targetIn(request: Request): number[] {
  let found: number[] = [];
  for (let i = OPTIONS_AT.get(request.word(0)) ?? request.count; i + 1 < request.count; i++) {
    const word = request.word(i);
    if (word === 'store' || word === 'storedist') found = [++i];
    else if (word === 'by' || word === 'get') i++;
  }
  return found;
}

function describeAll(context: Context): void {
  const { commands, reply } = context;
  reply.array(commands.size);
  for (const [name, command] of commands) describeCommand(context, name, command);
}

/** The flags of a command, as Redis names them. */
function flagsOf(name: string, { effects = [], keys, isAdministrative, allowsAnonymous }: Command): string[] {
  const flags: string[] = [];
  if (effects.includes('write') || effects.includes('delete')) flags.push('write');
  if (effects.length === 1 && effects[0] === 'read') flags.push('readonly');
  if (isAdministrative === true) flags.push('admin');
  if (allowsAnonymous === true) flags.push('no_auth');
  // The positions of the keys vary if they follow an argument NUMKEYS (`countAt`) or a word such as STREAMS or STORE.
  if (keys?.countAt !== undefined || keys?.streamsFrom !== undefined || OPTIONS_AT.has(name)) flags.push('movablekeys');
  return flags;
}

/** Writes name, arity, flags, first key, last key, step, categories, tips, key specifications and subcommands. */
function describeCommand(context: Context, name: string, command: Command): void {
  const { reply } = context;
  const { arity, keys } = command;
  reply.array(10);
  reply.bulk(name);
  reply.integer(arity);
  const flags = flagsOf(name, command);
  if (command.family === 'messages') flags.push('pubsub');
  reply.set(flags.length);
  for (const flag of flags) reply.status(flag);
  const hasPositions = keys !== undefined && keys.first > 0;
  reply.integer(hasPositions ? keys.first : 0);
  reply.integer(hasPositions ? keys.last : 0);
  reply.integer(hasPositions ? (keys.step ?? 1) : 0);
  const categories = categoriesOf(context, name, command);
  reply.set(categories.length);
  for (const category of categories) reply.status(`@${category}`);
  reply.set(0);
  reply.set(0);
  const subcommands = Object.entries(command.subcommands?.() ?? {});
  reply.array(subcommands.length);
  for (const [word, subcommand] of subcommands) describeCommand(context, `${name}|${word}`, subcommand);
}
