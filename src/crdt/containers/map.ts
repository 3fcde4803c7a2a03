/**
 * Map: a record whose fields are registers, counters, flags and sets, each merged by the rules of its type. A field is
 * a child cell, identified by name and type, below the map's own cell. A set in a field has child
 * cells of its own, one per element. A change to a large map sends only the changed fields.
 *
 * The map's own cell has a state only while it holds all fields as one row (row/row.ts).
 *
 * If regions concurrently create a field as different types, readers see the register, or else the type with the lowest
 * tag; the fields of the other types are kept, and the conflict is reported.
 *
 * A field that expires has a second cell of the same name, with the type `expiry`.
 *
 * Example: `us` sets the field `age` as a register, while `eu` increments it as a counter. Readers see the register.
 *
 * Source: ORMap of causal CRDTs (Almeida, Shoker, Baquero, JPDC 2018), with a cell per (name, type) in place of one dot
 * shared by the values of a field (basho/riak_dt#90).
 * Cost: one cell per field, plus the cost of its type.
 */
import { counter } from '../scalars/counter.js';
import type { Crdt } from '../crdt.js';
import { flag } from '../scalars/flag.js';
import { register } from '../register/register.js';
import { set } from './set.js';
import { ROW_STATE } from '../row/row.js';
import { expiry } from '../scalars/expiry.js';

export const map: Crdt = {
  ...ROW_STATE,
  tag: 8,
  name: 'map',
  hasChildren: true,
  childTypes: [counter, register, set, flag, expiry],
};
