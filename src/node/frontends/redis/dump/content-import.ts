/**
 * For RESTORE: converts `Content`, a value as Redis knows it (payload.ts), to `PlainKey`, the JSON that the store
 * imports (store/data-types/formats/key-format.ts). `storedName` and `storedValueOf` convert the bytes of Redis.
 *
 * Example: the hash with the field `a` and the value `x` is imported as a map with `{ a: { register: 'x' } }`.
 */
import { toBase64url } from '../../../../base/base64url.js';
import { MAX_TRANSACTION_WRITES } from '../../../../base/limits.js';
import { checkSize } from '../../../../base/value.js';
import { FIRST_ID } from '../../../../crdt/containers/stream-id.js';
import { encodeRegisters } from '../../../../crdt/sketches/unique.js';
import { toJson } from '../../../../base/json/json-value.js';
import { exportedScore } from '../../../../store/api/export/plain-key.js';
import type { PlainKey } from '../../../../store/api/requests.js';
import { nameOf } from '../keys/names.js';
import { storedValueOf } from '../strings/stored-text.js';
import { valueOfFields } from '../streams/stream-entries.js';
import { registersIn } from './hyperloglog-string.js';
import type { Content } from './payload.js';
import type { CountMemory } from './payload-reader.js';
import type { StreamContent } from './stream-payload.js';

/** Type in Redis → type in the store. */
const STORED_TYPES = { list: 'list', set: 'set', stream: 'stream', hash: 'map', zset: 'sorted' } as const;

/** A part of an import ends after this many bytes. */
const BYTES_PER_PART = 512 << 10;

/** Wraps each name and value that is converted: checks its size, counts its memory, and returns it unchanged. */
type Counted = (bytes: Buffer) => Buffer;

/**
 * The elements of a stream, as an import expects them: entries, then history, groups, consumers and pending entries.
 * The *history* is the highest ID ever added (`last`), the highest ID deleted (`deleted`), and the number of removed
 * entries (`removed`).
 */
function* streamElements(
  { entries, last, deleted, removed, groups }: StreamContent,
  counted: Counted,
): Generator<unknown, void> {
  for (const [id, texts] of entries) {
    // `texts` alternates between the names and the values of the fields.
    const fields = Array.from({ length: texts.length / 2 }, (_, i) => {
      return [storedName(counted(texts[2 * i] as Buffer)), storedValueOf(counted(texts[2 * i + 1] as Buffer))] as const;
    });
    yield [id, toJson(valueOfFields(fields))];
  }
  const lastEntryId = entries.at(-1)?.[0] ?? FIRST_ID;
  const historyFollowsFromEntries = last === lastEntryId && removed === 0;
  // Omit the history if the import can derive it. But a stream without entries and groups needs it in order to exist.
  if (!historyFollowsFromEntries || entries.length + groups.length === 0) yield { last, deleted, removed };
  for (const { name, after, read, consumers } of groups) {
    const group = storedName(counted(name));
    yield { group, after, read };
    for (const { name: bytes, pending, ...times } of consumers) {
      const consumer = storedName(counted(bytes));
      yield { group, consumer, ...times };
      for (const entry of pending) yield { group, consumer, ...entry };
    }
  }
}

/** The elements of a value, as an import expects them. */
function* elementsOf(content: Exclude<Content, { type: 'string' }>, counted: Counted): Generator<unknown, void> {
  if (content.type === 'stream') yield* streamElements(content, counted);
  else if (content.type === 'hash')
    for (const [name, value, expireAt] of content.fields)
      yield [
        storedName(counted(name)),
        { register: toJson(storedValueOf(counted(value))), ...(expireAt !== undefined && { expireAt }) },
      ];
  else if (content.type === 'zset')
    for (const [name, score] of content.members) yield [storedName(counted(name)), exportedScore(score)];
  else
    for (const item of content.items)
      yield content.type === 'set' ? storedName(counted(item)) : toJson(storedValueOf(counted(item)));
}

/**
 * Converts a value to the import format. All parts but the last have `more` set. Errors: VALUE_TOO_LARGE; any error of
 * `countMemory`.
 */
export function plainPartsOf(key: string, content: Content, countMemory: CountMemory): PlainKey[] {
  if (content.type === 'string') {
    checkSize(content.value.length);
    // A string in the HyperLogLog format of Redis becomes the type `unique`.
    const registers = registersIn(content.value);
    if (registers !== undefined) return [{ key, type: 'unique', value: toBase64url(encodeRegisters(registers)) }];
    return [{ key, type: 'register', value: toJson(storedValueOf(content.value)) }];
  }
  const type = STORED_TYPES[content.type];
  const parts: PlainKey[] = [];
  let elements: unknown[] = [];
  let partBytes = 0;
  const counted: Counted = (bytes) => {
    checkSize(bytes.length);
    countMemory(bytes.length);
    partBytes += bytes.length;
    return bytes;
  };
  const endPart = ({ more }: { readonly more: boolean }): void => {
    const value = type === 'map' ? Object.fromEntries(elements as [string, unknown][]) : elements;
    parts.push({ key, type, value, more });
    elements = [];
  };
  let isFull = false;
  for (const element of elementsOf(content, counted)) {
    // Close a full part only now, when it is certain that another element follows.
    if (isFull) endPart({ more: true });
    elements.push(element);
    isFull = elements.length === MAX_TRANSACTION_WRITES || partBytes >= BYTES_PER_PART;
    if (isFull) partBytes = 0;
  }
  endPart({ more: false });
  return parts;
}

function storedName(bytes: Buffer): string {
  return nameOf(bytes, 0, bytes.length);
}
