/** Worlds of the simulator of whole nodes that fail because of a known fault. A test fails once such a world passes. */
import type { Plan } from './whole-nodes/plan.js';

interface NodeFailure {
  /** The letters of the issue that mends it. */
  readonly issue: string;
  readonly description: string;
  readonly seed: number;
  readonly plan: Partial<Plan>;
  /** A part of the failure's message. */
  readonly message: string;
}

export const NODE_FAILURES: readonly NodeFailure[] = [];
