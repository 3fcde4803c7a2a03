/**
 * The target of an operation: one key of one type. A connection refers to a target by a small number, so a key is sent
 * once and then takes one or two bytes. Example: the first increment of the counter `calls` is sent as "0 is the
 * counter `calls`; increment 0", the next one as "increment 0".
 *
 * These numbers belong to one connection, which has at most `MAX_TARGETS` of them. A new target then takes over the
 * oldest number, and the earlier target is defined again when it is next used. Definitions and operations travel in the
 * same stream, so the node never applies an operation to the wrong key.
 */
import { checkBoolean } from '../base/argument.js';
import { checkKey } from '../base/key.js';
import { MAX_TARGETS } from '../base/limits.js';
import type { BatchWriter } from '../protocol/request.js';
import type { HandleOptions } from '../protocol/key-target.js';
import { NO_OPTIONS } from '../base/known-options.js';
import type { TypeName } from '../crdt/crdt.js';
import { toKeyOptions } from './settings.js';

export class Target {
  declare readonly type: TypeName;
  declare readonly key: string;
  declare readonly options: HandleOptions;
  /**
   * The number that `TargetNumbers` last assigned to this target; -1 before the first use. It is stale after a
   * reconnect or once the number was reused, so `numberOf` verifies it.
   */
  number = -1;
  /** The hash slot of the key, once partitions/router.ts has computed it. */
  hashSlot: number | undefined;
  /**
   * Set by collection.ts if the target belongs to a collection: the write that declares the collection's policy (its
   * indexes and TTL). If the node refuses that write, the session rejects the queued writes to this target, and ends
   * the target's subscriptions.
   */
  declaration: Promise<void> | undefined;

  constructor(type: TypeName, key: string, options: HandleOptions) {
    this.type = type;
    this.key = key;
    this.options = options;
  }
}

/** The target of operations on the store as a whole. The node ignores its type and its key. */
export const STORE_TARGET: Target = new Target('register', ' ', NO_OPTIONS);

/** The same target for a write that only its node checks. Errors: BAD_ARGUMENT. */
export function withLocal(target: Target, local: boolean | undefined = false): Target {
  if (!checkBoolean('local', local)) return target;
  const { type, key, options, declaration } = target;
  return Object.assign(new Target(type, key, { ...options, local }), { declaration });
}

/** The targets of one connection, by their numbers. */
export class TargetNumbers {
  readonly #targets: Target[] = [];
  /** The next number to assign. It wraps around at `MAX_TARGETS`. */
  #next = 0;

  /** Returns the target's number. If it has none, assigns one, and adds the definition to the outgoing `batch`. */
  numberOf(target: Target, batch: BatchWriter): number {
    if (this.#targets[target.number] === target) return target.number;
    const number = this.#next;
    this.#next = number + 1 === MAX_TARGETS ? 0 : number + 1;
    this.#targets[number] = target;
    target.number = number;
    batch.define(number, target.type, target.key, target.options);
    return number;
  }
}

/**
 * The target of operations that apply to a key of any type. The node ignores the type. Errors: BAD_KEY, KEY_TOO_LONG.
 */
export function anyTypeTarget(key: string): Target {
  return new Target(STORE_TARGET.type, checkKey(key), NO_OPTIONS);
}

/** The target of a key. Errors: BAD_KEY, KEY_TOO_LONG, and those of the options. */
export function newTarget(type: TypeName, key: string, options?: object): Target {
  return new Target(type, checkKey(key), options === undefined ? NO_OPTIONS : toKeyOptions(type, options));
}
