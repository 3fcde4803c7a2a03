/** The pause between two attempts, which also passes under fake timers. */
import { setTimeout } from './real-time.js';

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
