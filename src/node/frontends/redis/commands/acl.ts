/**
 * ACL: shows the access tokens as the users of Redis, without their texts and hashes. Only `merganser token` changes
 * them.
 */
import { randomBytes } from 'node:crypto';
import { MerganserError } from '../../../../base/error.js';
import { NO_PERMISSIONS, Permissions, UNLIMITED } from '../../../access/permissions.js';
import {
  acceptsCount,
  atLeast,
  type Commands,
  type Context,
  refused,
  subcommandOf,
  withSubcommands,
} from '../execution/command.js';
import { checkPermissions } from '../execution/request-keys.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { CATEGORIES, commandsIn } from './categories.js';
import { userOf } from './clients.js';
import { checkChannels } from './pubsub.js';

const MAX_PASSWORD_BITS = 4096;
const DEFAULT_LOG_ENTRIES = 10;

interface User {
  readonly name: string;
  readonly flags: readonly string[];
  readonly permissions: Permissions;
}

export const ACL: Commands = {
  acl: withSubcommands(() => SUBCOMMANDS, 'shows the [access tokens](#credentials) as users, and changes none'),
};

const STORED = refused('the cluster stores its access tokens itself; see `merganser token list`');

const SUBCOMMANDS: Commands = {
  whoami: { arity: 2, run: ({ client, reply }) => reply.bulk(userOf(client)) },
  users: {
    arity: 2,
    isAdministrative: true,
    run: (context) => context.reply.bulks(allUsers(context).map(({ name }) => name)),
  },
  list: { arity: 2, isAdministrative: true, run: (context) => context.reply.bulks(allUsers(context).map(lineOf)) },
  getuser: { arity: 3, isAdministrative: true, run: describeUser },
  dryrun: { arity: atLeast(4), isAdministrative: true, run: dryRun },
  log: { arity: atLeast(2), isAdministrative: true, run: showLog },
  cat: {
    arity: atLeast(2),
    run(context, request) {
      if (request.count > 3) throw syntaxError();
      context.reply.bulks(request.count === 2 ? CATEGORIES : commandsIn(context, request.word(2)));
    },
  },
  genpass: {
    arity: atLeast(2),
    run({ reply }, request) {
      if (request.count > 3) throw syntaxError();
      const bits = request.count === 3 ? request.integer(2) : 256;
      if (bits < 1 || bits > MAX_PASSWORD_BITS)
        throw new RedisError(
          `ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to ${MAX_PASSWORD_BITS}`,
        );
      const digits = Math.ceil(bits / 4);
      reply.bulk(randomBytes(digits).toString('hex').slice(0, digits));
    },
  },
  setuser: refused('`merganser token create NAME --allow RULE` creates an access token, which is the password'),
  deluser: refused('`merganser token revoke NAME` ends an access token'),
  save: STORED,
  load: STORED,
};

/** Cost: reads all keys. */
function allUsers(context: Context): User[] {
  const names = context.server.service.access.tokens.list().map(({ name }) => name);
  return [...new Set(['default', ...names])].sort().flatMap((name) => userNamed(context, name) ?? []);
}

/** `default` stands for a client without a token. */
function userNamed({ server }: Context, name: string): User | undefined {
  const { isOpen, tokens } = server.service.access;
  if (name === 'default' && isOpen) return { name, flags: ['on', 'nopass'], permissions: UNLIMITED };
  const token = /^[\w.-]{1,256}$/.test(name) ? tokens.status(name) : undefined;
  if (token === undefined)
    return name === 'default' ? { name, flags: ['off'], permissions: NO_PERMISSIONS } : undefined;
  const isValid = !token.hasEnded && (token.until ?? Number.POSITIVE_INFINITY) > tokens.now();
  return { name, flags: [isValid ? 'on' : 'off'], permissions: new Permissions(`User ${name}`, token.allow) };
}

/** The nearest rules of Redis, in which deleting counts as writing. */
function rulesOf({ permissions }: User): { commands: string; keys: string; channels: string } {
  if (permissions.isAdmin) return { commands: '+@all', keys: '~*', channels: '&*' };
  const [keys, channels] = [new Set<string>(), new Set<string>()];
  for (const { effects, text, isPrefix } of permissions.keyRules) {
    // A rule of Redis cannot contain a space.
    const pattern = text.replaceAll(/[?[\]\\]/g, String.raw`\$&`).replaceAll(/\s/g, '?') + (isPrefix ? '*' : '');
    const access = (effects.has('read') ? 'R' : '') + (effects.has('write') || effects.has('delete') ? 'W' : '');
    keys.add(access === 'RW' ? `~${pattern}` : `%${access}~${pattern}`);
    if (effects.has('read') || effects.has('write')) channels.add(`&${pattern}`);
  }
  const commands = permissions.granted.length === 0 ? '-@all' : '+@all -@admin';
  return { commands, keys: [...keys].join(' '), channels: [...channels].join(' ') };
}

function lineOf(user: User): string {
  const { commands, keys, channels } = rulesOf(user);
  const parts = ['user', user.name, ...user.flags, keys, channels === '&*' ? '' : 'resetchannels', channels, commands];
  return parts.filter((part) => part !== '').join(' ');
}

/** The last field, which Redis lacks, has the exact permissions. */
function describeUser(context: Context, request: Request): void {
  const { reply } = context;
  const user = userNamed(context, request.text(2));
  if (user === undefined) return reply.null();
  reply.map(7);
  reply.bulk('flags');
  reply.set(user.flags.length);
  for (const flag of user.flags) reply.bulk(flag);
  reply.bulk('passwords');
  reply.array(0);
  reply.fields(rulesOf(user));
  reply.bulk('selectors');
  reply.array(0);
  reply.bulk('permissions');
  return reply.bulks(user.permissions.granted);
}

/** ACL DRYRUN USER COMMAND … checks the command with its keys or channels, but not what depends on options or data. */
function dryRun(context: Context, request: Request): void {
  const { commands, reply } = context;
  const user = userNamed(context, request.text(2));
  if (user === undefined) throw new RedisError(`ERR User '${request.text(2).slice(0, 128)}' not found`);
  const examined = request.subrequest(0, 3, request.count);
  const name = examined.word(0);
  const parent = commands.get(name);
  const command =
    parent?.subcommands === undefined || examined.count === 1 ? parent : subcommandOf(parent, examined.word(1));
  if (command === undefined) throw new RedisError(`ERR Command '${name.slice(0, 128)}' not found`);
  if (!acceptsCount(command, examined.count))
    throw new RedisError(`ERR wrong number of arguments for '${name}' command`);
  if (user.permissions === NO_PERMISSIONS)
    return reply.bulk(`User ${user.name} has no permissions to run the '${name}' command`);
  try {
    checkPermissions(user.permissions, command, examined);
    checkChannels(user.permissions, examined);
    return reply.ok();
  } catch (error) {
    if (!(error instanceof MerganserError) || error.code !== 'NOT_ALLOWED') throw error;
    return reply.bulk(error.message);
  }
}

/** ACL LOG [COUNT | RESET] */
function showLog({ server: { denials }, reply }: Context, request: Request): void {
  if (request.count > 3) throw syntaxError();
  if (request.word(2) === 'reset') {
    denials.entries = [];
    return reply.ok();
  }
  const shown = denials.entries.slice(0, request.count === 3 ? Math.max(0, request.clamped(2)) : DEFAULT_LOG_ENTRIES);
  reply.array(shown.length);
  for (const { count, reason, context, object, username, clientInfo, id, createdAt, updatedAt } of shown) {
    reply.map(10);
    reply.fields({ count, reason, context, object, username });
    reply.bulk('age-seconds');
    reply.double((Date.now() - updatedAt) / 1000);
    reply.fields({
      'client-info': clientInfo,
      'entry-id': id,
      'timestamp-created': createdAt,
      'timestamp-last-updated': updatedAt,
    });
  }
  return undefined;
}
