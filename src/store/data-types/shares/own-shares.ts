/** Finds the shares that a program has written directly into a store. Cost: visits every cell. */
import * as gauge from '../../../crdt/shares/gauge.js';
import * as presence from '../../../crdt/shares/presence.js';
import { INTERNAL } from '../../replica/cells/cells.js';
import { CLIENT_PREFIX } from '../../../crdt/shares/presence-names.js';
import type { Replica } from '../../replica/replica.js';
import { SessionShares } from './session-shares.js';

type OwnShare =
  | { readonly key: string; readonly amount: number }
  | { readonly key: string; readonly member: string; readonly meta: unknown; readonly session: string };

export function ownShares(replica: Replica): OwnShare[] {
  const { cells, slots, self } = replica;
  const sessionShares = replica.parts.of(SessionShares).byKey;
  const found: OwnShare[] = [];
  cells.forEach((cell) => {
    const isGauge = cells.tag(cell) === gauge.gauge.tag;
    if (!isGauge && cells.tag(cell) !== presence.presence.tag) return;
    if (cells.hasFlag(replica.keyCellOf(cell), INTERNAL)) return;
    const key = cells.name(replica.keyCellOf(cell));
    if (isGauge) {
      const amount = gauge.share(slots, cells.head(cell), self) - (sessionShares.get(key) ?? 0);
      if (amount !== 0) found.push({ key, amount });
      return;
    }
    for (let item = presence.sessionsOf(slots, cells.head(cell), self); item !== undefined; item = item.next) {
      const { session, meta } = item;
      if (!session.startsWith(CLIENT_PREFIX)) found.push({ key, member: cells.name(cell), meta, session });
    }
  });
  return found;
}
