/**
 * Lets a node sell right after its split. Its stop has lowered its limits, and the nodes of the old layout cannot
 * receive new ones. So it gives them a *notice* instead (node/partitions/split/notice.ts), which stands for one limit in
 * all counters: half of the unspent rights in each row that the node has written before.
 *
 * Invariant: a process uses this limit only once every member has its notice. Heirs then leave these rows alone, and a
 * successor without a complete log counts that half as lost.
 */
import type { Actor } from '../../../base/actor.js';
import { MAX_ISSUERS } from '../../../base/issuers.js';
import type { Replica } from '../../replica/replica.js';
import { RESERVED, reservedKey } from '../../replica/reserved-names.js';
import type { CellWriter } from '../../writes/cell-writer.js';
import { hasCompleteLog } from './complete-logs.js';
import { lastWriterIn } from './doubt.js';
import { readReserved, writeReserved } from '../../writes/reserved-values.js';
import { evidenceOf } from './evidence.js';

export function limitOfNotice(unspent: number): number {
  return Math.floor(unspent / 2);
}

interface Host {
  /** The cluster store, which has the notices. */
  readonly replica: Replica;
  /** Whether all members have the notice of this process. */
  readonly isConfirmed: () => boolean;
  /** Whether the cluster store has caught up with all linked members. */
  readonly hasCaughtUp: () => boolean;
}

export class SplitNotices {
  /** Set for the copy of a partition. */
  host: Host | undefined;
  readonly #replica: Replica;
  readonly #writer: CellWriter;

  constructor(replica: Replica, writer: CellWriter) {
    this.#replica = replica;
    this.#writer = writer;
  }

  /** Errors: those of writes. */
  record({ node, incarnation }: Actor): void {
    const all = new Set([...this.#of(node), incarnation]);
    writeReserved(this.#replica, this.#writer, reservedKey(RESERVED.splitNotices, node), [...all].slice(-MAX_ISSUERS));
  }

  /** Whether the notices from before this start have arrived. A copy can catch up before its cluster store. */
  confirmEarlier(): boolean {
    return this.host?.hasCaughtUp() ?? true;
  }

  /** Whether another process than this one may have spent rights of an actor's row under a notice. */
  covers(head: number, actor: number): boolean {
    const replica = this.#replica;
    const [{ node }, since] = [replica.actors.get(actor), lastWriterIn(replica, head, actor)];
    return since !== undefined && this.after(node, since).length > 0 && !hasCompleteLog(replica, node, since);
  }

  /** The later processes of a node that have given notice, except this one. */
  after(node: string, incarnation: number): number[] {
    const own = node === this.#replica.node ? (this.host?.replica ?? this.#replica).incarnation : undefined;
    return this.#of(node).filter((one) => one > incarnation && one !== own);
  }

  /** Whether the folder has the logs of this node's later notices. A snapshot from before a split lacks them. */
  areLoggedAfter(incarnation: number): boolean {
    const { node } = this.#replica;
    const { spendingRecord } = evidenceOf(this.#replica);
    const newest = Math.max(0, ...(spendingRecord?.earlier.keys() ?? []));
    // A newer log alone could be from a process that has started on the snapshot.
    const ofHost = this.host && evidenceOf(this.host.replica).spendingRecord?.earlier;
    return this.after(node, incarnation).every((one) => {
      const log = ofHost?.get(one);
      // A process can end between its notice and the start of its copies. Unless the machine has rebooted since, as it
      // would for a snapshot, a missing log then means that the copy has spent nothing.
      return log !== undefined && (one <= newest || log.isCompleteAfter(Number.POSITIVE_INFINITY));
    });
  }

  /** Whether the notice of this process lets it spend the rights of an earlier one. */
  allows(incarnation: number): boolean {
    // An heir applies a notice only to the rows that it has.
    if (evidenceOf(this.#replica).spendingRecord?.earlier.get(incarnation)?.isStopBackedUp !== true) return false;
    return this.host !== undefined && incarnation < this.host.replica.incarnation && this.host.isConfirmed();
  }

  #of(node: string): number[] {
    return readReserved<number[]>(this.host?.replica ?? this.#replica, reservedKey(RESERVED.splitNotices, node)).flat();
  }
}
