/**
 * Records which incarnation of each node runs, in this replica's view. An *incarnation* is one run of a node, numbered
 * by its start time. Gauges and presences use this to leave out the contributions of nodes that have ended or are down
 * (actor.ts). Nothing here is replicated.
 *
 * Only the member table ends an incarnation (`setMember`, `forget`), and only the failure detector marks a node as down
 * (`setDown`). Received writes do neither: otherwise a faulty peer could end a running node by inventing a write of a
 * later incarnation.
 *
 * Example: `eu-1` runs as incarnation 5000, and a write of incarnation 9000 arrives. Incarnation 5000 counts as running
 * until the member table names 9000 as well.
 *
 * An incarnation that has just ended or gone down *lingers* for the grace period. The shares of its clients' sessions
 * still count meanwhile, because those clients are about to restore them at another node.
 *
 * The class also stores each node's `PendingReuse`: its announcement to continue the writes of its previous run from a
 * certain number on. Replication reads it to refuse late writes of the previous run beyond that number.
 *
 * Invariant: the incarnation of this process always runs.
 */

/** A node in the member table. */
interface Member {
  /** Its newest incarnation. */
  readonly newest: number;
  /** The last incarnation that has ended. */
  readonly endedUpTo: number;
}

/** One run of a node. */
interface Process {
  readonly node: string;
  readonly incarnation: number;
}

/**
 * An actor, a numbered sequence of writes, that a restarted node continues. Example: incarnation 5000 made the writes 1
 * to 7, and incarnation 9000 continues with write 8. That is `{ actorIncarnation: 5000, since: 7 }`.
 */
export interface ReusedActor {
  /** The incarnation that began the sequence. Together with the node, it identifies the actor. */
  readonly actorIncarnation: number;
  /** The number of the last write of earlier incarnations. */
  readonly since: number;
}

/** An announced reuse: the incarnation may continue with the actor, but has not confirmed that it does. */
export interface PendingReuse extends ReusedActor {
  readonly incarnation: number;
}

/** For nodes without an ended incarnation. */
const NONE = -1;

export class NodeStates {
  /** Runs `end` after the grace period. Without it, nothing lingers. */
  afterGrace: ((end: () => void) => void) | undefined;
  /** Node → its last incarnation whose grace period is known to be over. Its shares are hidden until it proves to run. */
  readonly presumedEnded: Map<string, number> = new Map();
  /** Each entry is a node with the range of its incarnations that linger. */
  readonly #lingering = new Set<{ readonly node: string; from: number; readonly to: number }>();
  readonly #onLingeringChange: () => void;
  /** This process; undefined until it has an actor. */
  #own: Process | undefined;
  readonly #members = new Map<string, Member>();
  /** For each node that is not in the member table, incarnations up to this one have ended. */
  #forgottenUpTo = NONE;
  readonly #down = new Set<string>();
  /** Node → the actor that its newest incarnation has announced it may continue. */
  readonly #pendingReuses = new Map<string, PendingReuse>();
  readonly #onChange: (node: string | undefined) => void;

  /** @param onChange called when a node may have ended, gone down or come back; with undefined if it can be any node */
  constructor(onChange: (node: string | undefined) => void, onLingeringChange: () => void = () => undefined) {
    this.#onChange = onChange;
    this.#onLingeringChange = onLingeringChange;
  }

  setOwn(own: Process | undefined): void {
    this.#own = own;
  }

  get own(): Process | undefined {
    return this.#own;
  }

  /**
   * Records a node's newest incarnation from the member table, which implies that all earlier incarnations have ended.
   * @param hasEnded whether the newest incarnation has ended too
   */
  setMember(node: string, newest: number, hasEnded: boolean): void {
    const before = this.running(node);
    this.#members.set(node, { newest, endedUpTo: hasEnded ? newest : newest - 1 });
    this.#lingerIfStopped(node, before);
    this.#onChange(node);
  }

  /**
   * Forgets ended nodes that the member table has dropped. A single watermark replaces their entries: for any node that
   * is not in the table, all incarnations up to `upTo` count as ended.
   */
  forget(nodes: readonly string[], upTo: number): void {
    this.#forgottenUpTo = upTo;
    for (const node of nodes) {
      this.#members.delete(node);
      this.#down.delete(node);
      this.presumedEnded.delete(node);
      this.#pendingReuses.delete(node);
    }
    this.#onChange(undefined);
  }

  setDown(node: string, isDown: boolean): void {
    const before = this.running(node);
    if (isDown) this.#down.add(node);
    else this.#down.delete(node);
    this.#lingerIfStopped(node, before);
    this.#onChange(node);
  }

  #lingerIfStopped(node: string, before: number | undefined): void {
    if (before !== undefined && this.running(node) !== before && !this.isPresumedEnded(node, before))
      this.linger(node, before, before);
  }

  /** Lets the incarnations of a node from `from` to `to` linger. */
  linger(node: string, from: number, to: number): void {
    if (this.afterGrace === undefined) return;
    const range = { node, from, to };
    this.#lingering.add(range);
    this.#onLingeringChange();
    this.afterGrace(() => {
      this.#lingering.delete(range);
      this.#onLingeringChange();
    });
  }

  /** Ends the lingering of a node's incarnations before `from`. */
  limitLingering(node: string, from: number): void {
    for (const range of this.#lingering) if (range.node === node) range.from = Math.max(range.from, from);
    this.#onLingeringChange();
  }

  presumeEnded(node: string, incarnation: number): void {
    this.limitLingering(node, incarnation + 1);
    if (node === this.#own?.node || this.isPresumedEnded(node, incarnation)) return;
    this.presumedEnded.set(node, incarnation);
    this.#onChange(node);
  }

  isPresumedEnded(node: string, incarnation: number): boolean {
    return incarnation <= (this.presumedEnded.get(node) ?? NONE);
  }

  noteRunning(node: string): void {
    this.presumedEnded.delete(node);
    this.#onChange(node);
  }

  /** Lets the same incarnations linger as in another view, for ever. */
  copyLingering(other: NodeStates): void {
    for (const range of other.#lingering) this.#lingering.add({ ...range });
    for (const [node, incarnation] of other.presumedEnded) this.presumeEnded(node, incarnation);
  }

  get hasLingering(): boolean {
    return this.#lingering.size > 0;
  }

  /** @param incarnation by default, any */
  lingers(node: string, incarnation?: number): boolean {
    for (const { node: name, from, to } of this.#lingering)
      if (name === node && (incarnation === undefined || (from <= incarnation && incarnation <= to))) return true;
    return false;
  }

  /** Records which actor the newest incarnation of a node may continue with; undefined for none. */
  setPendingReuse(node: string, reuse: PendingReuse | undefined): void {
    if (reuse === undefined) this.#pendingReuses.delete(node);
    else this.#pendingReuses.set(node, reuse);
  }

  pendingReuse(node: string): PendingReuse | undefined {
    return this.#pendingReuses.get(node);
  }

  /** The incarnation in the member table. */
  newest(node: string): number | undefined {
    return this.#members.get(node)?.newest;
  }

  /** The last incarnation of a node that has ended; -1 if there is none. */
  endedUpTo(node: string): number {
    const ended = this.#members.get(node)?.endedUpTo;
    // This process is running, so all earlier incarnations of its own node have ended.
    if (node === this.#own?.node) return Math.max(ended ?? NONE, this.#own.incarnation - 1);
    return ended ?? this.#forgottenUpTo;
  }

  /** Whether gauges and presences leave out an incarnation, because it has ended or its node is down. */
  isHidden(node: string, incarnation: number): boolean {
    return incarnation <= this.endedUpTo(node) || this.#down.has(node);
  }

  /** The incarnation that runs; undefined if it is unknown or down. */
  running(node: string): number | undefined {
    if (node === this.#own?.node) return this.#own.incarnation;
    const incarnation = this.newest(node);
    return incarnation === undefined || this.isHidden(node, incarnation) ? undefined : incarnation;
  }
}
