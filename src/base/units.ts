/** Parses durations and sizes as people, Go, Docker and Kubernetes write them, and formats them. */
import { MerganserError } from './error.js';

/** Milliseconds, or a text with units, such as `1h30m`. */
export type Duration = number | string;

const TIME_UNITS: readonly (readonly [names: RegExp, ms: number])[] = [
  [/^(?:ms|msecs?|millis|milliseconds?)$/i, 1],
  [/^(?:s|secs?|seconds?)$/i, 1000],
  [/^(?:m|mins?|minutes?)$/i, 60_000],
  [/^(?:h|hrs?|hours?)$/i, 3_600_000],
  [/^(?:d|days?)$/i, 86_400_000],
  [/^(?:w|weeks?)$/i, 604_800_000],
];

/** Like `parseDurationText`, for a setting or an argument. Errors: BAD_ARGUMENT for `6M`, which elsewhere means months. */
export function parseDuration(text: string): number | undefined {
  const [, n] = /^(\d{1,15}(?:\.\d{1,6})?)\s*M$/.exec(text.trim()) ?? [];
  if (n === undefined) return parseDurationText(text);
  const remedy = `write '${n}m' for minutes, or '${Math.round(30 * Number(n))}d' for months of 30 days`;
  throw new MerganserError('BAD_ARGUMENT', `'${n}M' is ambiguous; ${remedy}`);
}

/** Returns milliseconds; undefined unless each number has a unit, and the units descend. */
export function parseDurationText(text: string): number | undefined {
  let [rest, sum, previous] = [text.trim(), 0, Number.POSITIVE_INFINITY];
  do {
    const [part = '', amount, unit = ''] = /^(\d{1,15}(?:\.\d{1,6})?)\s*([a-z]+)\s*/i.exec(rest) ?? [];
    const ms = TIME_UNITS.find(([names]) => names.test(unit))?.[1];
    if (ms === undefined || ms >= previous) return undefined;
    [rest, sum, previous] = [rest.slice(part.length), sum + Number(amount) * ms, ms];
  } while (rest !== '');
  // In floating point, 1.1 h would be 3960000.0000000005 ms.
  return Number(sum.toFixed(6));
}

/** Converts a text such as `10m`. Any other value stays, for the caller's check. */
export function inMs(duration: unknown): unknown {
  return typeof duration === 'string' ? (parseDuration(duration) ?? duration) : duration;
}

/** Returns bytes; undefined if the text is no size. `2G` and `2 GB` are decimal, `2Gi` and `2GiB` binary. */
export function parseBytes(text: string): number | undefined {
  const match = /^(\d{1,15}(?:\.\d{1,6})?)\s*(?:([kmgt])(i)?)?(?:b|bytes?)?$/.exec(text.trim().toLowerCase());
  if (match === null) return undefined;
  const [, amount, prefix = ' ', binary] = match;
  return Math.round(Number(amount) * (binary === undefined ? 1000 : 1024) ** ' kmgt'.indexOf(prefix));
}

/** In the largest unit that divides it: `90m`, `7d`. */
export function formatDuration(ms: number): string {
  const units = Object.entries({ d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000 });
  const [name, unit] = units.find(([, size]) => ms >= size && ms % size === 0) ?? ['ms', 1];
  return `${ms / unit}${name}`;
}

/** For people, in its two largest units: `45 s`, `12 min 5 s`, `2 d 4 h`. */
export function formatSeconds(seconds: number): string {
  const [days, hours, minutes] = [
    Math.floor(seconds / 86_400),
    Math.floor(seconds / 3_600) % 24,
    Math.floor(seconds / 60) % 60,
  ];
  if (days > 0) return `${days} d ${hours} h`;
  if (hours > 0) return `${hours} h ${minutes} min`;
  return minutes > 0 ? `${minutes} min ${seconds % 60} s` : `${seconds} s`;
}

const SIZE_UNITS = ['B', 'kB', 'MB', 'GB', 'TB'] as const;

/** In decimal units: `512 B`, `1.5 MB`. */
export function formatBytes(bytes: number): string {
  const power = bytes < 1000 ? 0 : Math.min(SIZE_UNITS.length - 1, Math.floor(Math.log10(bytes) / 3));
  return `${(bytes / 1000 ** power).toFixed(power === 0 ? 0 : 1)} ${SIZE_UNITS[power]}`;
}
