/**
 * Requests that concern collections: `/v1/collections/NAME` is a query, and `/v1/collections/NAME/ID` a document. They
 * become the operations that SDK clients send (protocol/collections.ts), so the same permissions and limits apply.
 *
 * The parameters of a query are conditions: `state=queued` for a value, and `at:gte=5` for a comparison. A parameter is
 * always a text, but the field may contain a number. So `n=5` finds the number and the text, and `n="5"` only the text.
 *
 *   GET /v1/collections/calls?state=queued&at:gte=5&limit=10
 *   find({ where: { state: 'queued', at: { gte: 5 } }, limit: 10 })
 *
 * This file only translates. Its input is an `Address`, the parsed URL, in which `key` is NAME and `element` is ID. Its
 * output is a `Command`, which the caller executes: an operation and its target key. If the command has a function
 * `read`, that runs instead, and the operation serves only for the permission check and the metrics.
 *
 * Parsing consumes `parameters`: each recognised parameter is removed. The remaining ones become conditions, or
 * `refuseParameters` throws for them. The list that is passed to `refuseParameters` is only for its error message.
 */
import { describeValue, isPlainObject, wrongArgument } from '../../../base/argument.js';
import { joinBytes } from '../../../base/byte-array.js';
import { checkCollectionName, documentKey, documentPrefix } from '../../../base/collection-name.js';
import { openValue } from '../../../base/encoded-items.js';
import { EncodedValue } from '../../../base/encoded-value.js';
import type { ExpiryOptions } from '../../../base/expiry-time.js';
import { MerganserError } from '../../../base/error.js';
import { checkKnown } from '../../../base/known-options.js';
import { finish, type Steps } from '../../../base/steps.js';
import { Op } from '../../../protocol/methods.js';
import { operationOf } from '../../../protocol/operation-codec.js';
import { ValueEncoder } from '../../../protocol/value-encoder.js';
import type { FrontendStore } from '../../../store/api/frontend-store.js';
import type { Collection } from '../../../store/api/handles.js';
import type { Condition, Scalar } from '../../../store/api/requests.js';
import { fromJson } from '../../../base/json/json-value.js';
import { Target } from '../../service/target.js';
import { type Address, type Parameters, refuseParameters, takeSwitch } from '../../http/address.js';
import { withoutInfiniteLimit } from '../../../base/query-options.js';
import { operandIn, scalarsIn } from '../../../protocol/condition-text.js';
import { toSentQuery } from '../../../protocol/query-codec.js';
import { type Command, expiryIn, parameterOf, READ_PARAMETERS, WRITE_PARAMETERS } from './command.js';
import { type PageOptions, readPlace } from './pages.js';
import { MethodRefused, type Verb } from './resources.js';

/** The operations that a parameter such as `?count` selects. The default is `find`, which returns the documents. */
const READS: Readonly<Record<string, number>> = {
  unique: Op.store.findUnique,
  count: Op.store.count,
  explain: Op.store.explain,
  policy: Op.store.policy,
};
/** The parameters that can accompany `?keys`, which lists ids. */
const ID_LIST_PARAMETERS = { after: true, before: true, match: true, limit: true };
/** The fields in the body of `PUT ?policy`. */
const POLICY_FIELDS = { indexes: true, unique: true, local: true, ttl: true, backing: true };
/** The name of a parameter such as `at:gte`: a field and a comparison. */
export const COMPARISON: RegExp = /^(.+):(gt|gte|lt|lte|ne|in|startsWith)$/s;
/**
 * Matches a parameter name that suggests a comparison in the syntax of another database: `at:neq`, `at[gte]`, `at.$gt`,
 * `at gte`, or `at>=5`, which is parsed as the name `at>`. Names of columns, such as `Cost ($)`, do not match.
 */
const FOREIGN_COMPARISON = /[:<>=!~^*|{}"]|(?<! )\[(?!\])|\$\p{L}|^\s|\s$|\S\$$|\s(?:[gl]te?|neq?|eq|like)(?:\s|$)/u;

/** Whether an operation of `Op.store` (the operations that belong to no data type) supports `?watch`. */
export function hasLiveResult(code: number): boolean {
  return code === Op.store.find || code === Op.store.findUnique || code === Op.store.count || code === Op.store.totals;
}

/** Translates a GET. Errors: BAD_ARGUMENT, BAD_KEY, KEY_TOO_LONG. */
export function readCollection({ key = '', element, parameters }: Address): Command {
  const name = checkCollectionName(key);
  if (element !== undefined) return readDocument(name, element, parameters);
  // A bare `?take` is the write of that name. `?take=x` is allowed, as a condition on a field called `take`.
  if (parameters.get('take') === '')
    throw new MethodRefused('GET', ['POST'], 'take changes a document, so send it with POST');
  const prefix = consumeParameter(parameters, 'keys');
  if (prefix !== undefined)
    return collectionCommand(Op.store.ids, { name, prefix, options: idListOptionsIn(parameters) });
  const read = consumeReadName(parameters);
  if (read === 'policy') refuseParameters(parameters, []);
  const query = queryIn(parameters);
  const operand = { name, query: toSentQuery(query) };
  if (read === 'unique')
    return { ...collectionCommand(Op.store.findUnique, operand), read: (store) => findUnique(store, name, query) };
  if (read !== undefined) return collectionCommand(READS[read] as number, operand);
  const { order, limit, after } = query as Partial<PageOptions> & { readonly after?: unknown };
  // With `page`, the answer gets a `Link` header with the URL of the next page (pages.ts).
  const command = collectionCommand(Op.store.find, operand);
  const hasPages = after !== undefined && order !== undefined && limit !== undefined;
  return hasPages ? { ...command, page: { order, limit } } : command;
}

/** Removes the parameter that selects one of READS, and returns its name. Errors: BAD_ARGUMENT if there are several. */
function consumeReadName(parameters: Parameters): string | undefined {
  const [read, otherRead] = Object.keys(READS).filter((candidate) => consumeMethod(parameters, candidate));
  if (otherRead !== undefined)
    throw new MerganserError('BAD_ARGUMENT', `a request has ${read} or ${otherRead}, not both`);
  return read;
}

/** Like `Collection.findUnique`, but a missing document is an error. Errors: NOT_FOUND, and those of that method. */
function* findUnique(store: FrontendStore, name: string, query: object): Steps<object> {
  const entry = yield* store.collection(name).findUniqueInSteps(query);
  if (entry === undefined) throw new MerganserError('NOT_FOUND', `no document of ${name} has these values`);
  return entry;
}

function readDocument(name: string, id: string, parameters: Parameters): Command {
  refuseParameters(parameters, READ_PARAMETERS);
  const { target, operation } = documentCommand(Op.map.entries, name, id, []);
  // Open the collection only once: the command is cached, and reused for further GETs of this URL (recent-reads.ts).
  let collection: Collection | undefined;
  const open = (store: FrontendStore): Collection => (collection ??= store.collection(name));
  // The stamp is a number that changes with the document. While it stays the same, the previous answer is reused.
  return { target, operation, read: (store) => open(store).getInSteps(id), stamp: (store) => open(store).stampOf(id) };
}

/** Translates a PUT, POST, PATCH or DELETE. Errors: as `readCollection`; those of the document or the policy. */
export function writeCollection(verb: Verb, address: Address, body: unknown, store: FrontendStore): Command {
  const { key = '', element, parameters } = address;
  const name = checkCollectionName(key);
  if (element !== undefined) return writeDocument(verb, name, element, parameters, body);
  if (verb === 'POST' && consumeMethod(parameters, 'take')) return takeDocument(name, parameters, body);
  if (verb === 'POST') {
    const id = store.collection(name).newId();
    return { ...writeDocument('PUT', name, id, parameters, body), created: { collection: name, id } };
  }
  if (verb !== 'PUT' || !consumeMethod(parameters, 'policy'))
    throw new MethodRefused(verb, ['GET', 'POST'], 'send a document with POST to add it, or a policy with PUT ?policy');
  refuseParameters(parameters, ['durable']);
  const operand = { ...checkKnown(objectIn(body), POLICY_FIELDS), name, replaces: true };
  return collectionCommand(Op.store.declareCollection, encodedLikeBody(body, operand));
}

/**
 * Translates `POST ?take`, which claims one matching document as from a work queue. The body holds the changes to that
 * document; without a body, the document is deleted.
 */
function takeDocument(name: string, parameters: Parameters, body: unknown): Command {
  const atLeastOnce = takeSwitch(parameters, 'atLeastOnce');
  const changes = body === undefined ? {} : changesIn(body);
  const operand = { name, query: toSentQuery(queryIn(parameters)), ...changes, atLeastOnce };
  return collectionCommand(Op.store.take, encodedLikeBody(body, operand));
}

function writeDocument(verb: Verb, name: string, id: string, parameters: Parameters, body: unknown): Command {
  const expiry = verb === 'DELETE' ? undefined : expiryIn(parameters);
  refuseParameters(parameters, verb === 'DELETE' ? ['durable'] : WRITE_PARAMETERS);
  if (verb === 'DELETE') {
    if (body !== undefined) throw wrongArgument('DELETE takes no body', body);
    return documentCommand(Op.store.delete, name, id, []);
  }
  if (verb === 'PUT') {
    // `objectIn` also validates a long, encoded body, which is then passed on as it is.
    const fields = objectIn(body);
    return documentCommand(Op.store.setDocument, name, id, [EncodedValue.is(body) ? body : fields], expiry);
  }
  if (verb === 'POST')
    throw new MethodRefused(
      verb,
      ['GET', 'PUT', 'PATCH', 'DELETE'],
      'change fields with PATCH, or replace it with PUT',
    );
  return documentCommand(Op.store.updateDocument, name, id, [encodedLikeBody(body, changesIn(body))], expiry);
}

/**
 * Returns an operand that was built from a body, encoded if the body was. A long body is read into an `EncodedValue`
 * (request-body.ts). Its nested fields stay encoded, so the operand around them must be encoded too.
 */
function encodedLikeBody(body: unknown, operand: object): object {
  return EncodedValue.is(body) ? new EncodedValue(joinBytes(finish(new ValueEncoder().encode(operand)))) : operand;
}

/** Splits the body of an update into fields to set and fields to remove. The value null removes a field. */
function changesIn(body: unknown): { readonly set: object; readonly remove: readonly string[] } {
  const fields = Object.entries(objectIn(body));
  return {
    set: Object.fromEntries(fields.filter(([, value]) => value !== null)),
    remove: fields.filter(([, value]) => value === null).map(([field]) => field),
  };
}

/**
 * Refuses a JSON merge patch (RFC 7396) with an object in a field. Its sender expects that the other contents of the
 * field stay, but a write replaces the whole field. Errors: BAD_ARGUMENT.
 */
export function refuseNestedMerge(body: unknown): void {
  for (const [field, value] of Object.entries(objectIn(body))) {
    if (!(EncodedValue.is(value) ? value.isObject : isPlainObject(value))) continue;
    throw new MerganserError(
      'BAD_ARGUMENT',
      `a merge patch cannot change a part of the field ${describeValue(field)}; send the whole field, as application/json`,
    );
  }
}

/** A command for a whole collection, whose name is in the operand. The target is only a placeholder. */
export function collectionCommand(code: number, operand: object): Command {
  const operation = operationOf(code, [operand]);
  return { target: new Target('register', ' ', {}), operation, hasNoKey: true };
}

/**
 * A command for one document, which is stored as a map under its own key. Errors: BAD_KEY, and those of the operands.
 */
function documentCommand(
  code: number,
  name: string,
  id: string,
  operands: readonly unknown[],
  expiry?: ExpiryOptions,
): Command {
  const operation = operationOf(code, operands);
  if (expiry !== undefined) operation.expiry = expiry;
  return { target: new Target('map', documentKey(documentPrefix(name), id), {}), operation };
}

/** Builds a query. `order`, `limit`, `after` and `scan` are options, and all other parameters are conditions. */
export function queryIn(parameters: Parameters): object {
  const [order, limit, after] = ['order', 'limit', 'after'].map((name) => consumeParameter(parameters, name));
  const scan = takeSwitch(parameters, 'scan');
  const query: { where: object; order?: string; limit?: unknown; after?: unknown; scan?: boolean } = {
    where: conditionsIn(parameters),
  };
  if (order !== undefined) query.order = order;
  if (limit !== undefined) query.limit = parameterOf(limit, 'number');
  if (after !== undefined) query.after = readPlace(after, order);
  if (scan) query.scan = scan;
  return query;
}

export function conditionsIn(parameters: Parameters): Record<string, Condition<Scalar>> {
  // Collect in a Map. A plain object would silently drop a condition on `__proto__`, which must be refused instead.
  const where = new Map<string, Condition<Scalar>>();
  for (const [name, text] of parameters) {
    const [, field, comparison] = COMPARISON.exec(name) ?? [];
    if (field === undefined || comparison === undefined) where.set(checkPlainField(name), equalTo(text));
    else {
      // Example: `at=5&at:gte=3`.
      const hasEqualityToo = parameters.has(field) && !COMPARISON.test(field);
      if (hasEqualityToo)
        throw new MerganserError(
          'BAD_ARGUMENT',
          `${describeValue(field)} has a value and a comparison; omit one of them`,
        );
      const otherComparisons = where.get(field) as object | undefined;
      where.set(field, { ...otherComparisons, [comparison]: operandIn(text, comparison) });
    }
  }
  return Object.fromEntries(where);
}

/**
 * Errors: BAD_ARGUMENT if the name may contain an unknown comparison, because the query would silently find nothing.
 */
function checkPlainField(name: string): string {
  if (!FOREIGN_COMPARISON.test(name)) return name;
  throw new MerganserError(
    'BAD_ARGUMENT',
    `${describeValue(name)} has an unknown comparison; write FIELD:gte=VALUE, with gt, gte, lt, lte, ne, in or startsWith. If a field really has this name, add :in`,
  );
}

function equalTo(text: string): Condition<Scalar> {
  const values = scalarsIn(text);
  return values.length === 1 ? (values[0] as Scalar) : { in: values };
}

/** The paging options of `?keys`. Errors: BAD_ARGUMENT for any other parameter. */
function idListOptionsIn(parameters: Parameters): object {
  const { limit, ...rest } = checkKnown(Object.fromEntries(parameters), ID_LIST_PARAMETERS, 'parameter') as Record<
    string,
    string
  >;
  return limit === undefined ? rest : withoutInfiniteLimit({ ...rest, limit: parameterOf(limit, 'number') });
}

/**
 * Removes a parameter that selects a method, and returns whether it was there. Errors: BAD_ARGUMENT for `count=3`,
 * which is probably meant as a condition.
 */
function consumeMethod(parameters: Parameters, name: string): boolean {
  const text = consumeParameter(parameters, name);
  if (text === undefined) return false;
  if (text === '' || text === 'true') return true;
  const remedy = `write a condition on a field of this name as ${name}:in=VALUE`;
  throw new MerganserError('BAD_ARGUMENT', `${name} takes no value; ${remedy}`);
}

/** Removes a parameter and returns it. */
export function consumeParameter(parameters: Parameters, name: string): string | undefined {
  const text = parameters.get(name);
  parameters.delete(name);
  return text;
}

/** The fields of a body. In a long body, nested values stay encoded. Errors: BAD_ARGUMENT if it is not an object. */
function objectIn(body: unknown): Readonly<Record<string, unknown>> {
  const value = EncodedValue.is(body) ? openValue(body) : fromJson(body);
  if (isPlainObject(value)) return value;
  throw wrongArgument('the body must be an object', value);
}
