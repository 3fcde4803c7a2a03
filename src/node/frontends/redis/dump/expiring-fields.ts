/** Reads the three forms of a hash whose fields can expire. Sources: rdb.c in Redis 7.4 and in Valkey 9. */
import { listpackItems } from './packed-lists.js';
import type { PayloadReader } from './payload-reader.js';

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
