/** Assigns a hue to each region, so that pages of several regions are easy to tell apart. */

/** Hues of the demo's regions, far apart from each other. */
const DEMO_HUES: Readonly<Record<string, number>> = { us: 217, eu: 168, ap: 284, sa: 28, af: 345 };

export function hueOf(region: string): number {
  const demoHue = DEMO_HUES[region];
  if (demoHue !== undefined) return demoHue;
  let hash = 0;
  for (const character of region) hash = (hash * 31 + (character.codePointAt(0) as number)) % 360;
  return hash;
}
