/**
 * Sends a long value of a register as a *patch* of a version that the peer should have, its *base*. That serves a new
 * expiry, which changes no byte of the value, and the edits in store/replica/changes/string-edits.ts.
 *
 *   content of a slot = WHOLE, write | PATCH, base, version, header, kind, length, count, range…, checksum
 *   range             = distance from the previous range, bytes
 *
 * `length` and `checksum` are those of the whole body of the value. The receiver decodes a patch as a revision of its
 * own value (crdt/register/revision.ts). That counts as the whole write, so patches change no rule of merging.
 *
 * The peer may lack the base although it has seen it, as after a concurrent deletion. Only the peer can tell. It then
 * applies nothing of the frame, and asks for a new epoch, whose first frame has no patches. The journal and bulk
 * transfers have none either.
 */
import { assert } from '../../base/assert.js';
import { ANY_STRING, Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_VALUE_BYTES } from '../../base/limits.js';
import type { WireContext } from '../../crdt/crdt.js';
import { hasStoredValue } from '../../crdt/memory/evicted.js';
import type { Part } from '../../crdt/memory/long-string.js';
import { NO_SLOT, type Slots } from '../../crdt/memory/slots.js';
import { readState, writeState } from '../../crdt/merge/observed-remove-codec.js';
import { register } from '../../crdt/register/register.js';
import { readHeader } from '../../crdt/register/register-codec.js';
import { valueDotOf } from '../../crdt/register/register-expiry.js';
import { admitHeader, readContent, writeContent } from '../../crdt/register/register-state.js';
import { hasValue, headerOf } from '../../crdt/register/register-writes.js';
import { isStringKind, Revision, StoredValue } from '../../crdt/register/revision.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import type { ByteRange } from '../../store/replica/changes/string-edits.js';
import type { Replica } from '../../store/replica/replica.js';

const [WHOLE, PATCH] = [0, 1];
/** A shorter value is always sent whole. */
const MIN_PATCHED_BYTES = 1024;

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
    const length = hasStoredValue(stored) ? slots.arena.lengthOf(slots.reference(stored)) : 0;
    if (length < MIN_PATCHED_BYTES || !hasValue(slots, slot)) continue;
    const { isCached, extension } = headerOf(slots, slot);
    // The peer may well have evicted the entry of a cache. A run of increments has a number.
    if (isCached || extension?.run !== undefined) continue;
    const [actor, version] = [slots.actor(slot), valueDotOf(slots, slot)];
    const seen = applied.get(actor);
    const changes = version <= seen ? { base: version, ranges: [] } : stringEdits.since(cell, actor, version, seen);
    if (changes === undefined) continue;
    // A patch of most of the value would save little, and cost two checksums.
    const patchedBytes = changes.ranges.reduce((sum, [start, end]) => sum + end - start, 0);
    if (patchedBytes <= length / 2) (patches ??= new Map()).set(slot, { ...changes, version });
  }
  return patches;
}

/** Like `register.write`. Returns the length of the patched values. */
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
    else restoredBytes += writePatch(w, patch, StoredValue.in(slots, slot));
  };
  writeState({ write }, slots, head, w, vv, applied);
  return restoredBytes;
}

function writePatch(w: Writer, { base, version, ranges }: Patch, value: StoredValue): number {
  const { body } = value;
  w.uint(base);
  w.uint(version);
  w.rest(value.header);
  w.byte(value.kind);
  w.uint(body.length);
  w.uint(ranges.length);
  let previous = 0;
  for (const [start, end] of ranges) {
    assert(end <= body.length, 'an edit does not shorten its string');
    w.uint(start - previous);
    w.bytes(body.subarray(start, end));
    previous = end;
  }
  w.uint(value.checksum);
  return body.length;
}

/**
 * Decodes the result of `writePatched`. If a base is missing, the state must be freed instead of merged. Errors:
 * MALFORMED_MESSAGE, OUT_OF_MEMORY.
 * @param cell the local cell, or NO_CELL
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
    const [base, version, start] = [r.uint(), r.uint(), r.position];
    admitHeader(staging, readHeader(r), r.source[r.position]);
    const write = new Writer();
    write.append(r.source, start, r.position);
    // A merge takes no value from a write that it knows, so that needs no base.
    const revision = readRevision(r, isKnown ? undefined : valueOfBase(replica, cell, actor, base, version));
    if (revision !== undefined) {
      replica.host.transfers.checkMemoryForFrame();
      return revision.store(staging, write);
    }
    lacksBase ||= !isKnown;
    write.any('');
    return readContent(staging, new Reader(write.finish()), isKnown);
  };
  const head = readState({ read }, staging, r, context);
  return { head, lacksBase };
}

/** The local value of an actor, if its version is one from `base` to `version`. */
function valueOfBase(
  replica: Replica,
  cell: number,
  actor: number,
  base: number,
  version: number,
): StoredValue | undefined {
  const { cells, slots } = replica;
  const slot = slots.find(cells.head(cell), actor);
  if (slot === NO_SLOT || !hasValue(slots, slot)) return undefined;
  const own = valueDotOf(slots, slot);
  return base <= own && own <= version ? StoredValue.in(slots, slot) : undefined;
}

/** Reads a patch from its kind on. Returns undefined without the right base. */
function readRevision(r: Reader, base: StoredValue | undefined): Revision | undefined {
  const [kind, length] = [r.byte(), r.uint()];
  if (length > MAX_VALUE_BYTES) throw malformed('a value over its limit');
  // All added bytes are in the message, so a short one cannot ask for much memory.
  const fits = base !== undefined && base.length <= length && length <= base.length + r.left;
  const parts: Part[] = [];
  for (let [left, at] = [r.count(/* bytes per range */ 2), 0]; left > 0; left--) {
    at += r.uint();
    const bytes = r.view(r.left);
    if (at + bytes.length > length) throw malformed('a range beyond its end');
    parts.push({ at, bytes });
    at += bytes.length;
  }
  const checksum = r.uint();
  if (!fits) return undefined;
  // Only strings are edited, so no other value needs to be validated again.
  const isSame = kind === base.kind && length === base.length && parts.length === 0;
  if (!isSame && !(isStringKind(kind) && isStringKind(base.kind))) return undefined;
  const revision = new Revision(base, length, parts, kind);
  if (revision.checksum !== checksum) return undefined;
  if (kind === ANY_STRING && !revision.isUtf8) throw malformed('a text that is not UTF-8');
  return revision;
}

function malformed(what: string): MerganserError {
  return new MerganserError('MALFORMED_MESSAGE', `a patch has ${what}`);
}
