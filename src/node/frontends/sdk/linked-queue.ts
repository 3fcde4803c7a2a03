/**
 * An intrusive FIFO queue, which allocates nothing. A `Set` or an array that is refilled for each push leaves garbage
 * that is old enough to be promoted, and with thousands of clients that lengthens every collection.
 */
import { assert } from '../../../base/assert.js';

export interface Linked<T extends Linked<T>> {
  /** The queue that has the item. */
  queue: LinkedQueue<T> | undefined;
  previous: T | undefined;
  next: T | undefined;
}

export class LinkedQueue<T extends Linked<T>> {
  #first: T | undefined;
  #last: T | undefined;

  get isEmpty(): boolean {
    return this.#first === undefined;
  }

  push(item: T): void {
    assert(item.queue === undefined, 'an item is in one queue at most');
    item.queue = this;
    item.previous = this.#last;
    if (this.#last === undefined) this.#first = item;
    else this.#last.next = item;
    this.#last = item;
  }

  shift(): T | undefined {
    const first = this.#first;
    if (first !== undefined) this.delete(first);
    return first;
  }

  delete(item: T): void {
    assert(item.queue === this, 'an item leaves the queue that has it');
    const { previous, next } = item;
    if (previous === undefined) this.#first = next;
    else previous.next = next;
    if (next === undefined) this.#last = previous;
    else next.previous = previous;
    item.queue = item.previous = item.next = undefined;
  }
}
