/** Parses the dates in HTTP headers. Source: RFC 9110, section 5.6.7. */

/** A time of day that only a year follows, if anything, as in `Sun Nov  6 08:49:37 1994`. */
const WITHOUT_ZONE = /[ T]\d\d:\d\d:\d\d(?:\.\d+)?(?: \d{4})?$/;

/** Milliseconds since 1970; NaN if the text is missing, or no date. A date without a zone is in UTC on every node. */
export function parseHttpDate(text = ''): number {
  return Date.parse(WITHOUT_ZONE.test(text) ? `${text}Z` : text);
}
