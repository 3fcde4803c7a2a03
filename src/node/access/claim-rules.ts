/**
 * Maps the claims of a JWT to permissions. A rule is a permission (permissions.ts) with three additions:
 *
 *   read,write:agents/{sub}/*        `{NAME}` stands for the value of a claim, or for each value of a list
 *   [role=supervisor]read:agents/*   applies only if the claim has this value
 *   read,join:online                 `join` allows joining and leaving a presence as the member `sub`
 *
 * Invariant: two different values of a claim never get overlapping keys from a rule. So a value that contains a
 * separator grants nothing: the user `ann/x` would otherwise own a part of `agents/ann/*`.
 */
import { isPlainObject } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { checkRules, Permissions } from './permissions.js';

type Claims = Readonly<Record<string, unknown>>;

interface ClaimRule {
  readonly condition: readonly [claim: string, value: string] | undefined;
  readonly effects: readonly string[];
  /** Fixed texts at even positions, and the names of claims at odd ones. */
  readonly parts: readonly string[];
}

const RULE = /^(?:\[([^=\]]+)=([^\]]+)\])?([a-z,]+):(.+)$/;
const PLACEHOLDER = /\{([^{}]+)\}/;
const NEVER_IN_VALUES = /[/*\p{Cc}\p{Cs}]/u;
const JOIN = 'join';
/** Lists in several placeholders multiply. */
const MAX_PATTERNS = 1000;

export class ClaimRules {
  readonly #rules: readonly ClaimRule[];
  /** For each claim, the characters that follow it in any rule. */
  readonly #separators = new Map<string, string[]>();

  /** Errors: BAD_CONFIG. */
  constructor(rules: readonly string[]) {
    this.#rules = rules.map(parseClaimRule);
    for (const { parts } of this.#rules)
      for (let i = 1; i < parts.length; i += 2) {
        const [claim = '', [separator] = ''] = parts.slice(i);
        if (separator !== undefined) this.#separators.set(claim, [...(this.#separators.get(claim) ?? []), separator]);
      }
  }

  /** Errors: NOT_AUTHENTICATED if the claims yield too many permissions. */
  permissionsOf(subject: string, claims: Claims): Permissions {
    const granted = new Set<string>();
    const presences = new Set<string>();
    for (const { condition, effects, parts } of this.#rules) {
      if (condition !== undefined && !valuesOf(claims, condition[0]).includes(condition[1])) continue;
      const onKeys = effects.filter((effect) => effect !== JOIN).join(',');
      for (const pattern of this.#patterns(parts, claims)) {
        if (onKeys !== '') granted.add(`${onKeys}:${pattern}`);
        if (effects.includes(JOIN)) presences.add(pattern);
      }
    }
    return new Permissions(`the user ${subject}`, [...granted], { member: subject, presences: [...presences] });
  }

  #patterns(parts: readonly string[], claims: Claims): string[] {
    let patterns = [''];
    for (const [i, part] of parts.entries()) {
      const texts = i % 2 === 0 ? [part] : valuesOf(claims, part).filter((value) => this.#isOneSegment(part, value));
      if (patterns.length * texts.length > MAX_PATTERNS)
        throw new MerganserError('NOT_AUTHENTICATED', `the claims of the JWT fill a rule over ${MAX_PATTERNS} times`);
      patterns = patterns.flatMap((start) => texts.map((text) => start + text));
    }
    return patterns;
  }

  #isOneSegment(claim: string, value: string): boolean {
    const separators = this.#separators.get(claim) ?? [];
    return value !== '' && !NEVER_IN_VALUES.test(value) && !separators.some((one) => value.includes(one));
  }
}

/** The values of a claim as texts. A name with dots may also be a path into nested claims. */
function valuesOf(claims: Claims, name: string): string[] {
  const field = (object: unknown, key: string): unknown =>
    isPlainObject(object) && Object.hasOwn(object, key) ? object[key] : undefined;
  const found = field(claims, name) ?? name.split('.').reduce<unknown>(field, claims);
  // RFC 8693, section 4.2.
  if (name === 'scope' && typeof found === 'string') return found.split(' ');
  return [found]
    .flat()
    .filter((value) => typeof value === 'string' || typeof value === 'boolean' || Number.isSafeInteger(value))
    .map(String);
}

function parseClaimRule(rule: string): ClaimRule {
  const wrong = (reason: string): MerganserError =>
    new MerganserError('BAD_CONFIG', `"${rule}" is no rule for JWTs: ${reason}`);
  const [, claim, value = '', names = '', keys = ''] = RULE.exec(rule) ?? [];
  const effects = names.split(',');
  const parts = keys.split(PLACEHOLDER);
  try {
    const onKeys = effects.filter((effect) => effect !== JOIN);
    checkRules([
      `${onKeys.length === 0 ? 'read' : onKeys.join(',')}:${parts.map((part, i) => (i % 2 === 0 ? part : 'x')).join('')}`,
    ]);
  } catch {
    throw wrong('it has any of read, write, delete and join with keys, like read,write:agents/{sub}/*');
  }
  // The user `objects` would otherwise own all buckets.
  if (parts[0] === '') throw wrong('begin with a fixed text, such as users/{sub}/*');
  for (let i = 0; i < parts.length; i += 2) {
    const text = parts[i] as string;
    if (/[{}]/.test(text)) throw wrong('braces enclose the name of a claim');
    const isOpenEnded = text === '*' || (text === '' && i < parts.length - 1);
    if (i > 0 && isOpenEnded) throw wrong('put a separator such as / after the claim, or "an" would cover "ann"');
  }
  return { condition: claim === undefined ? undefined : [claim, value], effects, parts };
}
