/** The kinds of values that the options of a node can have. node-options.ts assigns a kind to each option. */
import { isPlainObject } from '../../base/argument.js';
import type { JwtIssuerOptions } from '../access/jwt-options.js';
import { silentLog } from '../runtime/log.js';
import { FSYNC_POLICIES } from '../runtime/fsync-policy.js';
import { SPILL_KINDS } from '../memory/spill-store.js';
import { parseDuration } from '../../base/units.js';
import { EVICTION_POLICIES } from '../memory/eviction-policy.js';
import { STANDBY_POLICIES } from '../../base/standby-policies.js';
import { ID_REUSES } from '../../base/write-id.js';
import { PREVIOUS_RELEASE } from '../../base/releases.js';

/** The expected type of an option's value, with its validator. */
export interface Kind {
  /** Completes the error `OPTION is …`. */
  readonly description: string;
  accepts(this: void, value: unknown): boolean;
  /** Whether errors must not show the value. */
  readonly isSecret?: true;
}

export const TEXT: Kind = { description: 'a string', accepts: (value) => typeof value === 'string' };
export const TEXTS: Kind = {
  description: 'an array of strings',
  accepts: (value) => Array.isArray(value) && value.every(TEXT.accepts),
};
const TEXT_OR_TEXTS: Kind = {
  description: 'a string, or an array of strings',
  accepts: (value) => TEXT.accepts(value) || TEXTS.accepts(value),
};
export const JWT_ISSUER: Readonly<Record<keyof JwtIssuerOptions, Kind>> = {
  jwtIssuer: TEXT,
  jwtAudience: TEXT_OR_TEXTS,
  jwtAllow: TEXTS,
  jwksUrl: TEXT,
  jwtKeyFile: TEXT,
  jwtSameUsersAs: TEXT,
  jwtSecretFile: TEXT,
};
export const JWT_ISSUERS: Kind = {
  description: `an array of objects with the options ${Object.keys(JWT_ISSUER).join(', ')}`,
  accepts: (value) => Array.isArray(value) && value.every(isJwtIssuer),
};
export const SECRET: Kind = { ...TEXT_OR_TEXTS, isSecret: true };
export const SECRET_TEXT: Kind = { ...TEXT, isSecret: true };
export const NUMBER: Kind = { description: 'a number', accepts: (value) => typeof value === 'number' };
export const BYTES: Kind = {
  description: 'a number of bytes',
  accepts: (value) => typeof value === 'number' && value >= 0,
};
export const COUNT: Kind = {
  description: 'a whole number from 1 on',
  accepts: (value) => Number.isInteger(value) && (value as number) >= 1,
};
export const PORT: Kind = {
  description: 'a port, from 1 to 65535',
  accepts: (value) => Number.isInteger(value) && (value as number) >= 1 && (value as number) <= 65_535,
};
/** Accepts everything, because `checkDuration` checks the value and reports its range. */
export const MILLISECONDS: Kind = { description: 'a number of milliseconds', accepts: () => true };
export const SWITCH: Kind = { description: 'true or false', accepts: (value) => typeof value === 'boolean' };
export const FUNCTION: Kind = { description: 'a function', accepts: (value) => typeof value === 'function' };
export const FUNCTIONS: Kind = {
  description: 'an object with functions',
  accepts: (value) => isPlainObject(value) && Object.values(value).every(FUNCTION.accepts),
};
export const LOG: Kind = {
  description: 'an object with the methods of pino',
  accepts: (value) =>
    Object.keys(silentLog).every((method) => typeof Reflect.get(value as object, method) === 'function'),
};
export const FSYNC: Kind = oneOf(FSYNC_POLICIES);
export const STANDBY: Kind = oneOf(STANDBY_POLICIES);
export const ID_REUSE: Kind = oneOf(ID_REUSES);
export const RELEASE_NAME: Kind = oneOf([PREVIOUS_RELEASE]);
export const EVICTION: Kind = oneOf(EVICTION_POLICIES);
export const SPILL: Kind = oneOf(SPILL_KINDS);
export const TTLS: Kind = {
  description: "an object like { 'session:': 1_800_000 }, in milliseconds",
  accepts: (value) =>
    isPlainObject(value) &&
    Object.values(value)
      .map((ttl) => (typeof ttl === 'string' ? parseDuration(ttl) : ttl))
      .every((ttl) => typeof ttl === 'number' && ttl > 0),
};
export const ADDRESS: Kind = {
  description: 'HOST:PORT, or a port',
  accepts: (value) =>
    TEXT.accepts(value) ||
    NUMBER.accepts(value) ||
    (isPlainObject(value) && TEXT.accepts(value.host) && NUMBER.accepts(value.port)),
};

export function isOfKind(kind: Kind, value: unknown): boolean {
  try {
    return kind.accepts(value);
  } catch {
    return false; // Reading a revoked proxy throws.
  }
}

function isJwtIssuer(options: unknown): boolean {
  const kinds = new Map(Object.entries(JWT_ISSUER));
  const isValid = ([name, value]: [string, unknown]): boolean =>
    value === undefined || kinds.get(name)?.accepts(value) === true;
  return isPlainObject(options) && Object.entries(options).every(isValid);
}

function oneOf(choices: readonly string[]): Kind {
  return {
    description: `${choices.slice(0, -1).join(', ')} or ${choices.at(-1)}`,
    accepts: (value) => (choices as readonly unknown[]).includes(value),
  };
}
