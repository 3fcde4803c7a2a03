/** The answers to writes. */
import type { NewDocument } from './command.js';

export interface Reply {
  readonly status: 200 | 201 | 204;
  readonly location?: string;
  readonly json?: unknown;
  /** Whether an earlier request has made the write. */
  readonly isReplayed?: true;
}

export const DONE: Reply = { status: 204 };
export const REPLAYED_HEADER = 'idempotent-replayed';

export function createdReply({ collection, id }: NewDocument): Reply {
  return { status: 201, location: `/v1/collections/${encodeURIComponent(collection)}/${id}`, json: { id } };
}

export function replayed(reply: Reply): Reply {
  return { ...reply, isReplayed: true };
}
