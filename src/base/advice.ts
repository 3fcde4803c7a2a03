/**
 * The advice to evict. A node cannot tell a dead member from one behind a network partition, and both sides of a
 * partition get the same message. If both evict, they stay two clusters, so the condition always comes first.
 */

/** @param count the number of absent members, which the message has named before */
export function absenceRemedy(count: number): string {
  const [it, itIs] = count === 1 ? ['it', 'it is'] : ['them', 'they are'];
  return `start ${it} or repair the network; only if ${itIs} gone for good, evict ${it} (merganser evict NODE)`;
}

/** For the confirmation of an eviction. */
export const EVICTION_RISK =
  'Evict it only if it is gone for good. If it runs behind a network partition, wait instead: nodes that evict each other stay apart after the repair.';
