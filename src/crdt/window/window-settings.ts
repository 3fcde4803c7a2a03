/**
 * What an actor's additions to a window declare besides `keep`. Only the actor changes it, so the later dot wins.
 *
 * Writers may mix widths, or change them. A former width is remembered with the end of its buckets, so that it restricts
 * only the reads that reach back to them.
 */
import type { Sums } from './sums.js';

export interface Width {
  readonly ms: number;
  /** No bucket of this width ends later. */
  readonly end: number;
}

export interface Settings {
  /** The width of the last addition; 0 if it is unknown. */
  readonly bucket: number;
  /** Whether `keep` was raised, and so wins over shorter ones. */
  readonly isRaised: boolean;
  readonly former: readonly Width[];
}

export const NO_SETTINGS: Settings = { bucket: 0, isRaised: false, former: [] };
export const MAX_FORMER_WIDTHS = 7;
const MAX_SHARED = 64;
/** By the width, which is negative if `keep` was raised. */
const shared = new Map<number, Settings>([[0, NO_SETTINGS]]);

/** Most windows have equal settings, which then take no memory. */
export function settingsWith(bucket: number, isRaised: boolean, former: readonly Width[]): Settings {
  if (former.length > 0) return { bucket, isRaised, former };
  const id = isRaised ? -1 - bucket : bucket;
  const settings = shared.get(id) ?? { bucket, isRaised, former };
  if (shared.size < MAX_SHARED) shared.set(id, settings);
  return settings;
}

/** The widths that the sums of one actor may have. */
export function widthsIn({ bucket, former }: Settings, sums: Sums): Width[] {
  if (sums.size === 0) return [];
  const widths = former.filter(({ end }) => end > sums.oldest);
  if (bucket > 0) widths.push({ ms: bucket, end: (Math.floor(sums.newest / bucket) + 1) * bucket });
  return widths;
}

/** The settings after an addition. @param sums those before it */
export function nextSettings(last: Settings, sums: Sums, bucket: number, isRaised: boolean): Settings {
  if (last.bucket === bucket && last.isRaised === isRaised && last.former.length === 0) return last;
  const former = widthsIn(last, sums).filter(({ ms, end }) => ms !== bucket && end > 0);
  return settingsWith(bucket, isRaised, former.sort((a, b) => b.end - a.end).slice(0, MAX_FORMER_WIDTHS));
}
