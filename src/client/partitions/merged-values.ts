/**
 * Merges the values that the partitions push for one subscription. Values that arrive together, or within the interval
 * of the throttle, cause one merge.
 */
import { queueMicrotask } from '../real-time.js';
import { isSame } from '../same.js';
import { Throttle } from '../throttle.js';
import type { UserState } from '../user-state.js';

export interface MergeEvents {
  /** False once the subscription has ended, or was opened anew. */
  isOpen(): boolean;
  /** Called once all parts have a value, and then with each different result. Must not throw. */
  value(value: unknown): void;
  /** The parts contradict each other, as amounts in two currencies do. */
  failed(error: unknown): void;
}

export class MergedValues {
  readonly #size: number;
  readonly #merge: (values: never[]) => unknown;
  readonly #user: UserState | undefined;
  readonly #events: MergeEvents;
  readonly #throttle: Throttle<void> | undefined;
  #values: never[] = [];
  #missing: number;
  /** The `lastChange` of the user for whom the values were read. */
  #readFor: unknown;
  #isScheduled = false;
  #last: unknown;

  constructor(
    size: number,
    merge: (values: never[]) => unknown,
    { throttleMs = 0, user }: { readonly throttleMs?: number | undefined; readonly user: UserState | undefined },
    events: MergeEvents,
  ) {
    this.#size = this.#missing = size;
    this.#merge = merge;
    this.#user = user;
    this.#events = events;
    this.#throttle = throttleMs === 0 ? undefined : new Throttle(throttleMs, () => this.#deliver());
  }

  receive(part: number, value: never): void {
    this.#forgetOtherUser();
    if (!(part in this.#values)) this.#missing -= 1;
    this.#values[part] = value;
    if (this.#missing > 0 || this.#isScheduled) return;
    this.#isScheduled = true;
    queueMicrotask(() => (this.#throttle === undefined ? this.#deliver() : this.#throttle.offer()));
  }

  #forgetOtherUser(): void {
    if (this.#readFor === this.#user?.lastChange) return;
    [this.#readFor, this.#values, this.#missing, this.#last] = [this.#user?.lastChange, [], this.#size, undefined];
  }

  #deliver(): void {
    this.#isScheduled = false;
    this.#forgetOtherUser();
    if (this.#missing > 0 || !this.#events.isOpen()) return;
    let value: unknown;
    try {
      value = this.#merge(this.#values);
    } catch (error) {
      this.#last = undefined;
      return this.#events.failed(error);
    }
    if (this.#last === undefined || !isSame(this.#last, value)) this.#events.value((this.#last = value));
  }
}
