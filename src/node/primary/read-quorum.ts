/** The rule by which a new primary knows that it has every confirmed write (quorum.ts). */

export interface Voter {
  readonly region: string;
  /** `heard`: its writes have arrived. `stopped`: it has passed them on in an orderly stop. */
  readonly state: 'heard' | 'stopped' | 'silent';
}

/**
 * A single node confirms a write for its region, so a region vouches for the past only if none of its nodes is silent.
 * If every region is reached, silent nodes are taken for dead, because the port would otherwise never return.
 * @param voters include this node
 * @param hasAllAnswers whether each node with a link has answered
 */
export function isReadQuorum(voters: readonly Voter[], majority: number, hasAllAnswers: boolean): boolean {
  const regionsWith = (wanted: Voter['state']): Set<string> =>
    new Set(voters.filter(({ state }) => state === wanted).map(({ region }) => region));
  const [reached, incomplete] = [regionsWith('heard'), regionsWith('silent')];
  const complete = [...reached].filter((region) => !incomplete.has(region));
  if (complete.length >= majority) return true;
  const isEachRegionReached = [...incomplete].every((region) => reached.has(region));
  return hasAllAnswers && isEachRegionReached && reached.size >= majority;
}
