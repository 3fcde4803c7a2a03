/**
 * Decides which versions of a cell (versions.ts) are *stale*: a later write would have removed them, had it seen them.
 *
 *   order   A client's overwrite or removal supersedes the versions of its own earlier writes at other nodes.
 *   twins   The executions of one write are *twins*. Once the version of one is gone, that of the other is stale.
 *
 * Twins never remove each other, and no clock takes part. So a version goes only because somebody has removed or
 * replaced that very write, and the write of another client stays.
 *
 * Example: `us` and `eu` both execute "ringing", and `us` then writes "answered". The "ringing" of `us` is gone, so that
 * of `eu` is stale, whatever its time.
 */
import { type Execution, includes } from './executions.js';
import type { SessionTrails } from './session-trails.js';
import type { CellVersions, Change } from './versions.js';

/** An overwrite or removal that a client has made while its node may have lacked its earlier writes. */
export interface Overwrite {
  readonly execution: Execution;
  readonly trails: SessionTrails;
  /** Its number in the session. */
  readonly write: number;
  /** Whether the client has sent it to another node before. */
  readonly isRepetition: boolean;
}

/** The executions of a write with an id. */
export type Twins = readonly Execution[];

export interface Evidence {
  /** Those of the cell's place, and of the places around it. */
  readonly overwrites: readonly Overwrite[];
  readonly twins: readonly Twins[];
  /** Whether the rule of twins applies to the cell. */
  readonly hasTwinRule: boolean;
  /** The live versions of the key, except its expiry. It reads the whole key, and finds none in a large one. */
  readonly versionsOfKey: () => readonly Change[];
}

export interface Verdict {
  readonly stale: readonly Change[];
  /** Whether a removal that has not arrived yet could make further versions stale. */
  readonly isOpen: boolean;
}

export function judge(cell: CellVersions, evidence: Evidence): Verdict {
  const { overwrites, twins, hasTwinRule } = evidence;
  const live = cell.changes.filter(({ isLive }) => isLive);
  const isOutOfOrder = (version: Change): boolean =>
    overwrites.some((one) => isOverwritten(version, one) && !isUpheld(cell, version, one, twins));
  const hasLostTwin = (version: Change): boolean =>
    twins.some((executions) => hasLostDuplicate(cell, version, executions, evidence)) ||
    overwrites.some((one) => one.isRepetition && hasLostOriginal(cell, version, one)) ||
    overwrites.some((one) => one.isRepetition && hasLostRepetition(cell, version, one));
  const outOfOrder = live.filter(isOutOfOrder);
  const superseded = live.filter((version) => outOfOrder.includes(version) || (hasTwinRule && hasLostTwin(version)));
  // Its removal would pass for that of the twin which it stands in for.
  const isNeeded = (version: Change): boolean =>
    live.some((other) => !superseded.includes(other) && standsInForTwin(cell, version, other, evidence));
  // If two regions got two events in opposite orders, each has replaced the twin of the other's version. Both then stay.
  const waits = (version: Change): boolean =>
    superseded.some((other) => other !== version && follows(version, other, twins));
  const mayHaveTwins = twins.length > 0 || overwrites.some(({ isRepetition }) => isRepetition);
  return {
    stale: superseded.filter((version) => outOfOrder.includes(version) || (!isNeeded(version) && !waits(version))),
    isOpen: live.length > (mayHaveTwins ? 0 : 1),
  };
}

// The rule of order.

function isOverwritten(version: Change, { execution, trails, write }: Overwrite): boolean {
  if (execution.hasSeen(version.actor, version.dot)) return false;
  // If that node has executed the overwrite too, what it has left there stands for the overwrite.
  return trails.precedes(version, write) && trails.spansOfWrite(write).every(({ actor }) => actor !== version.actor);
}

/**
 * Whether an overwritten version must stay all the same. If the overwrite has its value, it may stand in for a twin of
 * the overwrite. If its own twin has replaced the overwrite in turn, the cell would end up empty.
 */
function isUpheld(cell: CellVersions, version: Change, { execution }: Overwrite, all: readonly Twins[]): boolean {
  if (!execution.hasWrittenIn(cell.place[0] as string)) return false;
  const later = executionsOf(version, all).filter((twin) => twin.hasSeen(execution.actor, execution.to + 1));
  return othersLive(cell, version).some(
    (other) =>
      (other.value === version.value && other.actor === execution.actor && other.dot > execution.from) ||
      later.some((twin) => includes(twin, other)),
  );
}

// The rule of twins.

function hasLostDuplicate(cell: CellVersions, version: Change, twins: Twins, evidence: Evidence): boolean {
  const own = twins.find((execution) => includes(execution, version));
  if (own === undefined) return false;
  return twins.some((twin) => {
    if (twin.hasWritten(cell.place)) return !cell.changes.some((other) => other.isLive && includes(twin, other));
    // An update that has missed its document proves nothing.
    if (!twin.hasWrittenIn(cell.place[0] as string)) return false;
    // The twin has found the value in place. If no other actor has left a trace, its tombstone was dropped in a long cut.
    if (cell.changes.length === 1)
      return !twin.hasSeen(own.actor, 1) && evidence.versionsOfKey().every(({ actor }) => actor === own.actor);
    if (hasConcurrentChange(cell, own))
      return !othersLive(cell, version).some((other) => wasFoundInPlace(other, version, twin));
    // That value was removed before this execution. What it has created again goes only as a whole.
    const all = own.hasRenewed ? [] : evidence.versionsOfKey();
    return all.length > 0 && all.every((other) => includes(own, other));
  });
}

/** For the version of a repetition. The original has no record, so only the cell tells whether it has written there. */
function hasLostOriginal(cell: CellVersions, version: Change, { execution, trails, write }: Overwrite): boolean {
  if (!includes(execution, version) || !hasConcurrentChange(cell, execution)) return false;
  return trails.spansOfWrite(write).some(({ actor, to, hasMissed }) => {
    const isKept = (other: Change): boolean =>
      other.value === version.value || (other.actor === actor && other.dot <= to);
    return actor !== execution.actor && !hasMissed && !othersLive(cell, version).some(isKept);
  });
}

/** For the version of an original, or of an earlier write that stands in for it. */
function hasLostRepetition(cell: CellVersions, version: Change, { execution, trails, write }: Overwrite): boolean {
  if (!execution.hasWritten(cell.place) || execution.hasSeen(version.actor, version.dot)) return false;
  const original = trails.spansOfWrite(write).find(({ actor }) => actor === version.actor);
  if (original?.hasMissed !== false || version.dot > original.to || trails.spanOf(version) === undefined) return false;
  const last = cell.changes.find(({ actor }) => actor === execution.actor);
  // A later write of the same client does not count, because its own original can be in the same span.
  return last === undefined || (includes(execution, last) ? !last.isLive : trails.spanOf(last) === undefined);
}

/** A write skips the fields that have its values. Whether the twin of `other` has so left `version` in place. */
function standsInForTwin(cell: CellVersions, version: Change, other: Change, evidence: Evidence): boolean {
  const isRepeated = evidence.overwrites.some((one) => one.isRepetition && includes(one.execution, other));
  if (isRepeated && version.value === other.value) return true;
  return executionsOf(other, evidence.twins).some(
    (twin) => !twin.hasWritten(cell.place) && wasFoundInPlace(version, other, twin),
  );
}

function wasFoundInPlace(found: Change, written: Change, twin: Execution): boolean {
  return found.value === written.value && twin.hasSeen(found.actor, found.dot);
}

/** Whether the execution of `version` came after an execution of the write of `other`. */
function follows(version: Change, other: Change, all: readonly Twins[]): boolean {
  const own = executionsOf(version, all).find((execution) => includes(execution, version));
  return executionsOf(other, all).some(
    (earlier) => !includes(earlier, version) && own?.hasSeen(earlier.actor, earlier.to) === true,
  );
}

/** All executions of the write of a version, if that has an id and twins. */
function executionsOf(version: Change, all: readonly Twins[]): Execution[] {
  return all.filter((twins) => twins.some((execution) => includes(execution, version))).flat();
}

function othersLive({ changes }: CellVersions, version: Change): Change[] {
  return changes.filter((other) => other.isLive && other !== version);
}

function hasConcurrentChange({ changes }: CellVersions, execution: Execution): boolean {
  return changes.some(({ actor, dot }) => actor !== execution.actor && !execution.hasSeen(actor, dot));
}
