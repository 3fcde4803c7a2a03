/**
 * Splices a row (row.ts). A change takes only the fields that it touches out of their runs. The others stay ranges of
 * bytes, which `encodeRuns` (row-body.ts) copies without reading them.
 */
import { type Field, isLiveField, newVersion, shownVersion, type Version } from './fields.js';
import type { FieldName } from './names.js';

/**
 * A field, and those that follow it with the same versions under the next dots. Only a run of a single field may be
 * changed.
 */
export interface Run extends Field {
  count: number;
  /** The names of the further fields follow `index` in this list. */
  readonly names: readonly FieldName[];
  readonly index: number;
  /** The lengths and values of the further fields follow the shown value, up to here. */
  end: number;
}

const NO_NAMES: readonly FieldName[] = [];

export function newField(name: FieldName, versions: Version[]): Run {
  return { name, versions, count: 1, names: NO_NAMES, index: 0, end: 0 };
}

/** Where the value begins whose length is at a position. */
export function startOfValue(bytes: Uint8Array, at: number): number {
  return (bytes[at] as number) > 127 ? at + 2 : at + 1;
}

/** Passes over some lengths and values. */
export function endOfValues(bytes: Uint8Array, start: number, count: number): number {
  let at = start;
  for (let left = count; left > 0; left--) {
    const length = bytes[at] as number;
    at += length > 127 ? 2 + ((length & 127) | ((bytes[at + 1] as number) << 7)) : 1 + length;
  }
  return at;
}

/** Leaves a run its first `count` fields, and returns the others. */
export function splitRun(run: Run, count: number): Run {
  const { names, end } = run;
  const index = run.index + count;
  const versions = run.versions.map(({ actor, dot, time, bytes }) => newVersion(actor, dot + count, time, bytes));
  const rest = { name: names[index] as FieldName, versions, count: run.count - count, names, index, end };
  run.count = count;
  if (isLiveField(run)) {
    const shown = shownVersion(rest);
    run.end = endOfValues(shown.bytes, shownVersion(run).end, count - 1);
    shown.start = startOfValue(shown.bytes, run.end);
    shown.end = endOfValues(shown.bytes, run.end, 1);
  }
  return rest;
}

export function splitIntoFields(runs: readonly Run[]): Run[] {
  const fields: Run[] = [];
  for (let run of runs) {
    for (; run.count > 1; run = splitRun(run, 1)) fields.push(run);
    fields.push(run);
  }
  return fields;
}

/** Whether the same operations have changed both runs, and have given `later` the dots after `distance` fields. */
export function continues(first: Run, later: Run, distance: number): boolean {
  const { versions } = later;
  if (versions.length !== first.versions.length) return false;
  for (let i = 0; i < versions.length; i++) {
    const a = first.versions[i] as Version;
    const b = versions[i] as Version;
    if (a.actor !== b.actor || a.time !== b.time || a.dot + distance !== b.dot) return false;
  }
  return true;
}

/** The place of a field in a run, or -1. */
function offsetIn({ name, count, names, index }: Run, text: string): number {
  if (name.text === text) return 0;
  for (let i = 1; i < count; i++) if ((names[index + i] as FieldName).text === text) return i;
  return -1;
}

/** Finds and changes fields. As in a small map of cells, a field comes last when it becomes live. */
export class FieldList {
  runs: Run[];
  /** Fields are mostly used in their order, so a search begins behind the last result. */
  #next = 0;

  constructor(runs: Run[]) {
    this.runs = runs;
  }

  /** Each field as a run of its own. */
  splitAll(): Run[] {
    return (this.runs = splitIntoFields(this.runs));
  }

  /** Returns the field as a run of its own. */
  find(text: string): Run | undefined {
    const { runs } = this;
    for (let left = runs.length, i = this.#next; left > 0; left--, i++) {
      if (i >= runs.length) i = 0;
      const offset = offsetIn(runs[i] as Run, text);
      if (offset < 0) continue;
      if (offset > 0) this.#split(i++, offset);
      const field = runs[i] as Run;
      if (field.count > 1) this.#split(i, 1);
      this.#next = i + 1;
      return field;
    }
    return undefined;
  }

  add(name: FieldName, version: Version): void {
    this.runs.push(newField(name, [version]));
  }

  moveToEnd(field: Run): void {
    this.#next = this.runs.indexOf(field);
    this.runs.splice(this.#next, 1);
    this.runs.push(field);
  }

  #split(at: number, count: number): void {
    const { runs } = this;
    const rest = splitRun(runs[at] as Run, count);
    // `splice` would allocate its result.
    for (let i = runs.length; i > at + 1; i--) runs[i] = runs[i - 1] as Run;
    runs[at + 1] = rest;
  }
}
