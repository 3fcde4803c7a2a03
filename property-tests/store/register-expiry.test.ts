/** The deadlines of a register at three stores are those that the manual allows, apart from the known faults. */
import { expect, it } from 'vitest';
import { NEVER } from '../../src/base/expiry-time.js';
import { allowedDeadlines, type Excuse } from '../../src/testing/models/register-expiry.js';
import { REGISTER_FAULTS } from '../../src/testing/models/register-faults.js';
import { registerModel } from '../../src/testing/models/register-value.js';
import { REGISTER_FAILURES } from '../expected-failures.js';
import { extent, seeds } from '../runs.js';
import { type Observation, observationsOf } from './register-histories.js';

const STEPS = 30;
const FAULTS = Object.keys(REGISTER_FAULTS);

function isAllowed({ events, now, deadline }: Observation, excuses: readonly Excuse[]): boolean {
  if (registerModel(events, (a, b) => a - b).length === 0) return deadline === undefined;
  const allowed = allowedDeadlines(events, excuses);
  return deadline === undefined ? allowed.some((time) => time <= now) : allowed.includes(deadline);
}

function excusesBut(fault?: string): Excuse[] {
  return FAULTS.filter((one) => one !== fault).map((one) => REGISTER_FAULTS[one]!);
}

it('a register ends at a deadline that the model allows', () => {
  const needed = Object.fromEntries(FAULTS.map((fault) => [fault, 0]));
  for (const seed of seeds(extent(200, 5000)))
    for (const one of observationsOf(seed, STEPS)) {
      if (isAllowed(one, [])) continue;
      expect(isAllowed(one, excusesBut()), `SEED=${seed}: ${JSON.stringify(one)}`).toBe(true);
      for (const fault of FAULTS) needed[fault]! += Number(!isAllowed(one, excusesBut(fault)));
    }
  console.table(needed);
});

it.each(FAULTS)('a known fault still occurs: %s', (fault) => {
  const { seed } = REGISTER_FAILURES.find(({ description }) => description === fault)!;
  const observations = [...observationsOf(seed, STEPS)];
  expect(observations.every((one) => isAllowed(one, excusesBut()))).toBe(true);
  expect(observations.every((one) => isAllowed(one, excusesBut(fault)))).toBe(false);
});

it('the model rejects each other deadline after a `set` that has seen all writes, or a touch of the only writer', () => {
  let rejected = 0;
  for (const seed of seeds(100))
    for (const one of observationsOf(seed, STEPS)) {
      const { events, deadline } = one;
      const last = events.at(-1);
      if (deadline === undefined || last!.context.reduce((sum, dot) => sum + dot) < events.length - 1) continue;
      const isSet = last!.op.kind === 'set' && last!.op.isInitial !== true;
      const isOnlyWriter = events.every(({ actor }) => actor === last!.actor);
      if (!isSet && !(last!.op.kind === 'touch' && isOnlyWriter)) continue;
      const others = new Set([
        NEVER,
        deadline - 1,
        ...events.flatMap(({ op }) => ('until' in op ? (op.until ?? NEVER) : [])),
      ]);
      for (const other of others.difference(new Set([deadline]))) {
        expect(isAllowed({ ...one, deadline: other }, excusesBut()), `SEED=${seed}`).toBe(false);
        rejected++;
      }
    }
  expect(rejected).toBeGreaterThan(100);
});
