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
import { RedisError } from '../resp/redis-error.js';
import { keyPositionsIn } from '../execution/request-keys.js';
import { PUBSUB } from './pubsub.js';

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
    run({ commands, reply }, request) {
      const hasPattern = request.count === 5 && request.word(2) === 'filterby' && request.word(3) === 'pattern';
      if (request.count > 2 && !hasPattern) throw new RedisError('ERR COMMAND LIST can only FILTERBY PATTERN');
      const glob = new Glob(hasPattern ? request.word(4) : '*');
      reply.bulks([...commands.keys()].filter((name) => glob.matches(name)));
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
        const command = commands.get(name);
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
      const positions = command.keys === undefined ? [] : keyPositionsIn(examined, command.keys);
      if (positions.length === 0) throw new RedisError('ERR The command has no key arguments');
      reply.bulks(positions.map((i) => examined.bytesAt(i)));
    },
  },
  // An empty reply is enough, because clients use COMMAND DOCS only for hints.
  docs: { arity: atLeast(2), run: ({ reply }) => reply.map(0) },
};

function describeAll(context: Context): void {
  const { commands, reply } = context;
  reply.array(commands.size);
  for (const [name, command] of commands) describeCommand(context, name, command);
}

/** The flags of a command, as Redis names them. */
function flagsOf({ effects = [], keys, isAdministrative, allowsAnonymous }: Command): string[] {
  const flags: string[] = [];
  if (effects.includes('write') || effects.includes('delete')) flags.push('write');
  if (effects.length === 1 && effects[0] === 'read') flags.push('readonly');
  if (isAdministrative === true) flags.push('admin');
  if (allowsAnonymous === true) flags.push('no_auth');
  // The positions of the keys vary if they follow an argument NUMKEYS (`countAt`) or the word STREAMS (`streamsFrom`).
  if (keys?.countAt !== undefined || keys?.streamsFrom !== undefined) flags.push('movablekeys');
  return flags;
}

/** Writes the first six fields that Redis has for a command: name, arity, flags, first key, last key and step. */
function describeCommand(context: Context, name: string, command: Command): void {
  const { reply, route } = context;
  const { arity, keys } = command;
  reply.array(route === undefined ? 6 : 10);
  reply.bulk(name);
  reply.integer(arity);
  const flags = flagsOf(command);
  if (route !== undefined && Object.hasOwn(PUBSUB, name)) flags.push('pubsub');
  reply.set(flags.length);
  for (const flag of flags) reply.status(flag);
  const hasPositions = keys !== undefined && keys.first > 0;
  reply.integer(hasPositions ? keys.first : 0);
  reply.integer(hasPositions ? keys.last : 0);
  reply.integer(hasPositions ? (keys.step ?? 1) : 0);
  if (route === undefined) return;
  // Cluster clients need the keys of subcommands too. These follow the categories, tips and key specifications.
  for (let i = 0; i < 3; i++) reply.array(0);
  const subcommands = Object.entries(command.subcommands?.() ?? {});
  reply.array(subcommands.length);
  for (const [word, subcommand] of subcommands) describeCommand(context, `${name}|${word}`, subcommand);
}
