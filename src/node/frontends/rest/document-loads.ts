/** Remembers the documents for which an HTTP request has waited, because it begins again after each wait. */
import type { IncomingMessage } from 'node:http';
import type { Service } from '../../service/service.js';

const loadedKeys = new WeakMap<IncomingMessage, Set<string>>();

/** `Caller.loaded` for a request. Undefined if the node has no backing store. */
export function keysLoadedFor({ documents }: Service, request: IncomingMessage): Set<string> | undefined {
  if (documents === undefined) return undefined;
  if (!loadedKeys.has(request)) loadedKeys.set(request, new Set());
  return loadedKeys.get(request);
}
