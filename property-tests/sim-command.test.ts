import { spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';

function sim(...options: string[]): { status: number | null; stdout: string; stderr: string } {
  return spawnSync(process.execPath, ['--import', 'tsx', 'scripts/sim.ts', ...options], { encoding: 'utf8' });
}

describe('npm run sim', () => {
  it('summarises the run in one line', () => {
    const { status, stdout } = sim('--seeds', '2', '--first', '7', '--workers', '1');
    expect([status, stdout]).toEqual([
      0,
      expect.stringMatching(
        /^2 seeds from 7, 0 failed; \d+ steps, \d+ messages, \d+ transactions; \d+ reused actors, \d+ nodes restarted empty; faults: .*\n$/,
      ),
    ]);
  });

  it('exits with 1 on a failure, and prints the command that reproduces it', () => {
    const first = sim('--seeds', '50', '--break', 'ignore-base', '--previous', '.');
    const failure = /^seed \d+ failed: .*$/m.exec(first.stderr)?.[0];
    expect([first.status, failure]).toEqual([1, expect.any(String)]);
    const command = /^to run it again: npm run --silent sim -- (.*)$/m.exec(first.stderr)?.[1] as string;
    const again = sim(...command.split(' '));
    expect([again.status, again.stderr]).toEqual([1, expect.stringContaining(failure as string)]);
  });

  it('refuses unknown options and values', () => {
    expect([sim('--seeds', 'many').status, sim('--break', 'nothing').status, sim('--seed', '1').status]).toEqual([
      2, 2, 2,
    ]);
  });
}, 300_000);
