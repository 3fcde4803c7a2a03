/**
 * Marks the requests that a node sends to S3. If one arrives at a node of the same cluster, the cluster is its own
 * backing store, and would confirm uploads that it keeps nowhere. A mark is a hash, so it tells the store no names.
 */
import { hash } from 'node:crypto';
import type { Membership } from '../../sync/membership/membership.js';

export function markOf({ node, incarnation }: { readonly node: string; readonly incarnation: number }): string {
  return hash('sha256', `${node} ${incarnation}`, 'base64url').slice(0, 22);
}

export function isMarkOfMember(mark: string, { own, members }: Membership): boolean {
  return [own, ...members.others()].some((member) => markOf(member) === mark);
}
