import { execSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import type { Break } from '../src/testing/simulator/break.js';
import { BREAKS, breakNamed } from '../src/testing/simulator/breaks.js';
import { runSeed } from '../src/testing/simulator/run.js';
import { newStatistics } from '../src/testing/simulator/statistics.js';
import { detectInWorlds } from './mutants/known-bugs.js';
import { Simulation } from '../src/testing/simulator/simulation.js';
import { buildOf, PREVIOUS, releaseOf } from '../scripts/previous.js';
import { replayCommand, type Worlds } from '../scripts/seeds.js';
import { extent } from './runs.js';

/** Runs `seeds` worlds. Returns the first failure: transcript, message, and the command that runs the same world again. */
async function firstFailure(seeds: number, worlds: Partial<Worlds> = {}): Promise<string | undefined> {
  const { previous, breakage, lines } = worlds;
  const options = {
    previous: previous === undefined ? undefined : await releaseOf(buildOf(previous)),
    breakage: breakage === undefined ? undefined : breakNamed(breakage),
    ...(lines !== undefined && { lines }),
  };
  const statistics = newStatistics();
  const first = options.breakage?.from ?? 1;
  for (let seed = first; seed < first + seeds; seed++) {
    const failure = runSeed(seed, statistics, options);
    if (failure === undefined) continue;
    return [...failure.transcript, `seed ${seed} failed: ${failure.message}`, replayCommand(seed, worlds)].join('\n');
  }
  return undefined;
}

describe('a simulated cluster', () => {
  it('shows the results of its transactions, converges when all links work, and becomes silent', async () => {
    expect(await firstFailure(extent(16, 100))).toBeUndefined();
  }, 3_600_000);

  it('ends keys at the time that the model has for them', () => {
    const failures = Array.from({ length: extent(10, 40) }, (_, seed) =>
      runSeed(seed, newStatistics(), { types: ['counter', 'expiry'] }),
    );
    expect(failures.find((failure) => failure !== undefined)).toBeUndefined();
  }, 3_600_000);

  it('is compared only after a node that ended during the final silence has restarted', () => {
    const undisturbed = new Simulation(1, {});
    undisturbed.run();
    // The same world, but a process ends in the last step. Each step sweeps the network once.
    const world = new Simulation(1, {});
    const sweep = world.network.sweep.bind(world.network);
    world.network.sweep = () => {
      sweep();
      if (world.now === undisturbed.now) world.crash(0);
    };
    world.run();
    expect(world.now).toBeGreaterThan(undisturbed.now);
  }, 3_600_000);

  it.each([320705032, 320705037, 320705621])('accounts for the last writes of an evicted node in world %i', (seed) => {
    expect(runSeed(seed, newStatistics(), { lines: 0 })?.message).toBeUndefined();
  });

  it('runs a seed the same way each time', () => {
    const runs = [1, 2].map(() => {
      const statistics = newStatistics();
      for (let seed = 300; seed < 300 + extent(2, 5); seed++) runSeed(seed, statistics);
      return statistics;
    });
    expect(runs[0]).toEqual(runs[1]);
  }, 3_600_000);
});

describe('a failing world', () => {
  it.each<Partial<Worlds>>([
    { breakage: 'ignore-base', lines: 0 },
    // This build cannot stand for the previous one: it would share its modules with the simulator here, but not in the command.
    ...extent([], [{ breakage: 'ignore-base', lines: 0, previous: PREVIOUS }]),
  ])('names the command that reproduces its failure: %o', async (worlds) => {
    const [message, command] = ((await firstFailure(1000, worlds)) ?? '').split('\n');
    expect(message).toContain('failed');
    expect(() => execSync(command as string, { stdio: 'pipe' })).toThrow(message);
  });
}, 3_600_000);

describe('the simulator detects', () => {
  it('each of the ten holes in replication', () => {
    const holes = Array.from({ length: 10 }, (_, i) => `H${i + 1}`);
    expect(holes.filter((hole) => breakNamed(hole)?.hole !== hole)).toEqual([]);
  });

  it.each(Object.entries(BREAKS))(
    '%s, in a world that passes without the bug',
    (_name, breakage) => {
      expect(detectInWorlds(breakage)?.runs).toBeLessThanOrEqual(1000);
    },
    3_600_000,
  );

  it('no bug in a process that throws an unrelated exception', () => {
    const typo: Break = {
      bug: 'transactions throw a TypeError',
      introduce: ({ store }) => {
        store.transaction = () => {
          throw new TypeError('a typo');
        };
      },
    };
    expect(() => detectInWorlds(typo)).toThrow('crash: TypeError: a typo');
  });
});
