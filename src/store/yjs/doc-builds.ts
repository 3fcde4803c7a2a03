/**
 * Lets documents of a similar size be built from their stored updates one after the other. A document can take sixty
 * times the memory of its updates, and no budget can release it before it is built. Waiting costs no throughput,
 * because a build only computes. Each class of sizes has its own queue, so that no document waits for a far larger one.
 */
import { LATER, type Steps } from '../../base/steps.js';

/** A document with fewer bytes does not wait. */
const SMALL_BYTES = 8 << 10;
/** The sizes in a class differ by up to this factor. */
const CLASS_FACTOR = 8;
/** The first build counts as abandoned if it has made no step while another one has waited this many times. */
const ABANDONED_WAITS = 1000;

interface Queue {
  /** In the order of their arrival. The first one runs. */
  readonly builds: Set<Steps<void>>;
  /** Rises whenever the queue advances. */
  progress: number;
}

export class DocBuilds {
  /** By class of sizes. */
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

function* waitUntilFirst(queue: Queue, build: Steps<void>): Steps<void> {
  for (let waits = 0; queue.builds.has(build);) {
    const [first = build] = queue.builds;
    if (first === build) return;
    if (waits === ABANDONED_WAITS) {
      queue.builds.delete(first);
      queue.progress++;
    }
    const { progress } = queue;
    yield LATER;
    waits = queue.progress === progress && waits < ABANDONED_WAITS ? waits + 1 : 0;
  }
}
