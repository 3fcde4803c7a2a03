/** Exponential backoff: the pause doubles with each earlier failure, up to a limit. */
export function backoff(earlierFailures: number, firstMs: number, maxMs: number): number {
  return Math.min(maxMs, firstMs * 2 ** earlierFailures);
}
