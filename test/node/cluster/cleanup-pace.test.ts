import { describe, expect, it } from 'vitest';
import { CleanupPace } from '../../../src/node/cluster/cleanup-pace.js';
import { atTheEnd } from '../nodes.js';
import { TimedLoop } from '../timed-loop.js';

/**
 * The number of portions in each turn, with a backlog that never ends. A portion takes a millisecond.
 * @param otherMs the time of the other work in a turn @param stepMs the time of the driver's step in each turn
 */
async function portionsPerTurn(turns: number, otherMs: (turn: number) => number, stepMs = 5): Promise<number[]> {
  const loop = new TimedLoop();
  const counts = Array.from({ length: turns }, () => 0);
  const pace = new CleanupPace({
    hasBacklog: () => loop.turn < turns,
    runPortion: () => {
      counts[loop.turn] = (counts[loop.turn] as number) + 1;
      loop.now++;
    },
  });
  atTheEnd(() => pace.stop());
  await new Promise<void>((resolve) => {
    loop.afterTurn = () => {
      loop.now += otherMs(loop.turn) + stepMs;
      pace.noteStep(loop.now - stepMs);
      if (loop.turn === turns) resolve();
    };
  });
  return counts;
}

describe('the cleanup', () => {
  it('gets no further time in the first second of a backlog, and then three times as much as other work', async () => {
    const counts = await portionsPerTurn(150, () => 20);
    expect([Math.max(...counts.slice(0, 40)), counts.at(-1)]).toEqual([0, 60]);
  });

  it('does not lengthen the steps of an idle node', async () => {
    expect(Math.max(...(await portionsPerTurn(400, () => 0.1)))).toBe(0);
  });

  it('takes little time after the process was suspended', async () => {
    const counts = await portionsPerTurn(400, (turn) => (turn === 300 ? 60_000 : 0.1));
    expect(Math.max(...counts)).toBe(38);
  });
});
