/**
 * What a custom data type sees of the store, and what it must supply. These are subsets of the store's own interfaces
 * with the same names. The compiler checks that they fit, in register-type.ts and type-kit.ts.
 */
import type { Reader, Writer } from '../base/bytes.js';
import type { WireContext } from '../crdt/crdt.js';
import type { VersionVector } from '../crdt/version-vector.js';
import type { Methods } from './methods.js';

/** The memory of all states. A slot is identified by a number, and a state by its first slot. 0 is no slot. */
export interface Slots {
  next(slot: number): number;
  /** The writer of the slot, or CELL if the slot belongs to the store. */
  actor(slot: number): number;
  dot(slot: number): number;
  value(slot: number): number;
  setValue(slot: number, value: number): void;
  /** The slot of an actor in a state, or 0. */
  find(head: number, actor: number): number;
  /** Releases the slots of a state, but not the objects to which they refer. */
  freeChain(head: number): void;
  /** Gives objects the numbers that slots can hold. */
  readonly objects: {
    add(object: unknown): number;
    get(index: number): unknown;
    drop(index: number): void;
  };
}

/** How a handle reads and changes the state of its key. */
export interface Access {
  /** `self` is the actor as which this node writes. */
  readonly replica: { readonly slots: Slots; readonly self: number };
  /** Performs one operation on a cell. `change` gets the dot of the operation, and returns the new head. */
  mutate(cell: number, change: (head: number, dot: number) => number): void;
}

/** How a type stores the content to which the value of a slot refers. */
export interface EntryStorage {
  /** Copies the content from other slots. Returns the value for the new slot. */
  copy(slots: Slots, from: Slots, value: number): number;
  release(slots: Slots, value: number): void;
}

/** How the state of a key is merged and encoded. */
export interface Crdt {
  /** Identifies the type in messages and files: 64 to 255. It must never change. */
  readonly tag: number;
  readonly name: string;
  /** Whether the elements of a key are cells of their own. */
  readonly hasChildren: boolean;
  /** Whether an entry that a replica has seen, but lacks, was removed. */
  readonly causal: boolean;
  /** Set if the slots refer to objects. */
  readonly content?: 'object per slot';
  /** Whether a reader sees a value. */
  isLive(slots: Slots, head: number): boolean;
  /** Whether the state has only records of removals. It is dropped once every replica has seen them. */
  isGhost(slots: Slots, head: number): boolean;
  /** Merges the other state into this one, without changing or keeping it. Must not fail. Returns the new head. */
  merge(
    slots: Slots,
    head: number,
    localContext: VersionVector,
    otherSlots: Slots,
    otherHead: number,
    otherContext: VersionVector,
  ): number;
  /** Like `merge`, for a replica that has no state for the key. */
  forget(slots: Slots, head: number, otherContext: VersionVector): number;
  /** Encodes the state. Unless the type is `causal`, it may omit what `since` covers. */
  write(slots: Slots, head: number, w: Writer, top: VersionVector, since: VersionVector | undefined): void;
  /** Decodes and validates a state. Returns its head. */
  read(slots: Slots, r: Reader, context: WireContext): number;
  /** Encodes the state so that equal states give equal bytes at all replicas. */
  canonical(slots: Slots, head: number, w: Writer): void;
  /** Returns the head of an independent copy. */
  clone(slots: Slots, head: number): number;
  /** Releases the slots and objects of the state. */
  free(slots: Slots, head: number): void;
}

/** The base class of handles, the objects through which applications read and write one key. */
export declare class CustomHandle {
  constructor(access: Access, key: string, tag: number);
  readonly key: string;
  protected readonly access: Access;
  /** The first slot of the key's state, or 0. */
  protected get head(): number;
  /** Finds or creates the key's cell. Errors: OUT_OF_MEMORY, TYPE_CONFLICT. */
  protected writableCell(): number;
  /** Finds the key's cell without creating it. Pass it to `mutate` only if the key has a state. */
  protected readableCell(): number;
}

/** A complete type for nodes: its state, its handle and, if clients may use it, its methods. */
export interface CompleteType<Handle = unknown, Options extends object = object> extends Pick<
  Methods,
  'writes' | 'reads' | 'live'
> {
  readonly crdt: Crdt;
  /** Creates a handle. Errors: BAD_ARGUMENT for invalid options. */
  open(access: Access, key: string, options: Options): Handle;
  /** Deletes the key. Concurrent writes that this replica has not seen yet survive. */
  remove(handle: Handle): void;
}
