/**
 * Writes the members and scores of a sorted set into replies.
 */
import type { ElementReader } from '../../../../store/api/element-cursor.js';
import type { Scored } from '../../../../store/api/handles.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import { replyName } from './elements.js';
import { type Span, spanOf } from '../../../../base/span.js';

/** How a reply shows members: only their names, names and scores in one flat list, or a pair for each. */
export type Layout = 'names' | 'flat' | 'pairs';

export function replyScore(reply: ReplyWriter, score: number | undefined): void {
  if (score === undefined) reply.null();
  else reply.double(score);
}

/** Scores come as pairs in RESP 3, and in a flat list in RESP 2. */
export function layoutFor(reply: ReplyWriter, hasScores: boolean): Layout {
  if (!hasScores) return 'names';
  return reply.respVersion === 3 ? 'pairs' : 'flat';
}

export function replyMembers(reply: ReplyWriter, members: readonly Scored[], hasScores: boolean): void {
  const layout = layoutFor(reply, hasScores);
  beginMembers(reply, members.length, layout);
  for (const { member, score } of members) replyMember(reply, spanOf(member), score, layout);
}

/** Writes the next `count` selected members, without a header. */
export function replySelected(reply: ReplyWriter, sorted: ElementReader, count: number, layout: Layout): void {
  for (let i = 0; i < count; i++) replyMember(reply, sorted.next().name, sorted.score, layout);
}

export function beginMembers(reply: ReplyWriter, count: number, layout: Layout): void {
  reply.array(layout === 'flat' ? 2 * count : count);
}

function replyMember(reply: ReplyWriter, name: Span, score: number, layout: Layout): void {
  if (layout === 'pairs') reply.array(2);
  replyName(reply, name);
  if (layout !== 'names') reply.double(score);
}
