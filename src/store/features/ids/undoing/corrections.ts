/**
 * Takes back what has counted twice (duplicates.ts), and removes its record in the same transaction.
 *
 * One process answers for each record. An evicted node may still run beside its heir, so a correction is itself a write
 * with an id: if both make it, one of them takes its own back.
 */
import { MerganserError } from '../../../../base/error.js';
import { FIXED_ONE } from '../../../../base/fixed-point.js';
import type { Access } from '../../../writes/access.js';
import type { Replica } from '../../../replica/replica.js';
import type { Duplicates } from '../duplicates/duplicates.js';
import { type Effect, EffectKind } from '../../../writes/effects.js';
import { hashOf } from '../../../writes/id-hash.js';
import type { Once } from '../duplicates/once.js';
import type { IdRecord, RecordQueue, Records } from '../duplicates/records.js';
import { NO_CONTENT } from '../duplicates/write-name.js';
import { actorNamed } from '../repairs/executions.js';
import type { StaleVersions } from '../repairs/stale-versions.js';
import type { TakeBack } from './take-back.js';
import type { Takes } from './takes.js';
import { assert } from '../../../../base/assert.js';

const RECORDS_PER_STEP = 200;
/** A duplicate waits this long for rights, to be taken back as a whole. Then only its bounded counters go on waiting. */
const PATIENCE_MS = 3000;

interface Parts {
  readonly access: Access;
  readonly records: Records;
  readonly duplicates: Duplicates;
  readonly takes: Takes;
  readonly takeBack: TakeBack;
  readonly stale: StaleVersions;
  readonly once: Once;
}

/** Whether this process answers for the records: it wrote them, or succeeds their writer and has all its writes. */
export function answersFor({ cluster, node, incarnation }: Replica, queue: RecordQueue): boolean {
  if (queue.node === node) return queue.incarnation === incarnation || cluster.confirmEarlierWrites();
  const isMember = cluster.otherRuns().some((run) => run.node === queue.node);
  return !isMember && cluster.heir() === node && cluster.confirmEarlierWrites();
}

export class Corrections {
  /** The duplicates that this process has taken back. */
  undone = 0;
  readonly #parts: Parts;
  readonly #refusedAt = new WeakMap<IdRecord, number>();

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** Returns whether another call should follow at once. @param now of a monotonic clock */
  run(now: number): boolean {
    const { access, records, duplicates } = this.#parts;
    let hasMore = false;
    for (const queue of records.queues.values()) {
      if (queue.due.size === 0 || !answersFor(access.replica, queue)) continue;
      const before = queue.due.size;
      let left = Math.min(before, RECORDS_PER_STEP);
      for (const record of queue.due) {
        if (left-- === 0) break;
        queue.due.delete(record);
        if (duplicates.isDue(record) && !this.#tryToCorrect(record, now)) queue.due.add(record);
        duplicates.update();
      }
      hasMore ||= queue.due.size > 0 && queue.due.size < before;
    }
    return hasMore;
  }

  #tryToCorrect(record: IdRecord, now: number): boolean {
    const { access, records, stale, once } = this.#parts;
    const refusedAt = this.#refusedAt.get(record) ?? now;
    const leavesDebt = now - refusedAt >= PATIENCE_MS && record.queue.kind !== 'debt';
    const correct = (): void =>
      record.queue.kind === 'take' ? this.#subtractSurplus(record) : this.#reverse(record, leavesDebt);
    try {
      access.guard.withoutMemoryCheck(() =>
        access.guard.atomically(() => {
          once.execute({ kind: 'hash', hash: hashOf('correction', record.name) }, NO_CONTENT, correct);
          if (record.queue.kind === 'receipt') stale.keepTwins(record);
          records.delete(record);
        }),
      );
      if (record.queue.kind === 'receipt' || record.queue.kind === 'repetition') this.undone++;
      return true;
    } catch (error) {
      if (!(error instanceof MerganserError)) throw error;
      this.#refusedAt.set(record, refusedAt);
      return false;
    }
  }

  #reverse(record: IdRecord, leavesDebt: boolean): void {
    const { access, records, takeBack } = this.#parts;
    assert(['receipt', 'repetition', 'debt'].includes(record.queue.kind), 'only effects are taken back');
    const [effects, writer] = records.contentOf<[Effect[], unknown]>(record);
    // Release 0.10 has stored such debts, of sketches, during its upgrade.
    const hasWriter = record.queue.kind === 'debt' && typeof writer === 'string';
    const actor = hasWriter ? actorNamed(access.replica, writer) : record.actor;
    // A replica that does not know the writer has nothing of it.
    if (actor === undefined) return;
    const ofBounded = effects.filter(([kind]) => kind === EffectKind.bounded);
    if (leavesDebt && ofBounded.length > 0) records.write('debt', '', ofBounded);
    else for (const effect of ofBounded.toReversed()) takeBack.reverse(effect, actor);
    for (const effect of effects.filter(([kind]) => kind !== EffectKind.bounded)) takeBack.reverse(effect, actor);
  }

  #subtractSurplus(take: IdRecord): void {
    const { takes, takeBack } = this.#parts;
    const { surplus, settled } = takes.surplusOf(take);
    takeBack.subtractTaken(settled.key, settled.field, settled.until, BigInt(surplus) * FIXED_ONE);
    takes.write('take', settled);
  }
}
