/** By key of a gauge: the total that this node's client sessions contribute to it. Totals of 0 are omitted. */
export class SessionShares {
  readonly byKey: Map<string, number> = new Map();
}
