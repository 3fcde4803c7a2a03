/**
 * Recognises rows of sums among the records of a table, by their label and their arithmetic together.
 * Cost: one sum for each column, and a copy of these for each of the latest subtotals.
 */
import { rounded } from '../../store/features/totals/figures/amounts.js';
import { readAmount } from '../../store/features/totals/fields/text-amounts.js';
import type { TextForms } from '../../store/features/totals/totals-request.js';

const WORD = String.raw`(?:(?:grand |sub[- ]?|sous-)?total(?:s|e|es|\sgeneral|\sgénéral)?|sum|(?:zwischen|gesamt)?(?:summe|ergebnis)|gesamt)`;
/** As in `Sales Total`, `Total` and `Total for Sales`. */
const LABEL = new RegExp(
  String.raw`^(?:(.{1,100}?)[\s:-]{1,3})??${WORD}(?::?\s{1,3}(?:(?:for|of)\s)?(.{1,100}?))?:?$`,
  'iu',
);
const HAS_WORD = /total|sum|ergebnis|gesamt/i;
/** No customer has such a name. */
const PLAIN_LABEL = /^(?:grand |sub[- ]?|sous-)total|^(?:zwischen|gesamt)[se]|:$/i;
const PLAIN_NUMBER = /^[-+]?\d{1,15}(?:[.,](?:\d\d?|\d{4,20}))?$/;
const PLAIN_CLOCK = /^(\d{1,6}):([0-5]\d):([0-5]\d)$/;
const MAX_MARKS = 1000;
/** A column with so many texts in a row has no amounts, and is no longer parsed. */
const MAX_MISSES = 100;

/** A place where a group can begin. */
interface Mark {
  readonly records: number;
  readonly sums: readonly number[];
}

export class Subtotals {
  readonly #forms: TextForms;
  readonly #idColumns: readonly number[];
  readonly #sums: number[] = [];
  readonly #misses: number[] = [];
  readonly #marks: Mark[] = [{ records: 0, sums: [] }];
  #records = 0;
  #previous: readonly string[] = [];

  constructor(decimal: TextForms['decimal'], idColumns: readonly number[]) {
    this.#forms = { decimal, durations: 'm:ss' };
    this.#idColumns = idColumns;
  }

  /** Takes the next row, and returns whether it has sums. */
  take(cells: readonly string[], isKnownSum: boolean): boolean {
    if (isKnownSum || this.#hasSums(cells)) {
      if (this.#marks.push({ records: this.#records, sums: [...this.#sums] }) > MAX_MARKS) this.#marks.splice(1, 1);
      return true;
    }
    for (const [i, cell] of cells.entries()) {
      if (cell === '' || (this.#misses[i] ?? 0) > MAX_MISSES) continue;
      const amount = this.#amountOf(cell);
      this.#misses[i] = amount === undefined ? (this.#misses[i] ?? 0) + 1 : -Infinity;
      this.#sums[i] = (this.#sums[i] ?? 0) + (amount ?? 0);
    }
    this.#records++;
    this.#previous = cells;
    return false;
  }

  #amountOf(cell: string): number | undefined {
    // The usual forms are spared the general parser, which would take longer than the rest of an import.
    if (PLAIN_NUMBER.test(cell)) return Number(cell.replace(',', '.'));
    const clock = PLAIN_CLOCK.exec(cell);
    if (clock !== null) return 3600 * Number(clock[1]) + 60 * Number(clock[2]) + Number(clock[3]);
    const amount = /\d/.test(cell) ? readAmount(cell, this.#forms)?.value : undefined;
    return amount === undefined ? undefined : rounded(amount);
  }

  #hasSums(row: readonly string[]): boolean {
    const at = row.findIndex((cell) => HAS_WORD.test(cell) && LABEL.test(cell.trim()));
    if (at < 0) return false;
    const cells = row.map((cell) => cell.trim());
    const previous = this.#previous.map((cell) => cell.trim());
    const label = cells[at] as string;
    // Left of its label, a subtotal can repeat the name of its group. A record has an id, a time or texts of its own.
    const own = [...cells.keys()].filter((i) => i !== at && cells[i] !== '' && (i > at || cells[i] !== previous[i]));
    const amounts = own.map((i) => this.#amountOf(cells[i]?.replace(/%$/, '') ?? ''));
    if (amounts.includes(undefined) || own.some((i) => this.#idColumns.includes(i))) return false;
    const [, before, after] = LABEL.exec(label) ?? [];
    const group = before ?? after;
    const isPlain = PLAIN_LABEL.test(label) || (group !== undefined && previous.includes(group));
    return (
      this.#marks.findLast((mark) => {
        const records = this.#records - mark.records;
        const equal = own.filter((column, i) => {
          const amount = amounts[i] as number;
          const sum = (this.#sums[column] ?? 0) - (mark.sums[column] ?? 0);
          const slack = isPlain ? roundingOf(cells[column] as string) * Math.sqrt(records) : 0;
          return amount !== 0 && Math.abs(amount - sum) <= slack + 1e-9 * Math.abs(amount);
        });
        // Other cells can be averages. A customer called Total can well have the amount of the one record before.
        return isPlain
          ? records > 0 && equal.length > 0
          : records > 1 && equal.length >= Math.max(1, amounts.filter(Boolean).length / 2);
      }) !== undefined
    );
  }
}

/** A report shows rounded amounts, but adds the exact ones. */
function roundingOf(cell: string): number {
  const decimals = /[.,](\d{1,2})\D*$/.exec(cell)?.[1];
  return decimals === undefined ? 0 : 10 ** -decimals.length;
}
