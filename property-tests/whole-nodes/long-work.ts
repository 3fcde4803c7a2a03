/** Counts the work that has outlasted the grace period, the short lease and the retention of ids. */
import type { SpoolPort } from '../../src/store/replica/frames/spool.js';
import type { Plan } from './plan.js';
import type { Trial } from './promises.js';

interface TimedWorld {
  readonly plan: Plan;
  readonly loop: { readonly now: number };
  noteTrial(trial: Trial): void;
}

export function noteWork(
  world: TimedWorld,
  work: 'load' | 'checkpoint' | 'spool' | 'transfer' | 'stop',
  from: number,
): void {
  const { graceMs, idRetentionMs, leaseMs } = world.plan;
  if (world.loop.now - from > Math.max(graceMs, idRetentionMs, leaseMs)) world.noteTrial(`long ${work}`);
}

/** Applies `spoolBytes`, and times each spool. */
export function tuneSpools(world: TimedWorld, spools: SpoolPort): void {
  const [isDue, open] = [spools.isDue.bind(spools), spools.open.bind(spools)];
  spools.isDue = (bytes) => bytes >= (world.plan.spoolBytes ?? Infinity) || isDue(bytes);
  spools.open = () => {
    const [file, from] = [open(), world.loop.now];
    const close = (): void => {
      noteWork(world, 'spool', from);
      file.close();
    };
    return { ...file, close };
  };
}
