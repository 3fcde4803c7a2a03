/** Compares two clusters by their exports, whose orders differ if one has partitions. */
import { hash } from 'node:crypto';
import { hashSlotOfBytes } from '../../base/hash-slot.js';
import { linesIn } from '../../node/storage/lines.js';
import type { PlainKey } from '../../store/data-types/formats/key-format.js';
import { nameOfKey, SESSION_TYPES } from './copy-target.js';

type Export = () => Promise<AsyncIterable<Uint8Array>>;
type Digest = readonly [key: string, digest: string, expireAt: number];

/** Limits the memory: more keys take several passes. */
const KEYS_PER_PASS = 4_000_000;
/** A key that expires within this time can be gone on one side. */
const SOON_MS = 2000;

/** Returns the differing keys, with the kind of each difference. */
export async function compareExports(source: Export, target: Export, keyCount: number): Promise<Map<string, string>> {
  const differing = new Map<string, string>();
  const note = ([key, , expireAt]: Digest, cause: string): void => {
    if (expireAt > Date.now() + SOON_MS) differing.set(nameOfKey(key), cause);
  };
  const passes = 1 + Math.floor(keyCount / KEYS_PER_PASS);
  for (let pass = 0; pass < passes; pass++) {
    const isInPass = (key: string): boolean => passes === 1 || hashSlotOfBytes(Buffer.from(key)) % passes === pass;
    const expected = new Map<string, Digest>();
    for await (const digest of digestsOf(source, isInPass)) expected.set(digest[0], digest);
    for await (const found of digestsOf(target, isInPass)) {
      const original = expected.get(found[0]);
      expected.delete(found[0]);
      if (original === undefined) note(found, 'only the target has it');
      else if (original[1] !== found[1]) note(original, 'the target has another value');
      else if (original[2] !== found[2]) note(original, 'the target has another expiry');
    }
    for (const missing of expected.values()) note(missing, 'the target lacks it');
  }
  return differing;
}

async function* digestsOf(open: Export, isWanted: (key: string) => boolean): AsyncGenerator<Digest> {
  let digest = '';
  for await (const line of linesIn(await open())) {
    const { key, value, more, expireAt = Number.POSITIVE_INFINITY, ...settings } = JSON.parse(line) as PlainKey;
    if (SESSION_TYPES.has(settings.type) || !isWanted(key)) continue;
    // Chains the elements, because the two sides can divide a key into lines differently.
    for (const element of elementsOf(settings.type, value)) digest = hash('sha1', digest + element, 'base64');
    if (more === true) continue;
    yield [key, hash('sha1', digest + JSON.stringify(settings), 'base64'), expireAt];
    digest = '';
  }
}

function elementsOf(type: string, value: unknown): string[] {
  if (type === 'map') return Object.entries(value as object).map((field) => JSON.stringify(field));
  if (type === 'register' || !Array.isArray(value)) return [JSON.stringify(value)];
  const elements = value.map((element) => JSON.stringify(element));
  // Items with equal counts have no order.
  return type === 'top' ? elements.sort() : elements;
}
