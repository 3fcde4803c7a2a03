/** The ACL categories of Redis, for ACL CAT and COMMAND. They follow from the command table, and grant nothing. */
import { changesData, type Command, type Context } from '../execution/command.js';
import { RedisError } from '../resp/redis-error.js';

const OF_FAMILY: Readonly<Record<string, string>> = {
  keys: 'keyspace',
  expiry: 'keyspace',
  strings: 'string',
  bitmaps: 'bitmap',
  hashes: 'hash',
  lists: 'list',
  sets: 'set',
  'sorted sets': 'sortedset',
  streams: 'stream',
  positions: 'geo',
  'estimates (HyperLogLog)': 'hyperloglog',
  transactions: 'transaction',
  scripts: 'scripting',
  messages: 'pubsub',
  connection: 'connection',
};

const BLOCKING = /^(?:b[lrz]\w*(?:pop|move)\w*|xread(?:group)?|wait(?:aof)?)$/;
const DANGEROUS = /^(?:flushall|flushdb|info|keys|restore|sort|sort_ro|swapdb)$/;

const OF_COMMAND: Readonly<Record<string, (command: Command, name: string) => boolean>> = {
  read: (command) => command.effects !== undefined && !changesData(command),
  write: changesData,
  admin: ({ isAdministrative }) => isAdministrative === true,
  fast: ({ isQuick }) => isQuick === true,
  slow: ({ isQuick }) => isQuick !== true,
  blocking: (_, name) => BLOCKING.test(name),
  dangerous: ({ isAdministrative }, name) => isAdministrative === true || DANGEROUS.test(name),
};

export const CATEGORIES: readonly string[] = [...new Set(Object.values(OF_FAMILY)), ...Object.keys(OF_COMMAND)];

/** @param name of a command, or such as `client|list` */
export function categoriesOf({ commands }: Context, name: string, command: Command): string[] {
  const ofFamily = OF_FAMILY[commands.get(name.split('|')[0] as string)?.family ?? ''];
  const others = Object.entries(OF_COMMAND).flatMap(([category, has]) => (has(command, name) ? category : []));
  return ofFamily === undefined ? others : [...others, ofFamily];
}

/** The names of the commands and subcommands in a category. Errors: ERR. */
export function commandsIn(context: Context, category: string): string[] {
  if (!CATEGORIES.includes(category)) throw new RedisError(`ERR Unknown category '${category.slice(0, 128)}'`);
  return withSubcommandsListed(context)
    .filter(
      ([name, command]) => command.subcommands === undefined && categoriesOf(context, name, command).includes(category),
    )
    .map(([name]) => name);
}

/** All commands, each followed by its subcommands. */
export function withSubcommandsListed({ commands }: Context): (readonly [name: string, command: Command])[] {
  return [...commands].flatMap(([name, command]) => [
    [name, command] as const,
    ...Object.entries(command.subcommands?.() ?? {}).map(([word, one]) => [`${name}|${word}`, one] as const),
  ]);
}
