/** What the status of a node shows of the memory of its connections. */

/** The memory that the node uses for clients and peers. */
export interface ConnectionMemoryStatus {
  readonly heldBytes: number;
  readonly budgetBytes: number;
  /** Number of connections closed because of the budget since the start. */
  readonly released: number;
}

/** The fields of `MemoryParts` to which the memory of a connection can be charged. */
export type Purpose = 'clients' | 'documents' | 'peers';
