/** Positions the regions in the demo's picture (regions-card.tsx): three form a triangle, other numbers an ellipse. */

export interface Place {
  readonly x: number;
  readonly y: number;
}

export interface Layout {
  readonly width: number;
  readonly height: number;
  readonly places: readonly Place[];
}

const TRIANGLE: Layout = {
  width: 400,
  height: 226,
  places: [
    { x: 90, y: 176 },
    { x: 310, y: 176 },
    { x: 200, y: 40 },
  ],
};
const MARGIN = 40;
/** The radii of the ellipse. */
const RADIUS_X = 190;
const RADIUS_Y = 150;

export function layoutOf(count: number): Layout {
  if (count === TRIANGLE.places.length) return TRIANGLE;
  // The regions are evenly spaced, clockwise. The y axis points down, so the angle π is left and 1.5π is the top. An
  // odd number of regions starts at the top. An even number starts half a spacing above the leftmost point, so that the
  // upper and lower halves mirror each other.
  const firstAngle = Math.PI * (count % 2 === 0 ? 1 + 1 / count : 1.5);
  const places = Array.from({ length: count }, (_, at) => {
    const angle = firstAngle + (2 * Math.PI * at) / count;
    return { x: MARGIN + RADIUS_X * (1 + Math.cos(angle)), y: MARGIN + RADIUS_Y * (1 + Math.sin(angle)) };
  });
  return { width: 2 * (RADIUS_X + MARGIN), height: 2 * (RADIUS_Y + MARGIN), places };
}
