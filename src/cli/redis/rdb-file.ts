/**
 * Reads a dump.rdb of Redis, Valkey or KeyDB: a header, records that each begin with an opcode or the form of a value, and a
 * checksum. Cost: the memory for the largest key. Sources: rdb.h and rdb.c in Redis and Valkey.
 */
import { fstatSync, readSync } from 'node:fs';
import { MerganserError } from '../../base/error.js';
import { crc64 } from '../../node/frontends/redis/dump/crc64.js';
import { PayloadReader } from '../../node/frontends/redis/dump/payload-reader.js';
import { readForm, withTrailer } from '../../node/frontends/redis/dump/payload.js';
import { RedisError } from '../../node/frontends/redis/resp/redis-error.js';
import { APPEND_ONLY_REMEDY } from '../files.js';
import type { KeyValue } from './key-value.js';
import { type MemberExpiries, withMemberExpiries } from './member-expiries.js';

export interface RdbKey {
  readonly database: number;
  readonly key: Buffer;
  /** Undefined for a type that nodes lack. */
  readonly value: KeyValue | undefined;
}

const HEADER_BYTES = 9;
const [MODULE, ARRAY] = [7, 28];
const [SLOT_INFO, LIBRARY, MODULE_AUX, IDLE, FREQUENCY, AUX, SIZES] = [244, 245, 247, 248, 249, 250, 251];
const [EXPIRY_MS, EXPIRY_SECONDS, DATABASE, END] = [252, 253, 254, 255];
const [MIN_WINDOW_BYTES, MAX_WINDOW_BYTES] = [1 << 20, 1 << 30];
/** A server that sends its dump without a disk ends it with random digits, which `redis-cli --rdb -` passes on. */
const END_MARK = /^[\da-f]{40}$/;
const END_MARK_BYTES = 40;

export class RdbFile {
  readonly #name: string;
  readonly #descriptor: number;
  /** The bytes of the file from `#position` on. */
  #window: Buffer = Buffer.alloc(0);
  #position = 0;
  #size = 1;
  #checksum: Buffer = Buffer.alloc(8);
  #database = 0;
  #expireAt = Number.POSITIVE_INFINITY;
  /** Those of the last key, and the member that the next one belongs to. */
  #memberExpiries: MemberExpiries = new Map();
  #expiringMember = '';
  #hasEnded = false;
  /** The sources of the functions that were read so far. */
  readonly libraries: Buffer[] = [];
  /** When the server saved the dump, once its header was read. */
  savedAt: Date | undefined;

  constructor(name: string, descriptor: number) {
    this.#name = name;
    this.#descriptor = descriptor;
  }

  /** From 0 to 1. */
  get progress(): number {
    return this.#position / this.#size;
  }

  /** Can be called once. Errors: BAD_ARGUMENT. */
  *keys(): Generator<RdbKey> {
    // A replica of Valkey uses the dump of its primary as the base, so only the name tells.
    if (/\.\d+\.base\.rdb$/.test(this.#name)) throw this.#baseError();
    this.#size = fstatSync(this.#descriptor).size;
    this.#next((reader) => reader.take(HEADER_BYTES));
    // A key is complete only when the next one begins, because the expiries of its members follow it.
    let last: RdbKey | undefined;
    while (!this.#hasEnded) {
      const key = this.#next((reader) => this.#readRecord(reader));
      if (key === undefined) continue;
      if (last !== undefined) yield this.#completed(last);
      last = key;
    }
    if (last !== undefined) yield this.#completed(last);
    const computed = this.#checksum;
    const stored = this.#next((reader) => reader.take(computed.length));
    // With "rdbchecksum no", the checksum is zero.
    if (stored.some(Boolean) && !stored.equals(computed))
      throw this.#error('the checksum is wrong; copy the file again');
    const rest = this.#size - this.#position;
    const isMark = rest === END_MARK_BYTES && END_MARK.test(this.#next((reader) => reader.take(rest)).toString());
    if (rest > 0 && !isMark)
      throw this.#error(`more follows the dump, as in an append-only log; ${APPEND_ONLY_REMEDY}`);
  }

  #completed(key: RdbKey): RdbKey {
    const [{ value }, expiries] = [key, this.#memberExpiries];
    if (expiries.size === 0) return key;
    this.#memberExpiries = new Map();
    return { ...key, value: value && { ...value, ...withMemberExpiries(value.content, expiries) } };
  }

  /** Records do not state their length, so `read` is repeated with more bytes until they suffice. */
  #next<T>(read: (reader: PayloadReader) => T): T {
    for (;;) {
      const reader = new PayloadReader(this.#window, () => undefined, MAX_WINDOW_BYTES);
      try {
        const result = read(reader);
        this.#checksum = crc64(this.#window.subarray(0, reader.position), this.#checksum);
        this.#window = this.#window.subarray(reader.position);
        this.#position += reader.position;
        return result;
      } catch (error) {
        if (error instanceof RedisError)
          throw this.#error(`${error.message}; load the file into its server, and import from redis://HOST:PORT`);
        if (!(error instanceof RangeError)) throw error;
      }
      const larger = Buffer.allocUnsafe(Math.min(MAX_WINDOW_BYTES, MIN_WINDOW_BYTES + 4 * this.#window.length));
      const length = readSync(this.#descriptor, larger, 0, larger.length, this.#position);
      if (length <= this.#window.length) throw this.#error('the file is incomplete or damaged, or a key exceeds 1 GB');
      this.#window = larger.subarray(0, length);
    }
  }

  #readRecord(reader: PayloadReader): RdbKey | undefined {
    const code = reader.readByte();
    if (code === END) this.#hasEnded = true;
    else if (code === DATABASE) this.#database = reader.readLength();
    else if (code === EXPIRY_MS) this.#expireAt = reader.readTime();
    else if (code === EXPIRY_SECONDS) this.#expireAt = 1000 * reader.take(4).readUInt32LE();
    else if (code === LIBRARY) this.libraries.push(reader.readString());
    else if (code === MODULE_AUX) skipModule(reader);
    else if (code === FREQUENCY) reader.readByte();
    else if (code === IDLE) reader.skipLengths(1);
    else if (code === SIZES) reader.skipLengths(2);
    else if (code === SLOT_INFO) reader.skipLengths(3);
    else if (code === AUX) this.#noteProperty(reader.readString().toString(), reader.readString().toString('latin1'));
    else return this.#readKey(reader, code);
    return undefined;
  }

  #noteProperty(name: string, value: string): void {
    if (name === 'aof-base' && value === '1') throw this.#baseError();
    if (name === 'keydb-subexpire-key') this.#expiringMember = value;
    if (name === 'keydb-subexpire-when') this.#memberExpiries.set(this.#expiringMember, Number(value));
    if (name === 'ctime' && /^\d{1,11}$/.test(value)) this.savedAt = new Date(1000 * Number(value));
  }

  #baseError(): MerganserError {
    const cause = `${this.#name} is the base of an append-only log, and lacks all later writes`;
    return new MerganserError('BAD_ARGUMENT', `${cause}; ${APPEND_ONLY_REMEDY}`);
  }

  #readKey(reader: PayloadReader, form: number): RdbKey {
    const key = reader.readString();
    const start = reader.position;
    let value: KeyValue | undefined;
    if (form === MODULE) skipModule(reader);
    else if (form === ARRAY) skipArray(reader);
    else {
      value = { content: readForm(reader, form), expireAt: this.#expireAt, slackMs: 0 };
      if (value.content.type === 'stream')
        value = { ...value, payload: withTrailer([Buffer.of(form), this.#window.subarray(start, reader.position)]) };
    }
    this.#expireAt = Number.POSITIVE_INFINITY;
    return { database: this.#database, key, value };
  }

  #error(cause: string): MerganserError {
    return new MerganserError('BAD_ARGUMENT', `the Redis dump ${this.#name}, byte ${this.#position}: ${cause}`);
  }
}

/** The ID of the module, and tagged values up to the tag 0. */
function skipModule(reader: PayloadReader): void {
  const [FLOAT, DOUBLE, STRING] = [3, 4, 5];
  reader.skipLengths(1);
  for (let tag = reader.readLength(); tag !== 0; tag = reader.readLength())
    if (tag === STRING) reader.readString();
    else if (tag === FLOAT || tag === DOUBLE) reader.take(tag === FLOAT ? 4 : 8);
    else reader.skipLengths(1);
}

/** A count, an optional cursor, and for each element its index and a tagged value. */
function skipArray(reader: PayloadReader): void {
  const [INTEGER, DOUBLE] = [1, 2];
  const count = reader.readLength();
  reader.skipLengths(reader.readLength());
  for (let i = 0; i < count; i++) {
    reader.skipLengths(1);
    if ([INTEGER, DOUBLE].includes(reader.readLength())) reader.take(8);
    else reader.readString();
  }
}
