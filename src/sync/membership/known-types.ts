/**
 * Keeps replication safe while only some members know a data type that an application has registered
 * (protocol/register-type.ts). A node cannot merge or forward cells of a type that it does not know, and a frame that
 * omits them would claim writes that the receiver lacks. Three rules keep a single such cell from stopping the
 * replication of all others:
 *   - no key of a type can be created while any member lacks the type (store/access.ts);
 *   - a node cannot join if the cluster has keys of a type that the node lacks (`checkTypes`);
 *   - if nodes with different types meet after both have written, the one that lacks a type receives nothing until it
 *     is restarted with it. Its own writes are replicated, so the restart loses none.
 */
import { MerganserError } from '../../base/error.js';
import { typeOfTag } from '../../crdt/registry.js';
import type { Replica } from '../../store/replica.js';
import type { MemberRow } from './member-table.js';

/**
 * The name of a registered type that has data here and that a peer does not know; undefined if there is none.
 * @param known the tags of the types that the peer knows
 */
export function unknownType(
  { usedCustomTypes: registeredTypes }: Replica,
  known: readonly number[] = [],
): string | undefined {
  // `registeredTypes` lists only the types that have had keys in this replica since the process started.
  const tag = registeredTypes.find((used) => !known.includes(used));
  return tag === undefined ? undefined : typeOfTag(tag)?.name;
}

/** Refuses a peer that is still joining and lacks a type that has data here. Errors: UNKNOWN_TYPE. */
export function checkTypes(replica: Replica, { node, announced, types }: MemberRow): void {
  const name = announced === 'joining' ? unknownType(replica, types) : undefined;
  if (name === undefined) return;
  const cause = `${node} does not know the data type "${name}", of which ${replica.node} has keys`;
  throw new MerganserError('UNKNOWN_TYPE', `${cause}; register the type before ${node} is created`);
}
