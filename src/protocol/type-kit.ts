/**
 * The package entry `merganser/types`, for writing custom data types; docs/build/tutorial-new-type.md explains how. A type
 * consists of a `Crdt` and a handle class, which `registerType` registers together. The `Crdt` merges and encodes the
 * state of a key, a linked list (*chain*) of *slots* that each belong to one writer. The handle has the methods that
 * applications call.
 */
export { MerganserError } from '../base/error.js';
export type { Reader, Writer } from '../base/bytes.js';
export { actorsInOrder, cloneChain } from '../crdt/merge/chain.js';
export { readChain, writeActor, writeChain } from '../crdt/merge/chain-codec.js';
export type { Crdt, WireContext } from '../crdt/crdt.js';
export { anyLive, cloneObjects, type EntryStorage } from '../crdt/merge/observed-remove.js';
export { forgetDots, type Holding, mergeDots, NUMBERS, OBJECTS, overwrite } from './deprecated.js';
export { CELL, type Slots } from '../crdt/memory/slots.js';
export type { VersionVector } from '../crdt/version-vector.js';
export type { Access } from '../store/writes/access.js';
export { Handle } from '../store/data-types/handles/handle.js';
export type { Method } from './methods.js';
export { type CompleteType, registerType } from './register-type.js';
