/**
 * Proves to a restarted node that it has every use of a `durableOnly` counter that it has confirmed to a client. It then
 * freezes no rights of such counters (doubt.ts). The proof trusts no disk, because a reboot looks like a restored snapshot.
 *
 * The *witnesses* of a node are the processes of all other nodes. Whenever they change, the node writes a *record* into a
 * reserved register: their hash, and an incarnation `since`. Invariant: the record causally follows every confirmed write
 * that the node's processes from `since` on have made before it.
 *
 * A restarted node first receives all of its writes that any member has. If its witnesses then still have the hash of
 * a record, it has every confirmed write from `since` on:
 *
 *   1. Those before the record have arrived with it, by the invariant.
 *   2. A later one was confirmed only when another process had it. Since the record, no process has started or ended at
 *      another node, so that was one of the witnesses. It still has the write in memory, and has just supplied it.
 *   3. No further write can be confirmed, because all members refuse the earlier processes by now.
 *
 * A row that is marked durable-only promises that the node reports only confirmed uses from then on. So the uses that
 * the row lacks were reported to nobody, and their rights are free. The mark is in each row, because a node that has not
 * heard of the setting still accepts plain debits.
 *
 * Example: `us` records the witnesses `eu`@10 and `ap`@12, sells, and reboots. If it finds both again, it freezes nothing.
 * If it finds `eu`@30, then `eu`@10 may have been the only other node with a sale, and the published limit decides.
 *
 * Assumed, as by published limits and by the reuse of actors: a member is not forgotten by every other node and folder.
 * Cost: one small write for each change of the members, in a store that has such a counter.
 */
import type { Replica } from '../../replica/replica.js';
import { RESERVED, reservedKey } from '../../replica/reserved-names.js';
import type { CellWriter } from '../../writes/cell-writer.js';
import { readReserved, writeReserved } from '../../writes/reserved-values.js';
import { evidenceOf } from './evidence.js';

type StoredRecord = readonly [hash: number, since: number];

/** Call it only while all members have answered with the present member table, and have no further writes of this node. */
export function consultWitnesses(replica: Replica): void {
  if (replica.cluster.hasStrangers()) return;
  evidenceOf(replica).witnessedSince = Math.min(
    evidenceOf(replica).witnessedSince,
    recordedSince(replica, replica.cluster.hashOfWitnesses()),
  );
}

export class WitnessRecord {
  /** Whether the store has a `durableOnly` counter. */
  isNeeded = false;
  readonly #replica: Replica;
  readonly #writer: CellWriter;
  #recordedHash: number | undefined;

  constructor(replica: Replica, writer: CellWriter) {
    this.#replica = replica;
    this.#writer = writer;
  }

  /** Writes a new record if the witnesses have changed. */
  update(): void {
    const replica = this.#replica;
    const hash = this.isNeeded && replica.cluster.isServing() ? replica.cluster.hashOfWitnesses() : undefined;
    if (hash === undefined || hash === this.#recordedHash) return;
    const since = Math.min(evidenceOf(replica).witnessedSince, replica.incarnation);
    if (recordedSince(replica, hash) > since) {
      writeReserved(replica, this.#writer, keyOf(replica), [hash, since] satisfies StoredRecord);
      evidenceOf(replica).spendingRecord?.ensureSaved(replica.vv.get(replica.self));
    }
    this.#recordedHash = hash;
  }
}

/** Each of several concurrent records is a proof by itself. Infinite if none has this hash. */
function recordedSince(replica: Replica, hash: number | undefined): number {
  const records = readReserved<StoredRecord>(replica, keyOf(replica));
  return Math.min(...records.flatMap(([recorded, since]) => (recorded === hash ? since : [])));
}

function keyOf({ node }: Replica): string {
  return reservedKey(RESERVED.witnesses, node);
}
