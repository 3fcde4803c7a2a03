/**
 * Executes the reads and writes of clients on the store, which validates their operands. A call on one key takes effect
 * at once. Queries and Yjs docs return steps, which the caller runs with pauses. transactions.ts has the transactions.
 *
 * An `Operation` is a decoded method call: its `code`, its operands and an optional `expiry`. Its `Target` is the key
 * with its type and options. `target.name` returns the key after validating it, and so can throw.
 */
import { finish } from '../../base/steps.js';
import { MerganserError } from '../../base/error.js';
import { NO_OPTIONS } from '../../base/known-options.js';
import { refuseFinalStar } from '../../base/prefix.js';
import type { Engine } from '../../store/engine.js';
import { Bounded } from '../../store/data-types/handles/bounded.js';
import type { Counter } from '../../store/data-types/handles/counter.js';
import type { Register } from '../../store/data-types/handles/register.js';
import {
  followsCursor,
  isWait,
  addsContent,
  checkMayExpire,
  isLeaseWrite,
  isShare,
  Op,
  typeOf,
} from '../../protocol/methods.js';
import { perform } from '../../protocol/operand-reader.js';
import type { Operation } from '../../protocol/operands.js';
import { declareCollection, isCollectionRead, isDocumentWrite, readCollection, writeDocument } from './collections.js';
import { checkType, type Target } from './target.js';
import { writeLease } from './leases.js';
import { joinBytes } from '../../base/byte-array.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { totalLength } from '../../protocol/pieces.js';
import { ValueEncoder } from '../../protocol/value-encoder.js';
import { Listing } from '../../store/data-types/handles/listing.js';
import { readChangesOperand } from '../../protocol/changes.js';
import { readTotalsOperand } from '../../protocol/totals.js';

/** Writes above this size may take long. */
const LARGE_WRITE_BYTES = 32 * 1024;

/** Whether a write is sure to be fast. One that removes may meet a large key, however small it is. */
export function isQuickWrite(code: number, bytes: number): boolean {
  if (bytes > LARGE_WRITE_BYTES) return false;
  return addsContent(code) || isDocumentWrite(code) || isShare(code) || isLeaseWrite(code);
}

/**
 * Executes a write, or returns its steps, of which only the last changes data.
 * Its result is false if there was nothing to change. Writes to gauges and
 * presences belong to the client's session, which executes them (session.ts).
 * @param call executes the operation on the handle of its key, the object with the methods of the key's type
 */
export function performWrite(
  store: Engine,
  target: Target,
  operation: Operation,
  call: typeof perform = perform,
): unknown {
  const { moment } = store.replica;
  moment.stopClock();
  try {
    return beginWrite(store, target, operation, call);
  } finally {
    moment.resumeClock();
  }
}

/** `performWrite` within a transaction, which has stopped the clock. */
export function beginWrite(store: Engine, target: Target, operation: Operation, call: typeof perform): unknown {
  const { code, expiry } = operation;
  if (code === Op.store.expire) return target.expire(store, expiry ?? NO_OPTIONS);
  if (code === Op.store.delete) return target.delete(store);
  if (isDocumentWrite(code)) return writeDocument(store, target.name, operation);
  if (code === Op.store.declareCollection) return declareCollection(store, operation);
  if (expiry !== undefined) checkMayExpire(code);
  if (isLeaseWrite(code)) return writeLease(store, target.name, operation);
  if (code === Op.store.requestRights) {
    checkType(target, Op.bounded.decrement);
    return Bounded.requestRights(target.handle(store) as Bounded, operation.n);
  }
  const handle = target.handle(store);
  // The front end has got the decision for it.
  if (code === Op.counter.take) return (handle as Counter).take({ local: true });
  // `addContent` is a separate function, because its closure would cost an allocation in every call of this one.
  return expiry !== undefined && addsContent(code)
    ? addContent(store, target, operation, call)
    : call(handle, operation);
}

/** Executes a write that creates its key if that is missing or has expired, and sets the operation's expiry. */
function addContent(store: Engine, target: Target, operation: Operation, call: typeof perform): unknown {
  const { code, expiry = NO_OPTIONS } = operation;
  const handle = target.handle(store);
  // A fast path for the most frequent write with an expiry.
  if (code === Op.register.set) return (handle as Register).set(operation.value, expiry);
  return store.writeExpiring(target.type, target.key, expiry, () => call(handle, operation));
}

/** Whether the operation takes, reads or closes a snapshot. The session executes such operations (snapshots.ts). */
export function concernsSnapshots({ code }: Operation): boolean {
  return code === Op.store.snapshot || code === Op.store.snapshotRead || code === Op.store.closeSnapshot;
}

/**
 * Executes a read, for a request or a subscription. Snapshots and waits for replication are handled by requests.ts,
 * so they get here only if a client tries to subscribe to them.
 * Errors: those of the read; MALFORMED_MESSAGE for a subscription to a snapshot, or to a wait for replication.
 */
export function performRead(store: Engine, target: Target, operation: Operation): unknown {
  if (concernsSnapshots(operation)) throw new MerganserError('MALFORMED_MESSAGE', 'a snapshot has no subscriptions');
  if (isWait(operation)) throw new MerganserError('MALFORMED_MESSAGE', 'a wait for replication has no subscriptions');
  if (operation.code === Op.store.unreceived)
    throw new MerganserError('MALFORMED_MESSAGE', 'a question about missing writes has no subscriptions');
  if (isCollectionRead(operation.code)) return readCollection(store, operation);
  if (operation.code === Op.store.totals) return store.openTotals.read(readTotalsOperand(operation));
  if (operation.code === Op.store.changes) {
    const { prefix, cursor } = readChangesOperand(operation);
    return store.feeds.page(prefix, cursor);
  }
  if (operation.code === Op.store.keys) refuseFinalStar(operation.value as string);
  const { moment } = store.replica;
  return moment.run(() => {
    const result = perform(isStoreMethod(operation) ? store : target.handle(store), operation);
    if (!(result instanceof Listing) && !followsCursor(operation)) return result;
    // A listing ends with the next write, so it is encoded before other clients are served.
    const pieces = finish(new ValueEncoder().encode(result instanceof Listing ? result.batches() : result));
    moment.checkRoom(totalLength(pieces));
    return new EncodedValue(joinBytes(pieces));
  });
}

/** Whether the operation is a method of the store itself, such as `delete`, and not of a data type. */
export function isStoreMethod({ code }: Operation): boolean {
  return typeOf(code) === undefined;
}
