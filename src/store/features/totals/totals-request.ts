/** The arguments and the results of `totals`, for a prefix and for a query. */
import type { Duration } from '../../../base/units.js';

export const DEFAULT_TOP = 10;

/** A key, or the value of a field. Null stands for documents without such a value. */
export type GroupKey = string | number | boolean | null;

interface PeriodOptions {
  /** Counts only this recent time, such as `15m`. */
  readonly span?: Duration | undefined;
  /** Counts only today in this time zone, such as `Europe/Berlin`. */
  readonly today?: string | undefined;
  /** Shifts `span` or `today` into the past, as by `7d`. */
  readonly ago?: Duration | undefined;
}

/** A segment of the key, from 1 for the first after the prefix; or the key's type. */
type KeyPart = number | 'type';

/** Only windows know periods. Without one, the buckets within the `keep` of each window count. */
export interface PrefixTotalsOptions extends PeriodOptions {
  /** The number of the largest keys or groups in the result; 10 by default. */
  readonly top?: number | undefined;
  readonly by?: KeyPart | undefined;
  /** Adds the `series` of all windows, with one sum for each step of the period. */
  readonly step?: Duration | undefined;
}

/** How to read texts that the other values of their field do not explain. */
export interface TextForms {
  /** The decimal mark of `1,250`. */
  readonly decimal?: 'point' | 'comma' | undefined;
  /** The order of `03/04/26`, or `serial` for the day numbers of spreadsheets. */
  readonly dates?: 'dmy' | 'mdy' | 'ymd' | 'serial' | undefined;
  /** The units of `2:23`. */
  readonly durations?: 'h:mm' | 'm:ss' | undefined;
}

export interface QueryTotalsOptions extends PeriodOptions, TextForms {
  /** The number of the largest groups in the result; 10 by default. */
  readonly top?: number | undefined;
  /** The field by which documents are grouped. `start:day` groups by the time in `start`; also `15m`, `30m`, `hour`, `month`. */
  readonly by?: string | undefined;
  /** The field that is added up. Without it, each document counts as 1. */
  readonly sum?: string | undefined;
  /** The field to which `span` or `today` applies. */
  readonly time?: string | undefined;
  /** The time zone of groups, and of texts without an offset; by default that of `today`, or UTC. */
  readonly timeZone?: string | undefined;
  /** Skips the amounts in other currencies than this one, such as `'EUR'`. */
  readonly onlyCurrency?: string | undefined;
}

/** One figure of a table. It names a field; for a prefix, the last segment of keys, or `*` for all. */
export type Figure =
  | { readonly sum: string }
  | { readonly avg: string }
  | { readonly min: string }
  | { readonly max: string }
  | { readonly distinct: string }
  | { readonly [percentile: `p${number}`]: string }
  /** The share of the documents that fulfil these conditions, from 0 to 1. */
  | { readonly share: object };

/** `values`, or a list in `by`, makes a total a table. */
type TableShape<Name extends string, By> =
  | { readonly values: Readonly<Record<Name, Figure>>; readonly by?: By | readonly By[] | undefined }
  | { readonly values?: undefined; readonly by: readonly By[] };

export type QueryTableOptions<Name extends string = string> = Omit<QueryTotalsOptions, 'top' | 'by' | 'sum'> &
  TableShape<Name, string>;
export type PrefixTableOptions<Name extends string = string> = Omit<PrefixTotalsOptions, 'top' | 'by'> &
  TableShape<Name, KeyPart>;

export interface TotalsExtras {
  /** The number of documents or keys with a value that could not be read; absent if it is 0. */
  readonly skipped?: number;
  /** One sentence for each thing that the total has left out or assumed; absent if there is none. */
  readonly reasons?: string[];
  /** Present with the option `step`. */
  readonly series?: { readonly from: number; readonly step: number; readonly sums: number[] };
}

export interface Totals<Key = GroupKey> extends TotalsExtras {
  /** The number of keys that have a number, or of documents that match. */
  readonly count: number;
  readonly sum: number;
  /** The largest keys or groups, in descending order. Equal ones are in the order of their keys. */
  readonly top: { readonly key: Key; readonly value: number }[];
  /** The number of the groups of `by` that the default or the maximum of `top` has cut off; absent if it is 0. */
  readonly omitted?: number;
}

export interface TotalsRow<Name extends string = string> {
  /** One value for each entry of `by`. */
  readonly key: GroupKey[];
  readonly count: number;
  /** Null for a figure without data. */
  readonly values: Record<Name, number | null>;
}

export interface TotalsTable<Name extends string = string> extends Omit<TotalsRow<Name>, 'key'>, TotalsExtras {
  /** In the order of their keys; none without `by`. */
  readonly rows: TotalsRow<Name>[];
}

/** The options of any total, before they are checked. */
export type TotalsOptions = Omit<PrefixTotalsOptions, 'by'> &
  Omit<QueryTotalsOptions, 'by'> & { readonly by?: unknown; readonly values?: unknown };

export const PREFIX_OPTIONS: Readonly<Record<keyof PrefixTotalsOptions | 'values', true>> = {
  top: true,
  span: true,
  today: true,
  ago: true,
  step: true,
  by: true,
  values: true,
};
export const QUERY_OPTIONS: Readonly<Record<keyof QueryTotalsOptions | 'values', true>> = {
  top: true,
  by: true,
  sum: true,
  timeZone: true,
  values: true,
  time: true,
  span: true,
  today: true,
  ago: true,
  decimal: true,
  dates: true,
  durations: true,
  onlyCurrency: true,
};

/** Has either the `name` of a collection, or a `prefix`. */
export interface TotalsRequest {
  readonly prefix?: string | undefined;
  readonly name?: string;
  readonly query?: object | undefined;
  readonly options: TotalsOptions;
  /** Asks for `PartialTotals`, which the caller merges with those of other partitions. */
  readonly partial?: boolean;
}
