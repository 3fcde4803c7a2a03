/**
 * The interface through which background tasks of the store change cells, by the same path as user operations
 * (access.ts).
 */
export interface CellWriter {
  /** Whether the store refuses writes. */
  readonly isFenced: boolean;
  /**
   * Changes a cell as one local write. `change` receives the first slot of the state (`head`) and the sequence number
   * of the write (`dot`), and returns the first slot of the new state.
   */
  mutate(cell: number, change: (head: number, dot: number) => number): void;
}
