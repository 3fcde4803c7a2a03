/** Encodes the fields of a stream entry straight from the bytes of a command. */
import { Writer } from '../../base/bytes.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { writeSpan } from '../../base/span.js';
import { type Storable, toStorable } from '../../base/value.js';
import type { Pairs } from '../writes/elements/element-writes.js';
import { writeText } from '../writes/elements/staged-writes.js';

/** The size of such an entry needs no check. */
const SHORT_BYTES = 4096;
const draft = new Writer();

/** The pairs from the index `from` on as an object, for `addEntry`. It is valid until the next call. Names must differ. */
export function encodeFields(pairs: Pairs, from: number): Storable | Writer {
  draft.restart();
  draft.object((pairs.count - from) / 2);
  for (let i = from; i < pairs.count; i += 2) {
    writeSpan(draft, pairs.nameSpan(i));
    writeText(draft, pairs.span(i + 1));
  }
  if (draft.length <= SHORT_BYTES) return draft;
  const encoded = draft.buffer.subarray(0, draft.length);
  // Releases the buffer of a large entry.
  draft.restart();
  return toStorable(new EncodedValue(encoded));
}
