/**
 * A durability test: repeatedly kills all regions of a cluster at the same moment, while they write. After each
 * restart, every region must have recovered all writes that its own disk had confirmed. At the end, every region must
 * have the confirmed writes of all regions. Each write adds a unique string, an *order*, to a set. A region writes a
 * *group* of one to three orders, and then waits until its disk confirms them.
 *
 * Starting a process takes longer than starting its regions, so one child process (outage-regions.ts) runs five
 * independent clusters, and each SIGKILL counts as five outages. The seed decides when the kill comes: after a number
 * of confirmed groups of writes, or before the regions have read their folders. The checks do not depend on timing.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Random } from '../../src/testing/random.js';
import { type OutageReport, REGIONS } from './outage-regions.js';

const PROGRAM = fileURLToPath(new URL('outage-regions.ts', import.meta.url));
const CLUSTERS = 5;
/** Maximum number of confirmed groups of writes before a kill. */
const MAX_GROUPS = 100;
/** The percentage of kills that hit the child while it starts. */
const STARTUP_KILL_PERCENT = 10;

export interface OutageOptions {
  /** An empty folder. */
  readonly folder: string;
  /** The number of cluster outages to cause. Rounded up to a multiple of five, because each SIGKILL causes five. */
  readonly kills: number;
  readonly seed: number;
  /** Called after each SIGKILL, with the number of killed clusters and of confirmed writes so far. */
  readonly killed?: (kills: number, confirmed: number) => void;
}

/** Records, for one cluster, the writes that each region has confirmed as durable. */
class Ledger {
  readonly #confirmed = new Map<string, Set<string>>(REGIONS.map((region) => [region, new Set()]));

  get size(): number {
    return this.all.length;
  }

  get all(): readonly string[] {
    return [...this.#confirmed.values()].flatMap((orders) => [...orders]);
  }

  confirm(region: string, orders: readonly string[]): void {
    for (const order of orders) this.#confirmed.get(region)?.add(order);
  }

  /** Throws if the region lacks writes that its own disk has confirmed. */
  checkOwn(region: string, orders: readonly string[], when: string): void {
    checkNoneMissing([...(this.#confirmed.get(region) ?? [])], region, orders, when);
  }

  /** Throws if the region lacks writes that the disk of any region has confirmed. */
  checkAll(region: string, orders: readonly string[], when: string): void {
    checkNoneMissing(this.all, region, orders, when);
  }
}

function checkNoneMissing(expected: readonly string[], region: string, orders: readonly string[], when: string): void {
  const has = new Set(orders);
  const missing = expected.filter((order) => !has.has(order));
  if (missing.length === 0) return;
  throw new Error(
    `${when}, ${region} lacks ${missing.length} confirmed writes, such as ${missing.slice(0, 3).join(', ')}`,
  );
}

/** Runs the test, and returns the number of confirmed writes. Throws if a confirmed write is lost. */
export async function causeOutages({ folder, kills, seed, killed }: OutageOptions): Promise<number> {
  const random = Random.seeded(seed);
  const ledgers = new Map(Array.from({ length: CLUSTERS }, (_, i) => [join(folder, `${i}`), new Ledger()]));
  const confirmed = (): number => [...ledgers.values()].reduce((sum, { size }) => sum + size, 0);
  for (let done = 0; done < kills;) {
    const groups = random.chance(STARTUP_KILL_PERCENT) ? 0 : random.between(1, MAX_GROUPS);
    await runChild(ledgers, `${done}`, groups);
    done += CLUSTERS;
    killed?.(done, confirmed());
  }
  await runChild(ledgers, 'last', Number.POSITIVE_INFINITY);
  return confirmed();
}

/**
 * Runs one child process, and checks its reports against `ledgers`, which has a ledger for each cluster folder.
 * @param run a label that the child puts into its orders, to keep them unique across restarts
 * @param groups the number of confirmed groups of writes after which the child is killed. 0 kills it during startup.
 * Infinity selects the last run, in which the child only reports its final data and exits.
 */
async function runChild(ledgers: ReadonlyMap<string, Ledger>, run: string, groups: number): Promise<void> {
  const isLast = groups === Number.POSITIVE_INFINITY;
  // Clear `execArgv`, so that the child does not inherit the TypeScript loader, which would add a second to each start.
  const child = fork(PROGRAM, [run, isLast ? 'last' : 'write', ...ledgers.keys()], { execArgv: ['--import', 'tsx'] });
  let groupsLeft = groups;
  let failure: Error | undefined;
  child.on('message', (message) => {
    const { cluster, event } = message as OutageReport;
    const ledger = ledgers.get(cluster) as Ledger;
    try {
      switch (event.kind) {
        case 'starting':
          if (groups === 0) child.kill('SIGKILL');
          break;
        case 'recovered':
          ledger.checkOwn(event.region, event.orders, `after restart ${run}`);
          break;
        case 'confirmed':
          ledger.confirm(event.region, event.orders);
          groupsLeft--;
          if (groupsLeft === 0) child.kill('SIGKILL');
          break;
        case 'final':
          ledger.checkAll(event.region, event.orders, 'at the end');
      }
    } catch (error) {
      failure ??= error as Error;
      child.kill('SIGKILL');
    }
  });
  const [status, signal] = (await once(child, 'close')) as [number | null, string | null];
  // Report a failed check first, because the handler above has killed the child in that case.
  if (failure !== undefined) throw failure;
  const hasEndedAsPlanned = isLast ? status === 0 : signal === 'SIGKILL';
  if (!hasEndedAsPlanned) throw new Error(`the process of all regions ended with ${signal ?? `status ${status}`}`);
}
