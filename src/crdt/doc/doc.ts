/**
 * Doc: a Yjs document, such as a text that several users edit. It is stored as one *log* of Yjs updates per actor (a
 * writing node). Yjs can apply updates in any order and any number of times. Each update has the dot (sequence number)
 * of its write, so a peer receives exactly the updates that it lacks. Yjs's own diffs are not used, because each diff
 * repeats all deletions ever made (yjs #374).
 *
 * Each replica compacts its logs by merging old updates into *ranges* of dots (`mergeOldUpdates`). So replicas agree on
 * the content, but not on its division into ranges.
 *
 * Deleting the key needs care, because an edit refers to earlier edits and must not outlive them. Each log therefore
 * has a *founder*: the actor whose first update began the document. A deletion that has seen this first update removes
 * all logs with that founder, including concurrent edits. Example:
 *
 *   1. `us` begins a doc, and so is its founder. `eu` receives the doc, but `ap` does not.
 *   2. `us` deletes the key, while `eu` and `ap` each write to it.
 *   3. The log of `eu` has the founder `us`, and is removed. `ap` is the founder of its own log, which stays.
 *
 * If several actors begin a doc concurrently, each is a founder. Later logs join the founder whose name sorts first.
 *
 * A deletion is recorded as the founder's *mark*: the dot up to which its writes are deleted (deletion-marks.ts). The
 * version vector can stand in for the marks of a deleted doc, so no permanent tombstone is needed.
 *
 * A state is passed as `slots` and `head` (slots.ts). Writes also take an `actor` and a `dot`, and return the new head.
 *
 * Source: YATA (Nicolaescu et al., GROUP 2016), Yjs.
 * Cost: the size of the Yjs encoding: about 30 bytes for a keystroke that is sent alone, and one after merging. Text
 * that was typed and deleted again still takes space.
 */
import { addObject, cellObject } from '../memory/cell-object.js';
import type { Crdt } from '../crdt.js';
import {
  markOf,
  mergeMarks,
  objectWithMarks,
  recordChange,
  recordWrite,
  type MergeSide,
} from '../merge/deletion-marks.js';
import { divide, read, write } from './doc-codec.js';
import { canonical, canonicalInSteps, canonicalVersion } from './doc-digest.js';
import {
  addUpdate,
  bytesOf,
  copyState,
  type DocLogs,
  type DocState,
  founderOf,
  mergedUpdate,
  mergeOldUpdates,
} from './doc-state.js';
import type { Slots } from '../memory/slots.js';

export { clear } from '../merge/deletion-marks.js';

/** Appends an update that was validated (doc-checks.ts). */
export function append(slots: Slots, head: number, actor: number, dot: number, bytes: Uint8Array): number {
  const existing = cellObject<DocState>(slots, head);
  const state: DocState = existing ?? new Map();
  const founder = founderFor(slots, state, actor);
  // Only a founder's update counts as a write that keeps the cell alive. Other actors just record their dot.
  const recordDot = founder === actor ? recordWrite : recordChange;
  const newHead = recordDot(slots, head, actor, dot);
  addUpdate(state, actor, { from: dot, dot, founder, bytes });
  mergeOldUpdates(state, actor);
  return existing === undefined ? addObject(slots, newHead, state) : newHead;
}

/**
 * The founder for the actor's next update. An existing log keeps its founder, and a new log joins the first founder by
 * name. If the doc is empty, the actor becomes a founder itself.
 */
function founderFor(slots: Slots, state: DocLogs, actor: number): number {
  const own = state.get(actor);
  if (own !== undefined) return founderOf(own);
  return [...state.values()].map(founderOf).sort((a, b) => slots.actors.compare(a, b))[0] ?? actor;
}

/** The updates by actor. Callers must not modify them. */
export function logs(slots: Slots, head: number): DocLogs {
  return cellObject<DocState>(slots, head) ?? new Map();
}

/** Size of all updates in bytes. Cost: proportional to their number. */
export function size(slots: Slots, head: number): number {
  return bytesOf(logs(slots, head));
}

/** The whole document as one update. Callers must not modify it. */
export function update(slots: Slots, head: number): Uint8Array {
  return mergedUpdate(logs(slots, head));
}

/** Merges the other side's deletions, and then its logs. Returns the new head. `context` is a side's version vector. */
function merge(local: MergeSide, other: MergeSide): number {
  const { slots, context } = local;
  let localLogs = cellObject<DocState>(slots, local.head);
  // The callback runs for each founder whose writes the other side has deleted, and removes all logs with that founder.
  // 'whole run' extends the deletion to the founder's later writes, which build on the deleted writes.
  let head = mergeMarks(local, other, 'whole run', (founder) => {
    for (const [actor, log] of localLogs ?? []) if (founderOf(log) === founder) localLogs?.delete(actor);
  });
  for (const [actor, log] of logs(other.slots, other.head)) {
    // Skip a received log that belongs to a deleted document. Either no write of its founder survives (the mark is
    // infinite), or the founder has begun a new document since (the two sides have different marks).
    const mark = markOf(slots, head, founderOf(log));
    const isDeleted = mark === Number.POSITIVE_INFINITY || mark !== markOf(other.slots, other.head, founderOf(log));
    if (isDeleted) continue;
    // Look the logs up again, because `mergeMarks` frees them if no write has survived.
    localLogs = cellObject<DocState>(slots, head);
    if (localLogs === undefined) {
      localLogs = new Map();
      head = addObject(slots, head, localLogs);
    }
    // This function also combines the chunks of a large transfer before they reach the replica. The context is then
    // empty, and the log can have gaps where the sender has omitted updates that the receiver has. Do not compact such
    // a log. Example: the updates 1 and 3 would become the range 1–3, which would later replace the receiver's update 2
    // without containing it.
    const mayHaveGaps = context.get(actor) === 0;
    for (const range of log) {
      addUpdate(localLogs, actor, range);
      if (!mayHaveGaps) mergeOldUpdates(localLogs, actor);
    }
  }
  return head;
}

export const doc: Crdt = {
  ...objectWithMarks(copyState, merge),
  tag: 20,
  name: 'doc',
  isLive: (slots, head) => (cellObject<DocState>(slots, head)?.size ?? 0) > 0,
  write,
  divide,
  read,
  canonical,
  canonicalInSteps,
  version: { canonical: canonicalVersion },
};
