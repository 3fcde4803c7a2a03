/**
 * The world of a node without peers, whose disk is the only backup of its bounded counters. Clients sell and restock in
 * bursts, the journal lags behind, and the process is killed now and then. The check `stock` fails if the acknowledged
 * sales of a counter exceed all that was ever put into it, or if rights vanish that do not count as lost.
 */
import { MerganserError } from '../../base/error.js';
import { VersionVector } from '../../crdt/version-vector.js';
import { Engine } from '../../store/engine.js';
import { groupByKey, type Use } from '../../store/data-types/escrow/spending-record.js';
import { JournalReader } from '../../sync/journal/journal-reader.js';
import { JournalWriter } from '../../sync/journal/journal-writer.js';
import { Replicator } from '../../sync/replicator.js';
import { testIdentity } from '../identity.js';
import { Random } from '../random.js';
import { CheckFailed } from './check-failed.js';
import { EPOCH_MS } from './process.js';
import { countFault, type Statistics } from './statistics.js';

const STEPS = 150;
const STEP_MS = 20;
/** One counter has initial rights, and the other only what clients add. */
const INITIAL: Readonly<Record<string, number>> = { seats: 600, stock: 0 };

export class LoneNode {
  readonly transcript: string[] = [];
  readonly #random: Random;
  readonly #statistics: Statistics;
  /** The journal files of all processes. */
  readonly #files: Uint8Array[][] = [];
  readonly #uses = new Map<number, Use[]>();
  /** For each counter, its initial value plus the acknowledged changes. */
  readonly #left = new Map(Object.entries(INITIAL));
  #now = 0;
  #process: { store: Engine; replicator: Replicator; writer: JournalWriter; synced: VersionVector };

  constructor(seed: number, statistics: Statistics) {
    this.#random = Random.seeded(seed);
    this.#statistics = statistics;
    this.#process = this.#start();
  }

  /** Errors: CheckFailed. */
  run(): void {
    const random = this.#random;
    const [savePercent, killPercent] = [random.pick([10, 50, 90]), random.pick([1, 3, 10])];
    for (let step = 0; step < STEPS; step++) {
      const key = random.pick(Object.keys(INITIAL));
      if (random.chance(5)) this.#change(key, random.between(1, 1000));
      else if (random.chance(30)) for (let i = random.below(20); i >= 0; i--) this.#change(key, -random.between(1, 40));
      this.#step(random.chance(savePercent));
      if (!random.chance(killPercent)) continue;
      countFault(this.#statistics, 'kill of a lone node');
      this.transcript.push('killed');
      this.#process = this.#start();
    }
    for (let step = 0; step < 10; step++) this.#step(/* saves */ true);
    for (const key of Object.keys(INITIAL)) this.#sellOut(key);
  }

  #sellOut(key: string): void {
    for (let n = 1024; n >= 1; n /= 2) while (this.#change(key, -n));
    const counter = this.#counter(key);
    if (counter.value() !== counter.lost().down)
      throw new CheckFailed(`stock: ${counter.value()} of ${key} cannot be sold, but ${counter.lost().down} are lost`);
  }

  #counter(key: string): ReturnType<Engine['bounded']> {
    return this.#process.store.bounded(key, { min: 0, initial: INITIAL[key] as number });
  }

  #change(key: string, n: number): boolean {
    try {
      if (n > 0) this.#counter(key).increment(n);
      else this.#counter(key).decrement(-n);
    } catch (error) {
      if (error instanceof MerganserError && error.code === 'INSUFFICIENT_RIGHTS') return false;
      throw error;
    }
    const left = (this.#left.get(key) as number) + n;
    this.#left.set(key, left);
    this.transcript.push(`${key} ${n}`);
    if (left < 0) throw new CheckFailed(`stock: a lone node has sold ${-left} more of ${key} than it ever had`);
    return true;
  }

  #step(saves: boolean): void {
    const { store, replicator, writer } = this.#process;
    this.#now += STEP_MS;
    this.#statistics.steps++;
    replicator.tick(this.#now);
    store.runBackgroundWork(this.#now);
    if (!saves) return;
    for (let message = writer.next(this.#now); message !== undefined; message = writer.next(this.#now))
      if (message.length > 0) this.#files.at(-1)?.push(message);
    this.#process.synced = writer.top.clone();
    this.transcript.push('saved');
  }

  #start(): { store: Engine; replicator: Replicator; writer: JournalWriter; synced: VersionVector } {
    const incarnation = this.#files.length + 1;
    const wall = (): number => EPOCH_MS + this.#now;
    const store = new Engine({ node: 'lone', incarnation, clock: wall });
    const { replica } = store;
    store.host.isActorOnDisk = true;
    for (const file of this.#files) {
      const reader = new JournalReader(replica);
      for (const message of file) reader.read(message);
      reader.close();
      replica.finishMerging();
    }
    const hasData = replica.vv.dots.some((n) => n > 0);
    const writer = new JournalWriter(replica, hasData ? { base: replica.vv } : {});
    this.#files.push([]);
    const own: Use[] = [];
    const earlier = [...this.#uses].map(([process, uses]) => {
      // After a reboot, only the first use of each overdraft remains.
      const isComplete = this.#random.chance(80);
      const isSynced = ({ limitDot }: Use, i: number): boolean => limitDot > 0 && uses[i - 1]?.limitDot !== limitDot;
      return [
        process,
        { byKey: groupByKey(isComplete ? uses : uses.filter(isSynced)), isCompleteAfter: () => isComplete },
      ] as const;
    });
    store.rights.evidence.spendingRecord = {
      earlier: new Map(earlier),
      ensureSaved: (dot) => dot <= this.#process.synced.get(replica.self),
      note: (use) => void own.push(use),
      begin: () => void this.#uses.set(incarnation, own),
      leaveLimits: () => undefined,
      claimLimits: () => undefined,
    };
    const identity = testIdentity(`lone@${incarnation}`);
    const replicator = new Replicator(store, { identity, cluster: 'sim', region: 'r0', wall, isFirst: () => true });
    return { store, replicator, writer, synced: new VersionVector() };
  }
}
