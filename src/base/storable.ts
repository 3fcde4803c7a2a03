/**
 * Decides which JavaScript values can be stored: JSON-like ones, plus Uint8Array. The error for any other value names
 * the path to the fault and a remedy: `order.due is a Date, which cannot be stored: store its getTime() or
 * toISOString()`.
 */
import { describeValue, isPlainObject, mapLeaves, withoutUndefined } from './argument.js';
import { isBytes } from './byte-array.js';
import { MerganserError } from './error.js';
import { MAX_VALUE_DEPTH } from './limits.js';
import { isWellFormed } from './text.js';

/** The name of a field that would change the prototype of an object. */
export const PROTO = '__proto__';

/** Why a value cannot be stored. `path` leads to the faulty part, in reverse: ['due', 'order'] for `order.due`. */
interface Fault {
  readonly why: string;
  readonly path: (string | number)[];
}

/** Kinds of values that are often stored by mistake, and what to store instead. */
const REMEDIES: Readonly<Record<string, string>> = {
  Date: 'store its getTime() or toISOString()',
  Map: 'store Object.fromEntries(map)',
  Set: 'store an array',
  Undefined: 'leave the field out, or store null',
  BigInt: 'store a string',
  Promise: 'await it first',
};

/** The fault for a value of an unsupported kind, such as a Date or a function. */
function faultOfKind(value: unknown): Fault {
  const kind = Object.prototype.toString.call(value).slice('[object '.length, -1);
  const remedy = Object.hasOwn(REMEDIES, kind) ? `: ${REMEDIES[kind]}` : '';
  const description = typeof value === 'object' && kind === 'Object' ? 'an instance of a class' : describeValue(value);
  return { why: `is ${description}, which cannot be stored${remedy}`, path: [] };
}

export function isStorable(value: unknown): boolean {
  return faultIn(value, 0) === undefined;
}

/**
 * Returns the first reason why the value cannot be stored; undefined if it can.
 * @param depth number of objects and arrays around the value
 * @param skipsUndefined whether fields may be undefined
 */
function faultIn(value: unknown, depth: number, skipsUndefined?: boolean): Fault | undefined {
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return undefined;
  if (typeof value === 'number')
    return Number.isFinite(value) ? undefined : { why: `is ${value}, not a finite number`, path: [] };
  if (typeof value !== 'object') return faultOfKind(value);
  if (depth > MAX_VALUE_DEPTH)
    return { why: `is nested deeper than ${MAX_VALUE_DEPTH} levels, or refers to itself`, path: [] };
  if (Array.isArray(value)) return faultInItems(value, depth, skipsUndefined);
  if (isBytes(value)) return undefined;
  return isPlainObject(value) ? faultInFields(value, depth, skipsUndefined) : faultOfKind(value);
}

function faultInItems(items: readonly unknown[], depth: number, skipsUndefined?: boolean): Fault | undefined {
  for (let i = 0; i < items.length; i++) {
    const fault = faultIn(items[i], depth + 1, skipsUndefined);
    if (fault !== undefined) return within(i, fault);
  }
  return undefined;
}

function faultInFields(value: object, depth: number, skipsUndefined?: boolean): Fault | undefined {
  for (const name of Object.keys(value)) {
    if (name === PROTO) return { why: 'has a field called __proto__, which cannot be stored', path: [] };
    // UTF-8 replaces every lone surrogate with U+FFFD, so two different field names could collide.
    if (!isWellFormed(name)) return { why: 'must not contain a lone surrogate', path: [name] };
    const field = (value as Readonly<Record<string, unknown>>)[name];
    if (field === undefined && skipsUndefined) continue;
    const fault = faultIn(field, depth + 1, skipsUndefined);
    if (fault !== undefined) return within(name, fault);
  }
  return undefined;
}

/** Adds the index or name of the faulty item to the fault's path, as the recursion unwinds. */
function within(step: string | number, fault: Fault): Fault {
  fault.path.push(step);
  return fault;
}

/** Longer paths are truncated. */
const MAX_STEPS = 8;

/** Formats a path as in JavaScript: `order.lines[3].price`. */
function formatPath(path: readonly (string | number)[]): string {
  const steps = path.slice(0, MAX_STEPS).map((step, i) => {
    if (typeof step === 'number') return `[${step}]`;
    // A name that is not an identifier of at most 60 characters is quoted in brackets.
    if (!/^[\p{L}_$][\p{L}\d_$]{0,59}$/u.test(step)) return `[${describeValue(step)}]`;
    return i === 0 ? step : `.${step}`;
  });
  return steps.join('') + (path.length > MAX_STEPS ? '…' : '');
}

/**
 * Throws BAD_VALUE if the value cannot be stored.
 * @param name the field or member under which the value is stored, if any. The path in the error begins with it
 */
export function checkStorable(value: unknown, name?: string, skipsUndefined?: boolean): void {
  const fault = faultIn(value, 0, skipsUndefined);
  if (fault === undefined) return;
  const path = [...(name === undefined ? [] : [name]), ...fault.path.toReversed()];
  throw new MerganserError('BAD_VALUE', `${path.length === 0 ? 'the value' : formatPath(path)} ${fault.why}`);
}

/** Returns the value, or a copy without its undefined fields at any depth. Errors: as `checkStorable`. */
export function storablePartOf(value: unknown, name: string | undefined): unknown {
  if (isStorable(value)) return value;
  checkStorable(value, name, true);
  return mapLeaves(value, (leaf) => leaf, withoutUndefined);
}
