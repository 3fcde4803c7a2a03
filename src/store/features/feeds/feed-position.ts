/** Finds where a cursor continues in this replica's journal of a prefix, whichever nodes have served its reader. */
import { hashText } from '../../../base/hash.js';

import type { Replica } from '../../replica/replica.js';
import { readToken, vectorOf } from '../../replica/tokens/session-token.js';
import { TokenCoverage } from '../../replica/tokens/token-coverage.js';
import type { FeedCursor } from './feed-cursor.js';
import type { KeyJournal } from './key-journal.js';

/** `lagging`: the reader has seen writes that are still on their way here, so it would get older states. */
export function positionOf(replica: Replica, journal: KeyJournal, cursor: FeedCursor): number | 'reset' | 'lagging' {
  const { actors } = replica;
  const own = cursor.positions.get(journal.id) ?? -1;
  const isKept = (position: number): boolean => position >= journal.floor && position <= journal.end;
  if (own >= 0 && cursor.positions.size === 1) return isKept(own) ? own : 'reset';
  // Gauges and presences change without a write, and the journal knows only those that were read here.
  if (cursor.liveness !== 0 && cursor.liveness !== livenessOf(replica, cursor.seen)) return 'reset';
  const complete = vectorOf(cursor.complete, actors, replica.past);
  const position = Math.max(own, journal.positionFor(complete, cursor.time));
  if (!isKept(position)) return 'reset';
  const { missing } = new TokenCoverage(replica, cursor.seen);
  if (missing.length === 0) return position;
  return missing.every(({ node, incarnation }) => actors.nodes.running(node) === incarnation) ? 'lagging' : 'reset';
}

/** A positive hash of which writers of a session token count in gauges and presences. */
export function livenessOf({ actors: { nodes } }: Replica, token: string): number {
  const states = readToken(token).map(({ node }) => [nodes.running(node), nodes.lingers(node)]);
  return (hashText(JSON.stringify(states)) >>> 0) + 1;
}
