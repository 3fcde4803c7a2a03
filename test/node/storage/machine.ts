/** A store that is kept on a disk, as in a node, with time and timers under control. */
import { silentLog } from '../../../src/node/runtime/log.js';
import type { Disk } from '../../../src/node/storage/disk.js';
import { Journal, type JournalOptions } from '../../../src/node/storage/journal.js';
import { type Recovered, Recovery, type RecoveryOptions } from '../../../src/node/storage/recovery.js';
import { Engine } from '../../../src/store/engine.js';

type MachineOptions = Partial<JournalOptions & RecoveryOptions> & { readonly node?: string };

let incarnation = 0;

export class Machine {
  readonly store: Engine;
  readonly #timers: (() => void)[] = [];
  readonly #options: JournalOptions & RecoveryOptions;
  readonly recovery: Recovery;
  journal!: Journal;

  constructor(disk: Disk, { node = 'own', ...options }: MachineOptions = {}) {
    this.store = new Engine({ node, incarnation: ++incarnation, clock: () => 1_700_000_000_000 });
    this.#options = {
      acceptDamage: true,
      disk,
      cluster: 'c',
      fsync: 'always',
      log: silentLog,
      timers: { after: (_ms, task) => (this.#timers.push(task), () => undefined) },
      now: () => 0,
      onSynced: () => undefined,
      checkMemory: () => undefined,
      ghostBytes: Number.POSITIVE_INFINITY,
      ...options,
    };
    this.recovery = new Recovery(this.store.replica, this.#options);
  }

  static async start(disk: Disk, options?: MachineOptions): Promise<Machine & { readonly found: Recovered }> {
    const machine = new Machine(disk, options);
    const found = await machine.recovery.run();
    machine.journal = await Journal.open(found, machine.#options);
    machine.store.replica.finishMerging();
    return Object.assign(machine, { found });
  }

  /** Runs what is due in one turn of the event loop. */
  async turn(): Promise<void> {
    this.journal.step();
    for (const task of this.#timers.splice(0)) task();
    await new Promise((resolve) => setImmediate(resolve));
  }

  /** Runs everything that is due. */
  async settle(): Promise<void> {
    for (let i = 0; i < 50; i++) await this.turn();
  }
}
