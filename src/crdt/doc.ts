/**
 * Doc: a Yjs document, such as a text that several users edit, stored as a log of updates per actor. Yjs applies
 * updates in any order and any number of times. Each update has the dot of its write, so a peer receives exactly the
 * updates that it lacks. Diffs against a Yjs state vector do not serve this purpose: each of them repeats all deletions
 * ever made (yjs #374).
 *
 * Replicas agree on the Yjs operations and deletions, not on how these are divided into updates (doc-state.ts).
 *
 * An edit refers to earlier ones, so it must not outlive them. Each log therefore has a *founder*: the actor whose
 * first update began the document. A deletion that has seen this update removes all logs of the founder, including
 * concurrent edits. Deletions are tracked by a *mark* per actor, the dot up to which its writes are deleted
 * (deletion-marks.ts). Only the marks of founders matter, so a deleted doc needs no permanent tombstone.
 *
 * Example: `us` begins a doc, and `eu` receives it. `us` deletes it, while `eu` and `ap` each edit it. The edit of `eu`
 * is lost. `ap` had not seen the doc yet and is the founder of its own log, which stays.
 *
 * If several actors begin a doc at the same time, each is a founder. Later logs belong to the first one by name.
 *
 * A state is passed as `slots` and `head` (slots.ts). Writes also take an `actor` and a `dot`, and return the new head.
 *
 * Source: YATA (Nicolaescu et al., GROUP 2016), Yjs.
 * Cost: the size of the Yjs encoding: about 30 bytes for a keystroke that is sent alone, and one after merging. Text
 * that was typed and deleted again still takes space.
 */
import { addObject, cellObject } from './cell-object.js';
import type { Crdt } from './crdt.js';
import { markOf, mergeMarks, objectWithMarks, recordChange, recordWrite, type MergeSide } from './deletion-marks.js';
import { canonical, canonicalInSteps, canonicalVersion, divide, read, write } from './doc-codec.js';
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
import type { Slots } from './slots.js';

export { clear } from './deletion-marks.js';

/** Appends an update that was validated (doc-checks.ts). */
export function append(slots: Slots, head: number, actor: number, dot: number, bytes: Uint8Array): number {
  const existing = cellObject<DocState>(slots, head);
  const state: DocState = existing ?? new Map();
  const founder = founderFor(slots, state, actor);
  // Only a founder's update counts as a write that keeps the cell alive. Other actors just record their dot.
  const newHead = (founder === actor ? recordWrite : recordChange)(slots, head, actor, dot);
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

function merge(local: MergeSide, other: MergeSide): number {
  const { slots, context } = local;
  let mine = cellObject<DocState>(slots, local.head);
  // Apply the other side's deletions: when a founder's writes are deleted, all logs of that founder go with them.
  let head = mergeMarks(local, other, 'whole run', (founder) => {
    for (const [actor, log] of mine ?? []) if (founderOf(log) === founder) mine?.delete(actor);
  });
  for (const [actor, log] of logs(other.slots, other.head)) {
    // Skip a received log if its founder's document was deleted (the mark is infinite), or was deleted and created
    // again (the merged mark differs from the sender's).
    const mark = markOf(slots, head, founderOf(log));
    const isDeleted = mark === Number.POSITIVE_INFINITY || mark !== markOf(other.slots, other.head, founderOf(log));
    if (isDeleted) continue;
    mine = cellObject<DocState>(slots, head);
    if (mine === undefined) {
      mine = new Map();
      head = addObject(slots, head, mine);
    }
    // An empty context can mean that the parts of a bulk transfer are being combined. Such a log can have gaps, where
    // the sender has omitted updates that the receiver has. Do not compact it: a range that spans a gap would claim to
    // contain the omitted updates, and `addUpdate` would later discard the receiver's copies.
    const mayHaveGaps = context.get(actor) === 0;
    for (const range of log) {
      addUpdate(mine, actor, range);
      if (!mayHaveGaps) mergeOldUpdates(mine, actor);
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
