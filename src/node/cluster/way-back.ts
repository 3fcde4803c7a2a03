/** The oldest release that can still return to a cluster. The marks of the version gate determine it. */
import { MerganserError } from '../../base/error.js';
import { OLDEST_PROTOCOL } from '../../base/protocol-version.js';
import { oldestReleaseFor } from '../../base/releases.js';
import type { Replica } from '../../store/replica/replica.js';
import { requiredProtocol } from '../../store/writes/version-gate.js';
import type { NodeLog } from '../runtime/log.js';

const CHECK_MS = 200;

/** Errors: BAD_CONFIG if the data is too new for the option `compatibleWith`. */
export function checkCompatible(replica: Replica, release: string | undefined): void {
  if (release === undefined || requiredProtocol(replica) <= OLDEST_PROTOCOL) return;
  const cause = `the data already needs release ${oldestReleaseFor(requiredProtocol(replica))}`;
  const remedy = 'remove that setting, or restore an earlier backup into a new cluster';
  throw new MerganserError('BAD_CONFIG', `--compatible-with ${release} comes too late, because ${cause}: ${remedy}`);
}

/** Logs each change of that release. */
export class WayBackLog {
  readonly #replica: Replica;
  readonly #log: NodeLog;
  #oldest: string | undefined;
  #checkedAt = Number.NEGATIVE_INFINITY;

  constructor(replica: Replica, log: NodeLog) {
    this.#replica = replica;
    this.#log = log;
  }

  step(now: number): void {
    if (now - this.#checkedAt < CHECK_MS) return;
    this.#checkedAt = now;
    const [before, oldestRelease] = [this.#oldest, oldestReleaseFor(requiredProtocol(this.#replica))];
    this.#oldest = oldestRelease;
    if (before !== undefined && before !== oldestRelease)
      this.#log.info({ oldestRelease }, `the data now needs release ${oldestRelease}: earlier ones cannot return`);
  }
}
