/** Interrupts an HTTP request that needs documents from a backing store. It begins again once they are loaded. */
import type { IncomingMessage } from 'node:http';
import { loadFor } from '../../service/read-through.js';
import type { Service } from '../../service/service.js';

export class NotLoaded extends Error {
  readonly loading: Promise<unknown>;

  constructor(loading: Promise<unknown>) {
    super('the request waits for a backing store');
    this.loading = loading;
  }
}

const loadedKeys = new WeakMap<IncomingMessage, Set<string>>();

/** Errors: `NotLoaded`, at most once for each key that a request reads. */
export function requireDocuments(
  { documents }: Service,
  request: IncomingMessage,
  key: string,
  operation: Parameters<typeof loadFor>[2],
): void {
  if (documents === undefined) return;
  const loaded = loadedKeys.get(request) ?? new Set();
  const loading = loadFor(documents, key, operation, loaded);
  if (loading === undefined) return;
  loadedKeys.set(request, loaded);
  throw new NotLoaded(loading);
}
