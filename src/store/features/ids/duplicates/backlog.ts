/**
 * Works through the *deferred* blocks: those with contested receipts for which there was no room to unpack them
 * (records.ts). So the memory for healing does not grow with the number of duplicates.
 *
 * Receipts that another node must take back give way, and their blocks go to the end of the line. Otherwise two nodes
 * could each fill their room with the other's work, or with that of a node that is down.
 *
 * Invariant: a receipt that a correction needs is unpacked with all its rivals, or its block is deferred.
 */
import type { Replica } from '../../../replica/replica.js';
import { answersFor } from '../undoing/corrections.js';
import type { Duplicates } from './duplicates.js';
import { type RecordQueue, type Records, weightOf } from './records.js';

/** The receipts that one step examines. */
const RECEIPTS_PER_STEP = 200;
/** A block that turns out to have no contested receipts costs this part of the work. */
const COST_IF_SETTLED = 1 / 4;

export class Backlog {
  readonly #replica: Replica;
  readonly #records: Records;
  readonly #duplicates: Duplicates;
  /** The blocks that have not had a turn since `records.deferrals` reached the value `#deferrals`. */
  #unexamined = 0;
  #deferrals = 0;

  constructor(replica: Replica, records: Records, duplicates: Duplicates) {
    this.#replica = replica;
    this.#records = records;
    this.#duplicates = duplicates;
  }

  /** Returns whether another call should follow at once. */
  run(): boolean {
    const records = this.#records;
    if (records.deferred.size === 0) return false;
    if (this.#deferrals !== records.deferrals)
      [this.#unexamined, this.#deferrals] = [records.deferred.size, records.deferrals];
    this.#makeRoom();
    if (!records.hasRoom) return false;
    let [left, hasSettled] = [RECEIPTS_PER_STEP, false];
    for (const block of records.deferred) {
      const isContested = this.#duplicates.unpack(block);
      hasSettled ||= !isContested;
      this.#unexamined--;
      left -= weightOf(block) * (isContested ? 1 : COST_IF_SETTLED);
      if (left <= 0 || !records.hasRoom) break;
    }
    // While it only finds the work of other nodes, the periodic calls suffice.
    return this.#unexamined > 0 || hasSettled || this.#ownQueues().length > 0;
  }

  /** Those with receipts that this process must take back. */
  #ownQueues(): RecordQueue[] {
    const queues = [...this.#records.queues.values()];
    return queues.filter((queue) => queue.kind === 'receipt' && queue.due.size > 0 && answersFor(this.#replica, queue));
  }

  #makeRoom(): void {
    const [records, duplicates] = [this.#records, this.#duplicates];
    const settled = [...records.unpacked].filter((receipt) => !duplicates.isNeeded(receipt));
    for (const receipt of settled) duplicates.repack(receipt);
    if (records.hasRoom) return;
    const own = new Set(this.#ownQueues().flatMap(({ due }) => [...due].flatMap((one) => records.rivalsOf(one))));
    for (const receipt of records.unpacked) {
      records.defer(receipt);
      if (!own.has(receipt)) duplicates.repack(receipt);
    }
  }
}
