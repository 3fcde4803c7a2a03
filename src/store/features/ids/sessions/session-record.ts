/**
 * Reads, writes and deletes the record of one session (stored-session.ts). The node gives its progress and its outcomes.
 * This class adds the evidence by which writes count once: the range of originals, the trail, and the doubt.
 *
 * Invariants: the record is saved in the step of the writes that it covers, so both reach peers and the disk together.
 * Before a version is replaced or deleted, its evidence moves to records of its own.
 * Cost: `saveProgress` changes a few bytes in place; `save` encodes the whole record.
 */
import type { Access } from '../../../writes/access.js';
import { OwnRegister } from '../../../data-types/handles/own-register.js';
import type { Records } from '../duplicates/records.js';
import type { WriteOrder } from '../repairs/write-order.js';
import { SessionOrder } from './session-order.js';
import { keyOfSession, type StoredSession, type StoredTrail, versionsOfSession } from './stored-session.js';

/** The fields that the node decides. */
export type SessionState = Omit<StoredSession, keyof StoredTrail | 'firstOriginal' | 'inDoubt'>;

export class SessionRecord {
  readonly order: SessionOrder;
  readonly #access: Access;
  readonly #records: Records;
  readonly #writeOrder: WriteOrder;
  readonly #session: string;
  readonly #register: OwnRegister<StoredSession>;
  /** The first write of the open range of originals. */
  #firstOriginal: number | undefined;
  /** Whether the saved version may have another `firstOriginal`. */
  #hasNewRange = false;
  #isSavedInDoubt = false;
  #hasSaved = false;

  constructor(access: Access, records: Records, writeOrder: WriteOrder, session: string) {
    this.#access = access;
    this.#records = records;
    this.#writeOrder = writeOrder;
    this.#session = session;
    this.#register = new OwnRegister(access, keyOfSession(session));
    this.order = new SessionOrder(access, writeOrder, session);
  }

  /** The latest first. */
  versions(): StoredSession[] {
    return versionsOfSession(this.#access, this.#session);
  }

  /** True only if the store has exactly what this object has saved last. False proves nothing. */
  get isUnchanged(): boolean {
    return this.#register.isUnchanged;
  }

  /** Returns the versions, for a caller that continues the session from them. It takes over their doubt. */
  resume(): StoredSession[] {
    const versions = this.versions();
    // The caller may raise `done` over writes that other nodes have executed.
    this.endOriginals();
    if (versions.some(({ inDoubt }) => inDoubt === true)) this.order.beginDoubt();
    return versions;
  }

  /** Call it before executing a write that the client sends for the first time. */
  noteOriginal(write: number): void {
    if (this.#firstOriginal !== undefined) return;
    this.#firstOriginal = write;
    this.#hasNewRange = true;
  }

  endOriginals(): void {
    this.#firstOriginal = undefined;
    this.#hasNewRange = true;
  }

  /** Errors: those of a write. @param state its optional fields in the order of `StoredSession` */
  save({ done, acked, region, process, failures, until, ...optional }: SessionState): void {
    const { order } = this;
    order.prepareSave(done);
    const dot = this.#dot;
    const { trail, ...restOfTrail } = order.shortenTrail(done);
    const { isUnchanged } = this;
    const versions = isUnchanged && !this.#hasNewRange ? [] : this.versions();
    this.#keepOriginals(versions, process);
    // `order` continues the trail that this object has saved.
    for (const version of isUnchanged ? [] : versions)
      if (version.process !== process || !this.#hasSaved) this.#writeOrder.keepTrail(this.#session, version);
    this.#register.write(
      { done, acked, ...(trail !== undefined && { trail }) },
      {
        region,
        process,
        failures,
        until,
        ...(this.#firstOriginal !== undefined && { firstOriginal: this.#firstOriginal }),
        ...restOfTrail,
        ...(order.isInDoubt && { inDoubt: true as const }),
        ...optional,
      },
    );
    order.noteSaved(dot);
    this.#isSavedInDoubt = order.isInDoubt;
    this.#hasNewRange = false;
    this.#hasSaved = true;
  }

  /** Like `save`, if the rest of the state is as it was saved. Returns false if the caller must use `save`. */
  saveProgress(done: number, acked: number): boolean {
    const { order } = this;
    const trail = order.prepareSave(done);
    const dot = this.#dot;
    if (this.#hasNewRange || order.isInDoubt !== this.#isSavedInDoubt) return false;
    if (!this.#register.rewrite(trail === undefined ? [done, acked] : [done, acked, trail])) return false;
    order.noteSaved(dot);
    return true;
  }

  /**
   * @param process this one, if it has served the session
   * @param isClosed whether the client has closed the session without having used another node
   */
  delete(process?: string, isClosed = false): void {
    const versions = this.versions();
    this.#keepOriginals(versions, process);
    for (const version of versions) this.#writeOrder.keepTrail(this.#session, version, isClosed);
    this.#register.delete();
  }

  /** A range may be the only proof that a repetition is a duplicate. The open one of this process is left out. */
  #keepOriginals(versions: readonly StoredSession[], ownProcess: string | undefined): void {
    for (const { process, firstOriginal = Infinity, done, failures } of versions) {
      const isOpen = process === ownProcess && firstOriginal === this.#firstOriginal;
      if (!isOpen && firstOriginal <= done)
        this.#records.write('originals', this.#session, { firstOriginal, done, failures });
    }
  }

  get #dot(): number {
    const { self, vv } = this.#access.replica;
    return vv.get(self);
  }
}
