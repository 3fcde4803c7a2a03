/**
 * Decides which versions of a cell (versions.ts) are *stale*: a later write would have removed them, had it seen them.
 * docs/internals/counting-once.md explains the two rules, and property-tests/histories/model.ts specifies them.
 *
 *   order   A client's overwrite or removal supersedes its own earlier writes at other nodes.
 *   twins   The executions of one write are *twins*. Once a user has removed the version of one, the others are stale.
 *
 * The second rule sees only that a version is missing. An expiry or another repair can be the cause too, so where the
 * evidence is unclear, the version stays.
 *
 * A name in quotes, such as "retry", is that of the shortest history that needs a condition. Each is a test in
 * property-tests/histories/stories.test.ts.
 */
import { NEVER } from '../../../../base/expiry-time.js';
import type { VersionVector } from '../../../../crdt/version-vector.js';
import { type Dots, type Execution, includes } from './executions.js';
import type { KeyContent } from './key-content.js';
import type { SessionTrails } from './session-trails.js';
import type { CellVersions, Change, Dot } from '../../../data-types/versions.js';

/** An overwrite or removal that a client has made while its node may have lacked its earlier writes. */
export interface Overwrite {
  readonly execution: Execution;
  readonly trails: SessionTrails;
  /** Its number in the session. */
  readonly write: number;
  /** Whether the SDK has sent it to another node before. */
  readonly isRepetition: boolean;
  /** Whether its client may have made the change later, at another node. */
  mayPrecede(change: Dot): boolean;
}

/** The executions of a write with an id. A single one is the duplicate of an execution whose receipt is gone. */
export type Twins = readonly Execution[];

/** An execution, or the span of an original, which has no record of its own. */
type Twin = Dots & Pick<Execution, 'until'>;

export interface Evidence {
  /** Those of the cell's place, and of the places around it. */
  readonly overwrites: readonly Overwrite[];
  /** Those that have written the cell. */
  readonly twins: readonly Twins[];
  readonly key: KeyContent;
  /** The writes that all members have, and whose concurrent writes have all arrived here. */
  readonly stable: VersionVector;
  /** Milliseconds since 1970. */
  readonly now: number;
  twinsOf(execution: Execution): Twins | undefined;
  /** Like `Overwrite.mayPrecede`, for any overwrite or removal. */
  mayPrecede(write: Dot, change: Dot): boolean;
}

export interface Verdict {
  readonly stale: readonly Change[];
  /** Those of them that may be removed now. */
  readonly due: readonly Change[];
  /** Whether a removal that has not arrived yet could make further versions stale. */
  readonly isOpen: boolean;
}

export class Judgement {
  readonly #cell: CellVersions;
  readonly #evidence: Evidence;
  readonly #live: readonly Change[];
  readonly #overwrites: readonly Overwrite[];
  readonly #repetitions: readonly Overwrite[];

  constructor(cell: CellVersions, evidence: Evidence) {
    this.#cell = cell;
    this.#evidence = evidence;
    this.#live = cell.changes.filter(({ isLive }) => isLive);
    this.#overwrites = evidence.overwrites.filter((overwrite) => !this.#isDisplaced(overwrite));
    this.#repetitions = this.#overwrites.filter(({ isRepetition }) => isRepetition);
  }

  get verdict(): Verdict {
    const { stable, twins } = this.#evidence;
    const causesOf = (version: Change): Twin[] => [...this.#overwritesOf(version), ...this.#removedTwinsOf(version)];
    const causes = this.#live.map(causesOf);
    const superseded = this.#live.filter((_, i) => causes[i]?.length !== 0);
    const stale = superseded.length === this.#live.length && this.#mustExpire(causes.flat()) ? [] : superseded;
    // "repair before the retry": nodes that see different twins could each remove what the other has counted on.
    const isComplete = [...this.#live, ...causes.flat().map(lastOf)].every(
      ({ actor, dot }) => stable.get(actor) >= dot,
    );
    return {
      stale,
      due: isComplete ? stale : stale.filter((version) => this.#isPlainlyRemoved(version)),
      isOpen: this.#live.length > (twins.length + this.#repetitions.length > 0 ? 0 : 1),
    };
  }

  /** "ended while a region is down": no twin at a third node can make this removal a retry, so it need not wait for one. */
  #isPlainlyRemoved(version: Change): boolean {
    // "retried deletion": a client that has just come from a third node may have made its first attempt there.
    const hasFailedOver = this.#evidence.overwrites.some(({ execution }) => execution.actor === version.actor);
    return !hasFailedOver && this.#overwritesOf(version).some((one) => !one.mayHaveWritten(this.#cell.place));
  }

  // The rule of order.

  #overwritesOf(version: Change): Execution[] {
    const isClear = (one: Overwrite): boolean =>
      !this.#isRetry(one, version) && !this.#standsIn(version, one) && !this.#isOutlived(one);
    return this.#overwrites.flatMap((one) => (isEarlier(version, one) && isClear(one) ? one.execution : []));
  }

  /** Whether another execution of the overwrite may have come before the version. It is then no later write. */
  #isRetry({ execution, trails }: Overwrite, version: Change): boolean {
    const twins = this.#evidence.twinsOf(execution);
    const isBefore = (twin: Execution): boolean =>
      // "retry"
      twin.actor === version.actor ||
      // "retried deletion"
      (trails.spanOf(lastOf(twin))?.first ?? Infinity) <= (trails.spanOf(version)?.last ?? 0) ||
      // "replaced twin": the version may be what has replaced it.
      this.#isRemoved(twin);
    // A twin whose receipt is gone may have been anywhere (test/store/features/ids/twins.test.ts).
    return twins?.length === 1 || twins?.some((twin) => twin.actor !== execution.actor && isBefore(twin)) === true;
  }

  /** "late duplicate": the duplicate of an older write has replaced the overwrite, and goes once its own twin is gone. */
  #isDisplaced({ execution, trails, write, isRepetition }: Overwrite): boolean {
    // "displaced with a field": a `set` also removes fields, which the duplicate then writes again.
    if (!execution.mayHaveWrittenWithin(this.#cell.place.slice(0, 1))) return false;
    // "duplicate after an original"
    const originals = isRepetition ? trails.spansOfWrite(write) : [];
    const executions = [execution, ...(this.#evidence.twinsOf(execution) ?? originals)];
    const follows = (twin: Execution): boolean => executions.some(({ actor, to }) => twin.hasSeen(actor, to));
    // "retry of a missed update": a twin that has written nothing here will not be gone.
    const isEarlierVersion = (twin: Execution): boolean => !follows(twin) && twin.hasWritten(this.#cell.place);
    return this.#evidence.twins.some((twins) => twins.some(follows) && twins.some(isEarlierVersion));
  }

  /** "equal original": an original skips fields that have its values, so an equal version may be all that it has left. */
  #standsIn(version: Change, { execution, isRepetition }: Overwrite): boolean {
    const isEqual = (other: Change): boolean => other !== version && other.value === version.value;
    return isRepetition && this.#live.some((other) => isEqual(other) && includes(execution, other));
  }

  // The rule of twins.

  #removedTwinsOf(version: Change): Twin[] {
    const twins = this.#evidence.twins.flatMap((all) => (all.some((one) => includes(one, version)) ? all : []));
    const removed: Twin[] = [
      ...twins.filter((twin) => this.#isRemoved(twin) && !this.#isRemovedByRetry(twin, version)),
      ...this.#repetitions.flatMap((one) => this.#removedOriginalsOf(version, one)),
      ...this.#repetitions.flatMap((one) => (this.#hasLostRepetition(version, one) ? one.execution : [])),
    ];
    if (removed.length === 0 || this.#isInCycle(twins.filter((twin) => includes(twin, version)))) return [];
    // "equal twin": its removal would pass for that of the original, which it stands in for.
    if (this.#repetitions.some((one) => this.#standsIn(version, one))) return [];
    const executions = [...twins, ...this.#repetitions.map(({ execution }) => execution)];
    return removed.filter((twin) => !this.#mayHaveExpired(twin, version, executions));
  }

  #isRemoved(twin: Execution): boolean {
    return twin.hasWritten(this.#cell.place) && !this.#isLive(twin);
  }

  /** "retried deletion after a twin": the first attempt of the removal has preceded the version. */
  #isRemovedByRetry(twin: Execution, version: Change): boolean {
    const last = this.#cell.changes.find(({ actor }) => actor === twin.actor);
    const isBefore = ({ actor, to }: Execution): boolean => actor === version.actor && to < version.dot;
    return this.#overwrites.some(
      ({ execution, trails }) =>
        execution.actor === twin.actor &&
        execution.from >= twin.to &&
        (last === undefined || (!last.isLive && includes(execution, last))) &&
        // "retry of a missed removal": only the retry has taken effect.
        (this.#evidence.twinsOf(execution) ?? []).some(
          (one) => isBefore(one) && trails.spanOf(lastOf(one))?.hasMissed !== true,
        ),
    );
  }

  #isLive(execution: Execution): boolean {
    return this.#live.some((version) => includes(execution, version));
  }

  /** For the version of a repetition. The original has no record, so only the cell tells whether it has written there. */
  #removedOriginalsOf(version: Change, { execution, trails, write }: Overwrite): Twin[] {
    const isUnseen = ({ actor, dot }: Change): boolean => actor !== execution.actor && !execution.hasSeen(actor, dot);
    // "original without a trace"
    if (!includes(execution, version) || !this.#cell.changes.some(isUnseen)) return [];
    return trails.spansOfWrite(write).flatMap(({ actor, from, to, hasMissed }) => {
      // Scores and members are never equal, so their actor tells (test/client/write-order.test.ts).
      const isKept = (other: Change): boolean =>
        other !== version && (other.value === version.value || (other.actor === actor && other.dot <= to));
      // "missed update"
      if (actor === execution.actor || hasMissed || this.#live.some(isKept)) return [];
      return { actor, from, to, until: execution.until === NEVER ? NEVER : undefined };
    });
  }

  /** For the version of an original, or of an earlier write that stands in for it. */
  #hasLostRepetition(version: Change, { execution, trails, write }: Overwrite): boolean {
    if (!execution.hasWritten(this.#cell.place) || execution.hasSeen(version.actor, version.dot)) return false;
    const original = trails.spansOfWrite(write).find(({ actor }) => actor === version.actor);
    // "written after failing back", "equal write of another client"
    if (original === undefined || version.dot > original.to || trails.spanOf(version) === undefined) return false;
    const last = this.#cell.changes.find(({ actor }) => actor === execution.actor);
    // "resent session": a later write of the same client does not count, since the rule of order judges that.
    return last === undefined || (includes(execution, last) ? !last.isLive : trails.spanOf(last) === undefined);
  }

  /**
   * "opposite orders", "three orders": an execution has replaced a write that, perhaps through others, has replaced its
   * twin. Nobody has then removed anything: nodes have only got the same events in different orders.
   */
  #isInCycle(start: readonly Execution[]): boolean {
    const { place } = this.#cell;
    const [replacers, unreached] = [[...start], new Set(this.#evidence.twins)];
    for (const later of replacers)
      for (const twins of unreached) {
        const isReplaced = (twin: Execution): boolean => twin.hasWritten(place) && later.hasSeen(twin.actor, twin.to);
        if (has(twins, later) || !twins.some(isReplaced)) continue;
        if (start.some((execution) => has(twins, execution))) return true;
        unreached.delete(twins);
        replacers.push(...twins.filter((twin) => this.#isLive(twin)));
      }
    return false;
  }

  // Expiry.

  /** Whether this is the last expiry of a place, and something is left there that it must end. */
  #mustExpire(causes: readonly Dots[]): boolean {
    const { changes, isExpiry, place } = this.#cell;
    const { key, overwrites } = this.#evidence;
    // "counted after a deleted duplicate"
    if (!isExpiry || (place.length === 1 && key.hasNewLife)) return false;
    // "fragment of a repair": a twin's node may have written to the key before a repair removed the twin.
    const removalOf = ({ actor, to }: Dots): Dot | undefined =>
      changes.find((one) => one.actor === actor && !one.isLive && one.dot > to);
    const deletions = overwrites.filter(
      (one) =>
        !one.execution.mayHaveWrittenWithin(place) &&
        causes.some((cause) => cause === one.execution || isEarlier(lastOf(cause), one)),
    );
    // It must not end what the remover has written since.
    const mayBeNewer = (change: Dot): boolean =>
      // "created anew", "counted before and after"
      causes.some((one) => one.actor === change.actor && (removalOf(one)?.dot ?? one.from) < change.dot) ||
      // "counted after failing back"
      deletions.some((one) => one.mayPrecede(change)) ||
      // "counted after a late duplicate"
      causes.flatMap((one) => removalOf(one) ?? []).some((removal) => this.#evidence.mayPrecede(removal, change));
    const content = key.at(place);
    // "fragment"
    return content === undefined || (content.length > 0 && !content.some(mayBeNewer));
  }

  /** "renewed after failing back": the overwrite may expire, while somebody keeps the key alive at another node. */
  #isOutlived(overwrite: Overwrite): boolean {
    const { execution } = overwrite;
    if (!execution.mayHaveWritten(this.#cell.place)) return false;
    if (this.#endsByItself) return true;
    const isKnown = (expiry: Dot): boolean =>
      isEarlier(expiry, overwrite) || execution.hasSeen(expiry.actor, expiry.dot);
    // "renewed by another client"
    return !this.#hasKeptKey(execution) && this.#evidence.key.isRenewed(isKnown);
  }

  /** Whether the twin's node may have removed the key as expired, while the key lives on with this version. */
  #mayHaveExpired(twin: Twin, version: Change, executions: readonly Execution[]): boolean {
    const { key, now } = this.#evidence;
    if (this.#endsByItself) return true;
    if (this.#hasKeptKey(twin)) return false;
    // "later expiry"; and "late repetition", where the time of the original is unknown.
    if (twin.until === undefined ? key.hasExpiry() : twin.until <= now) return true;
    // "dropped field": somebody has written the key over the twin.
    if (key.hasRivalOf(version)) return false;
    // The heir of a deleter writes its own expiry again when it drops the kept one (test/store/features/ids/twins.test.ts).
    if (executions.some(({ until }) => until !== NEVER && until === key.until)) return false;
    // "renewed twin"
    return key.isRenewed(({ actor, dot }) => executions.some((one) => one.hasSeen(actor, dot)));
  }

  /** "field of a renewed map": an expiry removes the whole key, and so all that the execution's node had written. */
  #hasKeptKey({ actor, to }: Dots): boolean {
    return this.#evidence.key.hasFieldOf(actor, to);
  }

  /** "lapsed lease": nothing tells when a leased member, or a field with its own expiry, has ended at another node. */
  get #endsByItself(): boolean {
    return this.#live.length === 1 && this.#cell.endsByItself;
  }
}

/** Whether the client has made the change before the overwrite, which has not seen it. */
function isEarlier(change: Dot, { execution, trails, write }: Overwrite): boolean {
  return !execution.hasSeen(change.actor, change.dot) && trails.precedes(change, write);
}

function lastOf({ actor, to }: Dots): Dot {
  return { actor, dot: to };
}

function has(twins: Twins, execution: Execution): boolean {
  return twins.some(({ actor, to }) => actor === execution.actor && to === execution.to);
}
