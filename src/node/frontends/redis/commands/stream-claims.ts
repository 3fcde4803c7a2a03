/**
 * XCLAIM and XAUTOCLAIM. An entry is *pending* from its delivery to a consumer until that consumer acknowledges it. If
 * this takes too long, another consumer can *claim* the entry, and becomes its owner.
 *
 * Both commands work in two phases, so that an entry is never claimed without appearing in the reply. `prepare` encodes
 * the reply item of each entry, which can fail, but changes nothing. `commit` then claims the entries. The reply is
 * assembled from the items of the entries that were really claimed.
 */
import { FIRST_ID } from '../../../../crdt/containers/stream-id.js';
import type { PendingEntry, Stream, StreamGroup } from '../../../../store/api/handles.js';
import { atLeast, type Commands, type Context, ONE_KEY } from '../execution/command.js';
import { LongReplyError, RedisError, syntaxError } from '../resp/redis-error.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import type { Request } from '../resp/request.js';
import { lowerBound, parseId } from '../streams/stream-arguments.js';
import { replyEntry } from '../streams/stream-entries.js';
import { MAX_DELIVERED_BYTES, oneMoreDelivery } from '../streams/xreadgroup.js';
import { groupOfCommand, idleTime } from './stream-groups.js';

const CLAIM_NOTE = 'both may receive the same entry; the last one is its consumer';

const COUNT_ERROR = 'ERR COUNT must be > 0';
/** The most entries that XAUTOCLAIM claims at once. */
const MAX_CLAIMED = 1_000_000;
/** XAUTOCLAIM examines at most COUNT times this many pending entries. */
const EXAMINED_PER_CLAIM = 10;
/** The entries that XAUTOCLAIM claims without the option COUNT. */
const DEFAULT_CLAIMED = 100;

/**
 * Argument positions and `arity` include the command name, which is argument 0. The less obvious fields are:
 *
 *   effects        the permissions that the client needs on the keys
 *   mergeNote      text for docs/build/redis.md: the outcome if two regions run the command concurrently
 */
export const STREAM_CLAIMS: Commands = {
  xclaim: {
    arity: atLeast(6),
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: CLAIM_NOTE,
    run: xclaim,
  },
  xautoclaim: {
    arity: atLeast(6),
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: CLAIM_NOTE,
    run: xautoclaim,
  },
};

/** A parsed request: selects the pending entries to claim, and gives their new owner and delivery data. */
interface Claim {
  readonly stream: Stream;
  readonly group: StreamGroup;
  readonly now: number;
  readonly consumer: string;
  /** An entry is claimed only if its last delivery was at least this many milliseconds ago. */
  readonly minIdle: number;
  /** The delivery time to record: `now`, unless the option IDLE or TIME overrides it. */
  readonly deliveredAt: number;
  /**
   * The option RETRYCOUNT: the delivery count to record. If undefined, the count goes up by one, except with JUSTID.
   */
  readonly deliveries?: number | undefined;
  /** The option JUSTID: the reply has only the IDs, and the claim does not count as a delivery. */
  readonly isJustId: boolean;
  /** The option FORCE: an entry that is not pending is claimed too, as if it had been idle since 1970. */
  readonly isForced: boolean;
}

/** An entry that a command is about to claim, or to acknowledge because it was removed from the stream. */
interface Candidate {
  readonly id: string;
  readonly isRemoved: boolean;
  /** The encoded reply item for the entry, buffered until the entry has been claimed. */
  readonly item: Buffer;
}

/** The pending entry with this ID, if it has been idle long enough. FORCE supplies a stand-in if it is not pending. */
function claimable({ group, now, minIdle, isForced }: Claim, id: string): PendingEntry | undefined {
  const forced = isForced ? { id, consumer: '', deliveredAt: 0, deliveries: 0 } : undefined;
  const entry = group.pendingEntry(id) ?? forced;
  return entry !== undefined && idleTime(entry, now) >= minIdle ? entry : undefined;
}

/**
 * Phase 1: encodes the reply item for an entry. Returns undefined if the entry is not pending, or not idle long enough.
 * Errors: ERR if the item does not fit into the reply.
 * @param otherBytes the length of the earlier items, which counts towards the size limit of the reply
 */
function prepare(reply: ReplyWriter, claim: Claim, id: string, otherBytes: number): Candidate | undefined {
  // `lazyGet` looks the entry up at once. Only the value that it returns is read lazily.
  const value = claim.stream.lazyGet(id);
  const isRemoved = value === undefined;
  // An entry that was removed from the stream leaves the pending list regardless of its idle time.
  const pending = isRemoved ? claim.group.pendingEntry(id) : claimable(claim, id);
  if (pending === undefined) return undefined;
  const start = reply.size;
  try {
    if (isRemoved || claim.isJustId) reply.bulk(id);
    else replyEntry(reply, id, value);
    reply.checkRoom(otherBytes);
    return { id, isRemoved, item: reply.cut(start) };
  } finally {
    reply.truncate(start);
  }
}

/** Phase 2: claims the candidates, and acknowledges the ones that were removed from the stream. */
function commit(
  { store }: Context,
  claim: Claim,
  candidates: readonly Candidate[],
): { readonly claimed: Candidate[]; readonly removed: Candidate[] } {
  const { group, consumer } = claim;
  const claimed: Candidate[] = [];
  const removed: Candidate[] = [];
  store.withCheckedMemory(() => {
    group.noteConsumer(consumer);
    for (const candidate of candidates) {
      const { id, isRemoved } = candidate;
      // Read again, because a request can name an entry twice.
      const entry = isRemoved ? undefined : claimable(claim, id);
      if (entry !== undefined) {
        const deliveries = claim.deliveries ?? (claim.isJustId ? entry.deliveries : oneMoreDelivery(entry));
        group.assign(id, consumer, claim.deliveredAt, deliveries);
        claimed.push(candidate);
      } else if (isRemoved && group.acknowledge(id)) removed.push(candidate);
    }
  });
  return { claimed, removed };
}

/** Adds a list with the items of these candidates to a reply. */
function replyItems(reply: ReplyWriter, candidates: readonly Candidate[]): void {
  reply.array(candidates.length);
  for (const { item } of candidates) reply.append(item);
}

/** Reads the options of XCLAIM from argument `from` on. Errors: ERR. */
function claimOptions(
  request: Request,
  from: number,
  now: number,
): Pick<Claim, 'deliveredAt' | 'deliveries' | 'isJustId' | 'isForced'> {
  let deliveredAt = now;
  let isJustId = false;
  let isForced = false;
  let deliveries: number | undefined;
  for (let i = from; i < request.count; i++) {
    const word = request.word(i);
    if (word === 'justid') isJustId = true;
    else if (word === 'force') isForced = true;
    else if (i + 1 === request.count) throw new RedisError(`ERR Unrecognized XCLAIM option '${request.text(i)}'`);
    else if (word === 'idle') deliveredAt = now - request.integer(++i, 'ERR Invalid IDLE option argument for XCLAIM');
    else if (word === 'time') deliveredAt = request.integer(++i, 'ERR Invalid TIME option argument for XCLAIM');
    else if (word === 'retrycount')
      deliveries = request.integer(++i, 'ERR Invalid RETRYCOUNT option argument for XCLAIM');
    // LASTID is checked, but has no effect.
    else if (word === 'lastid') parseId(request.text(++i));
    else throw new RedisError(`ERR Unrecognized XCLAIM option '${request.text(i)}'`);
  }
  return { deliveredAt: Math.min(now, Math.max(0, deliveredAt)), deliveries, isJustId, isForced };
}

/** XCLAIM KEY GROUP CONSUMER MIN-IDLE ID … [IDLE ms] [TIME ms] [RETRYCOUNT n] [FORCE] [JUSTID] [LASTID ID] */
function xclaim(context: Context, request: Request): void {
  const { store, reply } = context;
  // The IDs end at the first argument that does not begin with a digit.
  const firstId = 5;
  let end = firstId;
  while (end < request.count && /^\d/.test(request.text(end))) end++;
  const ids: string[] = [];
  for (let i = firstId; i < end; i++) {
    ids.push(parseId(request.text(i)));
  }
  const group = groupOfCommand(context, request);
  const minIdle = Math.max(0, request.clamped(4, 'ERR Invalid min-idle-time argument for XCLAIM'));
  // At least one ID is required. Parsing the argument in its place throws the error for an invalid ID.
  if (ids.length === 0) parseId(request.text(end));
  const now = store.commands.wallTime;
  const stream = store.stream(request.key(1));
  const claim: Claim = { stream, group, now, consumer: request.name(3), minIdle, ...claimOptions(request, end, now) };
  const candidates: Candidate[] = [];
  let bytes = 0;
  for (const id of ids) {
    const candidate = prepare(reply, claim, id, bytes);
    if (candidate !== undefined) candidates.push(candidate);
    bytes += candidate?.item.length ?? 0;
  }
  const { claimed } = commit(context, claim, candidates);
  replyItems(reply, claimed);
}

/** XAUTOCLAIM KEY GROUP CONSUMER MIN-IDLE START [COUNT n] [JUSTID] */
function xautoclaim(context: Context, request: Request): void {
  const { store, reply } = context;
  const minIdle = Math.max(0, request.clamped(4, 'ERR Invalid min-idle-time argument for XAUTOCLAIM'));
  const start = lowerBound(request.text(5));
  const { limit, isJustId } = autoclaimOptions(request);
  const group = groupOfCommand(context, request);
  const now = store.commands.wallTime;
  const [stream, consumer] = [store.stream(request.key(1)), request.name(3)];
  const claim: Claim = { stream, group, now, consumer, minIdle, deliveredAt: now, isJustId, isForced: false };
  const { candidates, firstUnexamined } = preparePending(reply, claim, start, limit);
  const { claimed, removed } = commit(context, claim, candidates);
  reply.array(3);
  // The cursor for the next call. `FIRST_ID` (0-0) means that the scan is complete.
  reply.shortBulk(firstUnexamined?.id ?? FIRST_ID);
  replyItems(reply, claimed);
  replyItems(reply, removed);
}

function autoclaimOptions(request: Request): { readonly limit: number; readonly isJustId: boolean } {
  let limit = DEFAULT_CLAIMED;
  let isJustId = false;
  for (let i = 6; i < request.count; i++) {
    const word = request.word(i);
    if (word === 'justid') isJustId = true;
    else if (word === 'count' && i + 1 < request.count) limit = request.integer(++i, COUNT_ERROR);
    else throw syntaxError();
    if (limit < 1 || limit > MAX_CLAIMED) throw new RedisError(COUNT_ERROR);
  }
  return { limit, isJustId };
}

/** Phase 1 of XAUTOCLAIM: prepares up to `limit` of the pending entries from `start` on. */
function preparePending(
  reply: ReplyWriter,
  claim: Claim,
  start: ReturnType<typeof lowerBound>,
  limit: number,
): { readonly candidates: Candidate[]; readonly firstUnexamined: PendingEntry | undefined } {
  // A START of the form `(ID` excludes that ID.
  const isWanted = ({ id }: PendingEntry): boolean => !(start.isExcluded && id === start.id);
  const maxExamined = limit * EXAMINED_PER_CLAIM;
  // Fetch one extra entry, so that its ID can be the cursor for the next call.
  const pending = claim.group.listFirstPending(maxExamined + 1, { from: start.id, isWanted });
  const candidates: Candidate[] = [];
  let examined = 0;
  let bytes = 0;
  try {
    for (const { id } of pending) {
      if (examined === maxExamined || candidates.length === limit || bytes >= MAX_DELIVERED_BYTES) break;
      const candidate = prepare(reply, claim, id, bytes);
      if (candidate !== undefined) candidates.push(candidate);
      bytes += candidate?.item.length ?? 0;
      examined++;
    }
  } catch (error) {
    // If the reply is full, claim the candidates so far. The next call continues with the entry that did not fit.
    if (!(error instanceof LongReplyError) || candidates.length === 0) throw error;
  }
  return { candidates, firstUnexamined: pending[examined] };
}
