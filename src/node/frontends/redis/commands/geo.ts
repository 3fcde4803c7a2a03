/**
 * The GEO commands. As in Redis, places are members of a sorted set, and each score is a geohash: a number that encodes
 * the member's longitude and latitude (../containers/geography.ts).
 *
 * All search commands parse their arguments into a `Search`, and run it with `find`.
 *
 * Cost of a search: proportional to the members in and near its area.
 */
import type { Scored, Sorted } from '../../../../store/api/handles.js';
import { atLeast, type Command, type Commands, type Context, ONE_KEY, TWO_KEYS } from '../execution/command.js';
import {
  distance,
  hashOf,
  isOnMap,
  type Position,
  positionOf,
  scoreOf,
  scoresAround,
  UNITS,
} from '../containers/geography.js';
import { checkNames } from '../execution/request-keys.js';
import { bytesOfName } from '../keys/names.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import type { Request } from '../resp/request.js';
import { replaceMembers } from './sorted-sets.js';
import { sorted as sortedType } from '../../../../crdt/containers/sorted.js';
import { spanOf } from '../../../../base/span.js';

const ADD_OPTIONS = ['nx', 'xx', 'ch'];
/** GEOADD has three arguments for each member: longitude, latitude and name. */
const ADD_ITEM_LENGTH = 3;
/** The position of the name among these three arguments. */
const NAME_OFFSET = 2;
const WITH_OPTIONS = ['withcoord', 'withdist', 'withhash'];
const STORE_NOTE = 'the result of each region is added: members of both remain';

/**
 * Argument positions and `arity` include the command name, which is argument 0. The less obvious fields are:
 *
 *   effects          the permissions that the client needs on the keys
 *   mergeNote        text for docs/build/redis.md: the outcome if two regions run the command concurrently
 */
export const GEO: Commands = {
  geoadd: {
    arity: atLeast(5),
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: 'of two positions the last wins',
    addsItems: true,
    run: add,
  },
  geodist: {
    arity: atLeast(4),
    keys: ONE_KEY,
    effects: ['read'],
    run({ store, reply }, request) {
      if (request.count > 5) throw syntaxError();
      const sorted = store.sorted(request.key(1));
      const metresPerUnit = request.count === 5 ? parseUnit(request, 4) : 1;
      const [from, to] = [sorted.score(request.name(2)), sorted.score(request.name(3))];
      if (from === undefined || to === undefined) reply.null();
      else reply.bulk((distance(positionOf(from), positionOf(to)) / metresPerUnit).toFixed(4));
    },
  },
  geohash: positionCommand((reply, position) => reply.bulk(position && hashOf(position))),
  geopos: positionCommand((reply, position) => {
    if (position === undefined) reply.nullArray();
    else writePosition(reply, position);
  }),
  geosearch: {
    arity: atLeast(7),
    keys: ONE_KEY,
    effects: ['read'],
    run: (context, request) => replyFound(context, parseSearch(context, request, { keyAt: 1, storesResult: false })),
  },
  geosearchstore: {
    targetAt: 1,
    arity: atLeast(8),
    keys: TWO_KEYS,
    effects: ['read', 'write', 'delete'],
    mergeNote: STORE_NOTE,
    run(context, request) {
      const search = parseSearch(context, request, { keyAt: 2, storesResult: true });
      return storeFound(context, { ...search, targetKey: request.key(1) });
    },
  },
  georadius: radiusCommand({ isFromMember: false, isReadOnly: false }),
  georadius_ro: radiusCommand({ isFromMember: false, isReadOnly: true }),
  georadiusbymember: radiusCommand({ isFromMember: true, isReadOnly: false }),
  georadiusbymember_ro: radiusCommand({ isFromMember: true, isReadOnly: true }),
};

/** A parsed search request. After parsing, `centre` is set, and so is either `radius` or `box`. */
interface Search {
  readonly sorted: Sorted;
  centre?: Position;
  /** In metres. */
  radius?: number;
  /** Width and height in metres. */
  box?: readonly [number, number];
  /** For the distances in the reply. */
  metresPerUnit: number;
  order?: 'asc' | 'desc';
  /** The maximum number of members in the result; infinite without the option COUNT. */
  count: number;
  /** The option ANY: the search ends as soon as it has found `count` members. */
  stopsAtCount?: boolean;
  /** The `WITH_OPTIONS` of the request. Each adds an item to every member in the reply. */
  readonly withOptions: Set<string>;
  /** The key that receives the result instead of the client. */
  targetKey?: string;
  /** The option STOREDIST: the scores in `targetKey` are distances instead of geohashes. */
  storesDistance?: boolean;
}

interface Found extends Scored {
  readonly position: Position;
  /** The distance from the centre of the search, in metres. */
  readonly distance: number;
}

/** GEOADD KEY [NX | XX] [CH] LONGITUDE LATITUDE MEMBER … */
function add({ store, reply }: Context, request: Request): void {
  const options = new Set<string>();
  let from = 2;
  while (ADD_OPTIONS.includes(request.word(from))) options.add(request.word(from++));
  const hasWholeItems = request.count > from && (request.count - from) % ADD_ITEM_LENGTH === 0;
  if (!hasWholeItems || (options.has('nx') && options.has('xx'))) throw syntaxError();
  const scores = parseScores(request, from);
  const sorted = store.sorted(request.key(1));
  let [added, changed] = [0, 0];
  for (const [i, score] of scores.entries()) {
    const member = request.name(from + ADD_ITEM_LENGTH * i + NAME_OFFSET);
    const before = sorted.score(member);
    // XX only changes existing members, and NX only adds new ones.
    const isRefused = before === undefined ? options.has('xx') : options.has('nx');
    if (isRefused) continue;
    // Write even an unchanged score, so that it wins over an earlier change that is in flight from another region.
    store.elements(sortedType.tag, sorted.key).setScore(spanOf(member), score);
    if (before === undefined) added++;
    else if (before !== score) changed++;
  }
  // With CH, the reply also counts the members that have moved.
  reply.integer(options.has('ch') ? added + changed : added);
}

/**
 * Validates the items of GEOADD from argument `from` on, and returns the geohash of each position. Throws for an
 * invalid position or a name that is too long.
 */
function parseScores(request: Request, from: number): number[] {
  checkNames(request, from + NAME_OFFSET, ADD_ITEM_LENGTH);
  const scores: number[] = [];
  for (let i = from; i < request.count; i += ADD_ITEM_LENGTH) scores.push(scoreOf(parsePosition(request, i)));
  return scores;
}

/** Reads a longitude and a latitude. Errors: ERR. */
function parsePosition(request: Request, i: number): Position {
  const position = { longitude: request.float(i), latitude: request.float(i + 1) };
  if (isOnMap(position)) return position;
  const { longitude, latitude } = position;
  throw new RedisError(`ERR invalid longitude,latitude pair ${longitude.toFixed(6)},${latitude.toFixed(6)}`);
}

/** Reads a unit, and returns its length in metres. Errors: ERR. */
function parseUnit(request: Request, i: number): number {
  const metres = UNITS.get(request.word(i));
  if (metres === undefined) throw new RedisError('ERR unsupported unit provided. please use M, KM, FT, MI');
  return metres;
}

function parseLength(request: Request, i: number, lengthName: string): number {
  const length = request.float(i, `ERR need numeric ${lengthName}`);
  if (length < 0) throw new RedisError(`ERR ${lengthName} cannot be negative`);
  return length;
}

/**
 * The position of the member at the centre of a search. For an empty set it returns a dummy position, because the
 * search will find nothing anyway. Errors: ERR for an unknown member.
 */
function memberPosition(sorted: Sorted, member: string): Position {
  if (sorted.size() === 0) return { longitude: 0, latitude: 0 };
  const score = sorted.score(member);
  if (score === undefined) throw new RedisError('ERR could not decode requested zset member');
  return positionOf(score);
}

/** A command KEY MEMBER … that replies with an item for the position of each member. */
function positionCommand(show: (reply: ReplyWriter, position: Position | undefined) => void): Command {
  return {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: ['read'],
    run({ store, reply }, request) {
      const sorted = store.sorted(request.key(1));
      reply.array(request.count - 2);
      for (const member of request.names(2)) {
        const score = sorted.score(member);
        show(reply, score === undefined ? undefined : positionOf(score));
      }
    },
  };
}

/** RESP 2 has no doubles, so there a coordinate is a text with up to 17 decimals and no trailing zeros. */
function writePosition(reply: ReplyWriter, { longitude, latitude }: Position): void {
  reply.array(2);
  for (const degrees of [longitude, latitude])
    if (reply.respVersion === 3) reply.double(degrees);
    else reply.bulk(degrees.toFixed(17).replace(/\.?0+$/, ''));
}

/** Reads the arguments of GEOSEARCH or GEOSEARCHSTORE, from the searched key at position `keyAt` on. Errors: ERR. */
function parseSearch(
  { store }: Context,
  request: Request,
  { keyAt, storesResult }: { readonly keyAt: number; readonly storesResult: boolean },
): Search {
  const sorted = store.sorted(request.key(keyAt));
  const search: Search = { sorted, metresPerUnit: 1, count: Number.POSITIVE_INFINITY, withOptions: new Set() };
  for (let i = keyAt + 1; i < request.count; i++) {
    const word = request.word(i);
    if (word === 'frommember' && search.centre === undefined) search.centre = memberPosition(sorted, request.name(++i));
    else if (word === 'fromlonlat' && search.centre === undefined) {
      search.centre = parsePosition(request, i + 1);
      i += 2;
    } else if (word === 'byradius' && search.box === undefined) {
      search.metresPerUnit = parseUnit(request, i + 2);
      search.radius = parseLength(request, i + 1, 'radius') * search.metresPerUnit;
      i += 2;
    } else if (word === 'bybox' && search.radius === undefined) {
      search.metresPerUnit = parseUnit(request, i + 3);
      const [width, height] = [parseLength(request, i + 1, 'width'), parseLength(request, i + 2, 'height')];
      search.box = [width * search.metresPerUnit, height * search.metresPerUnit];
      i += 3;
    } else if (word === 'storedist' && storesResult) search.storesDistance = true;
    else if (WITH_OPTIONS.includes(word) && !storesResult) search.withOptions.add(word);
    else i = parseOrderOrCount(search, request, i);
  }
  if (search.centre === undefined)
    throw new RedisError(`ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for ${request.word(0)}`);
  if (search.radius === undefined && search.box === undefined)
    throw new RedisError(`ERR exactly one of BYRADIUS and BYBOX can be specified for ${request.word(0)}`);
  return search;
}

/** Reads ASC, DESC or COUNT n [ANY] into `search`. Returns the position of the option's last argument. Errors: ERR. */
function parseOrderOrCount(search: Search, request: Request, i: number): number {
  const word = request.word(i);
  if (word === 'asc' || word === 'desc') {
    search.order = word;
    return i;
  }
  if (word !== 'count' || i + 1 >= request.count) throw syntaxError();
  search.count = request.clamped(i + 1);
  if (search.count <= 0) throw new RedisError('ERR COUNT must be > 0');
  search.stopsAtCount = request.word(i + 2) === 'any';
  if (search.stopsAtCount) return i + 2;
  // Without ANY, COUNT selects the nearest members.
  search.order ??= 'asc';
  return i + 1;
}

/** GEORADIUS KEY longitude latitude radius unit …, and GEORADIUSBYMEMBER KEY member radius unit … */
function radiusCommand({ isFromMember, isReadOnly }: { isFromMember: boolean; isReadOnly: boolean }): Command {
  const radiusAt = isFromMember ? 3 : 4;
  return {
    arity: atLeast(radiusAt + 2),
    keys: ONE_KEY,
    effects: isReadOnly ? ['read'] : ['read', 'write', 'delete'],
    targetAt: 0,
    ...(!isReadOnly && { mergeNote: `with STORE, ${STORE_NOTE}` }),
    run(context, request) {
      const sorted = context.store.sorted(request.key(1));
      const metresPerUnit = parseUnit(request, radiusAt + 1);
      const search: Search = {
        sorted,
        metresPerUnit,
        radius: parseLength(request, radiusAt, 'radius') * metresPerUnit,
        count: Number.POSITIVE_INFINITY,
        withOptions: new Set(),
      };
      for (let i = radiusAt + 2; i < request.count; i++) {
        const word = request.word(i);
        const isStoreOption = (word === 'store' || word === 'storedist') && !isReadOnly && i + 1 < request.count;
        if (isStoreOption) {
          search.targetKey = request.key(++i);
          context.route?.checkKey(search.targetKey);
          search.storesDistance = word === 'storedist';
          // The target is not among the declared `keys`, so its permissions have not been checked yet.
          for (const effect of ['write', 'delete'] as const) context.client.permissions.check(effect, search.targetKey);
        } else if (WITH_OPTIONS.includes(word)) search.withOptions.add(word);
        else i = parseOrderOrCount(search, request, i);
      }
      if (search.targetKey !== undefined && search.withOptions.size > 0)
        throw new RedisError('ERR STORE cannot be combined with WITHDIST, WITHHASH or WITHCOORD');
      search.centre = isFromMember ? memberPosition(sorted, request.name(2)) : parsePosition(request, 2);
      return search.targetKey === undefined ? replyFound(context, search) : storeFound(context, search);
    },
  };
}

function* membersIn(sorted: Sorted, ranges: readonly (readonly [number, number])[]): Iterable<Scored> {
  for (const [from, to] of ranges) yield* sorted.listByScore(from, to, Number.MAX_SAFE_INTEGER);
}

/**
 * Runs a search. Reads the ranges of scores that cover the bounding box of the area, and keeps the candidates that
 * really lie in the area. Then sorts them and applies COUNT.
 */
function find({ sorted, centre, radius = 0, box, order, count, stopsAtCount }: Search): Found[] {
  const found: Found[] = [];
  const from = centre as Position;
  const [width, height] = box ?? [2 * radius, 2 * radius];
  for (const { member, score } of membersIn(sorted, scoresAround(from, width, height))) {
    const position = positionOf(score);
    const metres = distance(from, position);
    const isInArea = box === undefined ? metres <= radius : isInBox(from, position, box);
    if (isInArea) found.push({ member, score, position, distance: metres });
    if (stopsAtCount === true && found.length >= count) break;
  }
  if (order !== undefined) found.sort((a, b) => (order === 'asc' ? a.distance - b.distance : b.distance - a.distance));
  return found.slice(0, count);
}

/** Whether a position lies in the box around `centre`. The width is measured at the position's own latitude. */
function isInBox(
  centre: Position,
  { longitude, latitude }: Position,
  [width, height]: readonly [number, number],
): boolean {
  const northSouthMetres = distance(centre, { longitude: centre.longitude, latitude });
  const eastWestMetres = distance({ longitude: centre.longitude, latitude }, { longitude, latitude });
  return northSouthMetres <= height / 2 && eastWestMetres <= width / 2;
}

/** Runs the search, and replies with a list of names. With a WITH… option, each member is an array instead. */
function replyFound({ reply }: Context, search: Search): void {
  const found = find(search);
  const { withOptions, metresPerUnit } = search;
  reply.array(found.length);
  for (const { member, score, position, distance: metres } of found) {
    if (withOptions.size > 0) reply.array(1 + withOptions.size);
    reply.bulk(bytesOfName(member));
    if (withOptions.has('withdist')) reply.bulk((metres / metresPerUnit).toFixed(4));
    if (withOptions.has('withhash')) reply.integer(score);
    if (withOptions.has('withcoord')) writePosition(reply, position);
  }
}

/** Replaces the key `search.targetKey` with the result of the search, and replies with the number of members. */
function storeFound(context: Context, search: Search): void {
  const { storesDistance = false, metresPerUnit, targetKey } = search;
  const members = find(search).map(({ member, score, distance: metres }) => ({
    member,
    score: storesDistance ? metres / metresPerUnit : score,
  }));
  replaceMembers(context, targetKey as string, members);
}
