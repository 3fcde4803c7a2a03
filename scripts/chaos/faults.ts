/**
 * Applies a plan of faults to a running cluster with one process per region. The plan has two lists of *steps*, which
 * run in parallel: faults of links, and faults of processes. A step begins `at` ms after the start, and lasts `ms`.
 *
 * At the end, the chaos run checks that no write was lost or counted twice. These rules keep that expectation valid:
 * - A region is only killed after the previously killed one is ready again. Everything acknowledged as held by another
 *   region is therefore in a running process at every moment.
 * - Before a killed region restarts, its links are healed, and they stay healthy until it is ready. The region thus
 *   recovers its earlier writes from its peers, and does not count a write twice when a client retries it. Other links
 *   may be cut meanwhile.
 * - No region is paused while another one starts.
 * - In the end every link is healed and every region runs.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from '../../test/processes/cluster.js';
import type { LinkStep, Plan, ProcessStep } from './plan.js';

export class Faults {
  /** Number of faults by kind. */
  readonly counts: Map<string, number> = new Map();
  readonly #cluster: Cluster;
  readonly #log: (event: string) => void;
  readonly #unansweredWrites: (region: string) => number;
  readonly #stop: AbortSignal;
  /** Link → the step that has reserved it, for a fault or to keep it healthy. New link faults skip reserved links. */
  readonly #reservedLinks = new Map<string, LinkStep | ProcessStep>();
  /** Link → its delay without a fault, in milliseconds. */
  readonly #configuredMs = new Map<string, number>();
  /** One promise per link fault, which resolves when the time of that fault is over. */
  #healing: Promise<void>[] = [];
  /** Time after which no new faults begin. */
  #end = 0;

  /** @param unansweredWrites number of unanswered writes by a region's clients */
  constructor(
    cluster: Cluster,
    unansweredWrites: (region: string) => number,
    stop: AbortSignal,
    log: (event: string) => void,
  ) {
    this.#cluster = cluster;
    this.#unansweredWrites = unansweredWrites;
    this.#stop = stop;
    this.#log = log;
    for (const name of cluster.mesh.names) this.#configuredMs.set(name, cluster.mesh.link(name).oneWayMs);
  }

  /** Resolves when the plan is finished and everything is healed. */
  async run(plan: Plan, untilMs: number): Promise<void> {
    const start = performance.now();
    this.#end = start + untilMs;
    await Promise.all([this.#runLinkFaults(plan.links, start), this.#runProcessFaults(plan.processes, start)]);
    await Promise.all(this.#healing);
    for (const name of this.#cluster.mesh.names) this.#heal(name);
  }

  async #runLinkFaults(steps: readonly LinkStep[], start: number): Promise<void> {
    for (const step of steps) {
      await this.#waitUntil(start + step.at);
      if (this.#reservedLinks.has(step.link)) continue;
      this.#count(step.kind);
      this.#reservedLinks.set(step.link, step);
      this.#applyLinkFault(step);
      this.#healing.push(this.#healLater(step));
    }
  }

  #applyLinkFault(step: LinkStep): void {
    const link = this.#cluster.mesh.link(step.link);
    switch (step.kind) {
      case 'reset':
      case 'silence':
        link.cut(step.kind);
        this.#log(`cut ${step.link} (${step.kind}) for ${step.ms} ms`);
        return;
      case 'one-way':
        link.cut('silence', step.heading);
        this.#log(`cut ${step.link} one way (${step.heading}) for ${step.ms} ms`);
        return;
      case 'throttle':
        link.throttle(step.bytesPerSecond);
        this.#log(`throttle ${step.link} to ${step.bytesPerSecond} B/s for ${step.ms} ms`);
        return;
      case 'slow':
        link.slow(step.oneWayMs);
        this.#log(`slow ${step.link}: ${step.oneWayMs} ms one way, for ${step.ms} ms`);
        return;
      case 'break':
        link.breakAfter(step.afterBytes);
        this.#log(`break ${step.link} after ${step.afterBytes} bytes more`);
        return;
      default:
        step.kind satisfies never;
    }
  }

  async #healLater(step: LinkStep): Promise<void> {
    await this.#waitUntil(Math.min(performance.now() + step.ms, this.#end));
    // If a kill has taken over the link meanwhile, `#kill` heals it.
    if (this.#reservedLinks.get(step.link) !== step) return;
    this.#heal(step.link);
    this.#reservedLinks.delete(step.link);
    if (step.kind !== 'break') this.#log(`heal ${step.link}`);
  }

  #heal(name: string): void {
    const link = this.#cluster.mesh.link(name);
    // Restore the link's normal latency.
    link.slow(this.#configuredMs.get(name) as number);
    link.heal();
  }

  async #runProcessFaults(steps: readonly ProcessStep[], start: number): Promise<void> {
    for (const step of steps) {
      await this.#waitUntil(start + step.at);
      if (performance.now() > this.#end) return;
      this.#count(step.kind);
      if (step.kind === 'pause') await this.#pause(step);
      else await this.#kill(step);
    }
  }

  async #pause({ victims, ms }: ProcessStep): Promise<void> {
    const [victim] = victims as [string];
    const region = this.#cluster.region(victim);
    this.#log(`STOP ${victim} for ${ms} ms`);
    region.pause();
    await this.#waitUntil(performance.now() + ms);
    region.resume();
    this.#log(`CONTINUE ${victim}`);
  }

  /** Kills the victims, restarts them after `step.ms`, and resolves when they are ready. */
  async #kill(step: ProcessStep): Promise<void> {
    const { kind, victims, ms, cut, cutMs } = step;
    const { mesh } = this.#cluster;
    const links = [...new Set(victims.flatMap((victim) => mesh.linksOf(victim)))];
    if (kind === 'kill while cut off') {
      for (const link of links) {
        this.#reservedLinks.set(link, step);
        mesh.link(link).cut(cut);
      }
      this.#log(`cut ${victims.join(' and ')} off (${cut})`);
      await this.#waitUntil(performance.now() + cutMs);
    }
    const unanswered = victims.map((victim) => this.#unansweredWrites(victim)).join(' and ');
    await Promise.all(victims.map((victim) => this.#cluster.region(victim).kill()));
    this.#log(`KILL ${victims.join(' and ')} (${unanswered} unanswered writes)`);
    await this.#waitUntil(performance.now() + ms);
    // The links stay healthy until the regions are ready again.
    for (const link of links) {
      this.#reservedLinks.set(link, step);
      this.#heal(link);
    }
    const startedAt = performance.now();
    await Promise.all(victims.map((victim) => this.#cluster.region(victim).start()));
    this.#log(`RESTARTED ${victims.join(' and ')}, empty; ready after ${Math.round(performance.now() - startedAt)} ms`);
    for (const link of links) this.#reservedLinks.delete(link);
  }

  #count(kind: string): void {
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
  }

  async #waitUntil(moment: number): Promise<void> {
    await sleep(Math.max(0, moment - performance.now()), undefined, { signal: this.#stop });
  }
}
