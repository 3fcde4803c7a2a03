/**
 * A *cell* is a key, or one of its elements or fields. The path of a cell identifies it in every replica, whereas its
 * number is local. A path consists of the type and name of the cell, and the types and names of the containers around
 * it.
 *
 * Example: the field `tags` of the map `user` is a set with the element `red`. The path of the element is (set, `red`)
 * in (set, `tags`) in (map, `user`).
 */
import { Writer } from '../../../base/bytes.js';
import type { TypeName } from '../../../crdt/crdt.js';
import { typeOfTag } from '../../../crdt/registry.js';
import { NO_CELL, NO_PARENT } from './cells.js';
import type { Replica } from '../replica.js';
import { register } from '../../../crdt/register/register.js';

export interface CellPath {
  /** The one-byte code of the cell's type. */
  readonly tag: number;
  /** The container of the cell; undefined for a key. */
  readonly parent: CellPath | undefined;
  /** The cell's own name in UTF-8: the name of the key, element or field. */
  readonly key: Uint8Array;
}

/** The name of a cell as users know it. */
export interface ReadableName {
  readonly type: TypeName;
  readonly key: string;
  readonly element?: string;
}

export function pathOf(replica: Replica, cell: number): CellPath {
  const { cells } = replica;
  const parent = cells.parent(cell);
  return {
    tag: cells.tag(cell),
    parent: parent === NO_PARENT ? undefined : pathOf(replica, parent),
    key: cells.keyBytes(cell).slice(),
  };
}

/** Example: `{ type: 'map', key: 'user', element: 'tags[red]' }`. @param text decodes a name */
export function readableNameOf({ tag, parent, key }: CellPath, text: (bytes: Uint8Array) => string): ReadableName {
  const type = typeOfTag(tag)?.name as TypeName;
  if (parent === undefined) return { type, key: text(key) };
  const container = readableNameOf(parent, text);
  return { ...container, element: container.element === undefined ? text(key) : `${container.element}[${text(key)}]` };
}

/** The local cell with this path, or NO_CELL. */
export function cellAt(replica: Replica, { tag, parent, key }: CellPath): number {
  const { cells } = replica;
  const parentCell = parent === undefined ? NO_CELL : cellAt(replica, parent);
  if (parent !== undefined && parentCell === NO_CELL) return NO_CELL;
  // `encodeBytes` puts the name into a shared buffer, from which `find` reads it.
  const length = cells.encodeBytes(key, parentCell);
  return cells.find(tag, length, parentCell);
}

/**
 * Marks a parent that is encoded as a whole path, not as a name. No name begins with 0xff, which is invalid in UTF-8.
 */
const NESTED = 0xff;
const NO_KEY = new Uint8Array(0);
/** Reused for the path of a cell's parent, because creating a writer takes longer than filling it. */
const parentDraft = new Writer();

/**
 * Encodes the path of a cell: its tag, its parent, and its name. The parent has one of three forms:
 *
 *   empty                      the cell is a key, and has no parent
 *   the parent's name          the parent is a key of the cell's type, as for an element of a set
 *   NESTED, the parent's path  all other cases
 */
export function writePathOf(replica: Replica, cell: number, w: Writer): void {
  const { cells } = replica;
  const parent = cells.parent(cell);
  w.byte(cells.tag(cell));
  if (parent === NO_PARENT) w.bytes(NO_KEY);
  else if (cells.tag(parent) === cells.tag(cell) && !cells.isChild(parent)) cells.writeName(parent, w);
  else {
    // If the parent is itself a child, the recursive call may use `parentDraft`, so this call needs its own writer.
    const parentPath = cells.isChild(parent) ? new Writer() : parentDraft;
    parentPath.restart();
    parentPath.byte(NESTED);
    writePathOf(replica, parent, parentPath);
    w.bytes(parentPath.buffer.subarray(0, parentPath.length));
  }
  cells.writeName(cell, w);
}

/** Like `writePathOf`, for a path that need not have a local cell. Both functions must produce the same bytes. */
export function writePath({ tag, parent, key }: CellPath, w: Writer): void {
  w.byte(tag);
  if (parent === undefined) w.bytes(NO_KEY);
  else if (parent.tag === tag && parent.parent === undefined) w.bytes(parent.key);
  else {
    const containerPath = new Writer();
    containerPath.byte(NESTED);
    writePath(parent, containerPath);
    w.bytes(containerPath.finish());
  }
  w.bytes(key);
}

/** The length of all names in a path. */
export function pathBytes({ key, parent }: CellPath): number {
  return key.length + (parent === undefined ? 0 : pathBytes(parent));
}

/** Returns a function that writes what `writePathOf` would for a register in this map. */
export function fieldPathsOf(replica: Replica, map: number, w: Writer): (name: Uint8Array) => Writer {
  parentDraft.restart();
  parentDraft.byte(NESTED);
  writePathOf(replica, map, parentDraft);
  w.restart();
  w.byte(register.tag);
  w.bytes(parentDraft.buffer.subarray(0, parentDraft.length));
  const shared = w.length;
  return (name) => {
    w.extend(shared - w.length);
    w.bytes(name);
    return w;
  };
}
