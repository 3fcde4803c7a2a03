/**
 * Doc: a Yjs document, such as a text that several users edit, stored as a log of updates per actor. Yjs applies updates
 * in any order and any number of times. Each update has the dot of its write, so a peer receives exactly the updates
 * that it lacks. Diffs against a Yjs state vector do not serve this purpose: each of them repeats all deletions ever
 * made (yjs #374).
 *
 * Replicas agree on the Yjs operations and deletions, not on how these are divided into updates (doc-state.ts).
 *
 * A deletion starts a new generation, and merging keeps the later generation only. An edit that is concurrent with a
 * deletion of its document is therefore lost; an edit that follows the deletion stays.
 *
 * A state is passed as `slots` and `head` (slots.ts). Writes also take an `actor` and a `dot`, and return the new head.
 *
 * Source: YATA (Nicolaescu et al., GROUP 2016), Yjs.
 * Cost: the size of the Yjs encoding: about 30 bytes for a keystroke that is sent alone, and one after merging. Text
 * that was typed and deleted again still takes space.
 */
import { addObject, cellObject, objectInCell, recordDot, versionByMods } from './cell-object.js';
import { mergeLatest } from './chain.js';
import type { Crdt } from './crdt.js';
import { canonical, canonicalInSteps, divide, read, write } from './doc-codec.js';
import {
  addUpdate,
  bytesOf,
  copyState,
  type DocState,
  mergedUpdate,
  mergeOldUpdates,
  type UpdateRange,
} from './doc-state.js';
import type { Slots } from './slots.js';
import type { VersionVector } from './version-vector.js';

/** Appends an update that was validated (doc-checks.ts). */
export function append(slots: Slots, head: number, actor: number, dot: number, bytes: Uint8Array): number {
  let newHead = recordDot(slots, head, actor, dot);
  let state = cellObject<DocState>(slots, newHead);
  if (state === undefined) {
    state = { generation: 0, logs: new Map() };
    newHead = addObject(slots, newHead, state);
  }
  addUpdate(state, actor, { from: dot, dot, bytes });
  mergeOldUpdates(state, actor);
  return newHead;
}

/** Starts a new generation. */
export function clear(slots: Slots, head: number, actor: number, dot: number): number {
  const state = cellObject<DocState>(slots, head);
  if (state === undefined) return head;
  state.generation++;
  state.logs.clear();
  return recordDot(slots, head, actor, dot);
}

export function generation(slots: Slots, head: number): number {
  return cellObject<DocState>(slots, head)?.generation ?? 0;
}

/** The updates by actor. Callers must not modify them. */
export function logs(slots: Slots, head: number): ReadonlyMap<number, readonly UpdateRange[]> {
  return cellObject<DocState>(slots, head)?.logs ?? new Map();
}

/** Size of all updates in bytes. Cost: proportional to their number. */
export function size(slots: Slots, head: number): number {
  return bytesOf(logs(slots, head));
}

/** The whole document as one update. Callers must not modify it. */
export function update(slots: Slots, head: number): Uint8Array {
  return mergedUpdate(logs(slots, head));
}

function merge(slots: Slots, head: number, localContext: VersionVector, otherSlots: Slots, otherHead: number): number {
  let newHead = mergeLatest(slots, head, localContext, otherSlots, otherHead);
  const theirs = cellObject<DocState>(otherSlots, otherHead);
  if (theirs === undefined) return newHead;
  let mine = cellObject<DocState>(slots, newHead);
  if (mine === undefined) {
    mine = { generation: theirs.generation, logs: new Map() };
    newHead = addObject(slots, newHead, mine);
  }
  if (theirs.generation < mine.generation) return newHead;
  if (theirs.generation > mine.generation) {
    mine.generation = theirs.generation;
    mine.logs.clear();
  }
  for (const [actor, log] of theirs.logs) {
    // The parts of a transfer are merged without a context. Between them, updates that the receiver has can be missing,
    // so a range that spans two parts would replace these.
    const mayHaveGaps = localContext.get(actor) === 0;
    for (const range of log) {
      addUpdate(mine, actor, range);
      if (!mayHaveGaps) mergeOldUpdates(mine, actor);
    }
  }
  return newHead;
}

export const doc: Crdt = {
  // The generation must outlive the updates, because edits of an earlier generation may still arrive.
  ...objectInCell(copyState),
  tag: 12,
  name: 'doc',
  isLive: (slots, head) => (cellObject<DocState>(slots, head)?.logs.size ?? 0) > 0,
  merge,
  write,
  divide,
  read,
  canonical,
  canonicalInSteps,
  version: versionByMods,
};
