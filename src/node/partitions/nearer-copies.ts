/**
 * Brings routes home. A channel, an event stream or an editor keeps the copy with which it has begun. That may be one of
 * another region, because the near ones were down.
 *
 * A route only ever moves to a copy that is strictly nearer, stays, and has proved that it has the writes. So it does not
 * move back and forth. The SDK moves its channels itself (client/partitions/nearer-copy.ts), and `RemoteRoutes` the others.
 */
import { backoff } from '../../base/backoff.js';
import { MerganserError } from '../../base/error.js';
import type { PartitionMap } from '../../sync/partitions/partition-map.js';
import type { NodeParts } from '../assembly/node-parts.js';
import { requestCatchUp } from './http/catch-up.js';
import type { NodeRequests } from './node-requests.js';

/** What routes use of `Partitions`. */
interface Router {
  readonly self: string;
  readonly host: NodeParts;
  readonly map: PartitionMap;
  readonly onChange: Set<() => void>;
  readonly requests: NodeRequests;
}

/** The time for which a copy must be nearer before a route moves there. It doubles with each attempt. */
const RETURN_MS = { first: 2000, max: 60_000 };

const [THIS_NODE, THIS_REGION, OTHER_REGION] = [0, 1, 2];

/** The node with the best copy of a partition, if that is nearer than the one at `current`. */
export function nearerCopy({ map, self }: Router, partition: number, current: string): string | undefined {
  const distanceOf = (node: string): number => {
    if (node === self) return THIS_NODE;
    return map.nodes.get(node)?.region === map.settings.region ? THIS_REGION : OTHER_REGION;
  };
  const distance = distanceOf(current);
  // A copy outside the placement will be dropped, and is worth the move only from another region.
  return map
    .keepers(partition)
    .map(({ node }) => node)
    .filter((node) => distanceOf(node) < distance)
    .filter((node) => distance === OTHER_REGION || map.placement[partition]?.includes(node) === true)
    .sort((a, b) => distanceOf(a) - distanceOf(b))[0];
}

/** The routes to one copy. */
interface Routes {
  readonly partition: number;
  readonly node: string;
  readonly leavers: Set<() => void>;
  /** Set until the attempt to move them has ended. */
  timer: NodeJS.Timeout | undefined;
  /** Counts the attempts, because routes that have left come back if the nearer node refuses them. */
  attempts: number;
  /** When the last route ended. */
  emptyAt: number;
}

function isForgotten({ leavers, emptyAt }: Routes): boolean {
  return leavers.size === 0 && performance.now() - emptyAt > RETURN_MS.max;
}

/** The event streams and editors that this node relays to others. */
export class RemoteRoutes {
  readonly #partitions: Router;
  readonly #byCopy = new Map<string, Routes>();

  constructor(partitions: Router) {
    this.#partitions = partitions;
    partitions.onChange.add(() => {
      for (const [label, routes] of this.#byCopy)
        if (isForgotten(routes)) this.#byCopy.delete(label);
        else this.#plan(routes);
    });
  }

  /** Calls `leave` once a nearer copy has caught up with the one at `node`. Returns the function for the route's end. */
  add(partition: number, node: string, leave: () => void): () => void {
    const label = `${partition} ${node}`;
    const known = this.#byCopy.get(label);
    const routes: Routes =
      known === undefined || isForgotten(known)
        ? { partition, node, leavers: new Set(), timer: undefined, attempts: 0, emptyAt: 0 }
        : known;
    this.#byCopy.set(label, routes);
    routes.leavers.add(leave);
    this.#plan(routes);
    return () => {
      if (!routes.leavers.delete(leave) || routes.leavers.size > 0) return;
      routes.emptyAt = performance.now();
    };
  }

  #plan(routes: Routes): void {
    if (routes.timer !== undefined || routes.leavers.size === 0) return;
    if (nearerCopy(this.#partitions, routes.partition, routes.node) === undefined) return void (routes.attempts = 0);
    const attempt = (): void => this.#partitions.host.internalErrors.reportRejection(this.#tryToReturn(routes));
    routes.timer = setTimeout(attempt, backoff(routes.attempts++, RETURN_MS.first, RETURN_MS.max)).unref();
  }

  async #tryToReturn(routes: Routes): Promise<void> {
    if (routes.leavers.size > 0 && (await this.#hasNearerCaughtUp(routes))) for (const leave of routes.leavers) leave();
    routes.timer = undefined;
    this.#plan(routes);
  }

  async #hasNearerCaughtUp({ partition, node }: Routes): Promise<boolean> {
    const { map, requests } = this.#partitions;
    const [nearer, source] = [nearerCopy(this.#partitions, partition, node), map.nodes.get(node)];
    if (nearer === undefined || source === undefined) return false;
    try {
      return (await requestCatchUp(requests, nearer, partition, [source])).received.length > 0;
    } catch (error) {
      if (error instanceof MerganserError) return false;
      throw error;
    }
  }
}
