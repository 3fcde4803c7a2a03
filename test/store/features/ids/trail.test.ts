import { expect, it } from 'vitest';
import { spansIn, Trail } from '../../../../src/store/features/ids/repairs/trail.js';

const span = (first, last, from, to, hasMissed = false) => ({ first, last, from, to, hasMissed });

it('a trail joins the spans of a sole writer, and keeps its length while they grow', () => {
  const trail = new Trail();
  for (let i = 1; i <= 1000; i++) trail.add(span(i, i, 10 * i, 10 * i + 9), /* continuesLast */ true);
  expect([trail.bytes?.length, spansIn(trail.bytes!)]).toEqual([32, [span(1, 1000, 10, 10_009)]]);
});

it('a trail keeps other spans apart, and those with a missed update', () => {
  const spans = Array.from({ length: 40 }, (_, i) => span(3 * i + 1, 3 * i + 2, 2 ** 40 + 500 * i, 2 ** 40 + 501 * i));
  const trail = new Trail(spans);
  const missed = span(120, 120, 2 ** 41, 2 ** 41 + 1, true);
  trail.add(missed, /* continuesLast */ true);
  expect(spansIn(trail.bytes!)).toEqual([...spans, missed]);
});
