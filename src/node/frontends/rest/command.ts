/**
 * Translates HTTP requests into operations on a key. One scheme covers all types, and follows from their methods:
 *
 *   GET /v1/sets/online           calls the method that resources.ts assigns to GET for this type
 *   GET /v1/sets/online?size      calls another read by its name
 *   PUT /v1/sets/online/ann       calls the method for PUT
 *   POST /v1/counters/visits      {"increment": 1} calls any write by its name
 *
 * The operands of a method come from three places, in this order:
 *
 *   1. the *element* in the path, if there is one: the part after the key, such as `ann` above
 *   2. one unnamed operand: the body of a PUT, or the value beside the method's name, as the 1 in {"increment": 1}
 *   3. all further operands, as parameters or fields with the names that the documentation of the type uses
 *
 * A `Method` names its signature in `takes`. For each signature, `KINDS` lists the kinds of the operands ('text',
 * 'number' and so on), which determine how they are parsed.
 *
 * Translation *consumes* the query parameters: each stage deletes the ones that it uses from `address.parameters`. The
 * method's name goes first, then its operands, then the expiry. The rest must be *settings* of the key, such as the
 * `scale` of a counter.
 */
import { isPlainObject, wrongArgument } from '../../../base/argument.js';
import { isBytes } from '../../../base/byte-array.js';
import { unitsOf } from '../../../base/decimal.js';
import { openValue } from '../../../base/encoded-items.js';
import { EncodedValue } from '../../../base/encoded-value.js';
import { decodeLimited } from '../../../base/limited-decoding.js';
import { MerganserError } from '../../../base/error.js';
import { type ExpiryOptions, checkExpiry } from '../../../base/expiry-time.js';
import { checkKnown, NO_OPTIONS } from '../../../base/known-options.js';
import { SWITCHES } from '../../../crdt/settings.js';
import { type HandleOptions, isBuiltIn } from '../../../protocol/key-target.js';
import { checkMayExpire, isWrite, type Method, Op } from '../../../protocol/methods.js';
import { operationOf } from '../../../protocol/operation-codec.js';
import type { Operation } from '../../../protocol/operands.js';
import type { FrontendStore } from '../../../store/api/frontend-store.js';
import { bytesIn, fromJson } from '../../../base/json/json-value.js';
import { Target } from '../../service/target.js';
import { type Address, refuseParameters, takeSwitch } from '../../http/address.js';
import { concernsElement, type Kind, KINDS, namesOf } from './operand-kinds.js';
import type { PageOptions } from './pages.js';
import { MethodRefused, type TypeResource, typeAt, type Verb, type Verbs, verbsAt } from './resources.js';
import { parseDuration } from '../../../base/units.js';

/** Another format than JSON, for a read that returns steps. */
export interface TextForm {
  readonly type: string;
  textOf(result: unknown): string;
}

/** A translated request: an operation, as an SDK client would send it, and the key that it applies to. */
export interface Command {
  readonly target: Target;
  readonly operation: Operation;
  /** Whether the command concerns a collection or several keys, so that its target has no meaning. */
  readonly hasNoKey?: boolean;
  /** If set, runs instead of `operation`, which still serves for the permission check and the metrics. */
  readonly read?: (store: FrontendStore) => unknown;
  /** Returns a number that changes whenever the result does, so that an answer can be reused (recent-reads.ts). */
  readonly stamp?: (store: FrontendStore) => number | undefined;
  readonly textForm?: TextForm;
  /** For a query whose result is a page of documents. */
  readonly page?: PageOptions;
  /** The document that a write creates under a new id. */
  readonly created?: NewDocument;
  /** The writes of a transaction. */
  readonly parts?: readonly Command[];
}

export interface NewDocument {
  readonly collection: string;
  readonly id: string;
}

/** The parameters of every write, and those of every read, besides the settings of the type. */
export const WRITE_PARAMETERS: readonly string[] = ['ttl', 'expireAt', 'durable'];
export const READ_PARAMETERS: readonly string[] = ['watch', 'settled'];

/** The values of omitted operands, by the type and the method. */
const DEFAULT_OPERANDS: Readonly<Record<string, readonly unknown[]>> = {
  // All members.
  'presence members': [undefined, Number.MAX_SAFE_INTEGER],
  // The last hour, in steps of a minute.
  'window recent': [3_600_000, 60_000],
};

/** The operands of a request. */
interface RequestOperands {
  readonly element: string | undefined;
  /** The operand after the element; undefined if it is omitted, or is among the named ones. */
  readonly unnamed: unknown;
  /** Operands by name. `operandsOf` deletes each entry that it uses, so that the caller can check the rest. */
  readonly named: Map<string, unknown>;
  /** Turns the text of a parameter, or a value in the body, into an operand. */
  readonly convert: (value: unknown, kind: Kind) => unknown;
}

/** Translates a GET request. Errors: BAD_ARGUMENT, NOT_FOUND, and those of the operands. */
export function readCommand(address: Address): Command {
  const type = typeAt(address.resource);
  const { parameters, element } = address;
  const reads = type.methods.reads ?? {};
  const findReadName = (): string | undefined => [...parameters.keys()].find((name) => Object.hasOwn(reads, name));
  const name = findReadName() ?? verbsOf(type, element).GET;
  if (name === undefined)
    throw new MethodRefused('GET', verbsAt(type, element), `name a read: ?${Object.keys(reads).join(', ?')}`);
  const unnamed = parameters.get(name);
  parameters.delete(name);
  const method = reads[name] as Method;
  // `?METHOD` and `?METHOD=` both parse as '', which normally means that the operand is omitted. But the name of an
  // element can be empty: `?has=` tests whether a set contains ''.
  const takesElementInQuery = element === undefined && (method.takes === 'element' || method.takes === 'names');
  const isEmptyElement = unnamed === '' && takesElementInQuery && passesEmptyElement(address, name, method);
  const isOmitted = unnamed === '' && !isEmptyElement;
  const operands = operandsOf(method, {
    element,
    unnamed: isOmitted ? undefined : unnamed,
    named: parameters,
    convert: (text, kind) => parameterOf(text as string, kind),
  });
  // The method and its operands have been removed from `parameters`, so any remaining read is a second one.
  const otherRead = findReadName();
  if (otherRead !== undefined)
    throw new MerganserError('BAD_ARGUMENT', `a request has ${name} or ${otherRead}, not both`);
  const defaults = DEFAULT_OPERANDS[`${type.type} ${name}`] ?? [];
  const withDefaults = operands.map((operand, i) => operand ?? defaults[i]);
  return commandOf(type, address, method, withDefaults);
}

/** Whether the raw query has `?METHOD=` rather than `?METHOD`, and no named parameter supplies the first operand. */
function passesEmptyElement({ query, parameters }: Address, name: string, method: Method): boolean {
  return query.split('&').includes(`${name}=`) && !parameters.has(namesOf(method)[0] as string);
}

/**
 * Translates a PUT, POST, PATCH or DELETE. Errors: as `readCommand`.
 * @param body JSON or bytes; undefined if empty
 */
export function writeCommand(verb: Verb, address: Address, body: unknown): Command {
  const type = typeAt(address.resource);
  const { element } = address;
  if (verb === 'POST' && !isBytes(body)) return namedWriteCommand(type, address, body);
  const name = writeNameFor(verb, type, element);
  if (name === undefined)
    throw new MethodRefused(
      verb,
      verbsAt(type, element),
      `send POST {"METHOD": OPERAND}, with one of ${listWriteNames(type)}`,
    );
  // PUT normally enables a flag. The body `false` disables it, so that a client can write back the result of a GET.
  const disablesFlag = name === 'enable' && body === false;
  const method = type.methods.writes?.[disablesFlag ? 'disable' : name] as Method;
  const unnamed = disablesFlag ? undefined : body;
  const operandsInPath = element === undefined ? 0 : 1;
  const needsBody = KINDS[method.takes ?? 'none'].length > operandsInPath && method.defaultOperand === undefined;
  if (needsBody && unnamed === undefined)
    throw new MerganserError('BAD_ARGUMENT', `${verb} needs a body with the new value`);
  const operands = operandsOf(method, { element, unnamed, named: new Map(), convert: operandFromBody });
  return commandOf(type, address, method, operands);
}

/** The write that a request calls if its body names none; undefined if the address has no such write. */
function writeNameFor(verb: Verb, type: TypeResource, element: string | undefined): string | undefined {
  // A POST gets here only with a binary body.
  if (verb === 'POST') return type.resource.bytes;
  return verb === 'PATCH' ? undefined : verbsOf(type, element)[verb];
}

/** Translates `{"METHOD": OPERAND, "NAME": OPERAND}`. */
function namedWriteCommand(type: TypeResource, address: Address, body: unknown): Command {
  const { writes = {} } = type.methods;
  // A long body is still in the store's binary encoding. Decode only its top level, to get at the fields.
  const operandsByName = openValue(body);
  const fields = isPlainObject(operandsByName) ? operandsByName : {};
  const names = Object.keys(fields);
  const name = names.find((field) => Object.hasOwn(writes, field));
  if (name === undefined)
    throw wrongArgument(`the body must be {"METHOD": OPERAND}, with one of ${listWriteNames(type)}`, body);
  const unnamed = fields[name];
  const named = new Map<string, unknown>();
  for (const field of names) if (field !== name) named.set(field, fields[field]);
  const method = writes[name] as Method;
  const operands = operandsOf(method, { element: address.element, unnamed, named, convert: operandFromBody });
  // Refuse unknown fields that are left in `named`. The first operand has no field of its own, so skip its name.
  if (named.size > 0) {
    const validNames = namesOf(method).slice(1);
    checkKnown(Object.fromEntries(named), Object.fromEntries(validNames.map((valid) => [valid, true])), 'operand');
  }
  return commandOf(type, address, method, operands);
}

/** Collects the operands of a method in their order. Errors: BAD_ARGUMENT. */
function operandsOf(method: Method, { element, unnamed, named, convert }: RequestOperands): unknown[] {
  if (element !== undefined && !concernsElement(method))
    throw new MerganserError('BAD_ARGUMENT', 'this method concerns a whole key, but the path continues after the key');
  const kinds = KINDS[method.takes ?? 'none'];
  const names = namesOf(method);
  const operands: unknown[] = element === undefined ? [] : [element];
  const unnamedIndex = operands.length;
  // A method without further operands is called with `true`, as in {"enable": true}.
  if (kinds.length === unnamedIndex && unnamed !== undefined && unnamed !== true)
    throw wrongArgument('the method takes no operand here; its value is true', unnamed);
  for (let i = unnamedIndex; i < kinds.length; i++) {
    const name = names[i] as string;
    const isUnnamed = i === unnamedIndex && unnamed !== undefined;
    const value = isUnnamed ? unnamed : named.get(name);
    if (!isUnnamed) named.delete(name);
    operands.push(value === undefined ? undefined : convert(value, kinds[i] as Kind));
  }
  return operands;
}

/** Makes the command. The remaining parameters are the expiry and the settings of the key. */
function commandOf(type: TypeResource, { key, parameters }: Address, method: Method, operands: unknown[]): Command {
  const expiry = expiryIn(parameters);
  const settings = settingsIn(type, parameters, method);
  const operation = operationOf(method.code, protocolOperands(method, operands, settings));
  if (expiry !== undefined) {
    checkMayExpire(method.code);
    operation.expiry = expiry;
  }
  return { target: new Target(type.type, key ?? '', settings), operation };
}

/**
 * Converts operands from their HTTP form to that of the client protocol. Only scaled sums and log entries differ.
 */
function protocolOperands(method: Method, operands: unknown[], settings: HandleOptions): unknown[] {
  const [first, at] = operands;
  // A counter with a scale counts in units of its last decimal place: with the scale 2, 1.5 is sent as 150.
  const scale = method.code === Op.counter.increment || method.code === Op.window.add ? (settings['scale'] ?? 0) : 0;
  if (scale !== 0) return [unitsOf(first as number, scale as number), ...operands.slice(1)];
  // The time of a log entry is a field of its options.
  return method.takes === 'entry' && at !== undefined ? [first, { at }] : operands;
}

/** The settings of the key, which are all remaining parameters. Errors: BAD_ARGUMENT. */
function settingsIn(
  { type, resource, methods }: TypeResource,
  parameters: Address['parameters'],
  method: Method,
): HandleOptions {
  if (parameters.size === 0) return NO_OPTIONS;
  const valueOf = (name: string, text: string): unknown => {
    if (name === SWITCHES[type]) return takeSwitch(new Map([[name, text]]), name);
    return (type === 'window' && name !== 'scale' ? parseDuration(text) : undefined) ?? parameterOf(text, 'number');
  };
  const settings = Object.fromEntries([...parameters].map(([name, text]) => [name, valueOf(name, text)]));
  // A type that the application has registered checks its settings itself.
  if (!isBuiltIn(type)) return settings;
  const { settings: settingNames = [] } = resource;
  // Refuse every parameter that is not a setting. `otherValidNames` serves only for the error message.
  const otherValidNames = isWrite(method.code)
    ? WRITE_PARAMETERS
    : [...Object.keys(methods.reads ?? {}), ...namesOf(method).slice(1), ...READ_PARAMETERS];
  const unknown = new Map([...parameters].filter(([name]) => !settingNames.includes(name)));
  refuseParameters(unknown, [...otherValidNames, ...settingNames]);
  return settings;
}

/** Removes the parameters of an expiry, and returns them as options. Errors: BAD_ARGUMENT. */
export function expiryIn(parameters: Address['parameters']): ExpiryOptions | undefined {
  if (parameters.size === 0) return undefined;
  const [ttl, expireAt] = ['ttl', 'expireAt'].map((name) => {
    const text = parameters.get(name);
    parameters.delete(name);
    if (text === undefined) return undefined;
    return (name === 'ttl' ? parseDuration(text) : undefined) ?? (parameterOf(text, 'number') as number);
  });
  if (ttl === undefined && expireAt === undefined) return undefined;
  const options: { ttl?: number; expireAt?: number } = {};
  if (ttl !== undefined) options.ttl = ttl;
  if (expireAt !== undefined) options.expireAt = expireAt;
  // Called only for its errors.
  checkExpiry(options);
  return options;
}

function listWriteNames({ methods }: TypeResource): string {
  return Object.keys(methods.writes ?? {}).join(', ');
}

/** The methods that GET, PUT and DELETE call for a key, or for an element of it. Errors: NOT_FOUND. */
function verbsOf({ type, resource }: TypeResource, element: string | undefined): Verbs {
  if (element === undefined) return resource.key;
  if (resource.element !== undefined) return resource.element;
  throw new MerganserError(
    'NOT_FOUND',
    `a ${type} has no elements; a slash within a key is written as %2F, as in /v1/${resource.path}/calls%2Factive`,
  );
}

/** Reads an operand from a query. An invalid number stays a text, which the method refuses. Errors: BAD_ARGUMENT. */
export function parameterOf(text: string, kind: Kind): unknown {
  if (kind === 'number') return NUMBER.test(text) ? Number(text) : text;
  if (kind === 'numbers') return text.split(',').map((part) => parameterOf(part, 'number'));
  return kind === 'bytes' ? bytesIn(text) : text;
}

/** A decimal number, or `Infinity` and `-Infinity` for open-ended ranges. */
const NUMBER = /^-?(?:\d+(?:\.\d+)?(?:e[+-]?\d+)?|Infinity)$/i;

/**
 * Converts a value in a request body to an operand. Errors: BAD_ARGUMENT.
 * @param value bytes, parsed JSON, or an `EncodedValue`: long JSON that was parsed into the store's binary encoding
 */
export function operandFromBody(value: unknown, kind: Kind): unknown {
  // Methods accept values and objects in encoded form. Decode all other kinds, up to a limit on their item count.
  if (EncodedValue.is(value)) return kind === 'value' || kind === 'object' ? value : decodeLimited(value);
  if (kind === 'number' && (value === 'Infinity' || value === '-Infinity')) return Number(value);
  // `fromJson` resolves the notation for bytes within JSON: {"$bytes": "AQI"}.
  return isBytes(value) || kind === 'text' || kind === 'number' ? value : fromJson(value);
}
