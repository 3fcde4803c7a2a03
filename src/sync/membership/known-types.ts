/**
 * Keeps replication safe while only some members know a custom data type (protocol/register-type.ts). A node cannot
 * merge cells of an unknown type. Nor can the sender leave them out, because the frame's version vector would then
 * claim writes that the receiver lacks. So one such cell blocks all replication to that node. Three rules apply:
 *   - no key of a type can be created while any member lacks the type (store/writes/access.ts);
 *   - a node cannot join if the cluster has keys of a type that the node lacks (`checkTypes`);
 *   - if nodes with different types meet after both have written, the one that lacks a type receives nothing until it
 *     is restarted with that type. Its own writes are still replicated, so the restart loses none.
 */
import { MerganserError } from '../../base/error.js';
import { typeOfTag } from '../../crdt/registry.js';
import type { Replica } from '../../store/replica/replica.js';
import type { MemberRow } from './member-table.js';

/**
 * The name of a registered type that has data here and that a peer does not know; undefined if there is none.
 * @param peerTags the tags (numeric ids) of the types that the peer knows
 */
export function unknownType({ usedCustomTypes }: Replica, peerTags: readonly number[] = []): string | undefined {
  // `usedCustomTypes` has the tags of the registered types that have had keys here since the process started.
  const tag = usedCustomTypes.find((used) => !peerTags.includes(used));
  return tag === undefined ? undefined : typeOfTag(tag)?.name;
}

/** Refuses a peer that is still joining and lacks a type that has data here. Errors: UNKNOWN_TYPE. */
export function checkTypes(replica: Replica, { node, announced, types }: MemberRow): void {
  const name = announced === 'joining' ? unknownType(replica, types) : undefined;
  if (name === undefined) return;
  const cause = `${node} does not know the data type "${name}", of which ${replica.node} has keys`;
  throw new MerganserError('UNKNOWN_TYPE', `${cause}; register the type before ${node} is created`);
}
