/** The parts of which doc-encoding.ts assembles an encoded value (base/bytes.ts) without copying their bytes. */
import { ANY_STRING, Writer } from '../../../base/bytes.js';
import { utf8 } from '../../../base/text.js';

/** The kinds of runs: text in UTF-8 that is not a string yet, and encoded values or fields. */
export const CHARACTERS = 0;
export const VALUES = 1;

/** Consecutive results of one kind. */
export interface Run {
  readonly kind: number;
  /** The number of its values or fields. */
  count: number;
  /** The total length of its pieces. */
  size: number;
  readonly pieces: Uint8Array[];
}

/** The result for one element. A string stands for its characters. */
export type Converted = readonly (Run | string)[];

const writer = new Writer();

/** Adds a copy of a run to a list, in which neighbours have different kinds. */
export function append(runs: Run[], run: Run): void {
  let last = runs.at(-1);
  if (last?.kind !== run.kind) runs.push((last = { kind: run.kind, count: 0, size: 0, pieces: [] }));
  last.count += run.count;
  last.size += run.size;
  for (const piece of run.pieces) last.pieces.push(piece);
}

export function runsOf(results: readonly Converted[]): Run[] {
  const runs: Run[] = [];
  let characters = '';
  const endCharacters = (): void => {
    if (characters === '') return;
    const bytes = utf8(characters);
    append(runs, { kind: CHARACTERS, count: 0, size: bytes.length, pieces: [bytes] });
    characters = '';
  };
  for (const result of results)
    for (const run of result) {
      if (typeof run === 'string') characters += run;
      else {
        endCharacters();
        append(runs, run);
      }
    }
  endCharacters();
  return runs;
}

/** One string, array or object, as `tag` says, with the content of these runs. */
export function headed(tag: number, runs: readonly Run[]): Run {
  writer.byte(tag);
  writer.uint(runs.reduce((sum, { size, count }) => sum + (tag === ANY_STRING ? size : count), 0));
  return prefixed(runs);
}

/** One field of an object. */
export function field(name: string, value: Run): Run {
  writer.string(name);
  return prefixed([value]);
}

/** One item, which begins with the content of `writer`. */
function prefixed(runs: readonly Run[]): Run {
  const prefix = writer.take();
  const size = runs.reduce((sum, run) => sum + run.size, prefix.length);
  const all = [prefix];
  for (const { pieces } of runs) for (const piece of pieces) all.push(piece);
  return { kind: VALUES, count: 1, size, pieces: all };
}
