/** A pool of workers over a list. */
import { Turn } from './turn.js';

/** After an error or an abort, it begins no further items, and rejects once the running ones have ended. */
export async function inParallel<T>(
  items: Iterable<T>,
  work: (item: T) => Promise<unknown>,
  { workers = 64, signal }: { readonly workers?: number; readonly signal?: AbortSignal | undefined } = {},
): Promise<void> {
  const [rest, errors, turn] = [[...items].toReversed(), [] as unknown[], new Turn()];
  const run = async (): Promise<void> => {
    while (rest.length > 0 && errors.length === 0) {
      signal?.throwIfAborted();
      await work(rest.pop() as T);
      if (turn.isOver) await turn.next();
    }
  };
  const length = Math.min(workers, rest.length);
  await Promise.all(Array.from({ length }, () => run().catch((error: unknown) => errors.push(error))));
  if (errors.length > 0) throw errors[0];
}
