/**
 * One event loop with virtual time for all simulated processes. Each task belongs to a process: it waits while that
 * process is paused, and never runs once it has ended. All promises that a task settles run before the next task, so
 * `current` is also right after an `await`.
 */

const EPOCH_MS = 1_700_000_000_000;
/** The duration of a turn. Time must pass, or code that polls in every turn would never reach its timeout. */
const TURN_MS = 1 / 16;

export interface Owner {
  readonly name: string;
  isAlive: boolean;
  pausedUntil: number;
  /** The error of its wall clock. */
  readonly skewMs: number;
  /** The state of src/node/runtime/incarnation.ts, which each process has for itself. */
  newestIncarnation: number;
}

export function newOwner(name: string, skewMs = 0): Owner {
  return { name, isAlive: true, pausedUntil: 0, skewMs, newestIncarnation: 0 };
}

interface Task {
  readonly at: number;
  readonly owner: Owner;
  run: (() => void) | undefined;
}

export class EventLoop {
  now = 0;
  steps = 0;
  /** Runs the faults, the clients and the checks. */
  readonly operator = newOwner('operator');
  current = this.operator;
  /** The next task is the last. */
  readonly #tasks: Task[] = [];

  get wall(): number {
    return Math.floor(EPOCH_MS + this.now + this.current.skewMs);
  }

  after(ms: number, run: () => void, owner = this.current): Task {
    const task = { at: this.now + Math.max(ms, TURN_MS), owner, run };
    this.#insert(task);
    return task;
  }

  cancel(task: Task): void {
    task.run = undefined;
    const index = this.#tasks.lastIndexOf(task);
    if (index >= 0) this.#tasks.splice(index, 1);
  }

  pass(ms: number): Promise<void> {
    return new Promise((resolve) => void this.after(ms, resolve));
  }

  /** Runs tasks until `isOver`. Throws the error of a task. */
  async run(isOver: () => boolean): Promise<void> {
    for (;;) {
      await new Promise((resolve) => process.nextTick(resolve));
      if (isOver()) return;
      const task = this.#tasks.pop() as Task;
      if (!task.owner.isAlive) continue;
      this.now = task.at;
      this.current = task.owner;
      this.steps++;
      if (task.owner.pausedUntil > this.now) this.#insert(Object.assign(task, { at: task.owner.pausedUntil }));
      else task.run?.();
    }
  }

  #insert(task: Task): void {
    this.#tasks.splice(this.#tasks.findLastIndex(({ at }) => at > task.at) + 1, 0, task);
  }
}

/** The result of `setTimeout`, `setInterval` and `setImmediate`. */
export class Timer {
  readonly #loop: EventLoop;
  readonly #schedule: () => Task;
  #task: Task;

  constructor(loop: EventLoop, ms: number, run: () => void, repeats: boolean) {
    const owner = loop.current;
    const fire = (): void => {
      if (repeats) this.#task = this.#schedule();
      run();
    };
    this.#loop = loop;
    this.#schedule = () => loop.after(ms, fire, owner);
    this.#task = this.#schedule();
  }

  clear(): void {
    this.#loop.cancel(this.#task);
  }

  refresh(): this {
    if (this.#task.run === undefined) return this;
    this.clear();
    this.#task = this.#schedule();
    return this;
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}
