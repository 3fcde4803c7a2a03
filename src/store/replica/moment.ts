/**
 * The moment at which a command takes effect. The clock stands still in it, so no key expires between a read and the
 * write that depends on it. A command can be refused for the memory that it holds only until its first write, because
 * nothing would undo that.
 */
import { longWork } from '../../base/long-work.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import type { ReplicaHost } from './host.js';

const CHECK_INTERVAL_BYTES = 256 << 10;
const NO_COMMAND = -1;

interface ReplicaParts {
  readonly vv: VersionVector;
  readonly self: number;
  readonly host: ReplicaHost;
}

export class Moment {
  readonly #replica: ReplicaParts;
  readonly #wall: () => number;
  #depth = 0;
  /** The first reading of the clock since it was stopped; 0 before that, as many commands need none. */
  #time = 0;
  /** This node's last write before the running command, and before the transaction or script around it. */
  #dotBeforeCommand = NO_COMMAND;
  #dotBeforeAll = NO_COMMAND;
  #heldBytes = 0;
  /** Set by a transaction that will write. It may then use the safety margin from its first command on. */
  usesLastRoom = false;

  constructor(replica: ReplicaParts, wall: () => number) {
    this.#replica = replica;
    this.#wall = wall;
  }

  /** Milliseconds since 1970. */
  readonly now = (): number => (this.#depth === 0 ? this.#wall() : (this.#time ||= this.#wall()));

  /** Calls can be nested. Each needs its `resumeClock`. */
  stopClock(): void {
    if (this.#depth++ > 0) return;
    this.#time = 0;
    this.usesLastRoom = false;
    this.#dotBeforeAll = this.#dot();
  }

  resumeClock(): void {
    this.#depth--;
  }

  /** Runs a command, which may run others. */
  run<T>(command: () => T): T {
    const outer = this.begin();
    try {
      return command();
    } finally {
      this.end(outer);
    }
  }

  /**
   * Begins a command. Returns the argument for `end`.
   * @param time a recent reading of the clock, or 0
   */
  begin(time = 0): number {
    const outer = this.#dotBeforeCommand;
    this.#dotBeforeCommand = this.#dot();
    this.#heldBytes = 0;
    this.stopClock();
    if (this.#depth === 1) this.#time = time;
    else longWork.noteProgress();
    return outer;
  }

  /** Returns the time of the command; 0 if it has needed none. */
  end(outer: number): number {
    this.resumeClock();
    this.#dotBeforeCommand = outer;
    return this.#time;
  }

  /** Whether the running command, transaction or script has changed anything. */
  get hasWritten(): boolean {
    return this.#depth > 0 && this.#dot() !== this.#dotBeforeAll;
  }

  /** Counts memory that the running command keeps, such as listed elements. Errors: OUT_OF_MEMORY. */
  readonly hold = (bytes: number): void => {
    const isCheckDue = (this.#heldBytes % CHECK_INTERVAL_BYTES) + bytes >= CHECK_INTERVAL_BYTES;
    this.#heldBytes += bytes;
    if (isCheckDue) this.checkRoom(0);
  };

  /** Errors: OUT_OF_MEMORY if the running command cannot allocate this much more. */
  checkRoom(neededBytes: number): void {
    if (this.#dotBeforeCommand !== this.#dot()) return;
    const bytes = this.#heldBytes + neededBytes;
    if (this.hasWritten || this.usesLastRoom) this.#replica.host.memory.checkLastRoomForCommand(bytes, neededBytes);
    else this.#replica.host.memory.checkRoomForCommand(bytes, neededBytes);
  }

  /** Exempts the rest of the running command, because it frees memory. */
  neverRefuse(): void {
    this.#dotBeforeCommand = NO_COMMAND;
  }

  #dot(): number {
    return this.#replica.vv.get(this.#replica.self);
  }
}
