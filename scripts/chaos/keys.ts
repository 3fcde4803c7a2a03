/** The keys of a chaos run: few enough for conflicts between regions, many enough for frames of realistic size. */

/**
 * Key prefixes. Writers increment the counters `<prefix>/a` and `<prefix>/b` in one transaction, so they must match.
 */
export const PAIRS: readonly string[] = ['pair/1', 'pair/2', 'pair/3', 'pair/4'];
/** A set, and a counter that is incremented whenever an element is added: size and count must always match. */
export const CROWD = { set: 'crowd/members', count: 'crowd/count' } as const;
/** How many counters, sets and gauges all sessions share. */
export const COUNTERS = 400;
export const SETS = 5;
export const GAUGES = 3;
/** How many counters and registers each session has for itself. */
export const OWN_COUNTERS = 6;
export const OWN_REGISTERS = 8;

/** Two large registers that one writer always sets to the same value in one transaction. */
export function twinsOf(writer: string): readonly [string, string] {
  return [`twin/${writer}/a`, `twin/${writer}/b`];
}
export function counterOf(n: number): string {
  return `count/${n}`;
}
export function setOf(n: number): string {
  return `set/${n}`;
}
export function gaugeOf(n: number): string {
  return `gauge/${n}`;
}

/** The presence that all sessions use. */
export const ROOM = 'presence';
