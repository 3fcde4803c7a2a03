/**
 * Maps the data types to HTTP resources. A key is `/v1/TYPE/KEY`, and an element, field or member of it is
 * `/v1/TYPE/KEY/ELEMENT`. In this file, a *verb* is an HTTP method, and a *method* is an operation of a data type.
 *
 * The verbs GET, PUT and DELETE each stand for one method. Example: `PUT /v1/sets/tags/red` calls `add('red')` on the
 * set `tags`. To call any other method, a request must name it. SCHEMA lists the methods of each type.
 */
import { MerganserError } from '../../../base/error.js';
import { nearestTo } from '../../../base/known-options.js';
import { SCHEMA, type Schema, TYPE_NAMES } from '../../../crdt/schema.js';
import type { BuiltIn, TypeName } from '../../../crdt/crdt.js';
import { type Methods, methodsOf } from '../../../protocol/methods.js';

/** For each verb, the name of the type's method that it calls. */
export interface Verbs<Read = string, Write = string> {
  readonly GET?: Read;
  readonly PUT?: Write;
  readonly DELETE?: Write;
}

export interface Resource<Read = string, Write = string> {
  /** The part of the path that stands for the type. */
  readonly path: string;
  /** The methods for a whole key. */
  readonly key: Verbs<Read, Write>;
  /** The methods for an element, if the type has elements. */
  readonly element?: Verbs<Read, Write>;
  /** The method that POST calls with a binary body. */
  readonly bytes?: Write;
  /** The settings with which a key can be opened. All but `raise` and `durableOnly` are numbers. */
  readonly settings?: readonly string[];
}

/** The names of the reads or writes of a type. */
type Names<Type extends BuiltIn, Kind extends 'reads' | 'writes'> = keyof Schema[Type][Kind];

/** The parts of resources that differ from `defaultResource`. */
const OVERRIDES: { readonly [Type in BuiltIn]?: Partial<Resource<Names<Type, 'reads'>, Names<Type, 'writes'>>> } = {
  counter: { settings: ['scale', 'raise'] },
  register: { key: { PUT: 'set' } },
  set: { element: { GET: 'has', PUT: 'add', DELETE: 'delete' } },
  list: { element: { GET: 'get', PUT: 'set', DELETE: 'delete' } },
  stream: { bytes: 'append', element: { GET: 'get', DELETE: 'delete' } },
  log: { bytes: 'append', settings: ['cap', 'raise'] },
  window: { settings: ['bucket', 'keep', 'scale', 'raise'] },
  flag: { key: { PUT: 'enable', DELETE: 'disable' } },
  map: { element: { GET: 'get', PUT: 'set', DELETE: 'delete' } },
  sorted: { path: 'sorted', element: { GET: 'score', PUT: 'set', DELETE: 'delete' } },
  bounded: { path: 'bounded', settings: ['min', 'max', 'initial', 'durableOnly'] },
  presence: { element: { GET: 'get' } },
  doc: { bytes: 'apply' },
  unique: { path: 'unique', element: { PUT: 'add' } },
  quantiles: { path: 'quantiles', key: { GET: 'summary' } },
  top: { path: 'top', element: {}, settings: ['items'] },
};

/**
 * By default, GET reads the value that subscribers receive, and DELETE calls the method that removes the whole value.
 */
function defaultResource(type: BuiltIn): Resource {
  const writes = Object.entries(SCHEMA[type].writes);
  const deleteMethod = writes.find(([, write]) => 'effect' in write && write.effect === 'delete')?.[0];
  return {
    path: `${type}s`,
    key: { GET: SCHEMA[type].live.subscribe, ...(deleteMethod !== undefined && { DELETE: deleteMethod }) },
  };
}

function resourceOf(type: BuiltIn): Resource {
  const resource = defaultResource(type);
  const overrides = OVERRIDES[type] as Partial<Resource> | undefined;
  return { ...resource, ...overrides, key: { ...resource.key, ...overrides?.key } };
}

export const RESOURCES = Object.fromEntries(TYPE_NAMES.map((type) => [type, resourceOf(type)])) as {
  readonly [Type in BuiltIn]: Resource;
};

const TYPES: ReadonlyMap<string, BuiltIn> = new Map(TYPE_NAMES.map((type) => [RESOURCES[type].path, type]));

/** A data type, with its resource. */
export interface TypeResource {
  readonly type: TypeName;
  readonly resource: Resource;
  readonly methods: Methods;
}

/**
 * Looks up the type for the first segment of a path. A custom type that the application has registered uses its name as
 * the segment. It has no defaults for GET, PUT and DELETE, so requests must name a method. Errors: NOT_FOUND.
 */
export function typeAt(path: string): TypeResource {
  const type = TYPES.get(path);
  if (type !== undefined) return { type, resource: RESOURCES[type], methods: methodsOf(type) };
  // `methodsOf` also knows the built-in types. Exclude them, or `/v1/counter` (for `/v1/counters`) would pass as
  // custom.
  const methods = Object.hasOwn(RESOURCES, path) ? {} : methodsOf(path);
  if (Object.keys(methods).length > 0) return { type: path, resource: { path, key: {} }, methods };
  const paths = [...TYPES.keys(), 'collections'];
  const nearest = nearestTo(path, paths);
  const remedy = nearest === undefined ? `the types are ${paths.join(', ')}` : `did you mean /v1/${nearest}?`;
  throw new MerganserError('NOT_FOUND', `there is no type at this path; ${remedy}`);
}

/** The verbs that write. */
export type Verb = 'PUT' | 'POST' | 'PATCH' | 'DELETE';

export function isVerb(method: unknown): method is Verb {
  return method === 'PUT' || method === 'POST' || method === 'PATCH' || method === 'DELETE';
}

/** The verbs that the URL of a key or element supports. */
export function verbsAt({ resource }: TypeResource, element: string | undefined): string[] {
  const verbs = element === undefined ? resource.key : resource.element;
  return [...Object.keys(verbs ?? {}), 'POST'];
}

/** The error for a verb that a URL does not support. It is answered with the status 405. */
export class MethodRefused extends MerganserError {
  /** The value of the `Allow` header. */
  readonly allow: string;

  constructor(verb: string, verbs: readonly string[], remedy: string) {
    super('BAD_ARGUMENT', `this address has no ${verb}; ${remedy}`);
    this.allow = [...verbs.flatMap((name) => (name === 'GET' ? [name, 'HEAD'] : name)), 'OPTIONS'].join(', ');
  }
}
