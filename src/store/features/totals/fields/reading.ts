/** The result of reading a text as an amount or a time. */
import type { TextForms } from '../totals-request.js';

export interface Reading<T> {
  /** Undefined if the text is ambiguous, so that `option` must be chosen first. */
  readonly value: T | undefined;
  /** A currency, or DURATION. */
  readonly unit?: string | undefined;
  /** The option on which the value depends, and the choice with which it was read. */
  readonly option?: keyof TextForms;
  readonly choice?: string | undefined;
  /** Whether the text would allow another choice. If not, it is evidence for the other texts of its field. */
  readonly isAssumed?: boolean;
}

export const DURATION = 'seconds';
/** Longer texts are neither amounts nor times, and patterns need not be tried on them. */
export const MAX_TEXT_LENGTH = 100;

export const TEXT_FORMS: Readonly<Record<keyof TextForms, readonly string[]>> = {
  decimal: ['point', 'comma'],
  dates: ['dmy', 'mdy', 'ymd', 'serial'],
  durations: ['m:ss', 'h:mm'],
};
