/**
 * Limits how many Yjs documents are built at the same time. A *build* applies the stored updates of a document to an
 * empty Yjs document, in many steps. The result can take sixty times the memory of the updates, and that memory cannot
 * be released during the build. So builds wait in a queue and run one at a time. This costs no throughput, because
 * builds are CPU-bound.
 *
 * Each size class (8 to 64 KB, 64 to 512 KB, and so on) has its own queue, so that no document waits for a far larger
 * one.
 *
 * Builds are generators that their callers advance. A waiting build *polls*: it yields LATER, which lets other work
 * run, and then checks the queue again. A build is *abandoned* if its caller stops advancing it without closing it.
 * Such a build never leaves the queue by itself, so the waiting builds remove it.
 */
import { LATER, type Steps } from '../../../base/steps.js';

/** A document with fewer stored bytes than this is built at once, without a queue. */
const SMALL_BYTES = 8 << 10;
/** The sizes in a class differ by up to this factor. */
const CLASS_FACTOR = 8;
/** A waiting build considers the first build abandoned after this many consecutive polls without progress. */
const MAX_IDLE_POLLS = 1000;

interface Queue {
  /** In the order of their arrival. The first one runs. */
  readonly builds: Set<Steps<void>>;
  /** Incremented when a build makes a step or leaves the queue. Waiting builds watch it to detect a stuck queue. */
  progress: number;
}

export class DocBuilds {
  /** Indexed by size class. */
  readonly #queues: Queue[] = [];

  /** Runs a build when it is its turn. @param bytes the size of the stored updates */
  *run(bytes: number, build: Steps<void>): Steps<void> {
    if (bytes < SMALL_BYTES) return yield* build;
    const sizeClass = Math.floor(Math.log(bytes / SMALL_BYTES) / Math.log(CLASS_FACTOR));
    const queue = (this.#queues[sizeClass] ??= { builds: new Set(), progress: 0 });
    queue.builds.add(build);
    try {
      yield* waitUntilFirst(queue, build);
      for (const step of build) {
        if (step !== LATER) queue.progress++;
        yield step;
      }
    } finally {
      queue.builds.delete(build);
      queue.progress++;
    }
  }
}

/**
 * Polls until `build` is first in the queue. Removes an abandoned first build, which would block the queue for ever.
 * Also returns if another waiting build has removed `build` itself as abandoned.
 */
function* waitUntilFirst(queue: Queue, build: Steps<void>): Steps<void> {
  for (let idlePolls = 0; queue.builds.has(build);) {
    const [first = build] = queue.builds;
    if (first === build) return;
    if (idlePolls === MAX_IDLE_POLLS) {
      queue.builds.delete(first);
      queue.progress++;
    }
    const progressBefore = queue.progress;
    yield LATER;
    const wasIdle = queue.progress === progressBefore;
    idlePolls = wasIdle && idlePolls < MAX_IDLE_POLLS ? idlePolls + 1 : 0;
  }
}
