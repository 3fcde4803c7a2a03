/**
 * List: values in an order that the writers choose. Each element is a cell of its own with the state of a register, so
 * a change to a long list sends only the changed elements. This file defines the state of one element. The name of its
 * cell is its position (list-position.ts).
 *
 * Concurrent insertions get different positions, so both survive, in the same order everywhere. Of two concurrent
 * changes of an element, the last one by hybrid clock wins. A removal deletes only the writes that it has seen, so an
 * element survives if it is changed concurrently.
 *
 * Not guaranteed: that an element is taken only once. Two regions can read and remove it at the same time.
 *
 * Cost: that of a register per element, and its position.
 */
import type { Crdt } from '../crdt.js';
import { REGISTER_STATE } from '../register/register-state.js';

export const list: Crdt = {
  ...REGISTER_STATE,
  tag: 18,
  name: 'list',
  hasChildren: true,
  // The store keeps children sorted by (score, name). With equal scores, they are sorted by their positions alone.
  score: () => 0,
};
