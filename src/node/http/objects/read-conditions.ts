/** Evaluates the conditions of a request for an object, such as `If-None-Match` (RFC 9110, section 13). */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { MerganserError } from '../../../base/error.js';
import { type ObjectInfo, parseHttpDate } from '../../../objects/index.js';

/** The conditions in the headers of a request. */
export interface ReadConditions {
  readonly ifMatch?: string | undefined;
  readonly ifNoneMatch?: string | undefined;
  readonly ifModifiedSince?: string | undefined;
  readonly ifUnmodifiedSince?: string | undefined;
}

export function conditionsIn(headers: IncomingHttpHeaders): ReadConditions {
  return {
    ifMatch: headers['if-match'],
    ifNoneMatch: headers['if-none-match'],
    ifModifiedSince: headers['if-modified-since'],
    ifUnmodifiedSince: headers['if-unmodified-since'],
  };
}

/** Whether a request is a GET without a range and without preconditions. */
export function isPlainRead({ method, headers }: IncomingMessage): boolean {
  const { ifMatch, ifNoneMatch, ifModifiedSince, ifUnmodifiedSince } = conditionsIn(headers);
  return (
    method === 'GET' && (headers.range ?? ifMatch ?? ifNoneMatch ?? ifModifiedSince ?? ifUnmodifiedSince) === undefined
  );
}

/**
 * Returns false if the client has the present version already. Errors: VERSION_CHANGED if it expects another version.
 */
export function needsFullResponse({ etag, modified }: ObjectInfo, conditions: ReadConditions): boolean {
  const { ifMatch, ifNoneMatch, ifModifiedSince, ifUnmodifiedSince } = conditions;
  // HTTP dates have no milliseconds.
  const modifiedAt = Math.floor(modified / 1000) * 1000;
  // A header with ETags takes precedence over one with a date. A missing date is NaN, so its comparison is false.
  const isUnexpected =
    ifMatch === undefined ? modifiedAt > parseHttpDate(ifUnmodifiedSince) : !matches(etag, etagsIn(ifMatch));
  if (isUnexpected) throw new MerganserError('VERSION_CHANGED', 'the object has changed; read it again');
  const isKnown =
    ifNoneMatch === undefined ? modifiedAt <= parseHttpDate(ifModifiedSince) : matches(etag, etagsIn(ifNoneMatch));
  return !isKnown;
}

/** The ETags in a header, without quotes; `*` stands for all. */
export function etagsIn(header: string): string[] {
  return header.split(',').map((etag) => etag.trim().replace(/^(?:W\/)?"?|"$/g, ''));
}

function matches(etag: string, etags: readonly string[]): boolean {
  return etags.includes('*') || etags.includes(etag);
}
