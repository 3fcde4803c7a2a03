/**
 * The guarantees of docs/build/queues.md. Clients at several nodes draw IDs from `INCR`, take locks with `SET … NX`, and
 * add jobs to a set, on the usual port of one region or on the global port.
 */
import { CheckFailed } from '../../../src/testing/simulator/check-failed.js';
import { excuse } from '../excuses.js';
import { Client, RedisConnection } from '../clients.js';
import { GLOBAL_PORT, PORT } from '../environment/network.js';
import type { Incident, Period } from '../incidents.js';
import { regionOf, type World } from '../world.js';
import { Custody } from './custody.js';
import { type Doubt, findUnexplained } from './doubts.js';
import { readEverywhere, type Workload } from './workload.js';

const JOBS = '{q}jobs';
const IDS = '{q}ids';
const LOCK_MS = 1_000;

export const queues: Workload = async (world) => {
  const { plan, random } = world;
  const queue = new Queue(world, plan.regions.length > 1 && random.chance(world.hasQuorum ? 85 : 60));
  for (let i = 0; i < 3; i++) {
    const redis = new RedisConnection(world, () => queue.chooseNode(), queue.isGlobal ? GLOBAL_PORT : PORT);
    new Client(world, 'worker').repeat(500, () => queue.work(redis));
  }
  if (plan.severity === 'cuts' && plan.partitions === 1)
    new Client(world, 'monitor').repeat(50, async () => checkOneRegionServes(world));
  return () => queue.checkFinal();
};

interface Grant {
  readonly sentAt: number;
  readonly answeredAt: number;
  /** The region whose usual port has answered, or none for the global port. A redirection can leave a region. */
  readonly region: string | undefined;
  /** Whether `WAIT` has confirmed it at all copies. */
  readonly isEverywhere: boolean;
}

class Queue {
  readonly isGlobal: boolean;
  readonly #world: World;
  readonly #grants = new Map<string, Grant>();
  readonly #jobs: Custody;
  /** Each answered `INCR`. */
  readonly #ids: Period[] = [];
  #sentIds = 0;

  constructor(world: World, isGlobal: boolean) {
    this.#world = world;
    this.isGlobal = isGlobal;
    this.#jobs = new Custody(world, JOBS, (store) => store.set(JOBS).values().map(Number));
  }

  chooseNode(): string {
    const { processes, random } = this.#world;
    return random.pick([...processes.keys()].filter((name) => this.#takesPart(name)));
  }

  #takesPart(node: string): boolean {
    return this.isGlobal || regionOf(node) === this.#world.plan.regions[0];
  }

  get #hasQuorum(): boolean {
    return this.isGlobal && this.#world.hasQuorum;
  }

  /** Whether the table of guarantees lets the present primary lack an earlier grant. */
  #mayRepeat({ sentAt, isEverywhere }: Grant): boolean {
    const { incidents, plan } = this.#world;
    if (plan.severity === 'crashes' && (isEverywhere || this.#hasQuorum)) return false;
    const concerns = ({ nodes }: Incident): boolean => this.isGlobal || nodes.some((node) => this.#takesPart(node));
    const crashes = incidents.since(sentAt, 'crash');
    const obstacles = incidents.since(sentAt, 'cut', 'pause');
    // A paused node is cut off from all.
    const splitsRegion = ({ kind, nodes, others }: Incident): boolean =>
      nodes.some((node) => {
        const rest = kind === 'pause' ? [...this.#world.processes.keys()] : others;
        return this.#takesPart(node) && rest.some((other) => other !== node && regionOf(other) === regionOf(node));
      });
    if (obstacles.some(splitsRegion)) return true;
    if (this.#hasQuorum) return crashes.length > 0 && crashes.length + obstacles.length > 1;
    // Without a disk, a node that starts during a cut knows of no failover.
    const hasStartedIn = (cut: Incident): boolean =>
      incidents
        .since(cut.from, 'handover')
        .some(({ from, nodes }) => from >= cut.from && nodes.map(regionOf).includes(plan.regions[0]!));
    if (this.isGlobal && !plan.hasDisks && obstacles.some(hasStartedIn)) return true;
    // In a handover, the successor must be able to catch up.
    const isHindered = crashes.length + obstacles.length > 0;
    return crashes.some(concerns) || (isHindered && incidents.since(sentAt, 'handover').some(concerns));
  }

  async work(redis: RedisConnection): Promise<void> {
    const { evicted, exposure, loop, plan, random } = this.#world;
    const [lock, job, sentAt] = [`{q}lock${Math.floor(loop.now / LOCK_MS)}`, this.#jobs.writes.size, loop.now];
    const copies = (plan.regions.length > 1 ? plan.regions.length : plan.nodes) - 1;
    const waits = plan.severity === 'crashes' && !this.#hasQuorum && plan.partitions === 1;
    const command = random.pick([`INCR ${IDS}`, `INCR ${IDS}`, `SET ${lock} ${job} NX`, `SADD ${JOBS} ${job}`]);
    if (command.startsWith('SADD')) this.#jobs.expect(job);
    if (command.startsWith('INCR')) this.#sentIds++;
    const [reply, confirmed] = await redis.send(command, ...(waits ? [`WAIT ${copies} 500`] : []));
    exposure.sample();
    const grant = {
      sentAt,
      answeredAt: loop.now,
      region: this.isGlobal || reply === undefined ? undefined : regionOf(redis.node),
      isEverywhere: confirmed === copies,
    };
    if (reply instanceof Error || random.chance(10)) redis.close();
    if (reply === undefined || reply instanceof Error) {
      if (plan.severity === 'cuts' && !this.isGlobal && ![...evicted].some((node) => this.#takesPart(node)))
        throw new CheckFailed(`serves: the usual port answers ${reply}`);
    } else if (command.startsWith('SADD')) this.#jobs.noteAnswer(job, 'done', this.#hasQuorum ? 1 : 0);
    else if (reply === 'OK') this.#noteGrant(lock, grant);
    else if (typeof reply === 'number') {
      if (reply > this.#sentIds) throw new CheckFailed(`jobs: ${this.#sentIds} increments have led to the ID ${reply}`);
      this.#ids.push({ from: sentAt, until: loop.now });
      this.#noteGrant(`the ID ${reply}`, grant);
    }
  }

  #noteGrant(name: string, grant: Grant): void {
    const world = this.#world;
    const earlier = this.#grants.get(name);
    if (earlier !== undefined && earlier.region === grant.region && !this.#isRepeatExcused(name, earlier, grant))
      throw new CheckFailed(`granted: ${name} was given out twice`);
    if (earlier?.isEverywhere !== true) this.#grants.set(name, grant);
    if (world.faults.length === 0 || this.#mayRepeat(grant)) return;
    world.noteTrial(world.plan.severity === 'any' ? 'grant after overlapping faults' : 'grant after a fault');
    if (this.#hasQuorum && world.incidents.since(grant.sentAt, 'crash').length > 0)
      world.noteTrial('crash with automatic failover');
  }

  /** A grant that all nodes had before a fault is never repeated. */
  #isRepeatExcused(name: string, earlier: Grant, later: Grant): boolean {
    const world = this.#world;
    const sentAt = Math.min(earlier.sentAt, later.sentAt);
    const period = { from: sentAt, until: earlier.answeredAt };
    if (!world.exposure.wasDisturbed(period) && !world.exposure.mayBeLost(JOBS, period)) return false;
    return excuse(world, 'second primary', name, this.#mayRepeat({ ...earlier, sentAt }));
  }

  /** Only a crash loses writes: those of two primaries merge. In a handover, an unanswered command was not executed. */
  async checkFinal(): Promise<void> {
    const world = this.#world;
    await this.#jobs.checkFinal();
    const losesNone = this.#hasQuorum && world.plan.severity === 'crashes';
    const losses = this.#ids
      .filter((id) => !losesNone && world.exposure.mayBeLost(IDS, id))
      .map(({ from }): Doubt => ({ what: `the INCR at ${from.toFixed(1)}`, amount: -1, excuse: 'unsaved write' }));
    const amount = world.plan.severity === 'handovers' ? 0 : this.#sentIds - this.#ids.length;
    const doubts = [...losses, { what: 'unanswered', amount, isPartial: true }];
    const copies = readEverywhere(world, IDS, (store) => store.counter(IDS).value());
    const wrong = findUnexplained(world, IDS, copies, this.#ids.length, doubts);
    if (wrong !== undefined) throw new CheckFailed(`jobs: ${wrong}`);
  }
}

function checkOneRegionServes({ loop, running }: World): void {
  const serving = running.filter(({ node }) => {
    const primaries = node?.parts.primaries;
    return primaries?.global === 'here' && loop.now < primaries.failover.leaseEndsAt;
  });
  if (new Set(serving.map(({ name }) => regionOf(name))).size > 1)
    throw new CheckFailed(`lease: ${serving.map(({ name }) => name).join(' and ')} serve the global port`);
}
