/**
 * Runs callbacks when an AbortSignal is aborted. A web framework has one signal per request, and may pass that signal
 * to a thousand concurrent calls. Node.js warns of a leak if a signal has more than ten listeners, so all callbacks for
 * one signal share a single listener. Browsers have no such warning, so the browser build (`IN_PAGE`) adds each
 * callback as a listener of its own.
 */
import { IN_PAGE } from './in-page.js';

/** The part of AbortSignal used here. This layer is compiled without the types of Node.js and of browsers. */
interface Signal {
  readonly aborted: boolean;
  addEventListener(type: 'abort', listener: () => void): void;
  removeEventListener(type: 'abort', listener: () => void): void;
}

/** The callbacks (tasks) registered for one signal, and the single listener that runs them. */
class Reactions {
  readonly #signal: Signal;
  readonly #tasks = new Set<() => void>();

  constructor(signal: Signal) {
    this.#signal = signal;
    signal.addEventListener('abort', this.#run);
  }

  add(task: () => void): void {
    this.#tasks.add(task);
  }

  /**
   * Removes a task. The last task also removes the listener, so that a long-lived signal does not retain this object.
   */
  delete(task: () => void): void {
    if (!this.#tasks.delete(task) || this.#tasks.size > 0) return;
    this.#signal.removeEventListener('abort', this.#run);
    REACTIONS.delete(this.#signal);
  }

  readonly #run = (): void => {
    for (const task of this.#tasks) task();
  };
}

const REACTIONS = new WeakMap<Signal, Reactions>();

function reactionsTo(signal: Signal): Reactions {
  let reactions = REACTIONS.get(signal);
  if (reactions === undefined) REACTIONS.set(signal, (reactions = new Reactions(signal)));
  return reactions;
}

/**
 * Calls `task` when the signal is aborted, or at once if it already was. Returns a function that unregisters `task`.
 */
export function onAbort(signal: Signal, task: () => void): () => void {
  if (signal.aborted) {
    task();
    return () => undefined;
  }
  if (IN_PAGE) {
    signal.addEventListener('abort', task);
    return () => signal.removeEventListener('abort', task);
  }
  const reactions = reactionsTo(signal);
  reactions.add(task);
  return () => reactions.delete(task);
}
