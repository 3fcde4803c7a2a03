/**
 * Causes the faults of a replay. Links are cut and healed. Then one region is killed and restarts without data, or all
 * regions are killed at the same moment and restart with the data on their disks. The times of the faults are fractions
 * of all events, so short files have the same faults as long ones.
 *
 * In an *outage*, the killed region stays down until the last write is done, and returns with the data on its disk.
 *
 * Invariants:
 * - No region is killed before all links are in use again.
 * - The killed region has waiting callers and busy agents, so the replay detects gauge shares that do not end.
 * - At the end, all links are healed and all regions run.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { CutMode } from '../../src/node/runtime/delayed-link.js';
import { waitUntilLinked } from '../../test/processes/status.js';
import type { CallCluster } from './cluster.js';
import type { CallEvent } from './events.js';
import type { Lane } from './lane.js';
import type { Region } from './record.js';
import type { LinkName } from './region-links.js';
import { linksOf } from './region-links.js';

interface Cut {
  /** The fraction of the events after which the cut begins. */
  readonly at: number;
  readonly links: readonly LinkName[];
  readonly mode: CutMode;
  readonly ms: number;
}

const CUTS: readonly Cut[] = [
  { at: 0.1, links: ['us-eu'], mode: 'reset', ms: 500 },
  { at: 0.25, links: ['us-ap'], mode: 'silence', ms: 700 },
  // Isolates the region: its writes wait until another region can store them.
  { at: 0.4, links: linksOf('ap'), mode: 'reset', ms: 1_200 },
];
const OUTAGE_FROM = 0.5;
const KILL_FROM = 0.55;
const KILL_AT_LATEST = 0.9;
/** Number of unanswered writes before the kill. Short files need fewer. */
const IN_DOUBT = { most: 4_000, shareOfEvents: 0.05 } as const;
/** Time between the kill and the restart. */
const DOWN_MS = 300;

export interface FaultOptions {
  readonly cut: boolean;
  readonly kill: boolean;
  readonly killAll: boolean;
  readonly outage: boolean;
  readonly victim: Region;
}

export interface KillReport {
  readonly region: Region | 'all';
  /** Number of unanswered writes at that moment. */
  readonly in_doubt: number;
  readonly calls_in_queue: number;
  readonly agents_busy: number;
  /** Time until the region served clients again. */
  down_ms: number;
}

export class Faults {
  /** Undefined before the kill. */
  killed: KillReport | undefined;
  readonly #cluster: CallCluster;
  readonly #victim: Lane;
  readonly #say: (what: string) => void;
  readonly #total: number;
  readonly #killsAll: boolean;
  readonly #isOutage: boolean;
  #endOutage: (() => Promise<void>) | undefined;
  #cuts: readonly Cut[];
  #kill: 'no' | 'planned' | 'links are live' | 'done';
  /** The current cut or restart, which takes place while events continue. */
  #recovery: Promise<void> = Promise.resolve();
  #waiting = 0;
  #talking = 0;

  constructor(cluster: CallCluster, victim: Lane, total: number, options: FaultOptions, say: (what: string) => void) {
    this.#cluster = cluster;
    this.#victim = victim;
    this.#total = total;
    this.#say = say;
    this.#cuts = options.cut ? CUTS : [];
    this.#killsAll = options.killAll;
    this.#isOutage = options.outage;
    this.#kill = options.kill || options.outage || options.killAll ? 'planned' : 'no';
  }

  /** Causes the faults that are due before an event. @param done number of earlier events */
  beforeEvent(event: CallEvent, done: number): Promise<void> | undefined {
    const share = done / this.#total;
    if (event.call.region === this.#victim.region) this.#countCallers(event);
    if (share >= (this.#cuts[0]?.at ?? Infinity)) return this.#cutNext();
    if (share < (this.#isOutage ? OUTAGE_FROM : KILL_FROM) || this.#cuts.length > 0) return undefined;
    if (this.#kill === 'planned') return this.#waitForLinks();
    if (this.#kill !== 'links are live') return undefined;
    if (this.#isOutage) return this.#killVictims();
    const enough = Math.min(IN_DOUBT.most, this.#total * IN_DOUBT.shareOfEvents);
    const busy = this.#waiting > 0 && this.#talking > 0 && this.#victim.inFlight >= enough;
    return busy || share >= KILL_AT_LATEST ? this.#killVictims() : undefined;
  }

  /** Causes the remaining faults after the last event, and heals everything. */
  async finish(): Promise<void> {
    while (this.#cuts.length > 0) await this.#cutNext();
    if (this.#kill === 'planned') await this.#waitForLinks();
    if (this.#kill === 'links are live') await this.#killVictims();
    await this.#recovery;
  }

  /** Must be called when all writes are done. */
  async endOutage(): Promise<void> {
    await this.#endOutage?.();
  }

  async #cutNext(): Promise<void> {
    const [cut, ...later] = this.#cuts;
    this.#cuts = later;
    await this.#recovery;
    if (cut === undefined) return;
    for (const link of cut.links) {
      this.#cluster.mesh.link(link).cut(cut.mode);
      this.#say(`CUT ${link} (${cut.mode})`);
    }
    this.#recovery = this.#heal(cut);
  }

  async #heal({ links, ms }: Cut): Promise<void> {
    await pause(ms);
    for (const link of links) {
      this.#cluster.mesh.link(link).heal();
      this.#say(`HEAL ${link}`);
    }
  }

  #countCallers({ kind, call }: CallEvent): void {
    if (kind === 'queued') this.#waiting += 1;
    else if (kind === 'unqueued') this.#waiting -= 1;
    else if (kind === 'answered') this.#talking += 1;
    else if (kind === 'ended' && call.agent !== undefined) this.#talking -= 1;
  }

  /** Waits until the last cut is healed and all regions are linked. */
  async #waitForLinks(): Promise<void> {
    await this.#recovery;
    await waitUntilLinked(this.#cluster);
    this.#kill = 'links are live';
  }

  async #killVictims(): Promise<void> {
    this.#kill = 'done';
    // Otherwise another region could not tell which writes the disk will bring back.
    if (this.#isOutage) await this.#victim.waitUntilDone();
    const victims = this.#killsAll ? this.#cluster.regions : [this.#victim.region];
    const killed: KillReport = {
      region: this.#killsAll ? 'all' : this.#victim.region,
      in_doubt: this.#victim.inFlight,
      calls_in_queue: this.#waiting,
      agents_busy: this.#talking,
      down_ms: 0,
    };
    this.killed = killed;
    const died = performance.now();
    await Promise.all(victims.map((region) => this.#cluster.region(region).kill()));
    this.#say(
      `KILL ${victims.join(', ')} (${killed.in_doubt} writes in doubt and ${killed.calls_in_queue} callers waiting in ${this.#victim.region})`,
    );
    if (this.#isOutage) this.#endOutage = () => this.#restart(victims, killed, died);
    else this.#recovery = this.#restart(victims, killed, died);
  }

  async #restart(victims: readonly Region[], killed: KillReport, died: number): Promise<void> {
    await pause(DOWN_MS);
    await Promise.all(victims.map((region) => this.#cluster.region(region).start()));
    // All members have stopped, so bounded counters wait for an operator.
    if (this.#killsAll) await this.#cluster.region(this.#victim.region).bootstrap();
    killed.down_ms = Math.round(performance.now() - died);
    const data = this.#killsAll || this.#isOutage ? 'with the data on disk' : 'empty';
    this.#say(`RESTART ${victims.join(', ')} (${data}; serving again after ${killed.down_ms} ms)`);
  }
}
