/** Parses the dates in HTTP headers. Source: RFC 9110, section 5.6.7. */

/** Matches a date that ends with the time, or with the time and the year, as in `Sun Nov  6 08:49:37 1994`. */
const WITHOUT_ZONE = /[ T]\d\d:\d\d:\d\d(?:\.\d+)?(?: \d{4})?$/;

/**
 * Returns milliseconds since 1970; NaN if the text is missing or invalid. A date without a time zone gets the suffix
 * `Z` (UTC), because `Date.parse` would read it in the local time of the node.
 */
export function parseHttpDate(text = ''): number {
  return Date.parse(WITHOUT_ZONE.test(text) ? `${text}Z` : text);
}
