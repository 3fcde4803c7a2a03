/** Reads the three forms of a hash whose fields can expire, and writes one. Sources: rdb.c in Redis 7.4 and in Valkey 9. */
import { listpackItems } from './packed-lists.js';
import { lengthBytes, type PayloadReader } from './payload-reader.js';

/** `expireAt` is in milliseconds since 1970. */
export type HashField = readonly [name: Buffer, value: Buffer, expireAt?: number];

/** Servers write 0 or -1 for a field that does not expire. */
export function hashField(name: Buffer, value: Buffer, expireAt: number): HashField {
  return expireAt > 0 ? [name, value, expireAt] : [name, value];
}

export function* valkeyFields(reader: PayloadReader): Generator<HashField, void> {
  for (let left = reader.readLength(); left > 0; left--)
    yield hashField(reader.readString(), reader.readString(), reader.readTime());
}

/** Each field begins with its distance from the earliest expiry, plus one. */
export function* redisFields(reader: PayloadReader): Generator<HashField, void> {
  const earliest = reader.readTime();
  for (let left = reader.readLength(); left > 0; left--) {
    const distance = reader.readLength();
    yield hashField(reader.readString(), reader.readString(), distance === 0 ? 0 : earliest + distance - 1);
  }
}

/** The inverse of `redisFields`. */
export function* writeRedisFields(fields: readonly HashField[]): Generator<Buffer, void> {
  const earliest = fields.reduce((least, [, , time = Infinity]) => Math.min(least, Math.ceil(time)), Infinity);
  const start = Buffer.alloc(8);
  start.writeBigInt64LE(BigInt(earliest));
  yield* [start, lengthBytes(fields.length)];
  for (const [name, value, time] of fields) {
    yield lengthBytes(time === undefined ? 0 : Math.ceil(time) - earliest + 1);
    yield* [lengthBytes(name.length), name, lengthBytes(value.length), value];
  }
}

/** The earliest expiry, and a listpack of names, values and expiries. */
export function* packedRedisFields(reader: PayloadReader): Generator<HashField, void> {
  reader.readTime();
  const items = listpackItems(reader.readString());
  for (const name of items) {
    const [value, time] = [items.next().value, items.next().value];
    if (value === undefined || time === undefined) throw new RangeError('a field is incomplete');
    yield hashField(name, value, Number(time.toString()));
  }
}
