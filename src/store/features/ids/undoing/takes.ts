/**
 * A *take* reads and removes a number. Its record stays until all concurrent writes have arrived, for two corrections:
 *
 * - A duplicate that was taken is subtracted from the rest, unlike one that was merely deleted (take-back.ts).
 * - The first decimal increment copies a counter into a register (strings/numbers.ts). What a concurrent take has also
 *   got is a *surplus*, which the taker subtracts.
 *
 * A take gets all that its node has seen, so the latest take of a number stands for the earlier ones.
 */
import { NEVER } from '../../../../base/expiry-time.js';
import { baseKindOf, NO_SLOT } from '../../../../crdt/memory/slots.js';
import { actorsInOrder } from '../../../../crdt/merge/chain.js';
import { map } from '../../../../crdt/containers/map.js';
import { register } from '../../../../crdt/register/register.js';
import { countedParts } from '../../../../crdt/register/register-sums.js';
import { counter } from '../../../../crdt/scalars/counter.js';
import type { Access } from '../../../writes/access.js';
import { NO_CELL } from '../../../replica/cells/cells.js';
import { expiryTime } from '../../../data-types/expiry/key-expiry.js';
import type { IdRecord, Records } from '../duplicates/records.js';
import { assert } from '../../../../base/assert.js';

/** An actor's cumulative sum at a dot. */
interface Position {
  readonly dot: number;
  readonly sum: number;
}

/** The increments of one actor that were removed from the counter. */
interface Part {
  readonly actor: string;
  readonly from: Position;
  readonly to: Position;
  /** How much of its surplus is subtracted. */
  readonly subtracted: number;
}

type StoredPosition = readonly [dot: number, sum: number];
type StoredPart = readonly [actor: string, from: StoredPosition, to: StoredPosition, subtracted: number];
type StoredRemoval = Omit<Removal, 'parts'> & { readonly parts: readonly StoredPart[] };

/** The content of a take or a conversion. */
export interface Removal {
  readonly key: string;
  /** Null also for a whole map. */
  readonly field: string | null;
  /** The expiry of the key. */
  readonly until: number | null;
  readonly parts: readonly Part[];
  /** A surplus that was taken before it could be subtracted. */
  readonly owed: number;
  /** The version vector of the removal, for the actors that have receipts. */
  readonly seen: Readonly<Record<string, number>>;
}

export class Takes {
  readonly #access: Access;
  readonly #records: Records;

  constructor(access: Access, records: Records) {
    this.#access = access;
    this.#records = records;
  }

  /** Call it before the removal, with the index of the records up to date. */
  note(kind: 'take' | 'conversion', key: string, field: string | null): void {
    const [access, records] = [this.#access, this.#records];
    assert(!records.isStale, 'a removal sees all earlier records');
    const hasReceipts = records.hasAny('receipt') || records.hasAny('repetition');
    if (!hasReceipts && !access.frontier.hasOthers) return;
    const type = access.typeOf(key);
    if (type !== 'map' && (field !== null || (type !== 'counter' && type !== 'register'))) return;
    const parts = this.#partsOf(this.#headOf(counter.tag, key, field));
    let owed = 0;
    for (const earlier of kind === 'take' ? records.about(kind, subjectOf(key, field)) : []) {
      const { surplus, settled } = this.surplusOf(earlier);
      owed += surplus;
      for (const part of settled.parts)
        if (!parts.some(({ actor }) => actor === part.actor)) parts.push({ ...part, subtracted: 0 });
      records.delete(earlier);
    }
    if (!hasReceipts && parts.length === 0) return;
    const until = expiryTime(access, type, key);
    this.write(kind, { key, field, until: until === NEVER ? null : until, parts, owed, seen: this.#seen() });
  }

  write(kind: 'take' | 'conversion', removal: Removal): void {
    const stored: StoredRemoval = { ...removal, parts: removal.parts.map(encodePart) };
    this.#records.write(kind, subjectOf(removal.key, removal.field), stored);
  }

  /** A take or conversion of the number that has seen the actor's write. */
  removalOf(key: string, field: string | null, actor: number, dot: number): Removal | undefined {
    const subject = subjectOf(key, field);
    const all = [
      this.#read('take', subject),
      this.#read('take', subjectOf(key, null)),
      this.#read('conversion', subject),
    ];
    return all.flat().find(({ seen }) => (seen[this.#nameOf(actor)] ?? 0) >= dot);
  }

  #seen(): Record<string, number> {
    const seen: Record<string, number> = {};
    for (const queue of this.#records.queues.values()) {
      const [receipt] = queue.kind === 'receipt' || queue.kind === 'repetition' ? queue.oldestFirst() : [];
      if (receipt !== undefined) seen[this.#nameOf(receipt.actor)] = this.#access.replica.vv.get(receipt.actor);
    }
    return seen;
  }

  #nameOf(actor: number): string {
    const { node, incarnation } = this.#access.replica.actors.get(actor);
    return `${node}@${incarnation}`;
  }

  /** The amount to subtract now, and the content of the take after that. */
  surplusOf(record: IdRecord): { readonly surplus: number; readonly settled: Removal } {
    assert(record.queue.kind === 'take', 'only a take has a surplus');
    const take = this.#removalIn(record);
    const copied = this.#read('conversion', record.subject).flatMap(({ parts }) => parts);
    const head = copied.length === 0 ? NO_SLOT : this.#headOf(register.tag, take.key, take.field);
    const shown = countedParts(this.#access.replica.slots, head);
    let surplus = take.owed;
    const parts = take.parts.map((part): Part => {
      const [, dot, sum] = shown.get(part.actor) ?? [];
      const copy = copied.find(
        ({ actor, from, to }) => actor === part.actor && to.dot === dot && to.sum - from.sum === sum,
      );
      if (copy === undefined) return part;
      const twice = takenOf(copy, part.to);
      surplus += twice - part.subtracted;
      return { ...part, subtracted: twice };
    });
    return { surplus, settled: { ...take, parts, owed: 0 } };
  }

  #read(kind: 'take' | 'conversion', subject: string): Removal[] {
    return this.#records.about(kind, subject).map((record) => this.#removalIn(record));
  }

  #removalIn(record: IdRecord): Removal {
    const [stored] = this.#records.contentOf<[StoredRemoval]>(record);
    return { ...stored, parts: stored.parts.map(decodePart) };
  }

  /** Also finds a tombstone, and a cell that one of another type hides. */
  #headOf(tag: number, key: string, field: string | null): number {
    const { cells, overlay } = this.#access.replica;
    const cell = cells.findKey(field === null ? tag : map.tag, key);
    if (cell === NO_CELL) return NO_SLOT;
    overlay?.resolve(cell);
    return cells.head(field === null ? cell : this.#access.elementCell(tag, cell, field));
  }

  #partsOf(head: number): Part[] {
    const { slots } = this.#access.replica;
    const positionOf = (slot: number): Position =>
      slot === NO_SLOT ? { dot: 0, sum: 0 } : { dot: slots.dot(slot), sum: slots.value(slot) };
    return actorsInOrder(slots, head).map((actor) => {
      const [base, sum] = [slots.find(head, baseKindOf(actor)), slots.find(head, actor)];
      return { actor: this.#nameOf(actor), from: positionOf(base), to: positionOf(sum), subtracted: 0 };
    });
  }
}

/** The amount of a copied part that takes up to this position have got too. */
function takenOf({ from, to }: Part, taken: Position): number {
  if (taken.dot <= from.dot) return 0;
  return (taken.dot < to.dot ? taken : to).sum - from.sum;
}

function encodePart({ actor, from, to, subtracted }: Part): StoredPart {
  return [actor, [from.dot, from.sum], [to.dot, to.sum], subtracted];
}

function decodePart([actor, from, to, subtracted]: StoredPart): Part {
  const positionOf = ([dot, sum]: StoredPosition): Position => ({ dot, sum });
  return { actor, from: positionOf(from), to: positionOf(to), subtracted };
}

function subjectOf(key: string, field: string | null): string {
  return JSON.stringify([key, field]);
}
