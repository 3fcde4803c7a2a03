/**
 * Encodes positions on earth as scores of a sorted set, as Redis does: 26 bits for the longitude and 26 for the
 * latitude, interleaved, so that near positions have similar scores. A score is exact to 0.6 m at the equator.
 *
 * The map is a grid of 2^26 by 2^26 *intervals*: `x` numbers them from west to east, and `y` from south to north. The
 * first bit of a score thus selects the eastern or western half of the world, the second bit the northern or southern
 * half, and each further pair of bits a quarter of the area selected so far.
 *
 * The scores that share their leading pairs of bits form a *square* of the grid, and are consecutive. A search around a
 * position therefore reads only a few ranges of the sorted set (`scoresAround`).
 *
 * Source: the geohash of Niemeyer; distances by the haversine formula.
 */
export interface Position {
  readonly longitude: number;
  readonly latitude: number;
}

type Range = readonly [from: number, to: number];

const BITS = 26;
const LONGITUDES: Range = [-180, 180];
/** The limits of maps in the Mercator projection. */
const LATITUDES: Range = [-85.05112878, 85.05112878];
/** The range of latitudes in the texts of GEOHASH, which other programs read. */
const ALL_LATITUDES: Range = [-90, 90];
const EARTH_RADIUS_M = 6_372_797.560856;
/** The digits of a geohash, which has the base 32. */
const ALPHABET = '0123456789bcdefghjkmnpqrstuvwxyz';
const HASH_CHARACTERS = 11;
/** `scoresAround` covers the searched area with at most this many squares in each direction. */
const MAX_SQUARES = 5;

/** Metres per unit. */
export const UNITS: ReadonlyMap<string, number> = new Map([
  ['m', 1],
  ['km', 1000],
  ['ft', 0.3048],
  ['mi', 1609.34],
]);

export function isOnMap({ longitude, latitude }: Position): boolean {
  return isIn(longitude, LONGITUDES) && isIn(latitude, LATITUDES);
}

function isIn(n: number, [from, to]: Range): boolean {
  return n >= from && n <= to;
}

export function scoreOf({ longitude, latitude }: Position, latitudes: Range = LATITUDES): number {
  return interleave(intervalOf(longitude, LONGITUDES), intervalOf(latitude, latitudes));
}

function interleave(x: number, y: number): number {
  let score = 0;
  // Append one bit of each, the highest first. A score has 52 bits, too many for the shift operators.
  for (let bit = BITS - 1; bit >= 0; bit--) score = score * 4 + ((x >>> bit) & 1) * 2 + ((y >>> bit) & 1);
  return score;
}

/** The number of the interval that contains `n`, if the range is divided into 2^BITS of them. */
function intervalOf(n: number, [from, to]: Range): number {
  return Math.min(2 ** BITS - 1, Math.floor(((n - from) / (to - from)) * 2 ** BITS));
}

/**
 * Returns the ranges of scores to search for a box around a position, or for the circle in that box: one range per
 * square, ascending, with both ends included. The squares extend beyond the box, so the caller must filter the results.
 * @param width in metres, like `height`
 */
export function scoresAround({ longitude, latitude }: Position, width: number, height: number): Range[] {
  // First compute how many degrees the box extends from its centre.
  const northSouth = degrees(height / 2 / EARTH_RADIUS_M);
  const south = Math.max(LATITUDES[0], latitude - northSouth);
  const north = Math.min(LATITUDES[1], latitude + northSouth);
  // The box spans the most degrees of longitude at its edge nearest to a pole. For two points on one latitude, the
  // haversine formula gives sin(eastWest / 2) = sin(distance / 2 / radius) / cos(latitude). The distance is width / 2.
  const polewardLatitude = Math.max(-south, north);
  const sine = Math.sin(Math.min(width / 4 / EARTH_RADIUS_M, Math.PI / 2)) / Math.cos(radians(polewardLatitude));
  const eastWest = degrees(2 * Math.asin(Math.min(sine, 1)));
  // Convert the degrees to intervals of the grid. One more interval at each side allows for rounding.
  const x = intervalOf(longitude, LONGITUDES);
  const halfWidth = Math.ceil((eastWest / 360) * 2 ** BITS) + 1;
  const bottom = Math.max(0, intervalOf(south, LATITUDES) - 1);
  const top = Math.min(2 ** BITS - 1, intervalOf(north, LATITUDES) + 1);
  // Double the side of the squares until MAX_SQUARES of them span the box. One square is spare, because the box need
  // not begin at the edge of a square.
  let side = 1;
  while (Math.max(2 * halfWidth, top - bottom) > (MAX_SQUARES - 1) * side) side *= 2;
  // Collect the lowest score of each square. `& -side` rounds down to a multiple of `side`, and the mask on `left`
  // wraps around at the date line.
  const corners = new Set<number>();
  for (let left = (x - halfWidth) & -side; left <= x + halfWidth; left += side)
    for (let y = bottom & -side; y <= top; y += side) corners.add(interleave(left & (2 ** BITS - 1), y));
  return [...corners].sort((a, b) => a - b).map((corner) => [corner, corner + side * side - 1]);
}

/** The centre of all positions with this score. */
export function positionOf(score: number): Position {
  let [x, y, rest] = [0, 0, score];
  // Undo `interleave`: take the pairs of bits off the score, the lowest pair first.
  for (let bit = 0; bit < BITS; bit++) {
    const next = Math.floor(rest / 4);
    const pair = rest - next * 4;
    x |= (pair >>> 1) << bit;
    y |= (pair & 1) << bit;
    rest = next;
  }
  return { longitude: centre(x, LONGITUDES), latitude: centre(y, LATITUDES) };
}

/** The middle of the interval with this number; the inverse of `intervalOf`. */
function centre(interval: number, [from, to]: Range): number {
  const width = to - from;
  const lowerEdge = from + (interval / 2 ** BITS) * width;
  const upperEdge = from + ((interval + 1) / 2 ** BITS) * width;
  return (lowerEdge + upperEdge) / 2;
}

/** The great-circle distance in metres, by the haversine formula. */
export function distance(a: Position, b: Position): number {
  const [fromLatitude, toLatitude] = [radians(a.latitude), radians(b.latitude)];
  const u = Math.sin((toLatitude - fromLatitude) / 2);
  const v = Math.sin((radians(b.longitude) - radians(a.longitude)) / 2);
  return 2 * EARTH_RADIUS_M * Math.asin(Math.sqrt(u * u + Math.cos(fromLatitude) * Math.cos(toLatitude) * v * v));
}

function radians(angle: number): number {
  return angle * (Math.PI / 180);
}

function degrees(angle: number): number {
  return angle * (180 / Math.PI);
}

/** The text that names the position on geohash.org. */
export function hashOf(position: Position): string {
  // 52 bits give ten characters and two bits. Redis drops the two bits, and writes 0 as the eleventh character.
  let rest = Math.floor(scoreOf(position, ALL_LATITUDES) / 4);
  let text = '';
  for (let i = 1; i < HASH_CHARACTERS; i++) {
    const next = Math.floor(rest / 32);
    text = `${ALPHABET[rest - next * 32]}${text}`;
    rest = next;
  }
  return `${text}0`;
}
