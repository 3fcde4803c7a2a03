/**
 * CLIENT PAUSE: holds back the commands that this node executes for Redis clients. Other protocols, replication and
 * expiry continue.
 */
import type { Timers } from '../../../runtime/timers.js';

interface Pause {
  holdsReads: boolean;
  endsAt: number;
  cancelTimer: () => void;
  readonly ended: Promise<void>;
  readonly resume: () => void;
}

export class ClientPause {
  readonly #timers: Timers;
  #pause: Pause | undefined;

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  /** As in Redis, a further pause neither shortens nor weakens the present one. */
  begin(ms: number, holdsReads: boolean): void {
    const pause = (this.#pause ??= newPause());
    const endsAt = performance.now() + ms;
    pause.holdsReads ||= holdsReads;
    if (endsAt <= pause.endsAt) return;
    pause.endsAt = endsAt;
    pause.cancelTimer();
    pause.cancelTimer = this.#timers.after(ms, () => this.end());
  }

  end(): void {
    this.#pause?.cancelTimer();
    this.#pause?.resume();
    this.#pause = undefined;
  }

  get present(): Readonly<Pick<Pause, 'holdsReads' | 'ended'>> | undefined {
    return this.#pause;
  }
}

function newPause(): Pause {
  let resume = (): void => undefined;
  const ended = new Promise<void>((resolve) => (resume = resolve));
  return { holdsReads: false, endsAt: 0, cancelTimer: () => undefined, ended, resume };
}
