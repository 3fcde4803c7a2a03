/** What limits the work on the Yjs documents of one store. Like doc-memory.ts, this file must not import Yjs. */
import type { Replica } from '../../replica/replica.js';
import { DocBackoff } from './doc-backoff.js';
import { DocBuilds } from './doc-builds.js';
import { DocMemory } from './doc-memory.js';

export class DocBudgets {
  /** The memory limit for one document. */
  readonly memory: DocMemory = new DocMemory();
  /** The queue of documents to load. */
  readonly builds: DocBuilds = new DocBuilds();
  #backoff: DocBackoff;

  constructor({ expiryIndex, host }: Replica) {
    this.#backoff = new DocBackoff(
      () => expiryIndex.clock.now(),
      () => host.memory.isMemoryFull(),
    );
  }

  /** Delays the retries after loading a document has run out of memory. */
  get backoff(): DocBackoff {
    return this.#backoff;
  }

  /** For the copy of a snapshot. Its own clock stands still, so no delay would end by it. */
  inherit(live: DocBudgets): void {
    this.memory.limit = live.memory.limit;
    this.#backoff = live.#backoff.withoutFailures();
  }
}
