/**
 * Calls by their ids: a hash table with chaining, by the low bits of the id. A Map would allocate a new table whenever
 * it grows or shrinks, which is several times per batch.
 */

/** Numbers of buckets, which are powers of two: at first, and the most that a table with FEW_CALLS keeps. */
const FIRST_BUCKETS = 8;
const KEPT_BUCKETS = 4096;
const FEW_CALLS = 256;

export class CallTable<Call extends { readonly id: number; next: Call | undefined }> {
  size = 0;
  #buckets = Array<Call | undefined>(FIRST_BUCKETS).fill(undefined);

  values(): Call[] {
    const calls: Call[] = [];
    for (let call of this.#buckets) for (; call !== undefined; call = call.next) calls.push(call);
    return calls;
  }

  /** The id must be new. */
  set(id: number, call: Call): void {
    if (this.size++ === this.#buckets.length) this.#resize(2 * this.#buckets.length);
    this.#insert(id, call);
  }

  #resize(length: number): void {
    const calls = this.values();
    this.#buckets = Array<Call | undefined>(length).fill(undefined);
    for (const call of calls) this.#insert(call.id, call);
  }

  #insert(id: number, call: Call): void {
    const at = this.#bucketOf(id);
    call.next = this.#buckets[at];
    this.#buckets[at] = call;
  }

  #bucketOf(id: number): number {
    return id & (this.#buckets.length - 1);
  }

  get(id: number): Call | undefined {
    let call = this.#buckets[this.#bucketOf(id)];
    while (call !== undefined && call.id !== id) call = call.next;
    return call;
  }

  delete(id: number): void {
    const at = this.#bucketOf(id);
    let previous: Call | undefined;
    let call = this.#buckets[at];
    for (; call !== undefined && call.id !== id; call = call.next) previous = call;
    if (call === undefined) return;
    if (previous === undefined) this.#buckets[at] = call.next;
    else previous.next = call.next;
    this.size--;
    if (this.size < FEW_CALLS && this.#buckets.length > KEPT_BUCKETS) this.#resize(KEPT_BUCKETS);
  }
}
