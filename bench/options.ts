/** The options that run.ts passes on to the process of a benchmark. */

/** A wrong name or option. */
export class Unusable extends Error {}

export function optionOf(name: string): string | undefined {
  return process.argv.find((word) => word.startsWith(`--${name}=`))?.slice(`--${name}=`.length);
}

/** A count or duration, multiplied by `--scale`. */
export function scaled(amount: number): number {
  return Math.ceil(amount * Number(optionOf('scale') ?? 1));
}

/** The row that `--row` names, or all rows. */
export function chosenRows<Row>(rows: Readonly<Record<string, Row>>): [string, Row][] {
  const chosen = Object.entries(rows).filter(([name]) => name === (optionOf('row') ?? name));
  if (chosen.length === 0) throw new Unusable(`--row must be one of ${Object.keys(rows).join(', ')}`);
  return chosen;
}
