/**
 * The fields of a row as objects, for the time of one change (row.ts). Each is a plain register, and follows the rules
 * of merge/observed-remove.ts, with a list of versions in place of a chain of slots.
 */
import type { ActorTable } from '../../base/actor.js';
import type { VersionVector } from '../version-vector.js';
import type { FieldName } from './names.js';

/** The time of a version without a value. */
export const REMOVED_TIME = 0;
export const NO_BYTES: Uint8Array = new Uint8Array(0);

/** An actor's last change of a field. */
export interface Version {
  actor: number;
  dot: number;
  time: number;
  /** The encoded value. It is empty if it was not stored, because the replica knows the write. */
  bytes: Uint8Array;
  start: number;
  end: number;
}

export interface Field {
  readonly name: FieldName;
  /** One for each actor, with the one that readers see in front. */
  readonly versions: Version[];
}

export function newVersion(
  actor: number,
  dot: number,
  time: number,
  bytes: Uint8Array = NO_BYTES,
  start = 0,
  end = 0,
): Version {
  return { actor, dot, time, bytes, start, end };
}

export function shownVersion({ versions }: Field): Version {
  return versions[0] as Version;
}

export function isLiveField(field: Field): boolean {
  return shownVersion(field).time !== REMOVED_TIME;
}

export function versionOf({ versions }: Field, actor: number): Version | undefined {
  for (const version of versions) if (version.actor === actor) return version;
  return undefined;
}

/** The rule of registers for concurrent writes: by time, then by actor. */
export function sortVersions({ versions }: Field, actors: ActorTable): void {
  if (versions.length > 1) versions.sort((a, b) => b.time - a.time || actors.compare(b.actor, a.actor));
}

/**
 * `mergeDots` for one field. Returns whether it has changed.
 * @param shift is added to each dot before it is compared with a context
 */
export function mergeField(
  mine: Field,
  localContext: VersionVector,
  theirs: Field,
  otherContext: VersionVector,
  shift: number,
): boolean {
  let hasChanged = false;
  for (const version of mine.versions) {
    if (version.time === REMOVED_TIME) continue;
    const other = versionOf(theirs, version.actor);
    const isRemovedThere =
      other?.dot === version.dot ? other.time === REMOVED_TIME : version.dot + shift <= otherContext.get(version.actor);
    if (isRemovedThere) version.time = REMOVED_TIME;
    hasChanged ||= isRemovedThere;
  }
  for (const other of theirs.versions) {
    const isNew = other.dot + shift > localContext.get(other.actor);
    const own = versionOf(mine, other.actor);
    if (own === undefined ? !isNew : other.dot <= own.dot) continue;
    // If this replica has seen the dot, it has removed the value.
    if (!isNew) other.time = REMOVED_TIME;
    mine.versions[own === undefined ? mine.versions.length : mine.versions.indexOf(own)] = other;
    hasChanged = true;
  }
  return hasChanged;
}

/** `forgetDots` for one field. Returns whether it has changed. @param shift as for `mergeField` */
export function forgetField({ versions }: Field, floor: VersionVector, shift: number): boolean {
  let hasChanged = false;
  for (const version of versions) {
    if (version.time === REMOVED_TIME || version.dot + shift > floor.get(version.actor)) continue;
    version.time = REMOVED_TIME;
    hasChanged = true;
  }
  return hasChanged;
}
