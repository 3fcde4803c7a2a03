/**
 * Merges concurrent edits of the bits of one string (register-bits.ts). Each version of the string has an *edit log*:
 * the ranges that were written recently, and how far it includes each *editor*. The merge joins the versions by OR, and
 * then takes each logged range from the versions that list it, in the order of time.
 *
 * So a bit that is only set needs no entry. Any other entry is needed only until no version without it can arrive.
 *
 * Example: of 1100, `us` clears bit 0, and `eu` sets bit 3. OR gives 1101, and the entry of `us` then 0101.
 *
 *   log   latest time, count, (node, incarnation, first dot, last dot) …, count, (editor, dot, time, start, size) …
 *
 * Cost: about 15 bytes per entry. A merge takes a pass over each version.
 */
import type { Actor } from '../../base/actor.js';
import { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_NAME_BYTES } from '../../base/limits.js';

/** Bit 0 is the highest one of the first byte. */
export interface BitRange {
  readonly start: number;
  readonly size: number;
}

/** An actor's edits from the dot `first` to `last`. Each of them includes those before it. */
export interface Editor extends Actor {
  readonly first: number;
  readonly last: number;
}

export interface Edit extends BitRange {
  readonly editor: Editor;
  readonly dot: number;
  readonly time: number;
}

export interface EditLog {
  /** The time of the latest edit, listed or not. */
  readonly latest: number;
  /** The first one has written this version. */
  readonly editors: readonly Editor[];
  readonly edits: readonly Edit[];
}

export interface Version {
  readonly bytes: Uint8Array;
  readonly log: EditLog;
}

const MAX_RANGE_BITS = 64;
const MIN_ITEM_BYTES = 4;
const logWriter = new Writer();

export function encodeLog({ latest, editors, edits }: EditLog): Uint8Array {
  const w = logWriter;
  w.restart();
  w.uint(latest);
  w.uint(editors.length);
  for (const { node, incarnation, first, last } of editors) {
    w.string(node);
    for (const n of [incarnation, first, last]) w.uint(n);
  }
  w.uint(edits.length);
  for (const { editor, dot, time, start, size } of edits) {
    w.uint(editors.findIndex((other) => isSame(other, editor)));
    w.uint(dot);
    w.uint(latest - time);
    w.uint(start);
    w.uint(size);
  }
  return w.finish();
}

/** Errors: MALFORMED_MESSAGE. */
export function decodeLog(encoded: Uint8Array): EditLog {
  const r = new Reader(encoded);
  const latest = r.uint();
  const editors = readEditors(r);
  const edits: Edit[] = [];
  for (let left = r.count(MIN_ITEM_BYTES); left > 0; left--) {
    const editor = editors[r.uint()];
    if (editor === undefined) throw malformed();
    const edit = { editor, dot: r.uint(), time: latest - r.uint(), start: r.uint(), size: r.uint() };
    if (edit.time < 0 || edit.size > MAX_RANGE_BITS) throw malformed();
    edits.push(edit);
  }
  if (editors.length === 0 || r.left > 0) throw malformed();
  return { latest, editors, edits };
}

/** A faster `decodeLog(encoded).editors`. */
export function decodeEditors(encoded: Uint8Array): Editor[] {
  const r = new Reader(encoded);
  r.uint();
  return readEditors(r);
}

function readEditors(r: Reader): Editor[] {
  const editors: Editor[] = [];
  for (let left = r.count(MIN_ITEM_BYTES); left > 0; left--)
    editors.push({ node: r.string(MAX_NAME_BYTES), incarnation: r.uint(), first: r.uint(), last: r.uint() });
  return editors;
}

function malformed(): MerganserError {
  return new MerganserError('MALFORMED_MESSAGE', 'a write has an invalid log of edits');
}

export function isSame(a: Editor, b: Editor): boolean {
  return a.first === b.first && a.incarnation === b.incarnation && a.node === b.node;
}

/** Whether a version with these editors includes the edit `dot` of `editor`. */
export function includes(editors: readonly Editor[], editor: Editor, dot: number): boolean {
  return editors.some((other) => other.last >= dot && isSame(other, editor));
}

/** An edit that is still needed, and the indexes of the logs that list it. */
type Listed = readonly [edit: Edit, holders: readonly number[]];

/** The edits that no log has dropped, oldest first. */
function listedEdits(logs: readonly EditLog[]): Listed[] {
  const all = logs.flatMap(({ edits }, holder) => edits.map((edit) => ({ edit, holder })));
  all.sort((a, b) => compareEdits(a.edit, b.edit));
  const listed: [Edit, number[]][] = [];
  for (const { edit, holder } of all) {
    const previous = listed.at(-1);
    if (previous !== undefined && compareEdits(previous[0], edit) === 0) previous[1].push(holder);
    else listed.push([edit, [holder]]);
  }
  return listed.filter(([{ editor, dot }, holders]) =>
    logs.every(({ editors }, i) => holders.includes(i) || !includes(editors, editor, dot)),
  );
}

function compareEdits(a: Edit, b: Edit): number {
  if (a.time !== b.time) return a.time - b.time;
  if (a.editor.node !== b.editor.node) return a.editor.node < b.editor.node ? -1 : 1;
  return a.editor.incarnation - b.editor.incarnation || a.dot - b.dot || a.start - b.start || a.size - b.size;
}

/** The log of the result of `mergeBits`. */
export function mergeLogs(logs: readonly EditLog[]): EditLog {
  if (logs.length === 1) return logs[0] as EditLog;
  const all = logs.flatMap(({ editors }) => editors).sort((a, b) => b.last - a.last);
  return {
    latest: Math.max(0, ...logs.map(({ latest }) => latest)),
    editors: all.filter((editor, i) => all.findIndex((other) => isSame(other, editor)) === i),
    edits: listedEdits(logs).map(([edit]) => edit),
  };
}

/** Requires that none of the versions includes another. */
export function mergeBits(versions: readonly Version[]): Uint8Array {
  const merged = new Uint8Array(Math.max(...versions.map(({ bytes }) => bytes.length)));
  for (const { bytes } of versions) addBits(merged, bytes);
  for (const [{ start, size }, holders] of listedEdits(versions.map(({ log }) => log))) {
    for (let bit = start; bit < Math.min(start + size, 8 * merged.length); bit++) {
      const [at, mask] = [bit >>> 3, 0x80 >>> (bit & 7)];
      // A holder may have set the bit since then, without an entry.
      const isSet = holders.some((holder) => (((versions[holder] as Version).bytes[at] ?? 0) & mask) !== 0);
      merged[at] = ((merged[at] as number) & ~mask) | (isSet ? mask : 0);
    }
  }
  return merged;
}

function addBits(target: Uint8Array, source: Uint8Array): void {
  const [to, from] = [new DataView(target.buffer), new DataView(source.buffer, source.byteOffset)];
  let at = 0;
  for (; at + 4 <= source.length; at += 4) to.setUint32(at, to.getInt32(at, true) | from.getInt32(at, true), true);
  for (; at < source.length; at++) to.setUint8(at, to.getUint8(at) | from.getUint8(at));
}
