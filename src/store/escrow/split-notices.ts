/**
 * Lets a node sell right after its split. Its stop has lowered its limits, and the nodes of the old layout cannot
 * receive new ones. So it gives them a *notice* instead (node/partitions/split/notice.ts), which stands for one limit in
 * all counters: half of the unspent rights in each row that the node has written before.
 *
 * Invariant: a process uses this limit only once every member has its notice. Heirs then leave these rows alone, and a
 * successor without a complete log counts that half as lost.
 */
import type { Actor } from '../../base/actor.js';
import { MAX_ISSUERS } from '../../base/issuers.js';
import type { Replica } from '../replica.js';
import { RESERVED, reservedKey } from '../reserved-names.js';
import type { CellWriter } from '../writes/cell-writer.js';
import { hasCompleteLog } from './complete-logs.js';
import { lastWriterIn } from './doubt.js';
import { readReserved, writeReserved } from './reserved-values.js';

export function limitOfNotice(unspent: number): number {
  return Math.floor(unspent / 2);
}

export class SplitNotices {
  /** Set for the copy of a partition: the cluster store, which has the notices, and the state of this process's own. */
  host: { readonly replica: Replica; readonly isConfirmed: () => boolean } | undefined;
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

  /** Whether another process than this one may have spent rights of an actor's row under a notice. */
  covers(head: number, actor: number): boolean {
    const replica = this.#replica;
    const [{ node }, since] = [replica.actors.get(actor), lastWriterIn(replica, head, actor)];
    if (since === undefined) return false;
    const own = node === replica.node ? (this.host?.replica ?? replica).incarnation : undefined;
    return this.#of(node).some((one) => one > since && one !== own) && !hasCompleteLog(replica, node, since);
  }

  /** Whether the notice of this process lets it spend the rights of an earlier one. */
  allows(incarnation: number): boolean {
    return this.host !== undefined && incarnation < this.host.replica.incarnation && this.host.isConfirmed();
  }

  #of(node: string): number[] {
    return readReserved<number[]>(this.host?.replica ?? this.#replica, reservedKey(RESERVED.splitNotices, node)).flat();
  }
}
