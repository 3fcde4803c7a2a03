/** Passes each call of the application to the sessions of the partitions that it concerns. */
import { Reader, Writer } from '../../base/bytes.js';
import type { EncodedValue } from '../../base/encoded-value.js';
import type { MerganserError } from '../../base/error.js';
import { partitionOfKey, hashSlotOfKey, partitionOfHashSlot } from '../../base/hash-slot.js';
import { MAX_CLIENT_MESSAGE_BYTES } from '../../base/limits.js';
import { onAbort } from '../../base/abort.js';
import { Op } from '../../protocol/methods.js';
import type { Operation } from '../../protocol/operands.js';
import { mergeEntries } from '../../protocol/partitions/merge.js';
import { partitionsOfCollection } from '../../protocol/partitions/scope.js';
import type { CallOptions, KeyWriteOptions, SubscriptionSettings } from '../call-options.js';
import { asError } from '../emitter.js';
import type { Target } from '../target.js';
import { MergedValues } from './merged-values.js';
import { needsHashTag, operandOf, planRead, type ReadPlan, hasPlan } from './read-plans.js';
import { hasEnded, type Sessions } from './sessions.js';
import { fork, settleWith, takeOver } from './fork.js';
import type { Session } from '../session.js';

export class Router {
  /** For the promise of each declaration of a policy, the promises of its writes, by partition. */
  readonly declarations: WeakMap<Promise<unknown>, Map<number, Promise<void>>> = new WeakMap();
  readonly #sessions: Sessions;

  constructor(sessions: Sessions) {
    this.#sessions = sessions;
  }

  get #count(): number {
    return this.#sessions.count;
  }

  /** Continues the work of the sessions of an earlier layout. @param end closes them */
  succeed(parents: readonly (Session | undefined)[], end: MerganserError): void {
    for (const [partition, parent] of parents.entries()) {
      if (parent === undefined) continue;
      this.fork(parent, partition, parents.length);
      for (const call of parent.all()) {
        if (call.kind !== 'read' || call.isInternal || hasPlan(call.operation)) continue;
        settleWith({ settle: call.settle }, this.read(call.target, call.operation, takeOver(call)));
        call.settle = () => undefined;
        parent.readDone(call.id, undefined);
      }
    }
    for (const reopen of this.#sessions.subscriptions.values()) reopen();
    for (const parent of parents) parent?.close(end);
  }

  /** Moves the writes of the session that had `partition` of `count`. */
  fork(parent: Session, partition: number, count: number): void {
    if (!this.#sessions.hasHistory(parent)) return;
    const length = this.#count / count;
    const children = Array.from({ length }, (_, i) => this.#sessions.of(partition * length + i));
    fork(parent, children, (target, operation) => {
      const isTake = operation.code === Op.store.take;
      const partitions =
        isTake || operation.code === Op.store.declareCollection
          ? partitionsOfCollection(operandOf(operation).name, this.#count)
          : [this.#partitionOfWrite(target, operation)];
      // Any child has the result of a take that was executed.
      return partitions.flatMap((one) => children[one - partition * length] ?? []).slice(0, isTake ? 1 : length);
    });
  }

  write(target: Target, operation: Operation, options: KeyWriteOptions | undefined): Promise<unknown> {
    const { code } = operation;
    if (code === Op.store.declareCollection) return this.#declare(target, operation, options);
    if (code === Op.store.take) {
      const taken = this.#takeInAnyLayout(target, operation, options);
      this.#sessions.longCalls.add(taken);
      return taken.finally(() => this.#sessions.longCalls.delete(taken));
    }
    return this.#writeAt(this.#partitionOfWrite(target, operation), target, operation, options);
  }

  /** The node refuses a transaction with keys of other partitions. */
  #partitionOfWrite(target: Target, { code, value }: Operation): number {
    return code === Op.store.transaction
      ? partitionOfKey(firstKeyOf(value as Uint8Array), this.#count)
      : this.#partitionOf(target);
  }

  read(target: Target, operation: Operation, options: CallOptions | undefined): Promise<unknown> {
    const plan = planRead(operation, this.#count);
    if (plan === undefined) return this.#sessions.of(this.#partitionOf(target)).read(target, operation, options);
    const count = this.#count;
    const result = this.#readAll(plan, target, operation, options).then(
      plan.merge ?? (([first]) => first),
      (error: unknown) => {
        if (count === this.#count) throw error;
        return this.read(target, operation, options);
      },
    );
    if (operation.code === Op.store.snapshot) this.#sessions.snapshots.add(result);
    if (operation.code === Op.store.closeSnapshot) this.#sessions.snapshots.delete(operation.value);
    return result;
  }

  subscribe(
    target: Target,
    operation: Operation,
    listener: (value: never) => void,
    options: SubscriptionSettings | undefined,
  ): () => void {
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
    let current: MergedValues | undefined;
    const open = (settings: SubscriptionSettings | undefined): void => {
      const { partitions, merge, operandFor } = planRead(operation, this.#count, /* isLive */ true) ?? {
        partitions: [this.#partitionOf(target)],
      };
      const pace = { throttleMs: options?.throttleMs, user: this.#sessions.user };
      const merged: MergedValues | undefined = (current =
        merge &&
        new MergedValues(partitions.length, merge, pace, {
          isOpen: () => merged === current && !end.hasEnded(),
          value: (value) => this.#reportErrors(() => listener(value as never)),
          failed: (error) =>
            this.#reportErrors(() => handleError(error as MerganserError) || this.#sessions.problem(asError(error))),
        }));
      for (const [i, partition] of partitions.entries()) {
        const received = merged === undefined ? listener : (value: never): void => merged.receive(i, value);
        parts.push(
          this.#sessions
            .of(partition)
            .subscribe(
              this.#targetAt(partition, target),
              { ...operation, ...(operandFor && { value: operandFor(partition) }) },
              received,
              { ...settings, signal: undefined, handleError },
            ),
        );
      }
      if (options?.signal !== undefined) parts.push(onAbort(options.signal, end));
    };
    this.#sessions.subscriptions.set(parts, () => {
      for (const endPart of parts.splice(0)) endPart();
      open({ ...options, timeout: undefined });
    });
    try {
      open(options);
    } catch (error) {
      end();
      throw error;
    }
    return end;
  }

  /** Runs a callback of the application outside a session, which would report its exception. */
  #reportErrors(callback: () => unknown): void {
    try {
      callback();
    } catch (error) {
      this.#sessions.problem(asError(error));
    }
  }

  #partitionOf(target: Target): number {
    return partitionOfHashSlot((target.hashSlot ??= hashSlotOfKey(target.key)), this.#count);
  }

  /** Makes a target of a collection depend on the declaration in this partition. */
  #targetAt(partition: number, target: Target): Target {
    const writes = target.declaration && this.declarations.get(target.declaration);
    if (writes === undefined) return target;
    const { type, key, options, hashSlot } = target;
    // After a split, any of the former partitions stands in.
    return { type, key, options, number: -1, hashSlot, declaration: writes.get(partition) ?? [...writes.values()][0] };
  }

  #writeAt<T>(
    partition: number,
    target: Target,
    operation: Operation,
    options: KeyWriteOptions | undefined,
  ): Promise<T> {
    // A declaration without writes was refused by this client.
    if (
      target.declaration !== undefined &&
      !this.declarations.has(target.declaration) &&
      !this.#sessions.hasSent(target.declaration)
    )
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

  async #takeInAnyLayout(target: Target, operation: Operation, options: KeyWriteOptions | undefined): Promise<unknown> {
    const count = this.#count;
    const taken = await this.#take(target, operation, options).catch((error: MerganserError) => {
      if (count === this.#count || error.code !== 'DISCONNECTED' || error.mayBeDone) throw error;
    });
    return taken === undefined && count !== this.#count ? this.#takeInAnyLayout(target, operation, options) : taken;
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
