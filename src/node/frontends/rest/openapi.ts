/**
 * Describes data over HTTP in OpenAPI 3.1, for programs that generate clients or pages from it. The methods of all
 * types come from the tables by which requests are executed (resources.ts, command.ts).
 *
 * A *verb* is an HTTP method. A *method* belongs to a data type, such as `add` of a set, and its *operands* are its
 * arguments. A request can call a method in three ways:
 *
 *   GET, PUT or DELETE         calls the method that `RESOURCES` assigns to the verb
 *   GET ?METHOD=OPERAND        calls any read by its name
 *   POST {"METHOD": OPERAND}   calls any write by its name
 *
 * If the first operand is an *element* (of a set, or a map field, or a member), it is the last segment of the path.
 */
import { SWITCHES } from '../../../crdt/settings.js';
import type { BuiltIn } from '../../../crdt/crdt.js';
import { TYPE_NAMES } from '../../../crdt/schema.js';
import { type Method, methodsOf } from '../../../protocol/methods.js';
import { concernsElement, type Kind, KINDS, namesOf } from './operand-kinds.js';
import { RESOURCES, type Verbs } from './resources.js';

type Json = Readonly<Record<string, unknown>>;

const ANY: Json = { description: 'any JSON value' };
const NUMBER: Json = { type: 'number' };
const TEXT: Json = { type: 'string' };
const OBJECT: Json = { type: 'object' };
/** The value of a method without operands, as in {"enable": true}. */
const NO_OPERAND: Json = { const: true };
/** A parameter without a value. */
const NO_VALUE: Json = { const: '' };

/** The JSON of each kind of operand. */
const OPERANDS: Readonly<Record<Kind, Json>> = {
  text: TEXT,
  number: NUMBER,
  numbers: { type: 'array', items: NUMBER },
  bytes: objectOf({ $bytes: { ...TEXT, description: 'base64url' } }, ['$bytes']),
  value: ANY,
  object: OBJECT,
};

const CONDITIONS_DESCRIPTION = 'A query of documents, for example state=queued, at:gte=5, order=at or limit=10';
/** The filters of a collection query. `explode` makes each property of the object a query parameter of its own. */
const CONDITIONS: Json = {
  name: 'conditions',
  in: 'query',
  description: CONDITIONS_DESCRIPTION,
  schema: { type: 'object', additionalProperties: TEXT },
  style: 'form',
  explode: true,
};

/** The options of a DELETE, which all other writes have too. */
const DELETE_OPTIONS: Json = {
  durable: inQuery(
    'durable',
    TEXT,
    'Answer a write when so many other regions have it, a second node of this region (replica), or the disk (disk)',
  ),
  ifMatch: inHeader('If-Match', 'Write only if the key has this version'),
  ifNew: inHeader('If-None-Match', 'With *, write only if the key does not exist'),
  idempotencyKey: inHeader('Idempotency-Key', 'Execute writes with the same text once'),
  idempotencyScope: inHeader('Idempotency-Scope', 'Count them once within this name, whatever their keys'),
};
/** The options of PUT, POST and PATCH. */
const WRITE_OPTIONS: Json = {
  ...DELETE_OPTIONS,
  ttl: inQuery('ttl', { anyOf: [NUMBER, TEXT] }, 'When the written key expires: milliseconds, or a time like 1h30m'),
  expireAt: inQuery('expireAt', NUMBER, 'When the written key expires, in milliseconds since 1970'),
};
const FAIL_FAST: Json = inQuery('failFast', { type: 'boolean' }, 'Do not wait if a bounded counter is exhausted');
/** Options of every read. */
const READ_OPTIONS: Json = {
  watch: inQuery('watch', NO_VALUE, 'Send the value now and after every change, as server-sent events'),
  settled: inQuery('settled', NO_VALUE, 'Wait for the writes of all regions, and until their duplicates are undone'),
  ifChanged: inHeader('If-None-Match', 'Answer a read with 304 if the key still has this version'),
  fresh: inHeader('Cache-Control', 'With no-cache, ask the other regions for their writes before reading'),
};

/** Builds the OpenAPI document. @param version the version of the package */
export function openApi(version: string): Json {
  return {
    openapi: '3.1.0',
    info: {
      title: 'Merganser',
      version,
      description: 'Data over HTTP. Every node explains it at /docs/build/http.html, and lists it at /docs/api.html.',
    },
    servers: [{ url: '/' }],
    // The empty alternative makes the token optional, because a node without a secret requires none.
    security: [{}, { token: [] }],
    tags: [...TYPE_NAMES, 'collection', 'key', 'transaction'].map((name) => ({ name })),
    paths: {
      ...Object.fromEntries(TYPE_NAMES.flatMap(pathsOf)),
      ...collectionPaths(),
      ...otherPaths(),
      '/v1/leases': {
        get: readOperation('presence', 'GET leases', 'Returns the valid leases', [
          inQuery('prefix', TEXT, 'The beginning of their names'),
        ]),
      },
      '/v1/leases/{key}': {
        parameters: [inPath('key')],
        ...leaseOperations('lease', inQuery('ttl', { anyOf: [NUMBER, TEXT] }, 'How long the lease lasts')),
      },
    },
    components: {
      parameters: { ...READ_OPTIONS, ...WRITE_OPTIONS },
      securitySchemes: { token: { type: 'http', scheme: 'bearer' } },
      responses: {
        Problem: {
          description: 'An error with a code, which /docs/reference/errors.html explains',
          content: { 'application/problem+json': { schema: problemSchema() } },
        },
      },
    },
  };
}

/** The paths of a type: one for its keys, and one for their elements if the type has elements. */
function pathsOf(type: BuiltIn): [path: string, item: Json][] {
  const { path, key, element } = RESOURCES[type];
  const paths: [string, Json][] = [[`/v1/${path}/{key}`, pathItem(type, key, 'key')]];
  if (element !== undefined) paths.push([`/v1/${path}/{key}/{element}`, pathItem(type, element, 'element')]);
  return paths;
}

/** Describes PUT and DELETE of a lease or of its member (leases.ts). */
function leaseOperations(subject: string, parameter: Json, body?: Json): Json {
  const done = { 204: { description: 'Done' } };
  return {
    put: {
      ...operation(
        'presence',
        `PUT ${subject}`,
        `Creates or renews a ${subject}`,
        [{ ...parameter, required: true }],
        done,
      ),
      ...(body !== undefined && { requestBody: { content: { 'application/json': { schema: body } } } }),
    },
    delete: operation('presence', `DELETE ${subject}`, `Ends a ${subject}`, [], done),
  };
}

/** Describes GET, PUT, DELETE and POST at the path of a key or of an element. */
function pathItem(type: BuiltIn, verbs: Verbs, level: 'key' | 'element'): Json {
  const isElement = level === 'element';
  const { reads = {}, writes = {}, writesShares = false } = methodsOf(type);
  const isAtThisPath = ([, method]: [string, Method]): boolean => concernsElement(method) === isElement;
  const settings = (RESOURCES[type].settings ?? []).map((name) =>
    inQuery(name, Object.values(SWITCHES).includes(name) ? { type: 'boolean' } : NUMBER, 'A setting of the key'),
  );
  const parameters = [inPath('key'), ...(isElement ? [inPath('element')] : []), ...settings];
  const nameOf = (verb: string): string => `${verb} ${type}${isElement ? ' element' : ''}`;
  // Omit the writes of gauges and presences (`writesShares`). Their data belongs to a client session, which HTTP lacks.
  const calls = Object.entries(writesShares ? {} : writes)
    .filter(isAtThisPath)
    .map(([name, method]) => bodyOfCall(name, operandsOf(method, isElement)));
  const readParameters = Object.entries(reads)
    .filter(isAtThisPath)
    .flatMap(([name, method]) => parametersOfRead(name, operandsOf(method, isElement)));
  const item: Record<string, unknown> = { parameters };
  if (verbs.GET !== undefined || readParameters.length > 0) {
    const summary = `Calls ${verbs.GET ?? 'the method in the query'}`;
    item['get'] = readOperation(type, nameOf('GET'), summary, distinct(readParameters));
  }
  if (type === 'presence' && isElement)
    Object.assign(item, leaseOperations('leased member', inQuery('lease', TEXT, 'The name of its lease'), ANY));
  if (verbs.PUT !== undefined) {
    // The body of a PUT is the first operand.
    const [body] = operandsOf(writes[verbs.PUT] as Method, isElement).map(([, schema]) => schema);
    item['put'] = writeOperation(type, nameOf('PUT'), `Calls ${verbs.PUT}`, body);
  }
  if (verbs.DELETE !== undefined) item['delete'] = writeOperation(type, nameOf('DELETE'), `Calls ${verbs.DELETE}`);
  if (calls.length > 0)
    item['post'] = writeOperation(type, nameOf('POST'), 'Calls a method by its name', { oneOf: calls });
  return item;
}

/** The name and schema of each operand of a method. With `isElement`, omits the first, because the path has it. */
function operandsOf(method: Method, isElement: boolean): [name: string, schema: Json][] {
  const names = namesOf(method);
  // `takes` names the method's signature, and `KINDS` lists the kind of each operand in that signature.
  const all = KINDS[method.takes ?? 'none'].map((kind, i): [string, Json] => [names[i] as string, OPERANDS[kind]]);
  return isElement ? all.slice(1) : all;
}

/** The parameters that call a read: `?METHOD=OPERAND&NAME=OPERAND`. */
function parametersOfRead(name: string, [first, ...others]: readonly [string, Json][]): Json[] {
  const method = inQuery(name, first?.[1] ?? NO_VALUE, `Calls ${name}`);
  return [method, ...others.map(([other, schema]) => inQuery(other, schema))];
}

/** The schema of a body that calls a write: `{"METHOD": OPERAND, "NAME": OPERAND}`. */
function bodyOfCall(name: string, [first, ...others]: readonly [string, Json][]): Json {
  return { ...objectOf({ [name]: first?.[1] ?? NO_OPERAND, ...Object.fromEntries(others) }, [name]), title: name };
}

function collectionPaths(): Json {
  const tag = 'collection';
  const indexes = { type: 'array', items: ANY };
  const policy = objectOf({ indexes, unique: indexes, local: indexes, ttl: NUMBER, backing: TEXT }, []);
  const others = [
    inQuery('order', TEXT, 'The fields to sort by, such as state,-at; a minus sign means descending order'),
    inQuery('limit', NUMBER, 'The maximum number of documents'),
    inQuery('after', TEXT, 'Where the page begins; empty for the first one'),
    inQuery('scan', NO_VALUE, 'Allow a query that has no suitable index'),
    inQuery('unique', NO_VALUE, 'Return the one document with these values in a unique index, or 404'),
    inQuery('count', NO_VALUE, 'Return the number of these documents'),
    inQuery('explain', NO_VALUE, 'Return how the query is answered'),
    inQuery('policy', NO_VALUE, 'Return the indexes and the expiry'),
    inQuery('keys', TEXT, 'Return the ids that begin with this text'),
  ];
  const take = inQuery('take', NO_VALUE, 'Hand out one of the documents that fulfil the conditions');
  const save = inQuery('save', NO_VALUE, 'Write to the backing store now');
  const load = inQuery('load', NO_VALUE, 'Load from the backing store, and return the number of documents');
  // Requests to a backing store accept none of the common options, so `parameters` replaces the default list.
  const backing = (id: string, summary: string, parameters: readonly Json[]): Json => ({
    ...writeOperation(tag, id, summary),
    parameters,
  });
  return {
    '/v1/collections/{name}': {
      parameters: [inPath('name'), CONDITIONS],
      get: readOperation(tag, 'GET collection', 'Returns documents', others),
      post: writeOperation(tag, 'POST collection', 'Adds a document, or takes one', OBJECT, [take]),
      put: writeOperation(tag, 'PUT policy', 'Replaces the policy', policy, [
        { ...inQuery('policy', NO_VALUE), required: true },
      ]),
    },
    '/v1/collections/{name}/{id}': {
      parameters: [inPath('name'), inPath('id')],
      get: readOperation(tag, 'GET document', 'Returns a document'),
      put: writeOperation(tag, 'PUT document', 'Creates or replaces a document', OBJECT),
      patch: writeOperation(tag, 'PATCH document', 'Changes fields, and removes those that are null', OBJECT),
      delete: writeOperation(tag, 'DELETE document', 'Deletes a document'),
    },
    '/v1/backing/{name}': {
      parameters: [inPath('name')],
      post: backing('POST backing', 'Saves or loads all documents', [save, load]),
    },
    '/v1/backing/{name}/{id}': {
      parameters: [inPath('name'), inPath('id')],
      get: backing('GET backed document', 'Loads a document from the backing store, and returns it', []),
      post: backing('POST backed document', 'Saves a document', [{ ...save, required: true }]),
    },
  };
}

function totalsParameters(): Json[] {
  return [
    inQuery('span', TEXT, 'Count this recent time, such as 15m'),
    inQuery('today', TEXT, 'Count today in this time zone'),
    inQuery('ago', TEXT, 'Shift the period into the past, as by 7d'),
    inQuery('values', TEXT, 'The figures of a table, as JSON'),
    inQuery('format', TEXT, 'prometheus, for metrics instead of JSON'),
  ];
}

function otherPaths(): Json {
  const page = [inQuery('prefix', TEXT), inQuery('after', TEXT), inQuery('limit', NUMBER)];
  // The operands need no names, because `bodyOfCall` lists the first operand under the name of the method.
  const expiry = [
    bodyOfCall('expire', [['', NUMBER]]),
    bodyOfCall('expireAt', [['', NUMBER]]),
    bodyOfCall('persist', []),
  ];
  const request = objectOf({ method: TEXT, path: TEXT, body: ANY, ifMatch: TEXT, ifNoneMatch: TEXT }, [
    'method',
    'path',
  ]);
  return {
    '/v1/keys': {
      get: readOperation('key', 'GET keys', 'Returns the names of keys, in order', page),
      delete: readOperation('key', 'DELETE keys', 'Deletes all keys with a prefix, and returns their number', [
        inQuery('prefix', TEXT, 'The beginning of the keys. It must end in one of / : | }'),
        inQuery('dry-run', { type: 'boolean' }, 'Only count the keys'),
        inQuery('limit', { type: 'integer' }, 'Stop after about this many keys; the answer then has more'),
      ]),
    },
    '/v1/changes': {
      get: readOperation('key', 'GET changes', 'Returns the present keys with a prefix, and then their changes', [
        inQuery('prefix', TEXT, 'Return the keys that begin with this text'),
        inQuery('cursor', TEXT, 'The cursor of the previous page'),
      ]),
    },
    '/v1/totals': {
      get: readOperation(
        'key',
        'GET totals',
        'Returns the count, the sum and the largest of the numbers under a prefix',
        [
          inQuery('prefix', TEXT, 'Add the keys that begin with this text'),
          inQuery('top', NUMBER, 'The number of the largest keys'),
          inQuery('by', TEXT, 'Group by segments of the keys, from 1, or by type'),
          inQuery('step', TEXT, 'Return the series of all windows in steps of this time'),
          ...totalsParameters(),
        ],
      ),
    },
    '/v1/totals/{name}': {
      parameters: [inPath('name')],
      get: readOperation(
        'collection',
        'GET collection totals',
        'Returns the totals of documents; other parameters are conditions',
        [
          inQuery('by', TEXT, 'Group by this field, or by its time, as in FIELD:day'),
          inQuery('sum', TEXT, 'Add this field'),
          inQuery('top', NUMBER, 'The number of the largest groups'),
          inQuery('timeZone', TEXT, 'The time zone of days and hours'),
          inQuery('time', TEXT, 'The field to which span or today applies'),
          ...totalsParameters(),
        ],
      ),
    },
    '/v1/keys/{key}': {
      parameters: [inPath('key')],
      get: readOperation('key', 'GET key', 'Returns the type, the settings and the expiry of a key'),
      post: writeOperation('key', 'POST key', 'Changes the expiry of a key', { oneOf: expiry }),
      delete: writeOperation('key', 'DELETE key', 'Deletes a key of any type'),
    },
    '/v1/transaction': {
      post: writeOperation('transaction', 'POST transaction', 'Executes several writes, or none', {
        type: 'array',
        items: request,
      }),
    },
  };
}

/**
 * Describes a read.
 * @param tag the group in which the operation is listed
 * @param name the verb and its target, such as 'GET set element'; becomes the `operationId`
 */
function readOperation(tag: string, name: string, summary: string, parameters: readonly Json[] = []): Json {
  const ok = { description: 'The value', content: { 'application/json': { schema: ANY } } };
  const unchanged = { description: 'The key still has the version in If-None-Match' };
  return operation(tag, name, summary, [...parameters, ...referencesTo(READ_OPTIONS)], { 200: ok, 304: unchanged });
}

/**
 * Describes a write. `tag` and `name` are as for `readOperation`; the verb in `name` selects the common options.
 * @param body the schema of the request body, if there is one
 */
function writeOperation(
  tag: string,
  name: string,
  summary: string,
  body?: Json,
  parameters: readonly Json[] = [],
): Json {
  const result = { description: 'A result', content: { 'application/json': { schema: ANY } } };
  const options = name.startsWith('DELETE') ? DELETE_OPTIONS : WRITE_OPTIONS;
  const ofRights = name === 'POST bounded' || name === 'POST transaction' ? [FAIL_FAST] : [];
  return {
    ...operation(tag, name, summary, [...parameters, ...referencesTo(options), ...ofRights], {
      204: { description: 'Done' },
      ...(tag === 'collection' && { 200: result, 201: result }),
    }),
    ...(body !== undefined && { requestBody: { content: { 'application/json': { schema: body } } } }),
  };
}

function operation(tag: string, name: string, summary: string, parameters: readonly Json[], responses: Json): Json {
  // 'GET set element' becomes 'getSetElement'.
  const operationId = name.toLowerCase().replaceAll(/ (\w)/g, (_, first: string) => first.toUpperCase());
  const failed = { default: { $ref: '#/components/responses/Problem' } };
  return { tags: [tag], operationId, summary, parameters, responses: { ...responses, ...failed } };
}

function referencesTo(options: Json): Json[] {
  return Object.keys(options).map((name) => ({ $ref: `#/components/parameters/${name}` }));
}

function problemSchema(): Json {
  const fields = { type: TEXT, title: TEXT, status: { type: 'integer' }, code: TEXT, detail: TEXT };
  return objectOf(fields, Object.keys(fields));
}

function objectOf(properties: Json, required: readonly string[]): Json {
  return { type: 'object', properties, required };
}

function inPath(name: string): Json {
  return { name, in: 'path', required: true, schema: TEXT };
}

function inQuery(name: string, schema: Json, description?: string): Json {
  return { name, in: 'query', schema, allowEmptyValue: true, ...(description !== undefined && { description }) };
}

function inHeader(name: string, description: string): Json {
  return { name, in: 'header', schema: TEXT, description };
}

/** Keeps the first parameter of each name. Duplicates arise because several methods have operands of the same name. */
function distinct(parameters: readonly Json[]): Json[] {
  // A Map keeps the last value for each key, hence the reversal.
  return [...new Map(parameters.toReversed().map((parameter) => [parameter['name'], parameter])).values()].toReversed();
}
