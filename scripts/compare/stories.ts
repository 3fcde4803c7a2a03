/** A story is a program that is written out, so that it stays the same when seeds come to draw other steps. */
import { isEvent } from './operations.js';
import { linesOf, type Program, REGIONS } from './programs.js';

export interface Story {
  /** 2 by default. */
  readonly regions?: 2 | 3;
  readonly hasDisks?: boolean;
  /** Each is the second of a step and its code, such as `4: await ann.delete('a.map')`. */
  readonly steps: readonly string[];
  /** The second at which the data is read. */
  readonly end: number;
}

export function programFrom({ regions = 2, hasDisks = false, steps, end }: Story): Program {
  return {
    regions: REGIONS.slice(0, regions),
    hasDisks,
    steps: steps.map((line, i) => {
      const [, second, awaited, code] = /^(\d+): (await )?(.+)$/.exec(line) as unknown as string[];
      const forms = isEvent(code!) ? [] : [code!];
      return { id: i + 1, second: Number(second), code: code!, isAwaited: awaited !== undefined, forms };
    }),
    end,
  };
}

export function storyFrom(program: Program): Story {
  const { regions, hasDisks, steps, end } = program;
  const lines = linesOf(program).map((line, i) => `${steps[i]!.second}: ${line}`);
  return { regions: regions.length as 2 | 3, hasDisks, steps: lines, end };
}
