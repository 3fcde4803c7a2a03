/** Resolves in the next turn of the event loop, after all promises that can settle in this one. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
