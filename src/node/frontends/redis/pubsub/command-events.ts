/**
 * Predicts the keyspace notifications of a Redis command: the keys that it may change, and the event names for each
 * key. key-events.ts sends them. Example: `SET a 1 EX 60` gives the events `set` and `expire` for the key `a`.
 *
 * Arguments are addressed by position, and the command's name is at 0. `request.word` returns an argument in lower
 * case, or '' if it is missing. `request.key` returns it with the prefix of the client's database, and `request.name`
 * without that prefix.
 */
import { DATABASES, markOf } from '../../../../base/databases.js';
import type { FrontendStore } from '../../../../store/api/frontend-store.js';
import { AT_MILLISECOND, AT_SECOND, MILLISECONDS, SECONDS, type TimeUnit, UNITS } from '../keys/expiry-options.js';
import type { Request } from '../resp/request.js';

export const DEL = 'del';
const NO_EVENT = '';

type KeyEvent = readonly [key: string, event: string];

/**
 * Command → the events of its first key, its second key and so on. A command without an entry has one event, with the
 * name of the command, for its first key.
 */
const EVENTS: Readonly<Record<string, readonly string[]>> = {
  setnx: ['set'],
  getset: ['set'],
  getdel: [DEL],
  delex: [DEL],
  decr: ['incrby'],
  incr: ['incrby'],
  decrby: ['incrby'],
  bitop: ['set'],
  bitfield: ['setbit'],
  hmset: ['hset'],
  hsetnx: ['hset'],
  hgetdel: ['hdel'],
  lpushx: ['lpush'],
  rpushx: ['rpush'],
  smove: ['srem', 'sadd'],
  zincrby: ['zincr'],
  geoadd: ['zadd'],
  pexpire: ['expire'],
  expireat: ['expire'],
  pexpireat: ['expire'],
  rename: ['rename_from', 'rename_to'],
  renamenx: ['rename_from', 'rename_to'],
  copy: [NO_EVENT, 'copy_to'],
  xack: [NO_EVENT],
};
/** The only event of XREADGROUP, XCLAIM and XAUTOCLAIM. It occurs if the command has created a consumer. */
export const NEW_CONSUMER = 'xgroup-createconsumer';
/** Commands that have the same event for all of their keys. */
const FOR_ALL_KEYS: Readonly<Record<string, string>> = {
  xreadgroup: NEW_CONSUMER,
  xclaim: NEW_CONSUMER,
  xautoclaim: NEW_CONSUMER,
  mset: 'set',
  msetnx: 'set',
  [DEL]: DEL,
  unlink: DEL,
};

/** Commands that pop from the first of their keys that exists. */
const POPS = /^(?:b[lr]pop|bzpopm(?:in|ax)|b?[lz]mpop)$/;
/** The event of a pop from each end. */
const POP_AT: ReadonlyMap<string, string> = new Map([
  ['left', 'lpop'],
  ['right', 'rpop'],
  ['min', 'zpopmin'],
  ['max', 'zpopmax'],
]);

/**
 * Returns the events of a command by key, in the order in which they are sent. Must be called before the command runs,
 * because the event of a pop depends on which keys exist.
 * @param command name in lower case; with a subcommand, like `xgroup|create`
 * @param keyPositions the positions of the arguments that are keys
 */
export function eventsOf(
  store: FrontendStore,
  command: string,
  request: Request,
  keyPositions: readonly number[],
): ReadonlyMap<string, readonly string[]> {
  const keys = keyPositions.map((i) => request.key(i));
  let events: readonly KeyEvent[];
  if (POPS.test(command)) {
    const key = keys.find((each) => store.type(each) !== undefined);
    const end = request.word((keyPositions.at(-1) ?? 0) + 1);
    // LMPOP and its variants name the end after their keys. The others drop their B: BLPOP has the event `lpop`.
    const event = command.endsWith('mpop') ? (POP_AT.get(end) ?? NO_EVENT) : command.slice(1);
    events = key === undefined ? [] : [[key, event]];
  } else
    events = eventsByArguments(store, command, request) ?? keys.map((key, i) => [key, eventFromTables(command, i)]);
  const byKey = new Map<string, string[]>();
  for (const [key, event] of events) {
    const known = byKey.get(key) ?? [];
    if (event !== NO_EVENT && !known.includes(event)) byKey.set(key, [...known, event]);
  }
  return byKey;
}

/** The events of a command whose arguments select them; undefined for other commands. */
function eventsByArguments(store: FrontendStore, command: string, request: Request): readonly KeyEvent[] | undefined {
  const onFirstKey = (...events: string[]): KeyEvent[] => events.map((event) => [request.key(1), event]);
  const listMoveEvents = (from: string, to: string): KeyEvent[] => [
    [request.key(2), to === 'left' ? 'lpush' : 'rpush'],
    ...onFirstKey(from === 'left' ? 'lpop' : 'rpop'),
  ];
  switch (command) {
    case 'set':
      // An expiry option such as EX follows the value, possibly after NX or XX, and GET.
      return [3, 4, 5].some((i) => UNITS.has(request.word(i))) ? onFirstKey('set', 'expire') : onFirstKey('set');
    case 'setex':
    case 'psetex':
      return onFirstKey('set', 'expire');
    case 'getex':
      return onFirstKey(request.word(2) === 'persist' ? 'persist' : 'expire');
    case 'hexpire':
    case 'hpexpire':
    case 'hexpireat':
    case 'hpexpireat':
      return onFirstKey(fieldTimeEvent(store, request, 2, UNITS_OF_COMMANDS[command]));
    case 'hgetex':
      return onFirstKey(fieldOptionEvent(store, request, 1));
    case 'hsetex':
      return onFirstKey('hset', fieldOptionEvent(store, request, 2));
    case 'zadd': {
      // The options end at the first score.
      let i = 2;
      while (['nx', 'xx', 'gt', 'lt', 'ch'].includes(request.word(i))) i++;
      return onFirstKey(request.word(i) === 'incr' ? 'zincr' : 'zadd');
    }
    case 'lmove':
    case 'blmove':
      // LMOVE source destination LEFT|RIGHT LEFT|RIGHT
      return listMoveEvents(request.word(3), request.word(4));
    case 'rpoplpush':
    case 'brpoplpush':
      return listMoveEvents('right', 'left');
    case 'move': {
      // MOVE key database. `markOf` returns the key prefix of the target database.
      const database = Number(request.text(2));
      const exists = Number.isInteger(database) && database >= 0 && database < DATABASES;
      return exists ? [...onFirstKey('move_from'), [markOf(database) + request.name(1), 'move_to']] : [];
    }
    case 'sort':
      // SORT key [options]
      return storeOptionEvent(request, 2, 'sortstore');
    case 'georadius':
    case 'georadiusbymember':
      // The options begin at position 5 in GEORADIUSBYMEMBER, and at 6 in GEORADIUS.
      return storeOptionEvent(request, 5, 'georadiusstore');
    default:
      return undefined;
  }
}

const UNITS_OF_COMMANDS = {
  hexpire: SECONDS,
  hpexpire: MILLISECONDS,
  hexpireat: AT_SECOND,
  hpexpireat: AT_MILLISECOND,
};

/** The event for the time in argument `i`. A time in the past deletes the fields. */
function fieldTimeEvent(store: FrontendStore, request: Request, i: number, { ms, isAbsolute }: TimeUnit): string {
  const now = isAbsolute ? Math.ceil(store.commands.nowForWrite()) : 0;
  return Number(request.word(i)) * ms <= now ? 'hdel' : 'hexpire';
}

/** The event for the expiry option, which may also follow the fields. @param step arguments per field */
function fieldOptionEvent(store: FrontendStore, request: Request, step: number): string {
  for (let i = 2; i < request.count; i++) {
    const word = request.word(i);
    const unit = UNITS.get(word);
    if (unit !== undefined) return fieldTimeEvent(store, request, i + 1, unit);
    if (word === 'persist') return 'hpersist';
    if (word === 'fields') i += 1 + step * Math.max(0, Number(request.word(i + 1)));
  }
  return NO_EVENT;
}

/**
 * The event for the target key of the option STORE or STOREDIST; none if the request has no such option.
 * @param from the position at which the search for options begins
 */
function storeOptionEvent(request: Request, from: number, event: string): readonly KeyEvent[] {
  let target: string | undefined;
  for (let i = from; i + 1 < request.count; i++) {
    const word = request.word(i);
    if (word === 'store' || word === 'storedist') target = request.key(++i);
    // Skip the pattern after BY or GET, which could itself be the word "store".
    else if (word === 'by' || word === 'get') i++;
  }
  return target === undefined ? [] : [[target, event]];
}

/** @param position 0 for the first key of the command, 1 for the second and so on */
function eventFromTables(command: string, position: number): string {
  if (Object.hasOwn(FOR_ALL_KEYS, command)) return FOR_ALL_KEYS[command] as string;
  if (Object.hasOwn(EVENTS, command)) return EVENTS[command]?.[position] ?? NO_EVENT;
  // The event of XGROUP CREATE is xgroup-create.
  return position === 0 ? command.replace('|', '-') : NO_EVENT;
}
