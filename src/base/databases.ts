/**
 * Redis clients can select one of 16 numbered databases, each with keys of its own. In the store, the keys of database
 * 0 have their plain names. A key of another database begins with a *mark*: the character U+10FF00 plus the database's
 * number, which no other name contains (node/frontends/redis/keys/names.ts). Example: `calls` in database 3 is `\u{10FF03}calls`.
 */

export const DATABASES = 16;

/** The code point of a mark is MARK_BASE plus the database's number. */
const MARK_BASE = 0x10ff00;
/** The length of a mark in UTF-16 units. */
const MARK_LENGTH = 2;
/**
 * In UTF-8, every mark begins with the bytes F4 8F BC, given here as a little-endian integer. The lowest six bits of
 * the fourth byte are the database's number.
 */
const MARK_BYTES = 0xbc8ff4;
const THREE_BYTES = 0xffffff;
const NUMBER_BITS = 0x3f;

/** The prefix of all keys in a database. */
export function markOf(database: number): string {
  return database === 0 ? '' : String.fromCodePoint(MARK_BASE + database);
}

/** The database of a key. */
export function databaseOf(key: string): number {
  const number = (key.codePointAt(0) ?? 0) - MARK_BASE;
  return number > 0 && number < DATABASES ? number : 0;
}

/** A key without the mark of its database. */
export function withoutMark(key: string): string {
  return databaseOf(key) === 0 ? key : key.slice(MARK_LENGTH);
}

/** Like `databaseOf`, for a key in UTF-8. @param word the key's first four bytes as a little-endian integer */
export function databaseOfWord(word: number): number {
  if ((word & THREE_BYTES) !== MARK_BYTES) return 0;
  const number = (word >>> 24) & NUMBER_BITS;
  return number < DATABASES ? number : 0;
}
