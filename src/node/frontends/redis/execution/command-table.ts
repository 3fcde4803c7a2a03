/**
 * The table of all commands, and the lookup of a request's command. To add a family of commands, add its table here.
 */
import { type Command, type Commands, changesData, subcommandOf } from './command.js';
import { ACL } from '../commands/acl.js';
import { BITMAPS } from '../commands/bitmaps.js';
import { CLIENTS } from '../commands/clients.js';
import { CLUSTER } from '../commands/cluster.js';
import { COMMON_TEXT } from '../commands/common-text.js';
import { CONNECTION } from '../commands/connection.js';
import { DATABASE_COMMANDS } from '../commands/databases.js';
import { DUMP } from '../commands/dump.js';
import { EXPIRY } from '../commands/expiry.js';
import { FUNCTIONS } from '../commands/functions.js';
import { GEO } from '../commands/geo.js';
import { HASHES } from '../commands/hashes.js';
import { HYPERLOGLOGS } from '../commands/hyperloglogs.js';
import { KEYS } from '../commands/keys.js';
import { LIVE_TYPES } from '../commands/live-types.js';
import { LISTS } from '../commands/lists.js';
import { MEMORY } from '../commands/memory.js';
import { PUBSUB } from '../commands/pubsub.js';
import { SCRIPTS } from '../commands/scripts.js';
import { SERVER } from '../commands/server.js';
import { SETS } from '../commands/sets.js';
import { SORT } from '../commands/sort.js';
import { SORTED_SET_ALGEBRA } from '../commands/sorted-set-algebra.js';
import { SORTED_SETS } from '../commands/sorted-sets.js';
import { STREAM_CLAIMS } from '../commands/stream-claims.js';
import { STREAM_GROUPS } from '../commands/stream-groups.js';
import { STREAM_INFO } from '../commands/stream-info.js';
import { STREAMS } from '../commands/streams.js';
import { STRINGS } from '../commands/strings.js';
import { TRANSACTIONS } from '../commands/transactions.js';
import type { Request } from '../resp/request.js';
import { operationCode } from '../../../service/operation-codes.js';
import { SENTINEL } from '../commands/sentinel.js';
import { HASH_EXPIRY } from '../commands/hash-expiry.js';

/** The families, in the order of the documentation. */
export const FAMILIES: Readonly<Record<string, Commands>> = {
  strings: { ...STRINGS, ...COMMON_TEXT },
  bitmaps: BITMAPS,
  hashes: { ...HASHES, ...HASH_EXPIRY },
  lists: LISTS,
  sets: SETS,
  'sorted sets': { ...SORTED_SETS, ...SORTED_SET_ALGEBRA },
  streams: { ...STREAMS, ...STREAM_GROUPS, ...STREAM_CLAIMS, ...STREAM_INFO },
  positions: GEO,
  'estimates (HyperLogLog)': HYPERLOGLOGS,
  'gauges, presences, bounded counters and windows': LIVE_TYPES,
  keys: { ...KEYS, ...SORT, ...DUMP, ...DATABASE_COMMANDS },
  expiry: EXPIRY,
  transactions: TRANSACTIONS,
  scripts: { ...SCRIPTS, ...FUNCTIONS },
  messages: PUBSUB,
  connection: { ...CONNECTION, ...CLIENTS },
  server: { ...SERVER, ...ACL, ...MEMORY, ...CLUSTER, ...SENTINEL },
};

export interface NamedCommand {
  /** In lower case; a subcommand is called `client|list`. */
  readonly name: string;
  readonly command: Command;
  /** Identifies the command in the metrics and the slow log. */
  readonly code: number;
  readonly isWrite: boolean;
  /** Whether the command only reads the keys among its arguments. */
  readonly readsKeys: boolean;
  readonly mayDelete: boolean;
}

function named(name: string, command: Command): NamedCommand {
  const { effects, keys, isNeverQueued } = command;
  const isWrite = changesData(command);
  const readsKeys = !isWrite && keys !== undefined && effects !== undefined && isNeverQueued !== true;
  const mayDelete = effects?.includes('delete') === true;
  return { name, command, code: operationCode('redis', name), isWrite, readsKeys, mayDelete };
}

/** Gives all commands the same hidden class. Otherwise each read of a field is megamorphic under a mixed load. */
function withAllFields(command: Command): Command {
  return {
    arity: command.arity,
    keys: command.keys,
    effects: command.effects,
    coversAllKeys: command.coversAllKeys,
    targetAt: command.targetAt,
    addsItems: command.addsItems,
    isQuick: command.isQuick,
    wakesClients: command.wakesClients,
    countsLookups: command.countsLookups,
    allowsAnonymous: command.allowsAnonymous,
    isAlwaysServed: command.isAlwaysServed,
    isAdministrative: command.isAdministrative,
    isNeverQueued: command.isNeverQueued,
    mustRunAlone: command.mustRunAlone,
    isForSubscribers: command.isForSubscribers,
    subcommands: command.subcommands,
    mergeNote: command.mergeNote,
    family: command.family,
    isReady: command.isReady,
    run: command.run,
  } satisfies Record<keyof Command, unknown> as Command;
}

/** Longer names belong to no command. */
const MAX_NAME_BYTES = 32;
/** The bit that distinguishes a small letter from a capital. */
const LOWER_CASE_BIT = 0x20;
const CAPITAL_A = 0x41;
const CAPITAL_Z = 0x5a;

/** All commands by name. */
export const COMMANDS: ReadonlyMap<string, Command> = new Map(
  Object.entries(FAMILIES).flatMap(([family, commands]) =>
    Object.entries(commands).map(([name, command]) => [name, withAllFields({ ...command, family })] as const),
  ),
);

/** The commands by the hash of their name. No two of them have the same hash: a test checks it. */
const BY_HASH = new Map<number, NamedCommand>();
for (const [name, command] of COMMANDS) BY_HASH.set(hashOf(Buffer.from(name), 0, name.length), named(name, command));

/** A direct-mapped cache of short names as clients spell them. */
const RECENT_BITS = 7;
const RECENT_NAMES = new Int32Array(3 << RECENT_BITS);
const RECENT = Array.from<NamedCommand | undefined>({ length: 1 << RECENT_BITS });

/** The command that a request names; undefined if there is none. Creates no string. */
export function findCommand(request: Request): NamedCommand | undefined {
  const { bytes, base, view } = request;
  const start = base + (request.starts[0] as number);
  const end = base + (request.ends[0] as number);
  const length = end - start;
  if (view === undefined || length > 8 || end < 4 || start + 4 > bytes.length) return searchCommand(bytes, start, end);
  // These two words cover the name.
  const first = view.getInt32(start, true);
  const last = view.getInt32(end - 4, true);
  const place = Math.imul(first ^ (last << 1), 0x9e3779b1) >>> (32 - RECENT_BITS);
  const at = 3 * place;
  if (RECENT_NAMES[at] !== first || RECENT_NAMES[at + 1] !== last || RECENT_NAMES[at + 2] !== length) {
    RECENT_NAMES[at] = first;
    RECENT_NAMES[at + 1] = last;
    RECENT_NAMES[at + 2] = length;
    RECENT[place] = searchCommand(bytes, start, end);
  }
  return RECENT[place];
}

function searchCommand(bytes: Uint8Array, start: number, end: number): NamedCommand | undefined {
  if (end - start > MAX_NAME_BYTES) return undefined;
  const found = BY_HASH.get(hashOf(bytes, start, end));
  return found !== undefined && isNamed(found.name, bytes, start, end) ? found : undefined;
}

/** The subcommand that the second argument names. */
export function findSubcommand({ name, command }: NamedCommand, request: Request): NamedCommand | undefined {
  const word = request.word(1);
  const found = subcommandOf(command, word);
  return found && named(`${name}|${word}`, withAllFields(found));
}

/** A hash of the bytes in [start, end) that ignores the case of letters. */
function hashOf(bytes: Uint8Array, start: number, end: number): number {
  let hash = end - start;
  for (let i = start; i < end; i++) hash = (Math.imul(hash, 31) + ((bytes[i] as number) | LOWER_CASE_BIT)) | 0;
  return hash;
}

/** Whether the bytes in [start, end) spell `name`, in any case. `name` must be in lower case. */
function isNamed(name: string, bytes: Uint8Array, start: number, end: number): boolean {
  if (name.length !== end - start) return false;
  for (let i = 0; i < name.length; i++) {
    const byte = bytes[start + i] as number;
    const lowerCase = byte >= CAPITAL_A && byte <= CAPITAL_Z ? byte | LOWER_CASE_BIT : byte;
    if (name.charCodeAt(i) !== lowerCase) return false;
  }
  return true;
}
