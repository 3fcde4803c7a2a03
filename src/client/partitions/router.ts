/** Passes each call of the application to the sessions of the partitions that it concerns. */
import { queueMicrotask } from '../real-time.js';
import { Reader, Writer } from '../../base/bytes.js';
import type { EncodedValue } from '../../base/encoded-value.js';
import type { MerganserError } from '../../base/error.js';
import { partitionOfKey } from '../../base/hash-slot.js';
import { MAX_CLIENT_MESSAGE_BYTES } from '../../base/limits.js';
import { onAbort } from '../../base/abort.js';
import { Op } from '../../protocol/methods.js';
import type { Operation } from '../../protocol/operands.js';
import { mergeEntries } from '../../protocol/partitions/merge.js';
import { partitionsOfCollection } from '../../protocol/partitions/scope.js';
import type { CallOptions, KeyWriteOptions, SubscriptionSettings } from '../call-options.js';
import { asError } from '../emitter.js';
import { isSame } from '../same.js';
import type { Target } from '../target.js';
import { needsHashTag, operandOf, planRead, type ReadPlan } from './read-plans.js';
import { hasEnded, type Sessions } from './sessions.js';

export class Router {
  /** For the promise of each declaration of a policy, the promises of its writes, by partition. */
  readonly declarations: WeakMap<Promise<unknown>, Map<number, Promise<void>>> = new WeakMap();
  readonly #sessions: Sessions;
  readonly #count: number;

  constructor(sessions: Sessions) {
    this.#sessions = sessions;
    this.#count = sessions.count;
  }

  write(target: Target, operation: Operation, options: KeyWriteOptions | undefined): Promise<unknown> {
    const { code, value } = operation;
    if (code === Op.store.declareCollection) return this.#declare(target, operation, options);
    if (code === Op.store.take) {
      const taken = this.#take(target, operation, options);
      this.#sessions.longCalls.add(taken);
      return taken.finally(() => this.#sessions.longCalls.delete(taken));
    }
    // The node refuses a transaction with keys of other partitions.
    const partition =
      code === Op.store.transaction
        ? partitionOfKey(firstKeyOf(value as Uint8Array), this.#count)
        : this.#partitionOf(target);
    return this.#writeAt(partition, target, operation, options);
  }

  read(target: Target, operation: Operation, options: CallOptions | undefined): Promise<unknown> {
    const plan = planRead(operation, this.#count);
    if (plan === undefined) return this.#sessions.of(this.#partitionOf(target)).read(target, operation, options);
    return this.#readAll(plan, target, operation, options).then(plan.merge ?? (([first]) => first));
  }

  subscribe(
    target: Target,
    operation: Operation,
    listener: (value: never) => void,
    options: SubscriptionSettings | undefined,
  ): () => void {
    const { partitions, merge, operandFor } = planRead(operation, this.#count) ?? {
      partitions: [this.#partitionOf(target)],
    };
    // A subscription ends with its first part, because its values would be incomplete.
    const handleError = (error: MerganserError): boolean => {
      if (end.hasEnded()) end();
      return options?.handleError?.(error) === true;
    };
    const parts: (() => void)[] = [];
    const end = (): void => {
      this.#sessions.subscriptions.delete(parts);
      for (const endPart of parts) endPart();
    };
    end.hasEnded = (): boolean => parts.some(hasEnded);
    const merged =
      merge &&
      this.#merging(partitions.length, merge, (value) => end.hasEnded() || listener(value as never), handleError);
    try {
      for (const [i, partition] of partitions.entries()) {
        const received = merged === undefined ? listener : (value: never): void => merged(i, value);
        parts.push(
          this.#sessions
            .of(partition)
            .subscribe(
              this.#targetAt(partition, target),
              { ...operation, ...(operandFor && { value: operandFor(partition) }) },
              received,
              { ...options, signal: undefined, handleError },
            ),
        );
      }
    } catch (error) {
      end();
      throw error;
    }
    this.#sessions.subscriptions.add(parts);
    if (options?.signal !== undefined) parts.push(onAbort(options.signal, end));
    return end;
  }

  /** Returns a function that receives the value of one part. The listener is called once all parts have a value. */
  #merging(
    size: number,
    merge: (values: never[]) => unknown,
    listener: (value: unknown) => unknown,
    handleError: (error: MerganserError) => boolean,
  ): (part: number, value: never) => void {
    const values: never[] = [];
    let missing = size;
    let isScheduled = false;
    let last: unknown;
    const deliver = (): void => {
      isScheduled = false;
      let value: unknown;
      try {
        value = merge(values);
        if (last === undefined || !isSame(last, value)) listener((last = value));
      } catch (error) {
        // Parts can contradict each other, as amounts in two currencies do.
        if (value === undefined) last = undefined;
        if (value !== undefined || !handleError(error as MerganserError)) this.#sessions.problem(asError(error));
      }
    };
    return (part, value) => {
      if (!(part in values)) missing -= 1;
      values[part] = value;
      if (missing > 0 || isScheduled) return;
      isScheduled = true;
      queueMicrotask(deliver);
    };
  }

  #partitionOf(target: Target): number {
    return (target.partition ??= partitionOfKey(target.key, this.#count));
  }

  /** Makes a target of a collection depend on the declaration in this partition. */
  #targetAt(partition: number, target: Target): Target {
    if (target.declaration === undefined) return target;
    const { type, key, options } = target;
    return {
      type,
      key,
      options,
      number: -1,
      partition,
      declaration: this.declarations.get(target.declaration)?.get(partition),
    };
  }

  #writeAt<T>(
    partition: number,
    target: Target,
    operation: Operation,
    options: KeyWriteOptions | undefined,
  ): Promise<T> {
    // A declaration without writes was refused by this client.
    if (target.declaration !== undefined && !this.declarations.has(target.declaration))
      return target.declaration as Promise<T>;
    return this.#sessions.of(partition).write(this.#targetAt(partition, target), operation, options);
  }

  #readAll(
    { partitions, operandFor }: ReadPlan,
    target: Target,
    operation: Operation,
    options: CallOptions | undefined,
  ): Promise<never[]> {
    return Promise.all(
      partitions.map((one) =>
        this.#sessions
          .of(one)
          .read<never>(target, { ...operation, value: operandFor?.(one) ?? operation.value }, options),
      ),
    );
  }

  #declare(target: Target, operation: Operation, options: KeyWriteOptions | undefined): Promise<unknown> {
    const { name, unique, replaces } = operandOf(operation);
    const partitions = partitionsOfCollection(name, this.#count);
    if (partitions.length > 1 && Array.isArray(unique) && unique.length > 0) throw needsHashTag('a unique index', name);
    const writes = new Map(partitions.map((one) => [one, this.#writeAt<void>(one, target, { ...operation }, options)]));
    // Reads of the collection wait for its declaration, so that must not wait for an unavailable partition. Each
    // partition still receives the declaration before all later calls.
    const declared =
      replaces === true ? Promise.all(writes.values()).then(() => undefined) : Promise.race(writes.values());
    this.declarations.set(declared, writes);
    return declared;
  }

  /** Finds the first match of each partition, and takes from the partition with the best one. */
  async #take(target: Target, operation: Operation, options: KeyWriteOptions | undefined): Promise<unknown> {
    const { name, query, waiter } = operandOf(operation);
    const partitions = partitionsOfCollection(name, this.#count);
    if (partitions.length === 1) return this.#writeAt(partitions[0] as number, target, operation, options);
    const writer = new Writer();
    writer.any({ name, query: { ...query, limit: 1 } });
    const value = new ((operation.value as object).constructor as typeof EncodedValue)(writer.finish());
    const results: { id: string; doc: object }[][] = await this.#readAll(
      { partitions },
      target,
      { ...operation, code: Op.store.find, value },
      options,
    );
    const { order } = (query ?? {}) as { order?: string };
    const firsts = results.map((entries, partition) => entries.map(({ id, doc }) => ({ id, doc, partition })));
    // Without an order, begin at a partition that stays the same for the retries of this call, so that none starves.
    firsts.push(...firsts.splice(0, Math.floor((waiter?.[0] ?? 0) * firsts.length)));
    let lackOfRights: MerganserError | undefined;
    for (const { partition } of mergeEntries(firsts, { order })) {
      try {
        const taken = await this.#writeAt(partition, target, { ...operation }, options);
        if (taken !== undefined) return taken;
      } catch (error) {
        // A caller that retries waits for the first document in its order.
        if ((error as MerganserError).code !== 'INSUFFICIENT_RIGHTS' || (order !== undefined && waiter?.[1] !== 0))
          throw error;
        lackOfRights = error as MerganserError;
      }
    }
    if (lackOfRights !== undefined) throw lackOfRights;
    return undefined;
  }
}

/** The key of the first condition of a transaction (protocol/transaction.ts), or else of its first write. */
function firstKeyOf(transaction: Uint8Array): string {
  const reader = new Reader(transaction);
  const hasConditions = reader.uint() > 0;
  if (reader.done) return '';
  // A write begins with the tag of its type.
  if (!hasConditions) reader.byte();
  return reader.string(MAX_CLIENT_MESSAGE_BYTES);
}
