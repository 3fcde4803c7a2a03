/** The promises that worlds put to the test. A campaign counts the trials of each, and fails if one has none. */

/** Promises that the product does not keep yet. Each turns on its faults and checks; delete it once it holds. */
export const KEEPS = {
  /** A write that the SDK repeats at another node has had its effect once when the regions have converged. */
  repetitionsCountOnce: true,
  /** So has a call that is delivered again with its id, at any node. */
  idsCountOnce: true,
  /** A `leave` also ends a leased `join` that has not reached its node. */
  leaveEndsUnseenJoin: false,
};
