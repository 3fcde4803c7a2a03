/**
 * Protects data from the rest of a transaction after one of its requests has failed.
 *
 * A request *lacks room* if it runs out of memory or exceeds the size limit of the reply. Later requests must then not
 * change its keys (`ProtectedKeys`). Otherwise a failed LRANGE followed by DEL would delete a list that no client has
 * received. One exception: EXPIRE may follow a failed write of a single key, or that key would never expire.
 */
import type { Context } from './command.js';
import type { Request } from '../resp/request.js';
import { keysOf, mayWrite } from './request-keys.js';

const EXPIRY_COMMANDS: ReadonlySet<string> = new Set(['expire', 'pexpire', 'expireat', 'pexpireat']);

/** Which changes a protected key still accepts. */
type Protection = 'expiry only' | 'no changes';

/** The keys that the rest of a transaction must not change, because a request for them lacked room or was refused. */
export class ProtectedKeys {
  readonly #context: Context;
  /** The protected keys. Undefined until a request has lacked room. */
  #keys: Map<string, Protection> | undefined;
  /** Whether all keys are protected, because the keys of a failed request are unknown. */
  #includesAll = false;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Protects the keys of a request that lacked room or was refused with NOT_EXECUTED. */
  add(request: Request): void {
    const keys = keysOf(this.#context, request);
    this.#keys ??= new Map();
    this.#includesAll ||= keys === undefined;
    // `handsOutData` marks writes that return stored data, such as LPOP.
    const { handsOutData } = this.#context.commands.get(request.word(0)) ?? {};
    const isHandingOut = handsOutData === true || handsOutData?.(request) === true;
    const anyKey = (): boolean => true;
    const isWrite = mayWrite(this.#context, request, anyKey);
    // Allow an expiry only after a plain write of one key. After a failed read, pop or copy, an expiry could delete
    // data that has never reached its destination.
    const mayExpire = isWrite && !isHandingOut && keys?.length === 1;
    for (const key of keys ?? []) {
      // Never weaken the protection from an earlier request.
      if (this.#keys.get(key) !== 'no changes') this.#keys.set(key, mayExpire ? 'expiry only' : 'no changes');
    }
  }

  /** Whether the request may change a protected key, and so must be refused. */
  mayBeChangedBy(request: Request): boolean {
    const keys = this.#keys;
    if (keys === undefined) return false;
    const isExpiry = EXPIRY_COMMANDS.has(request.word(0));
    const isProtected = (key: string): boolean => (isExpiry ? keys.get(key) === 'no changes' : keys.has(key));
    return mayWrite(this.#context, request, (key) => this.#includesAll || isProtected(key));
  }
}
