/**
 * Where the manual allows a second result. Each tolerance concerns single writes, which the model (model.ts) names, and
 * changes only what becomes of those. enumeration.test.ts fails if the sentence leaves the manual, or if no history
 * needs the tolerance.
 */

interface Promised {
  /** Which write it concerns, and what may become of it. */
  readonly write: string;
  /** Below docs/. */
  readonly page: string;
  readonly sentence: string;
}

export const TOLERANCES = {
  'opposite orders': {
    write: 'a write in a cycle of the order may count as the later one',
    page: 'reference/ids.md',
    sentence: 'Regions have received two writes in opposite orders. The value with the later timestamp then wins.',
  },
  'renewed elsewhere': {
    write: 'a superseded write that a renewal has seen may stay',
    page: 'reference/ids.md',
    sentence: 'somebody has renewed its expiry in the other region. The key then stays until its ttl ends.',
  },
  'may have expired': {
    write: 'a write whose ttl has passed may end without its key’s twin, and what it supersedes may stay',
    page: 'reference/ids.md',
    sentence: 'The key may have expired in one region',
  },
  'resent without an id': {
    write: 'a resent write whose twin another client has removed may stay, if it has a ttl',
    page: 'reference/ids.md',
    sentence: 'The SDK has resent a write without an id, and another client has deleted the key.',
  },
  fragment: {
    write: 'an update may stay if the deletion has not seen its own client’s `set`',
    page: 'reference/corner-cases.md',
    sentence: 'It also stays if the deleting client has failed over to a node that lacked its own `set`.',
  },
  'close timestamps': {
    write: 'of concurrent values from two nodes that may have heard the fast clock, either may be the later one',
    page: 'reference/types/register.md',
    sentence: 'Timestamps come from a hybrid logical clock, which follows the system clock but never runs backwards.',
  },
  'later deadline': {
    write: 'a superseded deadline may hold if it is the later one, and what supersedes it has not seen it',
    page: 'build/expiry.md',
    sentence: 'If regions change an expiry concurrently, the latest time wins',
  },
  'created concurrently': {
    write: 'the "never" of a document’s `set` may yield to the deadline of a concurrent creation',
    page: 'build/expiry.md',
    sentence: 'If two regions create a key concurrently, and only one gives it an expiry, the key expires.',
  },
  'extended elsewhere': {
    write: 'a deletion that finds the key expired may do nothing',
    page: 'build/expiry.md',
    sentence: "So if a disconnected region extends a key's expiry, the key stays alive for all regions.",
  },
  'unclear life': {
    write: 'an increment that creates the key anew need not get the deadline of a concurrent write',
    page: 'build/expiry.md',
    sentence: 'If it is unclear whether a write began a new life, the old expiry is not applied',
  },
} as const satisfies Record<string, Promised>;

export type Tolerance = keyof typeof TOLERANCES;
