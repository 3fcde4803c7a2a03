/** Counts the error replies by their first word, such as WRONGTYPE, for INFO. */

/** Limits the distinct codes, because scripts can invent any. Errors with further codes count only towards `total`. */
const MAX_CODES = 128;
/**
 * A valid code. An error that begins differently counts as ERR, because its first word could break the lines of INFO.
 */
const CODE = /^\w{1,32}(?= )/;

export class ErrorCounts {
  readonly byCode: Map<string, number> = new Map();
  total = 0;

  add(error: string): void {
    const code = CODE.exec(error)?.[0] ?? 'ERR';
    const count = this.byCode.get(code) ?? 0;
    if (count > 0 || this.byCode.size < MAX_CODES) this.byCode.set(code, count + 1);
    this.total++;
  }

  clear(): void {
    this.byCode.clear();
    this.total = 0;
  }
}
