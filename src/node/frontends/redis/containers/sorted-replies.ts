/**
 * Writes the members and scores of a sorted set into replies.
 */
import type { Scored } from '../../../../store/handles/sorted.js';
import { bytesOfName } from '../keys/names.js';
import type { ReplyWriter } from '../resp/reply-writer.js';

/** How a reply shows members: only their names, names and scores in one flat list, or a pair for each. */
export type Layout = 'names' | 'flat' | 'pairs';

export function replyScore(reply: ReplyWriter, score: number | undefined): void {
  if (score === undefined) reply.null();
  else reply.double(score);
}

/** Replies with members, and their scores if wanted: as pairs in RESP 3, and as a flat list in RESP 2. */
export function replyMembers(reply: ReplyWriter, members: readonly Scored[], hasScores: boolean): void {
  const layoutWithScores = reply.respVersion === 3 ? 'pairs' : 'flat';
  const layout = hasScores ? layoutWithScores : 'names';
  beginMembers(reply, members.length, layout);
  for (const member of members) replyMember(reply, member, layout);
}

export function beginMembers(reply: ReplyWriter, count: number, layout: Layout): void {
  reply.array(layout === 'flat' ? 2 * count : count);
}

export function replyMember(reply: ReplyWriter, { member, score }: Scored, layout: Layout): void {
  if (layout === 'pairs') reply.array(2);
  reply.bulk(bytesOfName(member));
  if (layout !== 'names') reply.double(score);
}
