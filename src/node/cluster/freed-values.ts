/**
 * Release 0.5 freed values before their replacements had arrived, and noted such *gaps* in the member file. A node that
 * starts from that folder has half of a transfer, so it waits for the rest as long as the sender may still bring it.
 */
import type { Replica } from '../../store/replica.js';
import type { Membership } from '../../sync/membership/membership.js';
import type { MemberFile, SavedGap } from '../storage/member-file.js';

/** Returns why the node must not serve yet, and forgets the gaps that nobody can close. */
export function awaitFreedValues(
  file: MemberFile,
  { actors, vv }: Replica,
  { members, savedMembers }: Membership,
  hasCaughtUpWith: (node: string) => boolean,
): string | undefined {
  const isOpen = ({ top }: SavedGap): boolean =>
    top.some(([node, incarnation, dot]) => vv.get(actors.intern(node, incarnation)) < dot);
  const mayClose = ({ node }: SavedGap): boolean =>
    members.get(node) === undefined ? savedMembers.unmet.some((row) => row.node === node) : !hasCaughtUpWith(node);
  // A closed gap stays, because the journal may still lack its frame.
  file.gaps = file.gaps?.filter((gap) => !isOpen(gap) || mayClose(gap));
  const sender = file.gaps?.find(isOpen)?.node;
  if (sender === undefined) return undefined;
  return `catching up with ${sender}, for whose data release 0.5 has freed the old values; if it is down, start it, or evict it and lose the keys that it has overwritten`;
}
