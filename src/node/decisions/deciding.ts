/** What the decider (sync/decisions/decider.ts) needs of its node: the fate of origins, timers, and the store. */
import { toTimestamp } from '../../base/hlc.js';
import type { Engine } from '../../store/engine.js';
import type { DeciderHost, Entry, Refusal, Request } from '../../sync/decisions/decider.js';
import type { Replicator } from '../../sync/replicator.js';
import type { Electorate } from './electorate.js';
import type { StoredRecords } from './stored-records.js';

/** How long an origin has for its write. If it is merely slow, a takeover costs a duplicate that is undone. */
const GRANT_MS = 3000;
/** The longest time that the timestamps of one transaction can span. */
const WRITE_MS = 100;
const RETRY_MS = 200;

/** Checks and executes the writes that requests carry. */
export interface Redoer<Redo> {
  check(redo: Redo): Refusal | 'later' | undefined;
  /** Returns whether the write is done now. */
  execute(redo: Redo): boolean;
}

export interface DecidingParts<Redo> {
  readonly engine: Engine;
  readonly replicator: Replicator;
  readonly electorate: Electorate;
  readonly records: StoredRecords<Redo>;
  readonly redoer: Redoer<Redo>;
}

export class Deciding<Redo> implements DeciderHost<Redo> {
  readonly #parts: DecidingParts<Redo>;
  #now = 0;
  /** When each request was first seen in its present state. */
  #states = new Map<string, { readonly since: number; readonly state: string | undefined }>();
  readonly #triedAt = new WeakMap<object, number>();

  constructor(parts: DecidingParts<Redo>) {
    this.#parts = parts;
  }

  /** Call it before each round of the decider. */
  update(entries: readonly Entry[], now: number): void {
    const stateOf = new Map(entries.map(({ id, state }) => [id, state]));
    this.#now = now;
    this.#states = new Map(
      [...this.#parts.records.requests.keys()].map((id) => {
        const [known, state] = [this.#states.get(id), stateOf.get(id)];
        return [id, known !== undefined && known.state === state ? known : { since: now, state }];
      }),
    );
  }

  stateOf({ node, incarnation, isEnded, isOrphan }: Request<Redo>): ReturnType<DeciderHost<Redo>['stateOf']> {
    const { electorate, engine, replicator } = this.#parts;
    const { actors, cluster, vv } = engine.replica;
    const { members, own, table } = replicator.membership;
    if (incarnation > actors.nodes.endedUpTo(node))
      return table.get(node)?.incarnation === incarnation && electorate.isUp(node) ? 'running' : 'lost';
    if (isEnded === true || isOrphan === true || cluster.isFinal(node, incarnation)) return 'final';
    const successor = members.get(node);
    const hasReturned = successor?.wasConnected === true && successor.incarnation > incarnation;
    return node === own.node || (hasReturned && vv.covers(successor.brought)) ? 'replaced' : 'lost';
  }

  /** Marks the requests of processes whose writes this node has for certain. The decider may lack the links to tell. */
  endOrphans(): void {
    const { engine, records } = this.#parts;
    const { actors, cluster } = engine.replica;
    for (const [id, request] of records.requests) {
      const { node, incarnation, isEnded = false, isOrphan = false } = request;
      if (isEnded || isOrphan || incarnation > actors.nodes.endedUpTo(node)) continue;
      if (cluster.isFinal(node, incarnation)) records.writeRequest(id, { ...request, isOrphan: true });
      else if (cluster.isLinkedToAll()) cluster.requestFinality();
    }
  }

  check(redo: Redo): Refusal | 'later' | undefined {
    return this.#parts.redoer.check(redo);
  }

  deadlineOf({ at }: Request<Redo>): number {
    return Math.max(at, this.#parts.engine.replica.clock.next()) + ticksOf(GRANT_MS);
  }

  isOverdue(id: string, entry?: Entry): boolean {
    const { until = Number.POSITIVE_INFINITY } = entry?.state === 'granted' ? entry : {};
    const known = this.#states.get(id);
    const since = known !== undefined && known.state === entry?.state ? known.since : this.#now;
    return this.#now - since >= GRANT_MS || toTimestamp(this.#parts.engine.replica.clock.wall) >= until;
  }

  takeOver(redo: Redo, until: number): boolean {
    if (this.#now - (this.#triedAt.get(redo as object) ?? Number.NEGATIVE_INFINITY) < RETRY_MS) return false;
    this.#triedAt.set(redo as object, this.#now);
    this.#parts.engine.replica.clock.observe(until + ticksOf(WRITE_MS));
    return this.#parts.redoer.execute(redo);
  }

  hasDuplicates(key: string): boolean {
    const { ids } = this.#parts.engine;
    return ids.hasDuplicatesAt(key) || ids.hasStaleVersionsAt([key]);
  }

  deleteRequest(id: string): void {
    this.#parts.records.writeRequest(id, undefined);
  }
}

function ticksOf(ms: number): number {
  return toTimestamp(ms) - toTimestamp(0);
}
