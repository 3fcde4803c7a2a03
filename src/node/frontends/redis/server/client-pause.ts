/**
 * CLIENT PAUSE: holds back the commands that this node executes for Redis clients. Other protocols, replication and
 * expiry continue.
 */
import type { Timers } from '../../../runtime/timers.js';
import type { Context } from '../execution/command.js';
import { mayWrite } from '../execution/request-keys.js';
import type { Request } from '../resp/request.js';

/** Unlike in Redis, an administrator can connect and end a pause of all commands. A Sentinel would answer too. */
const NEVER_PAUSED = /^(?:auth|hello|sentinel|client\|unpause)$/;
/** These change something without declaring a write. */
const ALSO_WRITES = /^(?:s?publish|function\|(?:load|delete|flush|restore))$/;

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

  /** The end of the pause, if the request must wait for it. */
  endFor(context: Context, request: Request): Promise<void> | undefined {
    const pause = this.#pause;
    return pause !== undefined && isHeld(pause, context, request) ? pause.ended : undefined;
  }
}

function newPause(): Pause {
  let resume = (): void => undefined;
  const ended = new Promise<void>((resolve) => (resume = resolve));
  return { holdsReads: false, endsAt: 0, cancelTimer: () => undefined, ended, resume };
}

function isHeld({ holdsReads }: Pause, context: Context, request: Request): boolean {
  const { client, commands } = context;
  const nameOf = (one: Request): string =>
    commands.get(one.word(0))?.subcommands === undefined ? one.word(0) : `${one.word(0)}|${one.word(1)}`;
  const writes = (one: Request): boolean => mayWrite(context, one) || ALSO_WRITES.test(nameOf(one));
  if (!client.isAuthenticated || client.port === 'sentinel') return false;
  if (holdsReads) return !NEVER_PAUSED.test(request.word(0)) && !NEVER_PAUSED.test(nameOf(request));
  return request.word(0) === 'exec' ? (client.queue ?? []).some(writes) : writes(request);
}
