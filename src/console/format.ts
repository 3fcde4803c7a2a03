/** Formats numbers, times and values for display. */
import { formatSeconds } from '../base/units.js';

export function count(n: number): string {
  return n.toLocaleString('en-US', { maximumFractionDigits: 9 });
}

export function money(cents: number): string {
  return (cents / 100).toLocaleString('en-US', { style: 'currency', currency: 'USD' });
}

/** Formats a short duration: `40 ms`, `1.5 s`, `75 s`. */
export function lag(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  return ms < 10_000 ? `${(ms / 1000).toFixed(1)} s` : `${count(Math.round(ms / 1000))} s`;
}

/** Formats an age. Heartbeats arrive once a second, so ages below two seconds are shown as "now". */
export function ago(ms: number): string {
  return ms < 2_000 ? 'now' : `${formatSeconds(Math.round(ms / 1000))} ago`;
}

/** Formats a time as weekday and time of day in UTC. */
export function weekdayAndTime(at: number): string {
  const options = { weekday: 'long', hour: '2-digit', minute: '2-digit', hourCycle: 'h23', timeZone: 'UTC' } as const;
  return new Date(at).toLocaleString('en-GB', options);
}

/** Formats a local time: `2026-12-30 14:05:09`. */
export function dateAndTime(at: number): string {
  return new Date(at).toLocaleString('sv-SE');
}

/** The message of an error, for the user. */
export function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Number of bytes that are shown of a byte array. */
const SHOWN_BYTES = 32;

/** Formats a value as JSON. Bytes become a description, because JSON would show them as an object with numbers. */
export function asJson(value: unknown, indent = 0): string {
  return (
    JSON.stringify(value, (_, part: unknown) => (part instanceof Uint8Array ? bytesText(part) : part), indent) ?? '—'
  );
}

function bytesText(bytes: Uint8Array): string {
  const digits = Array.from(bytes.subarray(0, SHOWN_BYTES), (byte) => byte.toString(16).padStart(2, '0'));
  return `<bytes (${bytes.length}): ${digits.join(' ')}${bytes.length > SHOWN_BYTES ? ' …' : ''}>`;
}

const MAX_SHOWN_CHARACTERS = 100_000;

/** Formats any value on as many lines as it needs. */
export function textOf(value: unknown): string {
  const text = typeof value === 'string' ? value : asJson(value, 2);
  return text.length > MAX_SHOWN_CHARACTERS ? `${text.slice(0, MAX_SHOWN_CHARACTERS)} …` : text;
}

/** Formats any value on one line, truncated to 120 characters. */
export function brief(value: unknown): string {
  if (value === undefined) return '—';
  // A string is shown without quotes unless it is empty or has control characters.
  const isPlain = typeof value === 'string' && /^\P{Cc}+$/u.test(value);
  const text = isPlain ? value : asJson(value);
  return text.length > 120 ? `${text.slice(0, 119)}…` : text;
}
