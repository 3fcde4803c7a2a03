/** Tells the provider of Hocuspocus, whose address names no doc, why it cannot connect. */
import { MerganserError } from '../../base/error.js';

/** The addresses that such a provider is usually given. */
export function lacksDocName(path: string): boolean {
  return path === '/' || path === '/doc' || path === '/doc/';
}

/** Short enough for the reason in a close frame. */
export function onlyYWebsocket(): MerganserError {
  const message =
    'only the protocol of y-websocket works, at /doc/KEY, not that of Hocuspocus; the SDK connects to /client';
  return new MerganserError('NOT_FOUND', message);
}
