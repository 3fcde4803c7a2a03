/**
 * Checks all replicas after each step of a simulation. A failure message begins with the name of the violated property:
 *
 *   P1   a replica shows the result of exactly its visible transactions                   oracle.ts
 *   P2   no transaction is partly visible                                                 oracle.ts
 *   P3   everything that the author of a visible transaction had seen is visible          oracle.ts
 *   P4   a version vector only changes by commits and merges, and never decreases         simulation.ts
 *   P5   equal version vectors imply equal digests                                        agreement.ts
 *   P6   a dot always identifies the same operation                                       oracle.ts, history.ts
 *   P7   after all faults are healed, the replicas are equal and then silent              agreement.ts
 *   P8   without faults, a write arrives everywhere within bounded time                   agreement.ts
 *   P9   in a fault-free mesh of regions, each change arrives about once per region       transfers.ts
 *   P10  a node never overestimates which writes a peer has                               oracle.ts
 *
 * Further checks are named by a word, such as `reference` and `gauge` (agreement.ts), `fresh` and `lost`
 * (client-guarantees.ts), `since` (readers.ts), `watch` (process.ts), and `rollback` (workload.ts).
 *
 * A *process* is one run of a simulated node, the *history* records all operations, and the *plan* has the settings of
 * the simulation. Comparing a replica with the history takes most of the time of a simulation, so a replica is compared
 * only if its data or the time may have changed the result.
 */
import { checkDigests, checkShadow, checkTimely } from './agreement.js';
import type { ClientGuarantees } from './client-guarantees.js';
import type { History } from './history.js';
import { checkAcknowledged, checkCovered, checkReplica } from './oracle.js';
import type { Plan } from './plan.js';
import type { Process } from './process.js';
import { Readers } from './readers.js';

export class Checks {
  readonly #history: History;
  readonly #plan: Plan;
  readonly #guarantees: ClientGuarantees;
  readonly #readers = new Readers();

  constructor(history: History, plan: Plan, guarantees: ClientGuarantees) {
    this.#history = history;
    this.#plan = plan;
    this.#guarantees = guarantees;
  }

  /** Checks each process that may have changed since the last call. Returns the first failure message, if any. */
  run(processes: readonly Process[], now: number): string | undefined {
    for (const process of processes) {
      if (!process.changed) continue;
      process.changed = false;
      const problem =
        this.#checkData(process) ?? // P1, P2, P3, P6
        checkCovered(process, this.#history, this.#plan) ?? // P10: regions with the last write
        checkAcknowledged(process, processes) ?? // P10: acknowledgements of peers
        this.#readers.check(process, this.#plan) ?? // cursors of logs
        checkTimely(process, this.#history, this.#plan, now) ?? // P8
        this.#guarantees.check(process) ??
        checkDigests(process, processes); // P5
      if (problem !== undefined) return problem;
    }
    return undefined;
  }

  /** Compares the replica with the history, and with its shadow (a simple reference implementation). */
  #checkData(process: Process): string | undefined {
    // Skip the comparison if the fingerprint `describeData()` is the same as at the last check. The fingerprint does
    // not reflect received cells that await their merge, or keys that expire with time, so both force a comparison.
    const isMerged = process.release.unmergedCells(process.store) === 0;
    const isUnchanged = isMerged && !process.hasExpiringKeys && process.describeData() === process.checkedData;
    if (isUnchanged) return undefined;
    const problem = checkReplica(process, this.#history, this.#plan) ?? checkShadow(process, this.#history, this.#plan);
    process.checkedData = process.describeData();
    return problem;
  }
}
