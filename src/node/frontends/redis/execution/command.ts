/**
 * Defines the entry that describes one Redis command. Each family of commands is a file in `commands/` with a table of
 * these entries. Everything else follows from the tables: how a request finds its command (command-table.ts), which
 * arguments are keys, which permissions the client needs, the reply to COMMAND, and the table in docs/build/redis.md.
 *
 * Positions of arguments count from the name of the command: in `SET k v`, SET is argument 0 and the key is argument 1.
 *
 * Example of a command that writes. execution.ts has checked its arity, and the permission for its effects:
 *
 *   append: {
 *     arity: 3, keys: ONE_KEY, effects: ['write'], mergeNote: 'the last write wins',
 *     run({ strings, reply }, request) {
 *       const value = Buffer.concat([strings.bytes(request.key(1)), request.bytesAt(2)]);
 *       strings.setKeepingExpiry(request.key(1), value);
 *       reply.integer(value.length);
 *     },
 *   }
 *
 * A command runs without a pause, and the clock stands still meanwhile (store/replica/moment.ts). Checklist:
 *
 *   - Check all arguments before the first write, because nothing undoes a write after an exception. The reply is
 *     undone, so if writing it can fail, write the reply before the data.
 *   - Make several writes that need memory within `addItems` (full-memory.ts), which admits all of them or none.
 *   - Overwriting another type, or setting an expiry, needs the permission to delete. Either list 'delete' in `effects`
 *     (SETEX), or check it when it applies, with `strings.checkReplacement` and `permissions.check` (SET).
 */
import type { Effect } from '../../../../protocol/methods.js';
import type { FrontendStore } from '../../../../store/api/frontend-store.js';
import type { Client } from '../connections/client.js';
import type { ClientRoute } from '../server/cluster-ports.js';
import type { Keyspace } from '../keys/keyspace.js';
import { RedisError, SYNTAX } from '../resp/redis-error.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import type { Request } from '../resp/request.js';
import type { Server } from '../server/server.js';
import type { Strings } from '../strings/strings.js';
import type { Wait } from '../connections/waiting-clients.js';

/** Everything that a command can use. Each connection has one context. */
export interface Context {
  /** The keyspace of the running command. Only `route` changes it, together with `store` and `strings`. */
  keyspace: Keyspace;
  store: FrontendStore;
  /** Reads and writes the keys that Redis clients see as strings. */
  strings: Strings;
  /** Undefined without partitions. */
  route: Route | undefined;
  readonly reply: ReplyWriter;
  readonly client: Client;
  readonly server: Server;
  /** All commands by name, for COMMAND, scripts and transactions. */
  readonly commands: ReadonlyMap<string, Command>;
  /** Finds the command of a request among them, without creating a string. */
  readonly findCommand: (request: Request) => { readonly name: string; readonly command: Command } | undefined;
  /** Executes another request within the current command, for EXEC and scripts. That request writes its own reply. */
  call(this: void, request: Request): void;
}

/** Selects the partition for each command of a connection (partitions/redis/connection-route.ts). */
export interface Route extends ClientRoute {
  /**
   * Points the context at the keyspace of a request. Returns false while its partition is being handed over.
   * Errors: MOVED, CROSSSLOT, TRYAGAIN, CLUSTERDOWN.
   */
  enter(command: Command, request: Request): boolean;
  /**
   * Whether a node that stops or is drained executes a request, which it does only to send the client elsewhere.
   * Errors for a request with keys: MOVED, CROSSSLOT, TRYAGAIN, CLUSTERDOWN.
   */
  servesWhileStopping(command: Command, request: Request): boolean;
  /** Called when no command is running or blocked. */
  release(): void;
  close(): void;
}

/** Which arguments are keys. Example: `MSET k1 v1 k2 v2` has `{ first: 1, last: -1, step: 2 }`. */
export interface KeyPositions {
  /** The position of the first key; 0 if no key has a fixed position. */
  readonly first: number;
  /** The position of the last key. A negative one counts from the end: -1 is the last argument. */
  readonly last: number;
  /** The distance between two keys; 1 if absent. */
  readonly step?: number;
  /** The position of an argument NUMKEYS, which is followed by that many further keys. */
  readonly countAt?: number;
  /** For XREAD and XREADGROUP: the earliest position of the word STREAMS. The keys, then their IDs, follow it. */
  readonly streamsFrom?: number;
}

/** The command has one key, its first argument. */
export const ONE_KEY: KeyPositions = { first: 1, last: 1 };
/** The command is a subcommand with one key, the argument after its name. */
export const KEY_OF_SUBCOMMAND: KeyPositions = { first: 2, last: 2 };
/** The command has two keys, its first arguments. */
export const TWO_KEYS: KeyPositions = { first: 1, last: 2 };
/** All arguments are keys. */
export const ALL_KEYS: KeyPositions = { first: 1, last: -1 };

export function changesData(command: Command): boolean {
  return command.effects?.some((effect) => effect !== 'read') === true;
}

/** Whether the first argument of a command is its only key. */
export function hasOneKey({ keys }: Command): boolean {
  return keys?.last === 1 && keys.countAt === undefined;
}

/** The argument at position `countAt` is the number of keys, and the keys follow it. */
export function countedKeys(countAt: number): KeyPositions {
  return { first: 0, last: 0, countAt };
}

/** The keys follow the word STREAMS, which is at position `streamsFrom` or later. */
export function keysAfterStreams(streamsFrom: number): KeyPositions {
  return { first: 0, last: 0, streamsFrom };
}

/**
 * The position after NUMKEYS KEY …, where NUMKEYS is at position `countAt`. Errors: ERR.
 * @param missingKeysError the reply if fewer than NUMKEYS arguments follow
 */
export function endOfCountedKeys(request: Request, countAt: number, missingKeysError: string = SYNTAX): number {
  const count = request.integer(countAt, "ERR numkeys can't be non-positive value");
  if (count < 1) throw new RedisError('ERR numkeys should be greater than 0');
  const end = countAt + 1 + count;
  if (end > request.count) throw new RedisError(missingKeysError);
  return end;
}

export interface Command {
  /** Number of arguments, including the name of the command: an exact number, or `atLeast(n)`. */
  readonly arity: number;
  /** Absent if no argument is a key. */
  readonly keys?: KeyPositions;
  /**
   * What the command does with its keys. The client needs the permission for each effect on each of these keys. If the
   * command has effects but no `keys`, the client needs the permissions for all keys of the store.
   */
  readonly effects?: readonly Effect[];
  /**
   * The position of the only key that the command changes. Its other keys need only `read`. 0 if `run` itself checks
   * the permission to change a key.
   */
  readonly targetAt?: number;
  /** With partitions, such a command waits while this node takes over the role of master for any of them. */
  readonly coversAllKeys?: true;
  /** Whether the command writes each item among its arguments, as SADD does. It then runs within `addItems`. */
  readonly addsItems?: true;
  /** Whether the command usually takes about a microsecond. Few of its calls are timed. */
  readonly isQuick?: true;
  /** Must be set for a quick command that can give a blocked client its element. */
  readonly wakesClients?: true;
  /** Whether the command counts its hits and misses, which saves looking up its keys again. */
  readonly countsLookups?: true;
  /** Whether a client can use the command before it has authenticated. */
  readonly allowsAnonymous?: true;
  /** Whether the node replies although it is joining its cluster or stopping. */
  readonly isAlwaysServed?: true;
  /** Whether only administrators may use it. */
  readonly isAdministrative?: true;
  /** Whether the command is executed at once even after MULTI, as EXEC is. */
  readonly isNeverQueued?: true;
  /** Whether transactions and scripts refuse the command. */
  readonly mustRunAlone?: true;
  /** Whether a client with subscriptions can use it in version 2 of the protocol. */
  readonly isForSubscribers?: true;
  /** Argument 1 selects one of these. Each subcommand has its own arity and permissions. */
  readonly subcommands?: () => Commands;
  /**
   * Text for docs/build/redis.md: what happens if two regions use the command at the same time, or what else differs from
   * Redis. In these texts, "both" means the commands of the two regions.
   */
  readonly mergeNote?: string;
  /** The heading under which command-table.ts lists the command. */
  readonly family?: string;
  /** Whether the command can begin. Until then, its connection repeats the request in each turn. */
  isReady?(this: void, context: Context): boolean;
  /**
   * Writes one reply, or throws a `RedisError` or `MerganserError`. Returns `Blocked` instead if the command may wait
   * for other clients.
   */
  run(this: void, context: Context, request: Request): Blocked | undefined | void;
}

/** The arity of a command with `count` or more arguments. It is negative, as in the reply to COMMAND. */
export function atLeast(count: number): number {
  return -count;
}

/** Whether the arity of a command allows this number of arguments. */
export function acceptsCount({ arity }: Command, count: number): boolean {
  return arity >= 0 ? count === arity : count >= -arity;
}

/** The subcommand that a client's word names, if any. Inherited properties such as `constructor` do not count. */
export function subcommandOf(parent: Command | undefined, word: string): Command | undefined {
  const subcommands = parent?.subcommands?.();
  return subcommands !== undefined && Object.hasOwn(subcommands, word) ? subcommands[word] : undefined;
}

/** A command that waits until another client has changed something, such as BZPOPMIN. */
export interface Blocked {
  /** The keys for whose changes it waits, if any. */
  readonly wait?: Wait;
  /** In milliseconds; 0: without a limit. */
  readonly timeoutMs: number;
  /** Retries the command. Returns false if it must keep waiting. Otherwise writes the reply and returns true. */
  attempt(): boolean;
  /** Writes the reply for a timeout. Transactions and scripts cannot wait, so they call this at once. */
  replyTimeout(this: void): void;
  /** The arguments with which the next primary continues the wait, if they differ from the request's. */
  repeatAs?(this: void): Buffer[];
  /**
   * Calls `changed` whenever `attempt` may succeed for a reason other than a changed key, such as an acknowledgement
   * for WAIT. Returns a function that stops watching.
   */
  watch?(changed: () => void): () => void;
}

export type Commands = Readonly<Record<string, Command>>;

/**
 * A command that consists of subcommands, such as CLIENT LIST. It also gets the subcommand HELP, which lists them.
 * @param mergeNote as `Command.mergeNote`, for the subcommands that change something
 */
export function withSubcommands(table: () => Commands, mergeNote?: string): Command {
  const help: Command = {
    arity: 2,
    run: ({ reply }) => reply.bulks(Object.keys(subcommands()).map((name) => name.toUpperCase())),
  };
  let all: Commands | undefined;
  const subcommands = (): Commands => (all ??= { help, ...table() });
  // `run` is a placeholder, because a request executes the `run` of its subcommand.
  const command: Command = { arity: atLeast(2), subcommands, run: () => undefined };
  return mergeNote === undefined ? command : { ...command, mergeNote };
}

/** A command or subcommand that always fails. `remedy` explains how to do the same thing with Merganser. */
export function refused(remedy: string): Command {
  return {
    arity: atLeast(1),
    isAdministrative: true,
    mustRunAlone: true,
    mergeNote: `always refused: ${remedy}`,
    run({ client }) {
      throw new RedisError(`ERR ${client.lastCommand.replace('|', ' ').toUpperCase()} is not supported: ${remedy}`);
    },
  };
}

/** Whether all large transfers from other nodes are merged. With partitions, a command uses two stores. */
export function isMerged({ server, store }: Context): boolean {
  return !store.commands.isMerging && !server.keyspace.store.commands.isMerging;
}
