/**
 * Admits the write of a large key, element or value. Nodes with protocol 1 cannot read these, and the ordinary memory
 * check assumes small writes.
 */
import { EncodedValue } from '../../base/encoded-value.js';
import {
  SMALL_ELEMENT_BYTES,
  SMALL_KEY_BYTES,
  SMALL_RESERVED_KEY_BYTES,
  SMALL_VALUE_BYTES,
} from '../../base/limits.js';
import { LARGE_ITEMS } from '../../base/protocol-version.js';
import type { Storable } from '../../base/value.js';
import { INTERNAL } from '../replica/cells/cells.js';
import { PARENT_BYTES } from '../replica/cells/name-buffer.js';
import type { Replica } from '../replica/replica.js';
import type { VersionGate } from './version-gate.js';

interface Access {
  readonly replica: Replica;
  readonly gate: VersionGate;
}

/** One in the store, and one in a frame. */
const COPIES = 2;

export function isLargeValue(value: Storable): value is EncodedValue {
  return EncodedValue.is(value) && value.encoded.length > SMALL_VALUE_BYTES;
}

/** Errors: UNSUPPORTED_VERSION, OUT_OF_MEMORY. */
export function admitValue(access: Access, value: Storable): void {
  if (EncodedValue.is(value)) admitValueOfSize(access, value.encoded.length);
}

/** Like `admitValue`, before the value is encoded. */
export function admitValueOfSize(access: Access, bytes: number): void {
  if (bytes > SMALL_VALUE_BYTES) admit(access, bytes, 'a value over 1 MiB');
}

/** Checks the names of a cell and its parents, before its first write. Errors: as `admitValue`. */
export function admitNames(access: Access, cell: number): void {
  const { cells } = access.replica;
  try {
    let at = cell;
    for (; cells.isChild(at); at = cells.parent(at))
      if (cells.keyLength(at) > PARENT_BYTES + SMALL_ELEMENT_BYTES)
        admit(access, cells.keyLength(at), 'an element or field over 4 KiB');
    if (cells.keyLength(at) > (cells.hasFlag(at, INTERNAL) ? SMALL_RESERVED_KEY_BYTES : SMALL_KEY_BYTES))
      admit(access, cells.keyLength(at), 'a key over 1 KiB');
  } catch (error) {
    // Lets the empty cell be dropped.
    access.replica.reindex(cell);
    throw error;
  }
}

function admit({ gate, replica }: Access, bytes: number, feature: string): void {
  // Nothing would undo the earlier writes of a command or script, such as taking this job from its queue.
  if (bytes > SMALL_VALUE_BYTES && !replica.moment.hasWritten) replica.makeRoomFor(COPIES * bytes);
  gate.use(LARGE_ITEMS, feature);
}
