/** A value while it is edited. Its kind is never guessed from what is typed, so the text `0049` or `12` stays text. */
import { checkIntegers } from '../../base/json/json-encoder.js';
import { fromJson, toJson } from '../../base/json/json-value.js';

export interface Typed {
  readonly kind: 'text' | 'JSON' | 'absent';
  readonly text: string;
}

export function typedOf(value: unknown): Typed {
  if (value === undefined) return { kind: 'absent', text: '' };
  // A text area would change or hide other control characters.
  if (typeof value === 'string' && !/[^\P{Cc}\n\t]/u.test(value)) return { kind: 'text', text: value };
  return { kind: 'JSON', text: JSON.stringify(toJson(value), undefined, Array.isArray(value) ? 0 : 2) };
}

/** Errors: BAD_VALUE for an integer that would be rounded; TypeError for malformed JSON. */
export function valueOf({ kind, text }: Typed): unknown {
  if (kind !== 'JSON') return kind === 'text' ? text : undefined;
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    throw new TypeError('enter valid JSON, such as 12.5, true or {"a": 1}, or choose "text"');
  }
  checkIntegers(text);
  return fromJson(value);
}
