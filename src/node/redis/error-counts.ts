/** Counts the error replies by their first word, such as WRONGTYPE, for INFO. */

/** Scripts can invent codes. Errors with further ones count only towards the total. */
const MAX_CODES = 128;
/** Other first words could break the lines of INFO, so these errors count as ERR. */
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
