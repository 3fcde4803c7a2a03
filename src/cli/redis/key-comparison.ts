/** Compares a key of two servers by its content, because equal values can have different DUMPs. */
import { createHash } from 'node:crypto';
import type { HashField } from '../../node/frontends/redis/dump/expiring-fields.js';
import { registersIn, stringOf } from '../../node/frontends/redis/dump/hyperloglog-string.js';
import type { Content } from '../../node/frontends/redis/dump/payload.js';
import type { KeyValue } from './key-value.js';
import { LOST_EXPIRIES } from './member-expiries.js';

/** Expiries are copied as durations, so that they are independent of clocks, but late by the time of a round trip. */
const TOLERANCE_MS = 2000;

/** Describes how the target differs from the source; undefined if it does not. */
export function differenceOf(source: KeyValue | undefined, target: KeyValue | undefined): string | undefined {
  // What is about to expire can already be gone on one side.
  const soon = Date.now() + TOLERANCE_MS;
  if (!outlasts(source, soon) && !outlasts(target, soon)) return undefined;
  // At a node, an empty HyperLogLog does not exist.
  if ([source, target].every((value) => value === undefined || isEmptyHyperLogLog(value.content))) return undefined;
  if (source === undefined) return 'only the target has it';
  if (target === undefined) return 'the target lacks it';
  if (digestOf(source.content, soon) !== digestOf(target.content, soon)) return 'the target has another value';
  if (source.hasExpiringMembers === true) return LOST_EXPIRIES;
  if (!haveSameFieldExpiries(source, target, soon)) return 'the target has another expiry of a field';
  const tolerance = TOLERANCE_MS + source.slackMs + target.slackMs;
  if (source.expireAt === target.expireAt || Math.abs(source.expireAt - target.expireAt) <= tolerance) return undefined;
  return 'the target has another expiry';
}

/** The digests of both values must be equal. */
function haveSameFieldExpiries(source: KeyValue, target: KeyValue, soon: number): boolean {
  const slackMs = source.fieldSlackMs ?? target.fieldSlackMs;
  const tolerance = slackMs === undefined ? 0 : TOLERANCE_MS + slackMs;
  const [ofSource, ofTarget] = [fieldsAfter(source.content, soon), fieldsAfter(target.content, soon)];
  return ofSource.every(([, , time = 0], i) => Math.abs(time - (ofTarget[i]?.[2] ?? 0)) <= tolerance);
}

/** The fields of a hash that outlast a time, sorted by their names. */
function fieldsAfter(content: Content, time: number): HashField[] {
  const fields = content.type === 'hash' ? content.fields : [];
  return fields.filter(([, , at]) => at === undefined || at > time).sort(([a], [b]) => a.compare(b));
}

function isEmptyHyperLogLog(content: Content): boolean {
  return content.type === 'string' && registersIn(content.value)?.used === 0;
}

export function outlasts(value: KeyValue | undefined, time: number): boolean {
  if (value === undefined || value.expireAt <= time) return false;
  return value.content.type !== 'hash' || value.content.fields.some(([, , at]) => at === undefined || at > time);
}

/** @param time fields that expire until then do not count */
export function digestOf(content: Content, time = 0): number {
  const hash = createHash('sha256').update(content.type);
  for (const item of itemsOf(content, time))
    if (Buffer.isBuffer(item)) hash.update(`${item.length}:`).update(item);
    else hash.update(`${item};`);
  return hash.digest().readUIntBE(0, 6);
}

function* itemsOf(content: Content, time: number): Generator<Buffer | string | number | undefined> {
  if (content.type === 'string') {
    const registers = registersIn(content.value);
    yield registers === undefined ? content.value : stringOf(registers);
  } else if (content.type === 'hash') {
    // KeyDB tells the time of an expiry only approximately, so it would differ between two reads.
    for (const [name, value, at] of fieldsAfter(content, time)) yield* [name, value, Number(at !== undefined)];
  } else if (content.type === 'zset') yield* content.members.toSorted(([a], [b]) => a.compare(b)).flat();
  else if (content.type === 'stream') {
    for (const [id, fields] of content.entries) yield* [id, ...fields];
    yield content.last;
    for (const { name, after, consumers } of byName(content.groups)) {
      yield* [name, after];
      for (const consumer of byName(consumers))
        yield* [consumer.name, ...consumer.pending.map(({ id, deliveries }) => `${id} ${deliveries}`).sort()];
    }
  } else yield* content.type === 'set' ? content.items.toSorted((a, b) => a.compare(b)) : content.items;
}

function byName<T extends { readonly name: Buffer }>(items: readonly T[]): T[] {
  return items.toSorted((a, b) => a.name.compare(b.name));
}
