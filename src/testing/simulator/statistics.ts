/** Counts the events of simulations over several seeds, so that a run can show which situations it has exercised. */

export interface Statistics {
  steps: number;
  messages: number;
  transactions: number;
  /** Number of changes that nodes received, duplicates included. Counted only in fault-free meshes of 4+ regions. */
  transferred: number;
  /** Number of the `transferred` changes that were new to their receiver. */
  needed: number;
  /** Number of restarted nodes that continued to write under their previous identity (actor). */
  reusedActors: number;
  /** Number of times that a node had to discard its data, because its old writes conflicted with the cluster's. */
  emptyRestarts: number;
  /** How often each fault was injected. */
  readonly faults: Map<string, number>;
}

export function newStatistics(): Statistics {
  return {
    steps: 0,
    messages: 0,
    transactions: 0,
    transferred: 0,
    needed: 0,
    reusedActors: 0,
    emptyRestarts: 0,
    faults: new Map(),
  };
}

/** Counts an occurrence of a fault. */
export function countFault({ faults }: Statistics, fault: string): void {
  faults.set(fault, (faults.get(fault) ?? 0) + 1);
}

export function addStatistics(into: Statistics, from: Statistics): void {
  into.steps += from.steps;
  into.messages += from.messages;
  into.transactions += from.transactions;
  into.transferred += from.transferred;
  into.needed += from.needed;
  into.reusedActors += from.reusedActors;
  into.emptyRestarts += from.emptyRestarts;
  for (const [fault, count] of from.faults) into.faults.set(fault, (into.faults.get(fault) ?? 0) + count);
}
