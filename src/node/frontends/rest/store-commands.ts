/**
 * Requests that concern keys of any type: `/v1/keys` lists them, and `/v1/keys/KEY` shows, expires or deletes one.
 * `/v1/transaction` executes several writes together, each written like a request of its own.
 *
 * This file executes nothing. It translates a request into a `Command`: a target key and an operation of the client
 * protocol. `translateRead` and `translateWrite` dispatch by the `Address`, the parsed form of the URL
 * `/v1/RESOURCE/KEY/ELEMENT?PARAMETERS`, to this file, collections.ts or command.ts.
 *
 * A body can arrive as an encoded value. `openValue` decodes only its outermost level, and `decoded` decodes an item
 * completely. `checkKnown` refuses unknown names; its last argument is the word for them in the error.
 */
import { checkArray, checkString, isPlainObject, wrongArgument } from '../../../base/argument.js';
import { openValue } from '../../../base/encoded-items.js';
import { MerganserError } from '../../../base/error.js';
import { decoded } from '../../../base/limited-decoding.js';
import { MAX_TRANSACTION_WRITES } from '../../../base/limits.js';
import { checkKnown } from '../../../base/known-options.js';
import type { VersionCondition } from '../../../base/transaction-conditions.js';
import { Op } from '../../../protocol/methods.js';
import { operationOf } from '../../../protocol/operation-codec.js';
import type { Operation } from '../../../protocol/operands.js';
import { TransactionWriter } from '../../../protocol/transaction.js';
import type { FrontendStore } from '../../../store/api/frontend-store.js';
import { Target } from '../../service/target.js';
import { type Address, addressIn, isDataUrl, refuseParameters } from '../../http/address.js';
import { readCollection, writeCollection } from './collections.js';
import { type Command, parameterOf, readCommand, writeCommand } from './command.js';
import type { Permissions } from '../../access/permissions.js';
import { preconditionsOf } from './preconditions.js';
import { leaseCommand, readLeases } from './leases.js';
import { isVerb, type Verb } from './resources.js';
import { readTotals } from './totals.js';

/** The number of keys in one answer by default. */
export const PAGE_KEYS = 1000;
/** The key in the target of a command that concerns several keys. */
const NO_KEY = '';
/** Describes the body of a transaction, for errors. */
const TRANSACTION_FORM =
  'the body must be an array of requests like {"method": "PUT", "path": "/v1/registers/a", "body": 1}';
const REQUEST_FIELDS = { method: true, path: true, body: true, ifMatch: true, ifNoneMatch: true };

/** Translates a GET of `/v1/keys` or `/v1/keys/KEY`. Errors: BAD_ARGUMENT. */
function translateKeysRead({ key, element, parameters }: Address): Command {
  refuseElement(element);
  const validNames = key === undefined ? { prefix: true, after: true, limit: true } : {};
  const query = checkKnown(Object.fromEntries(parameters), validNames, 'parameter') as Record<string, string>;
  const { prefix, after, limit } = query;
  if (key === undefined) {
    const pageSize = limit === undefined ? PAGE_KEYS : parameterOf(limit, 'number');
    const command = { ...storeCommand(NO_KEY, Op.store.keys, [prefix, after, pageSize]), hasNoKey: true };
    if (limit !== undefined || after !== undefined) return command;
    return { ...command, read: (store) => checkAllKeys(store.keys(prefix, { limit: PAGE_KEYS + 1 })) };
  }
  const describe = (store: FrontendStore): unknown => {
    const settings = store.settings(key);
    if (settings === undefined) return undefined;
    const ttl = store.ttl(key);
    return ttl === Number.POSITIVE_INFINITY ? settings : { ...settings, ttl };
  };
  // `describe` computes the result. The operation `ttl` serves only for the permission check and the metrics.
  return { ...storeCommand(key, Op.store.ttl, [key]), read: describe };
}

/** For a request that has asked for no page, and so must get all keys. Errors: BAD_ARGUMENT. */
export function checkAllKeys(keys: readonly string[]): readonly string[] {
  if (keys.length <= PAGE_KEYS) return keys;
  const remedy = `add limit=${PAGE_KEYS}, and pass the last key of each page as after`;
  throw new MerganserError('BAD_ARGUMENT', `there are more than ${PAGE_KEYS} such keys; ${remedy}`);
}

/** Translates a GET of `/v1/changes`. Errors: BAD_ARGUMENT. */
function translateChangesRead({ key, parameters }: Address): Command {
  if (key !== undefined)
    throw new MerganserError('BAD_ARGUMENT', 'the prefix is a parameter: /v1/changes?prefix=calls/');
  const { prefix = '', cursor = '' } = checkKnown(
    Object.fromEntries(parameters),
    { prefix: true, cursor: true },
    'parameter',
  );
  return { ...storeCommand(NO_KEY, Op.store.changes, [{ prefix, cursor }]), hasNoKey: true };
}

/** Translates a POST or DELETE of `/v1/keys/KEY`. Errors: BAD_ARGUMENT. */
function translateKeyWrite(verb: string, { key = '', element, parameters }: Address, body: unknown): Command {
  refuseElement(element);
  refuseParameters(parameters, ['durable']);
  if (verb === 'DELETE' && body === undefined) return storeCommand(key, Op.store.delete, []);
  const fields = openValue(body);
  const { expire, expireAt, persist } = checkKnown(
    isPlainObject(fields) ? fields : {},
    { expire: true, expireAt: true, persist: true },
    'method',
  );
  const changes = [expire, expireAt, persist].filter((value) => value !== undefined);
  const isOneValidChange = changes.length === 1 && (persist === undefined || persist === true);
  if (verb !== 'POST' || !isOneValidChange)
    throw wrongArgument('a key takes DELETE, or POST {"expire": MS}, {"expireAt": TIME} or {"persist": true}', body);
  const { target, operation } = storeCommand(key, Op.store.expire, []);
  // All three changes use the same operation: `persist` is an infinite `ttl`.
  const ttl = persist === true ? Number.POSITIVE_INFINITY : expire;
  operation.expiry = (ttl === undefined ? { expireAt } : { ttl }) as NonNullable<Operation['expiry']>;
  return { target, operation };
}

/** Errors: BAD_ARGUMENT. */
function refuseElement(element: string | undefined): void {
  if (element === undefined) return;
  throw new MerganserError('BAD_ARGUMENT', 'the path has too many parts; a slash within a key is written as %2F');
}

/** Translates the body of a POST to `/v1/transaction`. Errors: BAD_ARGUMENT, NOT_ALLOWED, those of the writes. */
export function transactionCommand(store: FrontendStore, permissions: Permissions, body: unknown): Command {
  const conditions: VersionCondition[] = [];
  const commands: Command[] = [];
  const requests = checkArray(TRANSACTION_FORM, openValue(body) as readonly unknown[]);
  if (requests.length > MAX_TRANSACTION_WRITES)
    throw new MerganserError('BAD_ARGUMENT', `a transaction has at most ${MAX_TRANSACTION_WRITES} requests`);
  for (const [i, request] of requests.entries()) {
    try {
      const part = translateTransactionPart(store, permissions, openValue(request));
      conditions.push(...part.conditions);
      if (part.write !== undefined) commands.push(part.write);
    } catch (error) {
      if (!(error instanceof MerganserError)) throw error;
      throw new MerganserError(error.code, `request ${i + 1}: ${error.message}`);
    }
  }
  return transactionOf(commands, conditions);
}

/** Translates one request of a transaction. A GET reads nothing; it only adds a condition on the version of its key. */
function translateTransactionPart(
  store: FrontendStore,
  permissions: Permissions,
  request: unknown,
): { readonly write: Command | undefined; readonly conditions: readonly VersionCondition[] } {
  if (!isPlainObject(request)) throw wrongArgument(TRANSACTION_FORM, request);
  const { method, path, body, ifMatch, ifNoneMatch } = checkKnown(request, REQUEST_FIELDS, 'field');
  const url = checkString('path', decoded(path));
  if (!isDataUrl(url)) throw wrongArgument('path must be /v1/TYPE/KEY or /v1/TYPE/KEY/ELEMENT', url);
  const address = addressIn(url);
  for (const name of ['durable', 'failFast', 'local'])
    if (address.parameters.has(name))
      throw new MerganserError('BAD_ARGUMENT', `${name} applies to the whole transaction: /v1/transaction?${name}=1`);
  if (method === 'GET' && body !== undefined) throw wrongArgument('GET takes no body', body);
  const headers = {
    'if-match': optionalVersion(decoded(ifMatch)),
    'if-none-match': optionalVersion(decoded(ifNoneMatch)),
  };
  const isConditionOnly = method === 'GET' && (ifMatch ?? ifNoneMatch) !== undefined;
  if (!isVerb(method) && !isConditionOnly)
    throw wrongArgument('method must be PUT, POST, PATCH or DELETE, or GET with ifMatch or ifNoneMatch', method);
  const write = isVerb(method) ? translateWrite(store, method, address, body) : undefined;
  return { write, conditions: preconditionsOf(permissions, write ?? translateRead(address), headers) };
}

/**
 * Translates a GET request by the first part of its path. Errors: BAD_ARGUMENT, NOT_FOUND, and those of the operands.
 */
export function translateRead(address: Address): Command {
  if (address.resource === 'keys') return translateKeysRead(address);
  if (address.resource === 'changes') return translateChangesRead(address);
  if (address.resource === 'leases') return readLeases(address);
  if (address.resource === 'totals') return readTotals(address);
  return address.resource === 'collections' ? readCollection(address) : readCommand(address);
}

/** Translates a write by the first part of its path. Errors: BAD_ARGUMENT, and those of the operands. */
export function translateWrite(store: FrontendStore, verb: Verb, address: Address, body: unknown): Command {
  if (address.resource === 'keys') return translateKeyWrite(verb, address, body);
  if (address.resource === 'collections') return writeCollection(verb, address, body, store);
  return leaseCommand(verb, address, body) ?? writeCommand(verb, address, body);
}

/** Combines commands into one atomic command, which is executed only if all conditions hold. */
export function transactionOf(commands: readonly Command[], conditions: readonly VersionCondition[]): Command {
  const writer = new TransactionWriter(conditions);
  for (const { target, operation } of commands) writer.add(target, operation);
  return { ...storeCommand(NO_KEY, Op.store.transaction, [writer.finish()]), parts: commands };
}

function optionalVersion(value: unknown): string | undefined {
  return value === undefined ? undefined : checkString('a version', value);
}

/** A command for an operation that works on keys of any type. The type 'register' is only a placeholder. */
function storeCommand(key: string, code: number, operands: readonly unknown[]): Command {
  return { target: new Target('register', key, {}), operation: operationOf(code, operands) };
}
