/**
 * Simulates the operator who runs `merganser bootstrap` to confirm that a cluster is new. The operator runs the command
 * once, at the *founder*: the first process whose member table lists all nodes. Replication informs the other processes.
 */
import type { Process } from './process.js';

export class Bootstrap {
  readonly #nodes: number;
  #founder: Process | undefined;

  constructor(nodes: number) {
    this.#nodes = nodes;
  }

  /** Returns whether the process is the founder. Chooses it as the founder if it is the first to qualify. */
  readonly isFirst = (process: Process): boolean => {
    if (process.replicator.membership.table.size >= this.#nodes) this.#founder ??= process;
    return this.#founder === process;
  };
}
