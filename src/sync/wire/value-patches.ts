/**
 * Sends a long value of a register as a *patch* of a version that the peer should have, its *base*. That serves a new
 * expiry, which changes no byte of the value, and the edits in store/replica/changes/string-edits.ts.
 *
 *   content of a slot = WHOLE, write | PATCH, base, version, head, length, count, range…, checksum
 *   range             = distance from the previous range, bytes
 *
 * `head` is the write up to the bytes of its string, or up to any other value. `length` and `checksum` are those of the
 * rest. The receiver restores the whole write before it merges anything, so patches change no rule of merging.
 *
 * The peer may lack the base although it has seen it, as after a concurrent deletion. Only the peer can tell. It then
 * applies nothing of the frame, and asks for a new epoch. That sends each cell whole at first, because a cell with a
 * definition has no patch. The journal and bulk transfers have none either.
 */
import { assert } from '../../base/assert.js';
import { ANY_BYTES, ANY_STRING, Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import type { WireContext } from '../../crdt/crdt.js';
import { hasStoredValue } from '../../crdt/memory/evicted.js';
import { NO_SLOT, type Slots } from '../../crdt/memory/slots.js';
import { readState, writeState } from '../../crdt/merge/observed-remove-codec.js';
import { register } from '../../crdt/register/register.js';
import { readHeader } from '../../crdt/register/register-codec.js';
import { valueDotOf } from '../../crdt/register/register-expiry.js';
import { readContent, writeContent } from '../../crdt/register/register-state.js';
import { hasValue, headerOf, readerOf } from '../../crdt/register/register-writes.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import { type ByteRange, MIN_PATCHED_BYTES } from '../../store/replica/changes/string-edits.js';
import { hashBytes } from '../../store/replica/indexes/key-index.js';
import type { Replica } from '../../store/replica/replica.js';

const [WHOLE, PATCH] = [0, 1];
const CHECKSUM_SEED = 0x70617463;

interface Patch {
  readonly base: number;
  readonly version: number;
  readonly ranges: readonly ByteRange[];
}

/** The patches of a cell by slot; undefined if it has none. @param applied the writes that the peer has applied */
export function patchesOf(replica: Replica, cell: number, applied: VersionVector): Map<number, Patch> | undefined {
  const { cells, slots, stringEdits } = replica;
  if (cells.tag(cell) !== register.tag || (!slots.mayHaveTouches && stringEdits.isEmpty)) return undefined;
  if (cells.isChild(cell)) return undefined;
  let patches: Map<number, Patch> | undefined;
  for (let slot = cells.head(cell); slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    const stored = slots.value(slot);
    const isLong = hasStoredValue(stored) && slots.arena.lengthOf(slots.reference(stored)) >= MIN_PATCHED_BYTES;
    if (!isLong || !hasValue(slots, slot)) continue;
    const { isCached, extension } = headerOf(slots, slot);
    // The peer may well have evicted the entry of a cache. A run of increments has a number.
    if (isCached || extension?.run !== undefined) continue;
    const [actor, version] = [slots.actor(slot), valueDotOf(slots, slot)];
    const seen = applied.get(actor);
    const changes = version <= seen ? { base: version, ranges: [] } : stringEdits.since(cell, actor, version, seen);
    if (changes !== undefined) (patches ??= new Map()).set(slot, { ...changes, version });
  }
  return patches;
}

/** Like `register.write`. Returns the number of bytes that the receiver must restore. */
export function writePatched(
  { slots, vv }: Replica,
  head: number,
  w: Writer,
  applied: VersionVector,
  patches: ReadonlyMap<number, Patch>,
): number {
  let restoredBytes = 0;
  const write = (_: Slots, stored: number, __: Writer, slot: number): void => {
    const patch = patches.get(slot);
    w.byte(patch === undefined ? WHOLE : PATCH);
    if (patch === undefined) writeContent(slots, stored, w);
    else restoredBytes += writePatch(w, patch, partsOf(slots, slot));
  };
  writeState({ write }, slots, head, w, vv, applied);
  return restoredBytes;
}

function writePatch(w: Writer, { base, version, ranges }: Patch, { head, body }: Parts): number {
  w.uint(base);
  w.uint(version);
  w.bytes(head);
  w.uint(body.length);
  w.uint(ranges.length);
  let previous = 0;
  for (const [start, end] of ranges) {
    assert(end <= body.length, 'an edit does not shorten its string');
    w.uint(start - previous);
    w.bytes(body.subarray(start, end));
    previous = end;
  }
  w.uint(checksumOf(body));
  return body.length;
}

/**
 * Decodes the result of `writePatched` for a local cell. If a base is missing, the state must be freed instead of
 * merged. Errors: MALFORMED_MESSAGE, OUT_OF_MEMORY.
 */
export function readPatched(
  replica: Replica,
  cell: number,
  staging: Slots,
  r: Reader,
  context: WireContext,
): { readonly head: number; readonly lacksBase: boolean } {
  replica.resolveTree(cell);
  let lacksBase = false;
  const read = (_: Slots, __: Reader, isKnown: boolean, actor: number): number => {
    const form = r.byte();
    if (form === WHOLE) return readContent(staging, r, isKnown);
    if (form !== PATCH) throw malformed('an unknown form');
    const [base, version, head] = [r.uint(), r.uint(), r.view(r.left)];
    // A merge takes no value from a write that it knows, so that needs no base.
    const restored = readAndApply(r, head, isKnown ? undefined : bodyOfBase(replica, cell, actor, base, version));
    lacksBase ||= restored === undefined && !isKnown;
    if (restored !== undefined) replica.host.transfers.checkMemoryForFrame();
    const write = new Reader(restored ?? withoutValue(head));
    const stored = readContent(staging, write, isKnown);
    if (!write.done) throw malformed('bytes after its value');
    return stored;
  };
  const head = readState({ read }, staging, r, context);
  return { head, lacksBase };
}

/** The local body of an actor's value, if its version is one from `base` to `version`. */
function bodyOfBase(
  replica: Replica,
  cell: number,
  actor: number,
  base: number,
  version: number,
): Uint8Array | undefined {
  const { cells, slots } = replica;
  const slot = slots.find(cells.head(cell), actor);
  if (slot === NO_SLOT || !hasValue(slots, slot)) return undefined;
  const own = valueDotOf(slots, slot);
  return base <= own && own <= version ? partsOf(slots, slot).body : undefined;
}

/** Reads the rest of a patch. Returns the whole write; undefined without the right base. */
function readAndApply(r: Reader, head: Uint8Array, base: Uint8Array | undefined): Uint8Array | undefined {
  const length = r.uint();
  // All added bytes are in the message, so a short one cannot ask for much memory.
  const fits = base !== undefined && base.length <= length && length <= base.length + r.left;
  const write = fits ? new Uint8Array(head.length + length) : undefined;
  const body = write?.subarray(head.length);
  write?.set(head);
  body?.set(base as Uint8Array);
  for (let [left, at] = [r.count(/* bytes per range */ 2), 0]; left > 0; left--) {
    at += r.uint();
    const bytes = r.view(r.left);
    if (at + bytes.length > length) throw malformed('a range beyond its end');
    body?.set(bytes, at);
    at += bytes.length;
  }
  const checksum = r.uint();
  return body !== undefined && checksumOf(body) === checksum ? write : undefined;
}

/** The header with an empty string. */
function withoutValue(head: Uint8Array): Uint8Array {
  const [r, w] = [new Reader(head), new Writer()];
  readHeader(r);
  w.append(head, 0, r.position);
  w.any('');
  return w.finish();
}

interface Parts {
  readonly head: Uint8Array;
  readonly body: Uint8Array;
}

function partsOf(slots: Slots, slot: number): Parts {
  const r = readerOf(slots, slot);
  readHeader(r);
  const kind = r.source[r.position];
  if (kind === ANY_STRING || kind === ANY_BYTES) {
    r.byte();
    r.uint();
  }
  return { head: r.source.subarray(0, r.position), body: r.source.subarray(r.position) };
}

function checksumOf(body: Uint8Array): number {
  return hashBytes(body, 0, body.length, CHECKSUM_SEED) >>> 0;
}

function malformed(what: string): MerganserError {
  return new MerganserError('MALFORMED_MESSAGE', `a patch has ${what}`);
}
