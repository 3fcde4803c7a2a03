/**
 * Registration of custom data types. A type must be registered before the first node or client is created, with the
 * same tag (the number of the type) and method codes in every process of a cluster: nodes refuse cells with an unknown
 * tag (UNKNOWN_TYPE).
 */
import { withMembers } from '../base/deprecated.js';
import { nameToRegister } from '../crdt/own-names.js';
import { addDataType, type DataType } from '../store/data-types/data-type.js';
import type { MethodList } from './deprecated-methods.js';
import { presentCrdt } from './deprecated.js';
import { registerClientType } from './key-target.js';
import type { Methods } from './methods.js';

/** A complete type for nodes: its state, its handle and, if clients may use it, its methods. */
export interface CompleteType<Handle = unknown, Options extends object = object>
  extends DataType<Handle, Options>, Methods, MethodList {}

/** Registers a type for the nodes and clients of this process. Errors: TYPE_TAKEN; then nothing is registered. */
export function registerType(type: CompleteType): void {
  const { name, tag } = type.crdt;
  registerClientType({ ...type, name, tag });
  const present = presentCrdt(type.crdt);
  const crdt = nameToRegister(name) === name ? present : withMembers(present, { name: nameToRegister(name) });
  addDataType(crdt === type.crdt ? type : withMembers(type, { crdt }));
}
