/**
 * The permissions of a client: to read, write or delete keys, each for certain keys or prefixes. Example:
 * `read,write:cart/*`. Rules only grant, so their order does not matter, and everything without a rule is refused.
 */
import { checkWellFormed } from '../../base/element.js';
import { MerganserError } from '../../base/error.js';
import type { Effect } from '../../protocol/methods.js';

const EFFECTS: readonly Effect[] = ['read', 'write', 'delete'];
const ADMIN = 'admin';
/** Permits reading the status and the metrics, which contain names of nodes, but no data. */
const MONITOR = 'monitor';

interface Rule extends Keys {
  readonly effects: ReadonlySet<Effect>;
}

interface Keys {
  /** The key, or the prefix of the keys. */
  readonly text: string;
  readonly isPrefix: boolean;
}

/** Allows joining and leaving presences as one member, without the permission `write`. */
interface Membership {
  readonly member: string;
  /** Keys, or prefixes with `*`. */
  readonly presences: readonly string[];
}

/** What may be read below a prefix. No two parts overlap. */
export interface Readable {
  readonly prefixes: readonly string[];
  readonly keys: readonly string[];
}

export class Permissions {
  readonly #membership: Membership | undefined;
  readonly #rules: readonly Rule[];
  /** Whether everything is allowed. An administrator can create tokens, and so has all permissions. */
  readonly isAdmin: boolean;
  readonly mayMonitor: boolean;
  /** Whether all keys may be read and written. This does not imply the permission to delete. */
  readonly mayUseAllKeys: boolean;
  /** Names the holder of these permissions, for errors and the audit log. */
  readonly owner: string;
  /** The rules as they were given. */
  readonly granted: readonly string[];

  /**
   * @param rules `admin`, `monitor`, or effects and keys like `read,write:cart/*`. Errors: BAD_ARGUMENT.
   */
  constructor(owner: string, rules: readonly string[], membership?: Membership) {
    this.#membership = membership;
    this.owner = owner;
    this.granted = rules;
    this.isAdmin = rules.includes(ADMIN);
    this.mayMonitor = this.isAdmin || rules.includes(MONITOR);
    this.#rules = rules.filter(concernsKeys).map(parseRule);
    this.mayUseAllKeys = this.allowsAll('read', '') && this.allowsAll('write', '');
  }

  allows(effect: Effect, key: string): boolean {
    return this.isAdmin || this.#rules.some((rule) => rule.effects.has(effect) && covers(rule, key));
  }

  /** Errors: NOT_ALLOWED, which names the missing permission. */
  check(effect: Effect, key: string): void {
    if (!this.allows(effect, key)) throw this.#missing(`${effect}:${key}`);
  }

  /** Checks the permission to join or leave a presence as `member`. Errors: NOT_ALLOWED. */
  checkMember(key: string, member: unknown): void {
    const own = this.#membership;
    if (own === undefined || member !== own.member || !own.presences.some((keys) => covers(parseKeys(keys), key)))
      this.check('write', key);
  }

  /** Whether these are the permissions of an application's user, from a JWT. */
  get isOfUser(): boolean {
    return this.#membership !== undefined;
  }

  /** Whether both allow the same, whoever holds them. */
  equals(other: Permissions): boolean {
    const contentOf = (one: Permissions): string =>
      JSON.stringify([one.granted.toSorted(), one.#membership?.member, one.#membership?.presences.toSorted()]);
    return contentOf(this) === contentOf(other);
  }

  /** Checks the permission for all keys that begin with `prefix`. Errors: NOT_ALLOWED. */
  checkAll(effect: Effect, prefix: string): void {
    if (!this.allowsAll(effect, prefix)) throw this.#missing(`${effect}:${prefix}*`);
  }

  allowsAll(effect: Effect, prefix: string): boolean {
    const isGranted = (rule: Rule): boolean => rule.effects.has(effect) && rule.isPrefix && covers(rule, prefix);
    return this.isAdmin || this.#rules.some(isGranted);
  }

  /** The rules that concern keys. */
  get keyRules(): readonly Rule[] {
    return this.#rules;
  }

  /** The prefixes whose keys may be listed. */
  get readablePrefixes(): string[] {
    return this.isAdmin
      ? ['']
      : this.#rules.filter((rule) => rule.isPrefix && rule.effects.has('read')).map(({ text }) => text);
  }

  /** Undefined if no key that begins with `prefix` may be read. */
  readableIn(prefix: string): Readable | undefined {
    if (this.allowsAll('read', prefix)) return { prefixes: [prefix], keys: [] };
    const rules = this.#rules.filter(({ effects, text }) => effects.has('read') && text.startsWith(prefix));
    const isWithinAnother = (rule: Rule): boolean =>
      rules.some((other) => other.isPrefix && covers(other, rule.text) && (other.text !== rule.text || !rule.isPrefix));
    const widest = rules.filter((rule) => !isWithinAnother(rule));
    const textsOf = (isPrefix: boolean): string[] =>
      [...new Set(widest.filter((rule) => rule.isPrefix === isPrefix).map(({ text }) => text))].sort();
    return rules.length === 0 ? undefined : { prefixes: textsOf(true), keys: textsOf(false) };
  }

  allowsAny(effects: readonly Effect[]): boolean {
    return this.isAdmin || this.#rules.some((rule) => effects.some((effect) => rule.effects.has(effect)));
  }

  /** Refuses a client that has none of these permissions for any key. Errors: NOT_ALLOWED. */
  checkAny(effects: readonly Effect[]): void {
    if (this.allowsAny(effects)) return;
    throw new MerganserError('NOT_ALLOWED', `${this.owner} may not ${effects.join(' or ')} any key`);
  }

  /** Errors: NOT_ALLOWED. */
  checkAdmin(): void {
    if (!this.isAdmin) throw this.#missing(ADMIN);
  }

  /** Errors: NOT_ALLOWED. */
  checkMonitor(): void {
    if (!this.mayMonitor) throw this.#missing(MONITOR);
  }

  #missing(permission: string): MerganserError {
    return new MerganserError('NOT_ALLOWED', `${this.owner} lacks the permission ${permission}`);
  }
}

/** Validates the syntax of rules. Errors: BAD_ARGUMENT. */
export function checkRules(rules: readonly string[]): void {
  for (const rule of rules.filter(concernsKeys)) parseRule(checkWellFormed('a permission', rule));
}

/** Permissions of a client that has not authenticated yet. */
export const NO_PERMISSIONS: Permissions = new Permissions('a client without a session', []);

/** Permissions of everyone at a node without credentials. */
export const UNLIMITED: Permissions = new Permissions('anyone', [ADMIN]);

function concernsKeys(rule: string): boolean {
  return rule !== ADMIN && rule !== MONITOR;
}

function covers({ text, isPrefix }: Keys, key: string): boolean {
  return isPrefix ? key.startsWith(text) : key === text;
}

function parseKeys(keys: string): Keys {
  const isPrefix = keys.endsWith('*');
  return { text: isPrefix ? keys.slice(0, -1) : keys, isPrefix };
}

/** Parses `EFFECTS:KEY` or `EFFECTS:PREFIX*`. A `*` is allowed only at the end. Errors: BAD_ARGUMENT. */
function parseRule(rule: string): Rule {
  const colon = rule.indexOf(':');
  const names = rule.slice(0, Math.max(0, colon)).split(',');
  const keys = rule.slice(colon + 1);
  const effects = new Set(EFFECTS.filter((effect) => names.includes(effect)));
  const { text, isPrefix } = parseKeys(keys);
  const hasUnknownOrRepeatedEffect = effects.size < names.length;
  if (hasUnknownOrRepeatedEffect || keys === '' || text.includes('*'))
    throw new MerganserError(
      'BAD_ARGUMENT',
      `"${rule}" is no permission; it is admin, monitor, or any of ${EFFECTS.join(', ')} with keys, like read,write:cart/*`,
    );
  return { effects, text, isPrefix };
}
