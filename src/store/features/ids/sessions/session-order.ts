/**
 * Keeps a client's writes in its order across moves (repairs/supersession.ts). Each node that serves the session notes
 * its trail (repairs/trail.ts). After a move, the session is *in doubt*: its former node may have writes that this one
 * lacks, or may still execute some. Until all nodes have heard of the move, its overwrites and removals are recorded too.
 *
 * A span of the trail ends with the turn, because other clients write next, and at a refused write. The rules cannot tell
 * the order within a span, so it also ends when the client fails over, and before an id that follows a write without one.
 */
import { assert } from '../../../../base/assert.js';
import type { Access } from '../../../writes/access.js';
import { idOfPlace } from '../repairs/executions.js';
import type { StoredOverwrite } from '../repairs/stale-versions.js';
import { Trail } from '../repairs/trail.js';
import type { Place } from '../../../data-types/versions.js';
import type { WriteOrder } from '../repairs/write-order.js';
import type { StoredTrail } from './stored-session.js';
import { UnreceivedKeys } from './unreceived-keys.js';

/** A place that a write overwrites or removes, whether or not it has found anything there. */
export interface Addressed {
  readonly place: Place;
  readonly isRemoval: boolean;
}

/** The id of a write, or the number of the write that it repeats; undefined for an original without an id. */
type Once = object | number | undefined;

/** A longer trail moves from the record of its session to one of its own. */
const MAX_TRAIL_BYTES = 256;
const MAX_REMEMBERED_PLACES = 4096;
/** The overwrites of a turn are divided among records of about this many places. */
const PLACES_PER_RECORD = 256;

export class SessionOrder {
  /** Set when the client comes from another process. Its next write decides whether that causes doubt. */
  #hasMoved = false;
  readonly #access: Access;
  readonly #order: WriteOrder;
  readonly #session: string;
  #trail = new Trail();
  /** The end of the last span, also once that has left the trail. */
  #lastDot: number | undefined;
  /** The first write of the open span, or 0; the dot and the count of missed updates before it. */
  #first = 0;
  #from = 0;
  #missedUpdates = 0;
  /** The write and the dot with which a span would continue the last one. */
  #nextWrite = 0;
  #nextFrom = 0;
  /** The session is in doubt until this dot is stable. It is infinite until the record of the session is saved. */
  #doubtDot: number | undefined;
  /** The dot at which the present doubt has begun, until a record of overwrites shows it. */
  #arrival: number | undefined;
  #lastWrite = 0;
  #writesInTurn = 0;
  #dotBeforeWrite = 0;
  #lastHadId = false;
  #overwrites: StoredOverwrite[] = [];
  #places = 0;
  /** Places with a record that stands for further assignments too. */
  readonly #recorded = new Set<string>();
  #unreceived: UnreceivedKeys | undefined;

  constructor(access: Access, order: WriteOrder, session: string) {
    this.#access = access;
    this.#order = order;
    this.#session = session;
  }

  get isInDoubt(): boolean {
    return this.#doubtDot !== undefined;
  }

  /** Call it after a move, with the keys of the client's answered writes that this node lacks. */
  noteUnreceived(keys: unknown): void {
    if (this.#hasMoved || this.isInDoubt) this.#unreceived = new UnreceivedKeys(keys);
  }

  /** Whether a key that is missing here may only be on its way from the client's former node. */
  readonly mayLack = (key: string): boolean =>
    this.#unreceived?.mayHave(key) === true && (this.#doubtDot ?? 0) > this.#order.stableDot();

  /** Call it when the client has found, replaced or deleted a key here. Returns whether it had been on its way. */
  noteKnown(key: string): boolean {
    return this.mayLack(key) && this.#unreceived?.delete(key) === true;
  }

  /** Call it when the client comes from another process. */
  noteMove(): void {
    this.#unreceived = undefined;
    this.#hasMoved = true;
    this.#nextWrite = 0;
  }

  /** Call it when a write was skipped as a duplicate. It cannot have begun a new life of a key. */
  noteSkipped(): void {
    if (this.#writesInTurn > 0) this.#writesInTurn--;
  }

  /** Call it before each write. @param done the last write that is known to be executed */
  noteWrite(write: number, done: number, once: Once): void {
    this.#lastWrite = write;
    this.#writesInTurn++;
    if (!this.#hasMoved) return;
    // The former node may have the writes that this one skips, and those that the client sends again.
    if (write > done + 1 || once !== undefined) this.beginDoubt();
    this.#hasMoved = typeof once === 'number';
  }

  /** Call it when another process may have executed writes of the session that this one lacks. */
  beginDoubt(): void {
    if (this.#order.hasOtherNodes) this.#doubtDot = Number.POSITIVE_INFINITY;
    if (this.isInDoubt) this.#arrival ??= this.#dot;
    this.#recorded.clear();
  }

  /** Call it before a write that may overwrite, and before such a write continues after a pause. */
  beginOverwrite(write: number, hasId: boolean): void {
    if (hasId && !this.#lastHadId) {
      this.endSpan(write - 1);
      this.#nextWrite = 0;
    }
    this.#lastHadId = hasId;
    this.#access.isInDoubt = this.isInDoubt;
    this.#order.mayLack = this.mayLack;
    this.#dotBeforeWrite = this.#dot;
    if (this.#first !== 0) return;
    this.#order.beginSpan();
    this.#first = write;
    this.#from = this.#dot;
    this.#missedUpdates = this.#order.missedUpdates;
  }

  /** Call it at the end of a turn, and at a refusal. @param last the last write that was executed */
  endSpan(last: number): void {
    this.#access.isInDoubt = false;
    this.#order.mayLack = undefined;
    const [first, from] = [this.#first, this.#from];
    this.#first = 0;
    if (first !== 0) this.#order.endSpan();
    if (first === 0 || last < first) return;
    const to = this.#dot;
    const hasMissed = this.#order.missedUpdates !== this.#missedUpdates;
    this.#lastDot = to;
    this.#trail.add({ first, last, from, to, hasMissed }, first === this.#nextWrite && from === this.#nextFrom);
    [this.#nextWrite, this.#nextFrom] = [last + 1, to];
    this.#order.noteTrail(this.#session);
  }

  /** Call it in doubt, right after a write has succeeded. @param addressed empty if it was skipped as a duplicate */
  noteOverwrite(write: number, addressed: readonly Addressed[], once: Once): void {
    const order = this.#order;
    assert(this.#access.isInDoubt, 'an overwrite in doubt has begun in this turn');
    this.#access.isInDoubt = false;
    const places = addressed.map(({ place }) => place);
    const ids = places.map(idOfPlace);
    const hasRemoval = addressed.some(({ isRemoval }) => isRemoval);
    if (!hasRemoval && ids.every((id) => this.#recorded.has(id))) return;
    this.#overwrites.push(order.overwriteOf(write, typeof once === 'number', places, this.#dotBeforeWrite));
    if ((this.#places += ids.length) >= PLACES_PER_RECORD) this.#recordOverwrites();
    if (this.#recorded.size >= MAX_REMEMBERED_PLACES) this.#recorded.clear();
    // Another node may have executed a write with an id, and so later ones too.
    for (const id of ids) this.#recorded[once === undefined && !hasRemoval ? 'add' : 'delete'](id);
  }

  #recordOverwrites(): void {
    if (this.#overwrites.length === 0) return;
    const dot = this.#dot;
    this.#order.recordOverwrites(this.#session, this.#overwrites);
    if (this.#nextFrom === dot) this.#nextFrom = this.#dot;
    [this.#overwrites, this.#places] = [[], 0];
  }

  /** Call it before each change of the session's record. Returns the trail for it. */
  prepareSave(done: number): Uint8Array | undefined {
    this.endSpan(done);
    // The record of a new session is saved before its first write, which may yet be skipped.
    const unfinished = this.#lastWrite > done ? Math.min(1, this.#writesInTurn) : 0;
    // Even an increment may begin a new life of a key that the client has deleted (expiry/kept-expiries.ts).
    if (this.#arrival !== undefined && this.#writesInTurn > unfinished) {
      this.#overwrites.push(this.#order.overwriteOf(this.#lastWrite, false, [], this.#arrival));
      this.#arrival = undefined;
    }
    this.#writesInTurn = unfinished;
    this.#recordOverwrites();
    if (this.#doubtDot !== undefined && this.#doubtDot <= this.#order.stableDot())
      this.#doubtDot = this.#arrival = this.#unreceived = undefined;
    return this.#trail.bytes;
  }

  /** Like `prepareSave`, before the record is written whole. Drops the spans that have served. */
  shortenTrail(done: number): StoredTrail {
    if (this.#lastDot === undefined) return {};
    const order = this.#order;
    const rest = { trailOf: order.actor, settled: [done, Math.min(this.#lastDot, order.stableDot())] as const };
    const needed = order.neededSpans(this.#session, this.#trail.spans);
    if (needed.length < this.#trail.spans.length) this.#trail = new Trail(needed);
    const { bytes: trail } = this.#trail;
    if (trail === undefined) return rest;
    if (trail.length <= MAX_TRAIL_BYTES) return { trail, ...rest };
    order.keepTrail(this.#session, { trail, trailOf: order.actor });
    this.#trail = new Trail();
    return rest;
  }

  /** Call it after each change of the session's record. @param dotBefore the dot after `prepareSave` */
  noteSaved(dotBefore: number): void {
    if (this.#nextFrom === dotBefore) this.#nextFrom = this.#dot;
    if (this.#doubtDot === Number.POSITIVE_INFINITY) this.#doubtDot = this.#dot;
  }

  get #dot(): number {
    const { self, vv } = this.#access.replica;
    return vv.get(self);
  }
}
