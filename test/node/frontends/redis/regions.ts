/** Two regions whose link tests can cut, for Redis clients. */
import { DelayedLink, type MerganserNode } from '../../../../src/node/index.js';
import { aNode, atTheEnd, urlOf } from '../../nodes.js';

export interface TwoRegions {
  readonly us: MerganserNode;
  readonly eu: MerganserNode;
  readonly link: DelayedLink;
  /** The address of `us` through the link. */
  readonly join: readonly string[];
  /** Resolves when each region has everything that the other one has written so far. */
  synchronised(this: void): Promise<void>;
}

export async function twoRegions(options = {}): Promise<TwoRegions> {
  // The nodes must not learn a way around the link.
  const us = await aNode({ region: 'us', advertise: [], ...options });
  const link = new DelayedLink({ oneWayMs: 1 });
  atTheEnd(() => link.close());
  const port = await link.portTo(Number(new URL(urlOf(us)).port));
  const join = [`ws://127.0.0.1:${port}`];
  const eu = await aNode({ region: 'eu', advertise: [], join, ...options });
  return {
    us,
    eu,
    link,
    join,
    async synchronised() {
      const patient = { timeoutMs: 60_000 };
      await Promise.all([us.waitFor(eu.store.token(), patient), eu.waitFor(us.store.token(), patient)]);
    },
  };
}
