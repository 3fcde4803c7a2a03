/**
 * Tracks whether a backing store rejects this node's writes for good, as it does if the credentials may only read.
 * Writing behind would then confirm changes that never arrive, so clients wait for the store's own answer instead.
 *
 * A refusal is only a suspicion, because a policy may concern single keys. The next successful write ends it.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { backoff } from '../../base/backoff.js';
import { within } from '../../system/within.js';
import type { BackingStore } from '../backing/backing-store.js';
import { StoreRefusal, toBackingError, toFirstError } from '../backing/failure.js';

/** Writers wait this long for the first test, so that a silent store does not stop them. */
const FIRST_TEST_MS = 2_000;
const FIRST_PAUSE_MS = 1_000;
const MAX_PAUSE_MS = 60_000;

export class WritePermission {
  /** The last refusal, unless a write or a test has succeeded since. */
  refusal: StoreRefusal | undefined;
  /** Set while writers must wait for the first test. Never rejects. */
  firstTest: Promise<unknown> | undefined;
  readonly #backing: BackingStore;
  readonly #onRefusal: (refusal: StoreRefusal) => void;
  #hasWritten = false;

  /** @param onRefusal called when refusals begin */
  constructor(backing: BackingStore, onRefusal: (refusal: StoreRefusal) => void) {
    this.#backing = backing;
    this.#onRefusal = onRefusal;
  }

  /** Tests the store, and again until it has accepted a test or a write. Never rejects. */
  async test(signal: AbortSignal): Promise<void> {
    if (this.#backing.testWrite === undefined) return;
    for (let failures = 0; !this.#hasWritten && !signal.aborted; failures++) {
      const test = this.#backing.testWrite(signal).then(
        () => this.noteSuccess(),
        (error: unknown) => void (this.#hasWritten || this.noteFailure(error)),
      );
      if (failures === 0) this.firstTest = within(FIRST_TEST_MS, test).then(() => (this.firstTest = undefined));
      await test;
      const pauseMs = backoff(failures, FIRST_PAUSE_MS, MAX_PAUSE_MS);
      await sleep(pauseMs, undefined, { signal, ref: false }).catch(() => undefined);
    }
  }

  noteSuccess(): void {
    this.#hasWritten = true;
    this.refusal = undefined;
  }

  /** Ignores errors that a retry can fix, such as those of an outage. */
  noteFailure(error: unknown): void {
    const failure = this.#hasWritten ? toBackingError(error) : toFirstError(error);
    if (!(failure instanceof StoreRefusal)) return;
    if (this.refusal === undefined) this.#onRefusal(failure);
    this.refusal = failure;
  }
}
