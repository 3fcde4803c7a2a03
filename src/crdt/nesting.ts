/**
 * Rules for parent and child cells. A *container* is a cell without state whose children are cells. A set is a
 * container with a child per element. A map is a container with a child per field and type, and a set in a field is a
 * container again. Elements have the type of their set, so a cell is a container if its type has children and its
 * parent, if any, has another type.
 *
 * Example: the map `user` has the set `tags` with the element `red`.
 *
 *   `user`   type map                      a container: it has no parent
 *   `tags`   type set, its parent a map    a container: its parent has another type
 *   `red`    type set, its parent a set    an element: its parent has the same type
 */
import type { Crdt } from './crdt.js';

/** Whether a cell is a container. @param parentType undefined for a top-level key */
export function isContainerCell(type: Crdt, parentType: Crdt | undefined): boolean {
  return type.hasChildren && type !== parentType;
}

/** Whether a cell of this type may be a child of `parentType`. Any type may be a top-level key, which has no parent. */
export function mayBeChildOf(type: Crdt, parentType: Crdt | undefined): boolean {
  if (parentType === undefined) return true;
  return parentType.childTypes === undefined ? type === parentType : parentType.childTypes.includes(type);
}
