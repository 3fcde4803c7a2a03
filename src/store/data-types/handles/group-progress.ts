/**
 * The progress of a consumer group (stream-group.ts): its stored form, and the merge of the records that regions have
 * written concurrently.
 */
import type { ActorTable } from '../../../base/actor.js';
import { isAfter, laterOf } from '../../../crdt/containers/stream-id.js';
import { type LogCursor, readCursor } from '../../replica/tokens/log-cursor.js';

/** Records which entries a group has delivered. To *move* a group is to restart it with `startAfter`. */
export interface Progress {
  /** Timestamp of the write that created or moved the group. */
  readonly movedAt: number;
  /**
   * Orders the moves of the group: of concurrent records, the one with the highest `since` wins. Usually equals
   * `movedAt`. It is higher if the previous move came from a clock that was ahead, because a move must outrank the
   * records that it replaces.
   */
  readonly since: number;
  /** Entries up to this identifier count as delivered. */
  readonly start: string;
  /** The largest identifier that was delivered. */
  readonly last: string;
  /** The number of read entries that the group was created with. Redis clients can set it. */
  readonly read: number | undefined;
  /** A version vector that covers the delivered entries: the last delivered write of each writer. */
  readonly delivered: LogCursor;
}

/** The form in which `Progress` is stored. `movedAt` is omitted if it equals `since`. */
export type StoredProgress = readonly [
  since: number,
  start: string,
  last: string,
  read: number | null,
  cursor: string,
  movedAt?: number,
];

/** Merges the records of the latest creation or move of a group, and ignores others. Undefined without records. */
export function progressOf(records: readonly StoredProgress[], key: string, actors: ActorTable): Progress | undefined {
  if (records.length === 1) return fromRecord(records[0] as StoredProgress, key, actors);
  const sorted = records.toSorted(latestMoveFirst);
  const [latest] = sorted;
  if (latest === undefined) return undefined;
  const ofLatestMove = sorted.filter((record) => latestMoveFirst(record, latest) === 0);
  const [first, ...others] = ofLatestMove.map((record) => fromRecord(record, key, actors));
  return first && others.reduce(mergeProgress, first);
}

function fromRecord(record: StoredProgress, key: string, actors: ActorTable): Progress {
  const [since, start, last, read, cursor, movedAt] = record;
  const delivered = readCursor(cursor, key, actors);
  return { since, movedAt: movedAt ?? since, start, last, read: read ?? undefined, delivered };
}

export function toRecord(
  { since, movedAt, start, read }: Omit<Progress, 'delivered' | 'last'>,
  last: string,
  cursor: string,
): (string | number | null)[] {
  const record = [since, start, last, read ?? null, cursor];
  if (movedAt !== since) record.push(movedAt);
  return record;
}

/** Sorts by `since` (index 0), descending. `movedAt` (index 5) breaks ties between concurrent moves. */
function latestMoveFirst(a: StoredProgress, b: StoredProgress): number {
  return b[0] - a[0] || (b[5] ?? 0) - (a[5] ?? 0);
}

/** Merges the concurrent progress of two regions: an entry counts as delivered if either region has delivered it. */
function mergeProgress(a: Progress, b: Progress): Progress {
  const covered = a.delivered.covered.clone();
  covered.join(b.delivered.covered);
  // `foreign` has the positions of writers that this node does not know. Keep those of both records.
  const foreign = [...a.delivered.foreign];
  for (const dot of b.delivered.foreign) {
    const isCovered = foreign.some(
      ({ node, incarnation, n }) => node === dot.node && incarnation === dot.incarnation && n >= dot.n,
    );
    if (!isCovered) foreign.push(dot);
  }
  return {
    ...a,
    // The earlier start, so that no entry is skipped.
    start: isAfter(a.start, b.start) ? b.start : a.start,
    last: laterOf(a.last, b.last),
    delivered: { covered, foreign },
  };
}
