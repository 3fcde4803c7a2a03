/**
 * Reads the times that the library would misread: cells in ISO 8601 (type `d`), which Excel's Strict format has, and
 * durations so long that they look like dates. `markTimes` turns them into marked texts before the library parses the
 * sheet, so the result does not depend on what its version makes of them. `timeOf` then reads these texts.
 */
import { DAY_MS } from '../../../base/calendar.js';

/** The system of 1904 has no false leap day, which would shift long durations. */
export const LIBRARY_DAY_ZERO: number = Date.UTC(1904, 0, 1);
/** A sheet stores a duration as a date shortly after its day 0. From here on, only its format tells. */
export const MAX_DURATION_MS: number = 1000 * DAY_MS;

/** A character for private use, and the kind of the cell. */
const [MOMENT, ELAPSED] = ['\uF8F0d', '\uF8F0e'];
const CELL = /<((?:\w+:)?c)(\s[^<>]*)>(\s*(?:<(?:\w+:)?f[^<>]*>(?:[^<]*<\/(?:\w+:)?f>)?\s*)?<(?:\w+:)?v>)([^<]+)/g;
const TYPE = /\st\s*=\s*["'](\w+)["']/;
const STYLE = /\ss\s*=\s*["'](\d+)/;
const ISO_TIME = /^(\d{4}-\d\d-\d\d)?T?(?:(\d+):(\d\d)(?::(\d\d(?:\.\d+)?))?)?Z?$/;
const ISO_DURATION = /^(-)?P(?:(\d+)D)?T(?:(\d+)H)?(?:(\d+)M)?(?:([\d.]+)S)?$/;
/** `[h]:mm:ss` */
const BUILT_IN_ELAPSED = '46';

/** Like the library's dates, it counts from `LIBRARY_DAY_ZERO`. */
export class SheetTime extends Date {
  readonly isDuration: boolean;

  constructor(sinceDayZero: number, isDuration: boolean) {
    super(LIBRARY_DAY_ZERO + Math.round(sinceDayZero));
    this.isDuration = isDuration;
  }
}

/** The indexes of the styles that show elapsed time, such as `[h]:mm`. */
export function elapsedStylesIn(styles: string): Set<number> {
  const idOf = (tag: string): string | undefined => /numFmtId\s*=\s*["'](\d+)/.exec(tag)?.[1];
  const tags = styles.split(/<(?:\w+:)?/);
  const codes = tags.filter((tag) => tag.startsWith('numFmt ') && /\[(?:h+|m+|s+)\]/i.test(tag));
  const elapsed = new Set([BUILT_IN_ELAPSED, ...codes.map(idOf)]);
  const formats = tags.slice(tags.findIndex((tag) => tag.startsWith('cellXfs')) + 1).filter((tag) => /^xf\b/.test(tag));
  return new Set(formats.flatMap((tag, index) => (elapsed.has(idOf(tag) ?? '0') ? index : [])));
}

export function markTimes(sheet: string, elapsedStyles: ReadonlySet<number>): string {
  if (elapsedStyles.size === 0 && !/\st\s*=\s*["']d["']/.test(sheet)) return sheet;
  return sheet.replaceAll(CELL, (cell, name: string, attributes: string, opening: string, value: string) => {
    const type = TYPE.exec(attributes)?.[1] ?? 'n';
    const isElapsed = elapsedStyles.has(Number(STYLE.exec(attributes)?.[1] ?? 0));
    const isLong = type === 'n' && isElapsed && Math.abs(Number(value)) * DAY_MS >= MAX_DURATION_MS;
    if (type !== 'd' && !isLong) return cell;
    return `<${name} t="str"${attributes.replace(TYPE, '')}>${opening}${isElapsed ? ELAPSED : MOMENT}${value}`;
  });
}

export function isMarked(cell: unknown): cell is string {
  return typeof cell === 'string' && (cell.startsWith(MOMENT) || cell.startsWith(ELAPSED));
}

/** A text of another form, as with an offset from UTC, stays text. */
export function timeOf(marked: string, dayZero: number): SheetTime | string {
  const [text, isElapsed] = [marked.slice(MOMENT.length), marked.startsWith(ELAPSED)];
  if (isElapsed && Number.isFinite(Number(text))) return new SheetTime(Number(text) * DAY_MS, true);
  const [duration, sign, days = '0', ...parts] = ISO_DURATION.exec(text) ?? [];
  if (duration !== undefined)
    return new SheetTime((sign === undefined ? 1 : -1) * (Number(days) * DAY_MS + msOf(parts)), true);
  const [time, date, ...clock] = ISO_TIME.exec(text) ?? [];
  // Excel prints its binary error, as in 15:59:59.99999979, which `SheetTime` rounds away.
  const sinceDayZero = (date === undefined ? 0 : Date.parse(date) - dayZero) + msOf(clock);
  if (time === undefined || Number.isNaN(sinceDayZero)) return text;
  return new SheetTime(sinceDayZero, isElapsed || date === undefined);
}

function msOf([hours = '0', minutes = '0', seconds = '0']: readonly (string | undefined)[]): number {
  return ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * 1000;
}
