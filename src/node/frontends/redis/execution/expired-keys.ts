/**
 * Decides which commands wait for the removal of a large expired key.
 *
 * An expired key is at first only hidden, because an extension of its expiry may still arrive from another region. Its
 * elements are removed early only if a command recreates the key. The write itself would remove them all at once and
 * block the node, so execution.ts first runs the steps from `expiredKeyRemoval`.
 *
 * Example: the hash `cart` has expired. `HSET cart a 1` waits for its removal. `HDEL cart a` and `EXPIRE cart 60`
 * reply 0, and change nothing.
 *
 * A command that is missing here is still correct, but delays other clients. Commands that replace a key, as SET does,
 * remove it themselves.
 */
import type { Steps } from '../../../../base/steps.js';
import type { Context } from './command.js';
import type { NamedCommand } from './command-table.js';
import type { Request } from '../resp/request.js';
import { checkPermissions } from './request-keys.js';

/** How a command creates a key that does not exist. */
interface Creation {
  /** The position of the key among the arguments; the command name is at 0. */
  readonly at: number;
  /** Whether this request would create the key. Absent if the command always does. */
  readonly applies?: (request: Request, context: Context) => boolean;
}

/** The last position that `hasOption` examines. The longest case is `XADD k MAXLEN ~ 5 LIMIT 9 NOMKSTREAM`. */
const LAST_OPTION = 7;

function hasOption(request: Request, option: string): boolean {
  for (let i = 2; i <= LAST_OPTION; i++) if (request.word(i) === option) return true;
  return false;
}

const ALWAYS_CREATE = [
  'setnx getset append setrange setbit incr decr incrby decrby incrbyfloat',
  'hset hmset hsetnx hincrby hincrbyfloat lpush rpush sadd zincrby pfadd',
  'mg.window.add mg.gauge.incr mg.gauge.decr mg.presence.join mg.bounded.incr mg.bounded.decr',
].flatMap((names) => names.split(' '));

const ADDS_MEMBER: Creation = { at: 1, applies: (request) => !hasOption(request, 'xx') };
/** LMOVE and RPOPLPUSH create their destination only if the source list exists. */
const MOVES_ELEMENT: Creation = { at: 2, applies: (request, { store }) => store.type(request.key(1)) === 'list' };

/** The commands that can create a key, by name. */
const CREATIONS: ReadonlyMap<string, Creation> = new Map<string, Creation>([
  ...ALWAYS_CREATE.map((name): [string, Creation] => [name, { at: 1 }]),
  ['bitfield', { at: 1, applies: (request) => request.hasWord('set', 2) || request.hasWord('incrby', 2) }],
  ['zadd', ADDS_MEMBER],
  ['geoadd', ADDS_MEMBER],
  ['xadd', { at: 1, applies: (request) => !hasOption(request, 'nomkstream') }],
  ['xgroup|create', { at: 2, applies: (request) => hasOption(request, 'mkstream') }],
  ['lmove', MOVES_ELEMENT],
  ['rpoplpush', MOVES_ELEMENT],
  ['smove', { at: 2, applies: (request, { store }) => store.set(request.key(1)).has(request.name(3)) }],
]);

/**
 * The steps that remove a large expired key before a command creates it anew; undefined if none are needed.
 * Errors: NOT_ALLOWED, WRONGTYPE.
 */
export function expiredKeyRemoval(
  context: Context,
  { name, command }: NamedCommand,
  request: Request,
): Steps<void> | undefined {
  const { store, client } = context;
  // Nothing to do if no expired key awaits its removal, or if the request is only being queued after MULTI.
  if (!store.replica.expiryIndex.mayHideKeys || client.queue !== undefined) return undefined;
  const creation = CREATIONS.get(name);
  // Undefined unless the key is expired and large. Nothing is removed until the caller runs the steps.
  const removal = creation && store.removeBeforeCreation([request.key(creation.at)]);
  if (removal === undefined) return undefined;
  // The removal changes data before execution.ts checks the permissions, so check them here.
  checkPermissions(client.permissions, command, request);
  const createsKey = creation?.applies?.(request, context) ?? true;
  return createsKey ? removal : undefined;
}
