/**
 * XCLAIM and XAUTOCLAIM. A consumer *claims* entries that have been pending for another one for too long
 * (stream-groups.ts).
 *
 * Both commands first write each entry for their reply, which can fail, and only then claim it. The reply has exactly
 * the entries that were claimed.
 */
import { forEachInSteps, type Steps } from '../../../base/steps.js';
import { FIRST_ID } from '../../../crdt/stream-id.js';
import type { PendingEntry, StreamGroup } from '../../../store/handles/stream-group.js';
import type { Stream } from '../../../store/handles/stream.js';
import { atLeast, type Commands, type Context, ONE_KEY } from '../command.js';
import { ITEMS_AT_ONCE, ReplyParts } from '../long-replies.js';
import { checkArgumentCount } from '../long-requests.js';
import { untilRefused } from '../partial-changes.js';
import { LongReplyError, RedisError, syntaxError } from '../redis-error.js';
import type { ReplyWriter } from '../reply-writer.js';
import type { Request } from '../request.js';
import { lowerBound, parseId, replyEntry } from '../stream-arguments.js';
import { firstPending, groupIn, idleTime, MAX_DELIVERED_BYTES, oneMoreDelivery } from './stream-groups.js';

const CLAIMS = 'both may receive the same entry; the last one is its consumer';

const COUNT_RANGE = 'ERR COUNT must be > 0';
/** The most entries that XAUTOCLAIM claims at once. */
const MAX_CLAIMED = 1_000_000;
/** Pending entries that XAUTOCLAIM examines for each that it may claim. */
const EXAMINED_PER_CLAIM = 10;
/** The entries that XAUTOCLAIM claims without the option COUNT. */
const DEFAULT_CLAIMED = 100;

export const STREAM_CLAIMS: Commands = {
  xclaim: {
    arity: atLeast(6),
    keys: ONE_KEY,
    effects: ['read', 'write'],
    handsOutData: true,
    mergeNote: CLAIMS,
    run: xclaim,
  },
  xautoclaim: {
    arity: atLeast(6),
    keys: ONE_KEY,
    effects: ['read', 'write'],
    handsOutData: true,
    mergeNote: CLAIMS,
    run: xautoclaim,
  },
};

/** Which pending entries XCLAIM or XAUTOCLAIM takes, and what it records for them. */
interface Claim {
  readonly stream: Stream;
  readonly group: StreamGroup;
  readonly now: number;
  readonly consumer: string;
  /** Only entries whose last delivery was at least so long ago, in milliseconds. */
  readonly minIdle: number;
  readonly deliveredAt: number;
  /** The number of deliveries to record; if undefined, one more than before. */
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
  /** Its item in the reply. */
  readonly item: ReplyParts;
}

/** The pending entry with this ID, if it has been idle long enough. */
function claimable({ group, now, minIdle, isForced }: Claim, id: string): PendingEntry | undefined {
  const forced = isForced ? { id, consumer: '', deliveredAt: 0, deliveries: 0 } : undefined;
  const entry = group.pendingEntry(id) ?? forced;
  return entry !== undefined && idleTime(entry, now) >= minIdle ? entry : undefined;
}

/**
 * Writes the item of an entry, and changes nothing. Returns undefined if the claim leaves the entry as it is. Errors: ERR
 * if the item does not fit into the reply.
 * @param otherBytes the length of the earlier items
 */
function* prepare(reply: ReplyWriter, claim: Claim, id: string, otherBytes: number): Steps<Candidate | undefined> {
  const value = claim.stream.getInSteps(id);
  const isRemoved = value === undefined;
  if ((isRemoved ? claim.group.pendingEntry(id) : claimable(claim, id)) === undefined) return undefined;
  const item = new ReplyParts(reply);
  const rest = item.add(
    () => (isRemoved || claim.isJustId ? reply.bulk(id) : replyEntry(reply, id, value)),
    otherBytes,
  );
  if (rest !== undefined) yield* item.addInSteps(rest, otherBytes);
  return { id, isRemoved, item };
}

/** Claims the candidates. `rest` is the first one that was not reached, because the store has refused a write. */
function* commit(
  { store }: Context,
  claim: Claim,
  candidates: readonly Candidate[],
): Steps<{ readonly claimed: Candidate[]; readonly removed: Candidate[]; readonly rest: Candidate | undefined }> {
  const { stream, group, consumer } = claim;
  const claimed: Candidate[] = [];
  const removed: Candidate[] = [];
  let reached = 0;
  function* change(): Steps<void> {
    if (!group.exists()) return;
    group.noteConsumer(consumer);
    for (const candidate of candidates) {
      const { id } = candidate;
      // Read again, because another client may have acknowledged, claimed or removed the entry during a pause.
      const isThere = stream.getInSteps(id) !== undefined;
      const entry = isThere && !candidate.isRemoved ? claimable(claim, id) : undefined;
      if (entry !== undefined) {
        const deliveries = claim.deliveries ?? (claim.isJustId ? entry.deliveries : oneMoreDelivery(entry));
        group.assign(id, consumer, claim.deliveredAt, deliveries);
        claimed.push(candidate);
      } else if (!isThere && candidate.isRemoved && group.acknowledge(id)) removed.push(candidate);
      reached++;
      yield;
    }
  }
  yield* untilRefused(store, change());
  return { claimed, removed, rest: candidates[reached] };
}

/** Adds a list with the items of these candidates to a reply. */
function addItems(parts: ReplyParts, reply: ReplyWriter, candidates: readonly Candidate[]): Steps<void> {
  parts.add(() => reply.array(candidates.length));
  return forEachInSteps(candidates, ({ item }) => parts.append(item));
}

/** Reads the options of XCLAIM from argument `from` on. Errors: ERR. */
function claimOptions(
  request: Request,
  from: number,
  now: number,
): Pick<Claim, 'deliveredAt' | 'deliveries' | 'isJustId' | 'isForced'> {
  let [deliveredAt, isJustId, isForced] = [now, false, false];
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
function* xclaim(context: Context, request: Request): Steps<void> {
  const { store, reply } = context;
  checkArgumentCount(request);
  // The IDs end at the first argument that does not begin with a digit.
  const firstId = 5;
  let end = firstId;
  while (end < request.count && /^\d/.test(request.text(end))) end++;
  const ids: string[] = [];
  for (let i = firstId; i < end; i++) {
    ids.push(parseId(request.text(i)));
    if (ids.length % ITEMS_AT_ONCE === 0) yield;
  }
  const group = groupIn(context, request);
  const minIdle = Math.max(0, request.clamped(4, 'ERR Invalid min-idle-time argument for XCLAIM'));
  // Without any ID, the next argument is reported as an invalid one.
  if (ids.length === 0) parseId(request.text(end));
  const now = store.replica.clock.wall;
  const stream = store.stream(request.key(1));
  const claim: Claim = { stream, group, now, consumer: request.name(3), minIdle, ...claimOptions(request, end, now) };
  const candidates: Candidate[] = [];
  let bytes = 0;
  for (const id of ids) {
    const candidate = yield* prepare(reply, claim, id, bytes);
    if (candidate !== undefined) candidates.push(candidate);
    bytes += candidate?.item.bytes ?? 0;
    yield;
  }
  const { claimed } = yield* commit(context, claim, candidates);
  const parts = new ReplyParts(reply);
  yield* addItems(parts, reply, claimed);
  yield* parts.endInSteps();
}

/** XAUTOCLAIM KEY GROUP CONSUMER MIN-IDLE START [COUNT n] [JUSTID] */
function* xautoclaim(context: Context, request: Request): Steps<void> {
  const { store, reply } = context;
  const minIdle = Math.max(0, request.clamped(4, 'ERR Invalid min-idle-time argument for XAUTOCLAIM'));
  const start = lowerBound(request.text(5));
  let [limit, isJustId] = [DEFAULT_CLAIMED, false];
  for (let i = 6; i < request.count; i++) {
    const word = request.word(i);
    if (word === 'justid') isJustId = true;
    else if (word === 'count' && i + 1 < request.count) limit = request.integer(++i, COUNT_RANGE);
    else throw syntaxError();
    if (limit < 1 || limit > MAX_CLAIMED) throw new RedisError(COUNT_RANGE);
  }
  const group = groupIn(context, request);
  const now = store.replica.clock.wall;
  const [stream, consumer] = [store.stream(request.key(1)), request.name(3)];
  const claim: Claim = { stream, group, now, consumer, minIdle, deliveredAt: now, isJustId, isForced: false };
  const isWanted = ({ id }: PendingEntry): boolean => !(start.isExcluded && id === start.id);
  const maxExamined = limit * EXAMINED_PER_CLAIM;
  // One more than is examined: the next call continues with it.
  const pending = yield* firstPending(group.pendingInSteps(start.id), isWanted, maxExamined + 1);
  const candidates: Candidate[] = [];
  let [examined, bytes] = [0, 0];
  try {
    for (const { id } of pending) {
      if (examined === maxExamined || candidates.length === limit || bytes >= MAX_DELIVERED_BYTES) break;
      const candidate = yield* prepare(reply, claim, id, bytes);
      if (candidate !== undefined) candidates.push(candidate);
      bytes += candidate?.item.bytes ?? 0;
      examined++;
      yield;
    }
  } catch (error) {
    // The next call continues with the entry that does not fit.
    if (!(error instanceof LongReplyError) || candidates.length === 0) throw error;
  }
  const { claimed, removed, rest } = yield* commit(context, claim, candidates);
  const parts = new ReplyParts(reply);
  parts.add(() => {
    reply.array(3);
    reply.shortBulk((rest ?? pending[examined])?.id ?? FIRST_ID);
  });
  yield* addItems(parts, reply, claimed);
  yield* addItems(parts, reply, removed);
  yield* parts.endInSteps();
}
