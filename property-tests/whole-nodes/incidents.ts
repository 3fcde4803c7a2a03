/** What has happened to which nodes, and when. A check excuses a finding only with an incident that explains it. */

/** In the time of the event loop. */
export interface Period {
  readonly from: number;
  until: number;
}

/**
 *   crash      an end that may lose writes
 *   handover   an orderly start or end, or a failover by an operator
 *   cut        `nodes` do not reach `others`
 *   clients cut  `nodes` do not reach their clients
 *   pause      a process does not run
 *   disk       a disk is full, broken or hung
 *   memory     a ballast fills a node
 */
type Kind = 'crash' | 'handover' | 'cut' | 'clients cut' | 'pause' | 'disk' | 'memory';

export interface Incident extends Period {
  readonly kind: Kind;
  readonly nodes: readonly string[];
  readonly others: readonly string[];
}

/** After an incident, nodes notice a silent peer, dial again or retry their disk within this time. */
const AFTERMATH_MS = 10_000;

/** A node syncs once a second. The rest is for a slow disk. */
export const SAVED_MS = 2_500;

export class Incidents {
  /** Ascending by `from`. */
  readonly #all: Incident[] = [];
  /** The calls that a slow disk has delayed. */
  readonly #delays: (Period & { readonly node: string })[] = [];
  readonly #now: () => number;

  constructor(now: () => number) {
    this.#now = now;
  }

  note(kind: Kind, nodes: readonly string[], ms: number, others: readonly string[] = []): Incident {
    const incident = { kind, nodes, others, from: this.#now(), until: this.#now() + ms };
    this.#all.push(incident);
    return incident;
  }

  noteDiskDelay(node: string, ms: number): void {
    this.#delays.push({ node, from: this.#now(), until: this.#now() + ms });
  }

  /** Those of some kinds that, with their aftermath, reach into the time from `from` until now. */
  since(from: number, ...kinds: readonly Kind[]): Incident[] {
    return this.#all.filter(({ kind, until }) => kinds.includes(kind) && until + AFTERMATH_MS >= from);
  }

  hasCrashSince(time: number): boolean {
    return this.#all.some(({ kind, from }) => kind === 'crash' && from >= time);
  }

  /** The latest time from which a node and its disk have worked for `ms`, apart from the delays of a slow disk. */
  lastSmoothRun(node: string, ms: number): number {
    const delays = this.#delays.filter((one) => one.node === node).sort((a, b) => b.until - a.until);
    const startOf = (end: number): number =>
      delays.reduce(
        (start, { from, until }) => (from < end && until > start ? start - (until - from) : start),
        end - ms,
      );
    let end = this.#now();
    for (const { kind, nodes, from, until } of this.since(0, 'pause', 'disk').toReversed())
      if (nodes.includes(node) && until + (kind === 'disk' ? AFTERMATH_MS : 0) > startOf(end))
        end = Math.min(end, from);
    return startOf(end);
  }
}
