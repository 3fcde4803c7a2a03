/** Collects the names and the entry of a new row (row.ts). */
import { Writer } from '../../base/bytes.js';
import { MAX_ROW_BYTES } from './row.js';
import { MAX_NAME_BYTES } from './shape.js';

export class RowDraft {
  readonly names: Writer = new Writer();
  readonly entry: Writer = new Writer();
  /** False if a name or the values are too long for a row. */
  fits = true;

  restart(time: number): this {
    this.names.restart();
    this.entry.restart();
    this.entry.uint(time);
    this.fits = true;
    return this;
  }

  addName(source: Uint8Array, start: number, end: number): void {
    this.fits &&= end - start <= MAX_NAME_BYTES;
    if (this.fits) append(this.names, source, start, end);
  }

  /** Takes an encoded value. */
  addValue(source: Uint8Array, start: number, end: number): void {
    this.fits &&= this.entry.length + 2 + end - start <= MAX_ROW_BYTES;
    if (this.fits) append(this.entry, source, start, end);
  }
}

function append(w: Writer, source: Uint8Array, start: number, end: number): void {
  w.uint(end - start);
  let to = w.extend(end - start);
  const { buffer } = w;
  for (let at = start; at < end; at++) buffer[to++] = source[at] as number;
}
