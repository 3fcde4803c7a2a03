/**
 * Runs long tasks one after the other, for a few milliseconds in each turn of the event loop, so that clients are
 * served in between. A task is a generator that yields wherever it can pause. It begins at once if the queue is empty
 * and the turn has time left, so a short task is usually done when `add` returns.
 */
import { LATER, type Steps } from '../../base/steps.js';
import type { TurnQueue } from './turn-queue.js';
import { TurnShare } from './turn-share.js';

export class TaskQueue {
  readonly #tasks: Steps<void>[] = [];
  /** Schedules work for later turns. It `isFull` when no more work may begin in the current turn. */
  readonly #turns: TurnQueue;
  /** This queue's time slice: measures how long the tasks have run, and decides when they must pause. */
  readonly #share: TurnShare;
  /** Whether tasks are running, or wait for a later turn. */
  #isBusy = false;

  constructor(turns: TurnQueue) {
    this.#turns = turns;
    this.#share = new TurnShare(turns);
  }

  /** Appends a task. The task must not throw, because the queue does not catch errors. */
  add(task: Steps<void>): void {
    this.#tasks.push(task);
    if (this.#isBusy) return;
    this.#isBusy = true;
    // `addArrived` schedules new work ahead of paused work, because new work may be short.
    if (this.#turns.isFull) this.#turns.addArrived(() => this.#work());
    else this.#work();
  }

  /** Runs tasks until the queue is empty or must pause. After a pause, continues in a later turn. */
  #work(): void {
    this.#share.beginWork();
    let mustPause = false;
    for (let task = this.#tasks[0]; task !== undefined && !mustPause; task = this.#tasks[0]) {
      const step = task.next();
      if (step.done === true) this.#tasks.shift();
      // A task yields LATER if it cannot continue before other work has progressed.
      mustPause = step.value === LATER || this.#share.renewIfUsedUp();
    }
    this.#share.endWork();
    this.#isBusy = mustPause;
    if (mustPause) this.#turns.add(() => this.#work());
  }
}
