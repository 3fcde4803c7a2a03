/**
 * Tells which writes of clients need a decision of the cluster (decisions/decisions.ts), and what they claim. It also
 * gives such a write the form in which the decider checks it, and executes it if its origin is lost.
 */
import { randomUUID } from 'node:crypto';
import { ADDS, type Claim, claimOf, READS, WRITES } from '../../base/claims.js';
import { asMerganserError, MerganserError } from '../../base/error.js';
import { finish, isSteps, LATER, type Steps } from '../../base/steps.js';
import { Op } from '../../protocol/methods.js';
import { blankOperation, type Operation } from '../../protocol/operands.js';
import { transactionOf, TransactionReader, TransactionWriter } from '../../protocol/transaction.js';
import type { Engine } from '../../store/engine.js';
import type { HashedName, WriteContent } from '../../store/features/ids/duplicates/write-name.js';
import { hashOfParts } from '../../store/writes/id-hash.js';
import type { Refusal } from '../../sync/decisions/decider.js';
import type { Redoer } from '../decisions/deciding.js';
import type { Decisions } from '../decisions/decisions.js';
import type { DecidedWrite } from '../decisions/requester.js';
import { isDocumentWrite, uniqueClaimsOf, waitsForIndexes } from './collections.js';
import { contentOfWrite, operationOn, sha256 } from './once.js';
import type { Target } from './target.js';
import { contentOfTransaction, type IfMissing, performTransaction, tryTransaction } from './transactions.js';
import { kindOfWrite } from './write-kinds.js';

/** A larger write is not copied into its request, so only its origin can execute it. */
const MAX_REDO_BYTES = 256 << 10;

/** A transaction, and its `Details` as JSON. */
export type Redo = readonly [transaction: Uint8Array, details: string];

export type WriteDecisions = Pick<Decisions<Redo>, 'areNeeded' | 'isPaused' | 'run' | 'openWritesOf'>;

/** The arguments of `Once.rememberResult`, for a reply that a retry must get again. */
export type KeptReply = readonly [
  name: HashedName,
  content: WriteContent,
  hash: string,
  reply: unknown,
  hasData: boolean,
];

interface Details {
  /** Under this name, the executions of the origin and of the decider count once. */
  readonly name: HashedName | undefined;
  readonly content: WriteContent;
  readonly ifMissing: IfMissing;
  readonly reply?: KeptReply | undefined;
}

export interface Plan extends Pick<DecidedWrite<Redo, unknown>, 'claims' | 'redo' | 'isReady'> {
  /** The origin must execute the write under this name. */
  readonly name: HashedName | undefined;
  /** Set if this node skips the write by itself, without a decision. */
  readonly isDuplicate?: true;
}

export interface PlanOptions extends Pick<Details, 'name' | 'ifMissing' | 'reply'> {
  /** What the name refers to, if that is not simply the writes. */
  readonly content?: WriteContent | undefined;
  /** Names a write without an id, if it can be sent again. */
  readonly origin?: string;
}

/** Whether a write has a condition, adds a unique value, or is a counter's take. Errors: those of its operands. */
export function needsDecision(store: Engine, decisions: WriteDecisions, target: Target, operation: Operation): boolean {
  const { code } = operation;
  const mayDepend = code === Op.store.transaction || code === Op.counter.take || isDocumentWrite(code);
  if (!mayDepend || target.isLocal) return false;
  if (code === Op.counter.take) return decisions.areNeeded;
  if (code !== Op.store.transaction)
    return store.hasUniqueIndexes && decisions.areNeeded && uniqueClaimsOf(store, target.key, operation).length > 0;
  const reader = transactionOf(operation);
  if (reader.conditions.length > 0) return decisions.areNeeded;
  return (
    store.hasUniqueIndexes &&
    decisions.areNeeded &&
    reader.readAll().writes.some((write) => uniqueClaimsOf(store, write.target.key, write.operation).length > 0)
  );
}

/** The keys that a write reads or changes. */
export function claimsOnKeys(key: string, operation: Operation): Claim[] {
  if (operation.code !== Op.store.transaction) {
    const commutes = kindOfWrite(operation.code).duplicate === 'undone' && operation.expiry === undefined;
    return [`${commutes ? ADDS : WRITES}${key}`];
  }
  const { conditions, writes } = transactionOf(operation).readAll();
  const written = writes.flatMap((write) => claimsOnKeys(write.target.key, write.operation));
  return [...conditions.map(([name]): Claim => `${READS}${name}`), ...written];
}

/** Errors: ID_REUSED; UNIQUE_VIOLATION if this node sees that already. */
export function planWrite(store: Engine, target: Target, operation: Operation, given: PlanOptions): Plan {
  const { ifMissing, reply, origin = randomUUID() } = given;
  const claims = claimsOnKeys(target.key, operation);
  if (reply !== undefined) claims.push(claimOnName(reply[0]));
  if (operation.code === Op.counter.take) return { claims, name: undefined };
  const isSingle = operation.code !== Op.store.transaction;
  const reader = (isSingle ? transactionWith(target, operation) : transactionOf(operation)).readAll();
  const generated: HashedName = { kind: 'hash', hash: hashOfParts(['decided', origin], sha256) };
  // A name leaves a receipt, which a client that only reads must not cause.
  const name = given.name ?? (reader.writes.length > 0 ? generated : undefined);
  const content =
    given.content ??
    (isSingle ? contentOfWrite(operationOn(target.name, operation)) : contentOfTransaction(reader.writes));
  const details: Details = { name, content, ifMissing, reply };
  if (isKnown(store, details)) return { claims, name, isDuplicate: true };
  if (name !== undefined) claims.push(claimOnName(name));
  const isReady = (): boolean => areIndexesReady(store, reader);
  const unique = reader.writes.flatMap((write) => uniqueClaimsOf(store, write.target.key, write.operation));
  const refusal =
    unique.length > 0 && isReady() ? refusalOf(() => tryTransaction(store, reader, ifMissing)) : undefined;
  if (refusal?.[0] === 'UNIQUE_VIOLATION') throw new MerganserError(...refusal);
  const redo: Redo | undefined =
    reader.bytes.length > MAX_REDO_BYTES ? undefined : [new Uint8Array(reader.bytes), JSON.stringify(details)];
  return { claims: [...new Set([...claims, ...unique])], redo, isReady, name };
}

/** A decided write must end in the step of its grant. */
export function finishAtOnce<T>(result: T | Steps<T>): T {
  return isSteps(result) ? finish(withoutWaits(result as Steps<T>)) : result;
}

/** Once its indexes are ready, a write waits only to give other clients a turn. */
function* withoutWaits<T>(steps: Steps<T>): Steps<T> {
  for (let waits = 0; ; yield) {
    const step = steps.next();
    if (step.done === true) return step.value;
    if (step.value === LATER && ++waits > 1) steps.throw(new MerganserError('NOT_READY', 'an index is not built yet'));
  }
}

export function redoerOf(store: Engine): Redoer<Redo> {
  return {
    check([bytes, text]) {
      const [reader, details] = [new TransactionReader(bytes).readAll(), detailsIn(text)];
      if (!areIndexesReady(store, reader)) return 'later';
      return refusalOf(() => isKnown(store, details) || tryTransaction(store, reader, details.ifMissing));
    },
    execute([bytes, text]) {
      const [reader, details] = [new TransactionReader(bytes).readAll(), detailsIn(text)];
      const { name, content, reply } = details;
      const write = (): void => {
        if (isKnown(store, details)) return;
        // The conditions held at the grant, and the origin may have relied on that.
        const operation = { ...blankOperation(), code: Op.store.transaction, value: reader.withoutConditions() };
        finishAtOnce(store.rights.withDurableUses(() => performTransaction(store, operation, 'ignore', name, content)));
        if (reply !== undefined) store.ids.once.rememberResult(...reply);
      };
      return areIndexesReady(store, reader) && refusalOf(write) === undefined;
    },
  };
}

/** Errors: ID_REUSED. */
function isKnown({ ids: { once } }: Engine, { name, content, reply }: Details): boolean {
  return (
    (name !== undefined && once.isDuplicate(name, content)) ||
    (reply !== undefined && once.isDuplicate(reply[0], reply[1]))
  );
}

/** A retry must wait for the write that it repeats. */
function claimOnName(name: HashedName): Claim {
  return claimOf(WRITES, name.kind === 'hash' ? name.hash : hashOfParts([name.owner, name.id], sha256));
}

function detailsIn(text: string): Details {
  const details = JSON.parse(text) as Details;
  return details.name?.kind === 'id' ? { ...details, name: { ...details.name, sha256 } } : details;
}

function transactionWith(target: Target, operation: Operation): TransactionReader {
  const writer = new TransactionWriter([]);
  writer.add(target, operation);
  return new TransactionReader(writer.finish());
}

function areIndexesReady(store: Engine, { writes }: TransactionReader): boolean {
  return !writes.some(({ target, operation }) => isDocumentWrite(operation.code) && waitsForIndexes(store, target.key));
}

function refusalOf(work: () => unknown): Refusal | undefined {
  try {
    work();
    return undefined;
  } catch (error) {
    const { code, message } = asMerganserError(error);
    return [code, message];
  }
}
