/**
 * Stream: a sequence of entries, and records about its consumer groups. The key is a container without a state. Each
 * entry and each record is a child cell with the state of a register, so a change to a long stream sends only the
 * changed cells. The container and its children have this one type (nesting.ts).
 *
 * The name of an entry's cell contains its identifier, so the order of the names is the order of the entries
 * (stream-id.ts, store/data-types/handles/stream-cells.ts). Entries that two regions add at the same time have different
 * identifiers, so both survive. A removal affects only the writes that its replica has seen.
 *
 * Cost: one register and one identifier per entry.
 */
import type { Crdt } from '../crdt.js';
import { REGISTER_STATE } from '../register/register-state.js';

/** `~`, which begins the names of all cells of a stream that are not entries. */
export const METADATA_BYTE = 0x7e;

export const stream: Crdt = {
  ...REGISTER_STATE,
  tag: 19,
  name: 'stream',
  hasChildren: true,
  // The store keeps children sorted by (score, name). With equal scores, they are sorted by name alone.
  score: () => 0,
};
