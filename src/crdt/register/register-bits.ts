/**
 * Edits of the bits of a string in a register (register.ts). Concurrent edits of different bits all stay.
 *
 * An edit belongs to the write that it changes, as an increment does (register-sums.ts): the actor keeps its version of
 * the string in its own slot, under the time of that write. So expiry, deletions and concurrent writes treat both alike.
 * The first edit of an absent string is an initial write. Readers merge the versions (bit-edits.ts), unless one of them
 * includes all others.
 *
 * Cost: a copy of the string for each actor that edits it.
 */
import { ANY_BYTES, ANY_STRING, Writer } from '../../base/bytes.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { BYTES, overwrite, replaceOwn } from '../merge/observed-remove.js';
import { NO_SLOT, type Slots } from '../memory/slots.js';
import type { VersionVector } from '../version-vector.js';
import {
  type BitRange,
  decodeEditors,
  decodeLog,
  type Edit,
  type EditLog,
  type Editor,
  encodeLog,
  includes,
  isSame,
  mergeBits,
  mergeLogs,
} from './bit-edits.js';
import { readHeader, type WriteHeader } from './register-codec.js';
import { OF_NEW_KEY } from './register-extension.js';
import { continuation, countsFor } from './register-lineage.js';
import { entriesOf, hasValue, headerOf, readerOf, shownSlot, storeWrite } from './register-writes.js';
import { isUtf8 } from '../../base/is-utf8.js';
import { isStringKind, type Revision } from './revision.js';

/** A longer string is written whole, because a frame has the versions of all actors. */
const MAX_EDITED_BYTES = 17 << 20;
/** Each edit takes a pass over the log, which grows while a member is away. */
export const MAX_LOGGED_EDITS: number = 10_000;
/** While the log is shorter, it lists optional ranges too, so that the later of two edits of a bit wins. */
export const SHORT_LOG: number = 256;

export interface WrittenRange extends BitRange {
  /** Whether OR alone would keep the write: it has set a single bit, or changed nothing. */
  readonly isOptional: boolean;
}

export interface BitEdit {
  /** The whole string after the edit. */
  readonly value: EncodedValue | Revision;
  readonly ranges: readonly WrittenRange[];
  /** The result of `logBefore`. */
  readonly log: EditLog;
}

/**
 * The log that an edit continues. Undefined if the caller must write the string whole instead: at a limit, or if the
 * register shows anything but a string without increments.
 * @param head NO_SLOT if the value has expired
 * @param stable the writes with which no write that is still to arrive is concurrent
 */
export function logBefore(
  slots: Slots,
  head: number,
  { value, ranges }: Omit<BitEdit, 'log'>,
  stable: VersionVector,
): EditLog | undefined {
  const shown = shownSlot(slots, head);
  const ofWrite = shown === NO_SLOT ? [] : slotsOfWrite(slots, head, shown);
  const isEditable = shown === NO_SLOT || (contentOf(slots, shown) !== undefined && !ofWrite.some(hasSum));
  if (sizeOf(value) > MAX_EDITED_BYTES || !isEditable) return undefined;
  const log = mergeLogs(latestVersions(ofWrite).map((version) => decodeLog(version.log)));
  // Few objects stand for the editors of all edits, and finding an actor takes long.
  const stableDots = new Map<Editor, number>();
  for (const { editor } of log.edits) {
    if (stableDots.has(editor)) continue;
    const actor = slots.actors.actorNamed(editor);
    stableDots.set(editor, actor === undefined ? Number.POSITIVE_INFINITY : stable.get(actor));
  }
  const edits = log.edits.filter(({ editor, dot }) => dot > (stableDots.get(editor) as number));
  const count = edits.length + ranges.filter(({ isOptional }) => !isOptional).length;
  return count > MAX_LOGGED_EDITS ? undefined : { ...log, edits };
}

/** The bytes of a string, give or take its kind and length. */
export function sizeOf(value: BitEdit['value']): number {
  return EncodedValue.is(value) ? value.encoded.length : value.length;
}

function hasSum({ header: { added, extension } }: SlotOfWrite): boolean {
  return added !== 0 || (extension?.decimal ?? extension?.run) !== undefined || (extension?.initial?.length ?? 0) > 0;
}

/** Edits the string that the register shows. @param now hybrid timestamp */
export function editBits(slots: Slots, head: number, actor: number, dot: number, now: number, edit: BitEdit): number {
  const { source, header } = continuation(slots, head, shownSlot(slots, head), actor, dot, /* mayCarry */ true);
  const own = slots.actor(source) === actor ? logOf(slots, source) : undefined;
  const first = own === undefined ? dot : (decodeEditors(own)[0] as Editor).first;
  const edits = logAfter(edit, { ...slots.actors.get(actor), first, last: dot }, now);
  const stored = storeWrite(slots, { ...header, extension: { ...header.extension, edits } }, edit.value);
  return replaceOwn(slots, head, actor, dot, stored, BYTES);
}

/** Like `editBits`, for a register that shows nothing. */
export function createBits(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  write: Pick<WriteHeader, 'time' | 'until' | 'isCached'>,
  edit: BitEdit,
): number {
  const edits = logAfter(edit, { ...slots.actors.get(actor), first: dot, last: dot }, write.time);
  const header = { ...write, added: 0, isCopy: false, extension: { initial: [], carried: OF_NEW_KEY, edits } };
  return overwrite(slots, head, actor, dot, storeWrite(slots, header, edit.value), BYTES);
}

function logAfter({ log, ranges }: BitEdit, editor: Editor, now: number): Uint8Array {
  const time = Math.max(now, log.latest + 1);
  const isShort = log.edits.length + ranges.length <= SHORT_LOG;
  // An edit replaces the earlier ones of the same range.
  const added = new Map<number, Edit>();
  for (const { start, size, isOptional } of ranges)
    if (isShort || !isOptional) added.set(128 * start + size, { editor, dot: editor.last, time, start, size });
  return encodeLog({
    latest: time,
    editors: [editor, ...log.editors.filter((other) => !isSame(other, editor))],
    edits: [...log.edits.filter(({ start, size }) => !added.has(128 * start + size)), ...added.values()],
  });
}

/**
 * Where the value of the write in `slot` is, with all edits: in the returned slot, which is `slot` itself unless other
 * actors have edited it, or else in the returned result of a merge.
 */
export function withEdits(slots: Slots, head: number, slot: number): number | EncodedValue {
  const sole = slotWithAllEdits(slots, head, slot);
  if (sole !== NO_SLOT) return sole;
  const merged = mergeBits(
    latestVersions(slotsOfWrite(slots, head, slot)).map((version) => ({
      log: decodeLog(version.log),
      // A copy, because values on disk are read into a shared buffer.
      bytes: new Uint8Array(contentOf(slots, version.slot) as Uint8Array),
    })),
  );
  const w = new Writer();
  w.byte(isUtf8(merged) ? ANY_STRING : ANY_BYTES);
  w.bytes(merged);
  return new EncodedValue(w.take());
}

/** Like `withEdits`, but returns NO_SLOT instead of merging. */
export function slotWithAllEdits(slots: Slots, head: number, slot: number): number {
  let other = head;
  while (other !== NO_SLOT && (other === slot || logOf(slots, other) === undefined)) other = slots.next(other);
  if (other === NO_SLOT || contentOf(slots, slot) === undefined) return slot;
  const versions = latestVersions(slotsOfWrite(slots, head, slot));
  return versions.length < 2 ? (versions[0]?.slot ?? slot) : NO_SLOT;
}

interface SlotOfWrite {
  readonly slot: number;
  readonly header: WriteHeader;
  /** Whether it has the time of the write, and is no other initial write. */
  readonly isSameWrite: boolean;
}

/** The slots with edits that no other slot includes. */
function latestVersions(ofWrite: readonly SlotOfWrite[]): { readonly slot: number; readonly log: Uint8Array }[] {
  const edited = ofWrite.flatMap(({ slot, header, isSameWrite }) => {
    const log = header.extension?.edits;
    return log === undefined ? [] : { slot, log, isSameWrite, editors: decodeEditors(log) };
  });
  // A number that was created with SET NX is an initial write too, but wins as a whole.
  if (!edited.some(({ isSameWrite }) => isSameWrite)) return [];
  return edited.filter((version) => {
    const writer = version.editors[0] as Editor;
    return !edited.some((other) => other !== version && includes(other.editors, writer, writer.last));
  });
}

/** Reads each header once, because that copies its log. */
function slotsOfWrite(slots: Slots, head: number, shown: number): SlotOfWrite[] {
  const write = headerOf(slots, shown);
  return entriesOf(slots, head).flatMap((slot) => {
    if (!hasValue(slots, slot)) return [];
    const header = slot === shown ? write : headerOf(slots, slot);
    return countsFor(slots, head, header, write) ? { slot, header, isSameWrite: header.time === write.time } : [];
  });
}

function logOf(slots: Slots, slot: number): Uint8Array | undefined {
  return hasValue(slots, slot) ? headerOf(slots, slot).extension?.edits : undefined;
}

/** The bytes of a text or byte array, not copied; undefined for any other value. */
export function contentOf(slots: Slots, slot: number): Uint8Array | undefined {
  const r = readerOf(slots, slot);
  readHeader(r);
  const kind = r.byte();
  return isStringKind(kind) ? r.view(r.left) : undefined;
}
