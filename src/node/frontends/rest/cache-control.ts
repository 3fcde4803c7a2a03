/**
 * Reads the time to live of a write from its `Cache-Control` header, so that an application that caches web pages can
 * forward the header of the origin server. If the node cannot obey the header, it refuses the write instead of storing
 * a value that never expires.
 *
 *   `max-age=60`, `s-maxage=60`          the value expires after 60 seconds
 *   `no-store`, `private`, `max-age=0`   refused. Silently skipping the write would lose data, because browsers send
 *                                        `max-age=0` for `fetch` with `cache: 'no-cache'`
 *   `no-cache`                           ignored, because many tools send it with every request
 *
 * Source: RFC 9111, section 5.2.
 */
import type { IncomingMessage } from 'node:http';
import { wrongArgument } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';

/** A directive, and its argument with or without quotes. */
const DIRECTIVE = /([\w-]+)(?:=(?:"([^"]*)"|([^\s,]*)))?/g;
const INTEGER = /^-?\d+$/;

/** The time to live in milliseconds; undefined for no limit. Errors: BAD_ARGUMENT, also if storing is forbidden. */
export function ttlIn({ headers }: IncomingMessage): number | undefined {
  const header = headers['cache-control'];
  if (header === undefined) return undefined;
  const matches = [...header.toLowerCase().matchAll(DIRECTIVE)];
  const directives = new Map(matches.map(([, name, quoted, plain]) => [name, quoted ?? plain ?? '']));
  for (const name of ['no-store', 'private']) if (directives.has(name)) throw forbiddenBy(name);
  // `s-maxage` is the time for shared caches, so it takes precedence.
  const name = directives.has('s-maxage') ? 's-maxage' : 'max-age';
  const seconds = directives.get(name);
  if (seconds === undefined) return undefined;
  if (!INTEGER.test(seconds)) throw wrongArgument(`Cache-Control: ${name} must be a whole number of seconds`, seconds);
  if (Number(seconds) <= 0) throw forbiddenBy(`${name}=${seconds}`);
  return Math.min(1000 * Number(seconds), Number.MAX_SAFE_INTEGER);
}

/**
 * For writes that cannot set an expiry: throws BAD_ARGUMENT if the header sets a time or forbids storing.
 * @param write describes the write in the error message
 */
export function refuseTtl(request: IncomingMessage, write: string): void {
  if (ttlIn(request) === undefined) return;
  throw new MerganserError('BAD_ARGUMENT', `Cache-Control cannot set an expiry for ${write}; leave the header out`);
}

function forbiddenBy(directive: string): MerganserError {
  return new MerganserError(
    'BAD_ARGUMENT',
    `Cache-Control: ${directive} forbids keeping the value, so nothing was written; to write it, leave the header out, or give max-age a positive number of seconds`,
  );
}
