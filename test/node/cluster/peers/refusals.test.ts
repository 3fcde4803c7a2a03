import { expect, it } from 'vitest';
import { Refusals } from '../../../../src/node/cluster/peers/refusals.js';

it('a node that dials again and again appears once in the refused connections, with the last message', () => {
  const refusals = new Refusals();
  for (const seconds of [3600, 3601])
    refusals.noteIncoming('CLOCK_SKEW', `the clocks are ${seconds} s apart`, '10.0.0.2');
  refusals.noteIncoming('CLOCK_SKEW', 'the clocks are 60 s apart', '10.0.0.3');
  expect(refusals.recent()).toEqual([
    'refused a connection of another node: CLOCK_SKEW: the clocks are 3601 s apart (from 10.0.0.2)',
    'refused a connection of another node: CLOCK_SKEW: the clocks are 60 s apart (from 10.0.0.3)',
  ]);
});

it('a node that is refused for days is logged every ten minutes', () => {
  const refusals = new Refusals();
  const MINUTE = 60_000;
  const minutes = Array.from({ length: 25 }, (_, minute) => minute);
  const logged = minutes.filter((minute) => refusals.needsWarning('CLOCK_SKEW', '10.0.0.2', minute * MINUTE));
  expect(logged).toEqual([0, 10, 20]);
  expect(refusals.needsWarning('CLOCK_SKEW', '10.0.0.3', 25 * MINUTE)).toBe(true);
  expect(refusals.needsWarning('DUPLICATE_NODE', '10.0.0.2', 25 * MINUTE)).toBe(true);
});

it('each end of a link between members is logged', () => {
  const refusals = new Refusals();
  for (let stop = 0; stop < 3; stop++) expect(refusals.needsWarning('PEER_LEFT', '10.0.0.2')).toBe(true);
});

it('a new link ends the refusals that a lasting cause would repeat, but not the report of a damaged message', () => {
  const refusals = new Refusals();
  for (const code of ['CLOCK_SKEW', 'WRONG_CLUSTER', 'MALFORMED_MESSAGE'])
    refusals.noteIncoming(code, 'why', '10.0.0.2');
  refusals.noteNewLink();
  expect(refusals.recent()).toEqual([expect.stringContaining('MALFORMED_MESSAGE')]);
});
