/**
 * The interface of a CRDT data type, and the laws that every type obeys.
 *
 * A type is a table of functions over the state of a *cell*: one key, or one element or field of a key. An *actor* is
 * the identity under which a node writes, and a *dot* numbers one of its operations. A state is a linked list of
 * *slots*, records of (actor, dot, number) that `Slots` stores, and is identified by its first slot, the `head`.
 * Example: a counter has a slot for each actor, with the dot of its last increment and the sum of its increments.
 *
 * A state changes in place. Apart from that the functions are pure: they read no clock, draw no random numbers and keep
 * nothing. A local operation receives its actor and its dot as arguments.
 *
 * In the signatures below, L is the local state of a cell and R the state of the same cell on another replica. The
 * version vectors of the two replicas, `localContext` and `otherContext`, serve as causal contexts. A dot is covered by
 * a context if its number is at most the context's entry for its actor. ⊔ is the merge of two states, and ⊥ the empty
 * state.
 *
 * A replica's state is a function of the set of transactions that are visible to it. The laws follow from that rule,
 * and `merganser/testing` checks them for every type:
 *   1. merge is commutative, associative and idempotent when the contexts are joined alongside;
 *   2. merge keeps what the other side has not seen, and never restores what the other side has seen and removed;
 *   3. merging a delta (`write` with `since`) into a state that covers `since` equals merging the whole state;
 *   4. equal states have equal canonical bytes, regardless of their history; decode ∘ encode is the identity;
 *   5. merge neither changes nor retains its right side (immutable objects may be shared).
 */
import type { Reader, Writer } from '../base/bytes.js';
import type { Steps } from '../base/steps.js';
import type { BuiltIn } from './schema.js';
import type { Slots } from './memory/slots.js';
import type { VersionVector } from './version-vector.js';
import type { FieldName, MessageNames } from './row/names.js';

export type { BuiltIn };

/** The name of a built-in type or of one that an application has registered. */
export type TypeName = BuiltIn | (string & Record<never, never>);

/** Range of the tags for types that applications register. A tag is one byte. */
export const FIRST_REGISTERED_TAG = 64;
export const LAST_TAG = 255;

/** Properties of the surrounding message that `read` needs. */
export interface WireContext {
  /**
   * Translates the sender's number of an actor into the local one. Errors: MALFORMED_MESSAGE for an undefined number.
   */
  actor(remote: number): number;
  /**
   * The version vector at which the payload is valid. A dot is encoded as its distance below the actor's entry, which
   * is short for a recent one: with `top` at 1000, dot 998 is written as 2 (`readDot`).
   */
  readonly top: VersionVector;
  /**
   * If present, `readDot` raises this vector to each dot that it decodes. The repair of a replica decodes with an
   * artificially high `top`, and uses this vector to check that it has seen all decoded dots.
   */
  readonly highestDots?: VersionVector;
  /**
   * Writes that the context of the merge will cover. The merge never copies their content, so `read` need not store it.
   * A full frame would otherwise double the memory of its receiver.
   */
  readonly known?: VersionVector | undefined;
  /** @internal The names and shapes of rows that the message has defined so far. */
  readonly names?: MessageNames;
  /** @internal */
  readonly shapes?: (readonly FieldName[])[];
}

/** The parts of a state that are still to be encoded (`Crdt.divide`). */
export interface StateParts {
  /**
   * Encodes the next part, which `Crdt.read` decodes like any state. Returns whether more follow.
   * @param head the present head of the cell, which may have changed since it was divided
   */
  writeNext(head: number, w: Writer, top: VersionVector): boolean;
}

export interface Crdt {
  // Required.

  /**
   * One byte in messages and digests; never reused. If one name is live as two types, readers see the type with the
   * lower tag. Built-in types use 1 to 63, registered types 64 to 255.
   */
  readonly tag: number;
  readonly name: TypeName;
  /** Whether the state is spread over field cells below the key's own cell, which then has no state. */
  readonly hasChildren: boolean;
  /**
   * Whether a missing element means removal: if a replica's context covers the dot of an element, but its state lacks
   * the element, that replica has removed it. A causal type encodes all its elements, because anything omitted would
   * count as removed. Its merged state is valid at the join of both contexts.
   *
   * Other types record their removals explicitly, so they can send deltas. Some of them still use the contexts, to
   * recognise a removal after its tombstone was dropped.
   */
  readonly causal: boolean;
  /** Whether a reader sees a value. */
  isLive(slots: Slots, head: number): boolean;
  /** Whether the state is only a tombstone. Such a cell is dropped once every member has seen the removals. */
  isGhost(slots: Slots, head: number): boolean;
  /**
   * L := L ⊔ R. Sets `slots.hasNewDots` if R holds a dot that `localContext` does not cover. Returns the new head.
   * @param slots the slots of L, which starts at `head`
   * @param otherSlots the slots of R, which starts at `otherHead`
   */
  merge(
    slots: Slots,
    head: number,
    localContext: VersionVector,
    otherSlots: Slots,
    otherHead: number,
    otherContext: VersionVector,
  ): number;
  /**
   * L := L ⊔ ⊥ under `otherContext`. Called when a full frame, which has all cells of its sender, omits this cell: the
   * sender has removed every dot that the context covers.
   */
  forget(slots: Slots, head: number, otherContext: VersionVector): number;
  /**
   * Encodes the state, or only the part that a replica covering `since` can lack. `top` is the sender's version vector.
   * @param protocol the version of a link whose transfer may carry chunks as they are stored
   */
  write(
    slots: Slots,
    head: number,
    w: Writer,
    top: VersionVector,
    since: VersionVector | undefined,
    protocol?: number,
  ): void;
  /** Decodes into a staging area and validates everything, so that `merge` cannot fail. Returns the head. */
  read(slots: Slots, r: Reader, context: WireContext): number;
  /**
   * Encodes the state in the form that all replicas agree on: actors by name, in order, without redundant data. Digests
   * compare it.
   */
  canonical(slots: Slots, head: number, w: Writer): void;
  /**
   * Like `canonical`, but yields regularly, so that a large state does not block the node. It encodes the state as of
   * its first step, and the caller may drain the writer between steps. May return undefined for a small state; the
   * caller then uses `canonical`.
   */
  readonly canonicalInSteps?: (slots: Slots, head: number, w: Writer) => Steps<void> | undefined;
  /** A cheaper `canonical` for computing the version of a key. It encodes only which writes the state contains. */
  readonly version?: Pick<Crdt, 'canonical'>;
  /** Returns an independent copy in the same slots; used to roll back transactions. */
  clone(slots: Slots, head: number): number;
  /** Releases the slots and objects of the state. */
  free(slots: Slots, head: number): void;

  // For types with a special kind of state or behaviour.

  /**
   * The types of the fields, if they differ from this type. A field type that itself has fields stores no state in its
   * own cell.
   */
  readonly childTypes?: readonly Crdt[];
  /**
   * Where the state keeps data that does not fit into the number in a slot. Absent if the numbers are the data.
   * - 'object per slot': each live slot refers to a JavaScript object.
   * - 'object per cell': one slot refers to a JavaScript object for the whole cell.
   * - 'bytes per slot': each live slot refers to encoded bytes.
   * - 'pair per BASE': each BASE slot (an actor's second slot) refers to a pair of numbers.
   */
  readonly content?: 'object per slot' | 'object per cell' | 'bytes per slot' | 'pair per BASE';
  /**
   * Divides the output of `write` into parts of about `partBytes`, for states that can take seconds to encode. Merging
   * all parts yields the state as of this call, perhaps with later removals.
   * Returns undefined if the state fits into one part.
   *
   * The receiver merges the parts with each other without contexts, so the type must not be `causal`. Other types need
   * contexts only to recognise dropped tombstones, and a cell is never dropped during its transfer.
   */
  readonly divide?: (
    slots: Slots,
    head: number,
    since: VersionVector | undefined,
    partBytes: number,
  ) => StateParts | undefined;
  /** About the length of the output of `write`, for types whose states often have kilobytes. */
  readonly weigh?: (slots: Slots, head: number, since: VersionVector | undefined) => number;
  /** Whether the value depends on which nodes are up, and so can change without a write. */
  readonly dependsOnLiveness?: true;
  /**
   * Set if the state has running sums, as a counter does. Example: `us` removes a counter at 5, while `eu` raises its
   * sum from 5 to 6. The result must be 1, so `us` needs its tombstone to subtract the 5. A tombstone is therefore kept
   * until every replica that could send such a sum has seen the removal.
   */
  readonly cumulative?: true;
  /**
   * Whether each operation, a removal too, changes only the slot of its own actor. A repair then joins two states slot
   * by slot, even if one of them knows more operations (store/replica/digests/repair.ts).
   */
  readonly hasIndependentSlots?: true;
  /** Whether states can become tombstones (`isGhost`). Implied by `causal` and by `cumulative`. */
  readonly hasGhosts?: true;
  /**
   * The number by which a live field is ordered within its key (store/replica/indexes/order-tree.ts); undefined if this replica
   * currently hides the field.
   */
  readonly score?: (slots: Slots, head: number) => number | undefined;
  /** For types whose state determines when a key expires (store/data-types/expiry/key-expiry.ts). */
  readonly expiry?: {
    /** Milliseconds since 1970, or NEVER. */
    time(slots: Slots, head: number): number;
    /** The slot that determines the time, or NO_SLOT. */
    slot(slots: Slots, head: number): number;
  };
  /** For types whose values can be entries of a cache (store/replica/caches/caches.ts). */
  readonly cache?: {
    /** Whether `evict` would release anything. */
    isEvictable(slots: Slots, head: number): boolean;
    /** Frees the values at this replica only. The dots and times of the writes stay, because merges need them. */
    evict(slots: Slots, head: number): void;
    /** Encodes the canonical state without the entries that some replicas may have evicted. */
    canonical(slots: Slots, head: number, w: Writer): void;
  };
  /** Whether nodes pass rights to each other after a merged change, as in bounded counters (store/data-types/escrow/rights.ts). */
  readonly isRebalanced?: true;

  // For speed only.

  /**
   * A shortcut for large frames. Called when the local cell is empty, and the received state is a single new slot with
   * this value. Returns true if `merge` would only copy the slot; the caller then writes it directly. Types omit this
   * function if their `merge` always does more.
   */
  isSlotKept?(value: number): boolean;
  /** @internal Whether the slot of a past writer may move into the tail (merge/tails.ts). */
  readonly canSettle?: (slots: Slots, head: number, slot: number) => boolean;
  /**
   * @internal For types whose settled actors have parts in the cell's object (merge/partial-copy.ts). Copies the parts of
   * some actors into another object, by default a new one, and returns that.
   */
  readonly copyParts?: (from: never, actors: readonly number[], into?: never) => unknown;
  /**
   * @internal Like `write`, but omits what the receiver knows of past writers. If it returns false, it has written
   * nothing. The result can only be merged into a replica, and not with other parts (`divide`).
   * @param applied the part of `since` that the receiver has applied before the frame arrives
   */
  readonly writeBrief?: (
    slots: Slots,
    head: number,
    w: Writer,
    top: VersionVector,
    since: VersionVector,
    applied: VersionVector,
  ) => boolean;
}
