/**
 * The state of a doc (doc.ts): for each actor, a log of the Yjs updates that it has written. The newest updates are
 * stored one by one, so that a peer that is slightly behind receives only those. Older updates are merged into larger
 * ones, which take less memory.
 *
 * Example: a client has typed 100 letters, each as an update of its own. The last 32 updates stay as they are, and the
 * 68 before them are merged into a few. A peer that has 99 letters receives only the last update.
 */
import * as Y from 'yjs';
import { isInMergeOrder } from './doc-checks.js';

/** One update, or several merged ones. */
export interface UpdateRange {
  /** The dot (the actor's sequence number) of the first update in the range. */
  readonly from: number;
  /** The dot of the last update in the range. */
  readonly dot: number;
  /**
   * The actor whose first update began the doc. Deleting the doc removes all logs with this founder, so that no edit
   * outlives the edits that it refers to. Equal for all ranges of a log.
   */
  readonly founder: number;
  /** A Yjs update in version 1 of its encoding. */
  readonly bytes: Uint8Array;
}

/** Actor → its updates, ascending by dot. */
export type DocState = Map<number, UpdateRange[]>;
export type DocLogs = ReadonlyMap<number, readonly UpdateRange[]>;

/** Number of updates per actor that stay unmerged. */
const UNMERGED_UPDATES = 32;
/** Updates are not merged beyond this size, because merging blocks the node for up to half a millisecond per kB. */
const MERGED_BYTES = 16 << 10;

/** The log must not be empty. */
export function founderOf(log: readonly UpdateRange[]): number {
  return (log[0] as UpdateRange).founder;
}

/** Adds an update to the log of its actor, unless the log has it already. */
export function addUpdate(state: DocState, actor: number, range: UpdateRange): void {
  const log = state.get(actor);
  if (log === undefined) {
    state.set(actor, [range]);
    return;
  }
  if (range.dot <= (log.at(-1) as UpdateRange).dot) return;
  // If another replica has merged updates, the new range can include the last ranges of this log. Replace them.
  while (log.length > 0 && (log.at(-1) as UpdateRange).from >= range.from) log.pop();
  log.push(range);
}

/**
 * Compacts an actor's log by merging neighbouring updates, from newer to older, except the last `UNMERGED_UPDATES`.
 * Stops at an update that is more than twice as large as its successor, so that large updates are rarely rewritten.
 */
export function mergeOldUpdates(state: DocState, actor: number): void {
  const log = state.get(actor) ?? [];
  for (let at = log.length - 1 - UNMERGED_UPDATES; at > 0; at--) {
    const older = log[at - 1] as UpdateRange;
    const newer = log[at] as UpdateRange;
    if (older.bytes.length > 2 * newer.bytes.length) return;
    if (older.bytes.length + newer.bytes.length > MERGED_BYTES) return;
    const bytes = mergePair(older.bytes, newer.bytes);
    if (bytes === undefined) return;
    log.splice(at - 1, 2, { from: older.from, dot: newer.dot, founder: older.founder, bytes });
  }
}

/**
 * Merges two updates. Returns undefined if Yjs fails, or could lose data: it silently drops operations that are out of
 * order (`isInMergeOrder`), and may keep the wrong version of a text (`mayDisagree`).
 */
function mergePair(older: Uint8Array, newer: Uint8Array): Uint8Array | undefined {
  try {
    const mayMerge = isInMergeOrder(older) && isInMergeOrder(newer) && !mayDisagree(older, newer);
    return mayMerge ? Y.mergeUpdates([older, newer]) : undefined;
  } catch {
    // Keep the updates apart. Merging only saves memory, while an exception would leave a write or frame half applied.
    return undefined;
  }
}

/**
 * Whether the updates may contain the same operation with different texts. This happens when an edit splits a surrogate
 * pair, because Yjs then replaces the halves with U+FFFD. Replicas converge only if U+FFFD always wins
 * (store/data-types/yjs/doc-surrogates.ts), but `Y.mergeUpdates` may keep either text.
 */
function mayDisagree(a: Uint8Array, b: Uint8Array): boolean {
  if (!hasReplacement(a) && !hasReplacement(b)) return false;
  // Check whether the updates overlap. Yjs numbers the operations of each client (editor), and an update contains the
  // numbers [from, to). If `b` has nothing of a client, `?? 0` makes the first comparison fail.
  const [ofA, ofB] = [Y.parseUpdateMeta(a), Y.parseUpdateMeta(b)];
  return [...ofA.from].some(
    ([client, from]) => from < (ofB.to.get(client) ?? 0) && ofB.from.get(client)! < ofA.to.get(client)!,
  );
}

/** Whether the bytes contain U+FFFD in UTF-8. */
function hasReplacement(bytes: Uint8Array): boolean {
  for (let at = bytes.indexOf(0xef); at >= 0; at = bytes.indexOf(0xef, at + 1))
    if (bytes[at + 1] === 0xbf && bytes[at + 2] === 0xbd) return true;
  return false;
}

/** The size of all updates. Cost: proportional to their number. */
export function bytesOf(logs: DocLogs): number {
  let bytes = 0;
  for (const log of logs.values()) for (const range of log) bytes += range.bytes.length;
  return bytes;
}

/** All updates as one. Callers must not modify it. */
export function mergedUpdate(logs: DocLogs): Uint8Array {
  const updates = [...logs.values()].flat().map(({ bytes }) => bytes);
  return updates.length === 1 ? (updates[0] as Uint8Array) : Y.mergeUpdates(updates);
}

/** A copy that later changes of the state do not affect. */
export function copyState(logs: DocLogs): DocState {
  return new Map([...logs].map(([actor, log]) => [actor, log.slice()]));
}
