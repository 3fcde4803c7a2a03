/**
 * A session's *trail* tells which dots of a node belong to which writes of the client. Versions name only their node, so
 * the trail is what tells them from those of other clients. It is part of the session's record, and so reaches peers and
 * the disk together with the writes.
 *
 * Format: for each span, its number of writes with a flag, and three differences to the previous span; then zeros.
 * Cost: about five bytes for each batch with overwrites, until all members have it.
 */
import { Reader, Writer } from '../../../../base/bytes.js';
import { hasFlag, withFlag, withoutFlag } from '../../../../base/flagged-number.js';

/** The writes `first` to `last` of a session were executed, and have the dots after `from`, up to `to`. */
export interface Span {
  readonly first: number;
  readonly last: number;
  readonly from: number;
  readonly to: number;
  /** Whether a transaction among them has skipped the update of a missing document. */
  readonly hasMissed: boolean;
}

/** A record can be changed in place while its length stays the same. */
const LENGTH_STEP = 32;
const START: Span = { first: 0, last: 0, from: 0, to: 0, hasMissed: false };

export class Trail {
  #spans: Span[] = [];
  /** Undefined without spans. */
  bytes: Uint8Array | undefined;
  /** Where the last span begins and ends in `bytes`. */
  #lastStart = 0;
  #end = 0;

  constructor(spans: readonly Span[] = []) {
    for (const span of spans) this.add(span, /* continuesLast */ false);
  }

  get spans(): readonly Span[] {
    return this.#spans;
  }

  /** @param continuesLast whether only this session has written since the last span, and nothing was refused */
  add(span: Span, continuesLast: boolean): void {
    const last = this.#spans.at(-1);
    const isJoined = continuesLast && last !== undefined && !last.hasMissed && !span.hasMissed;
    if (isJoined) this.#spans.pop();
    else this.#lastStart = this.#end;
    const { first, from } = isJoined ? last : span;
    const previous = this.#spans.at(-1) ?? START;
    this.#spans.push(isJoined ? { first, last: span.last, from, to: span.to, hasMissed: false } : span);
    draft.restart();
    draft.uint(withFlag(span.last - first + 1, span.hasMissed));
    draft.uint(first - previous.last);
    draft.uint(from - previous.to);
    draft.uint(span.to - from);
    this.#end = this.#lastStart + draft.length;
    const bytes = this.#bytesFor(this.#end);
    for (let i = 0; i < draft.length; i++) bytes[this.#lastStart + i] = draft.buffer[i] as number;
  }

  #bytesFor(length: number): Uint8Array {
    if (this.bytes !== undefined && length <= this.bytes.length) return this.bytes;
    const longer = new Uint8Array(Math.ceil(length / LENGTH_STEP) * LENGTH_STEP);
    longer.set(this.bytes ?? []);
    return (this.bytes = longer);
  }
}

const draft = new Writer();

export function spansIn(bytes: Uint8Array): Span[] {
  const spans: Span[] = [];
  for (const r = new Reader(bytes); !r.done;) {
    const previous = spans.at(-1) ?? START;
    const count = r.uint();
    if (count === 0) break;
    const first = previous.last + r.uint();
    const from = previous.to + r.uint();
    spans.push({ first, last: first + withoutFlag(count) - 1, from, to: from + r.uint(), hasMissed: hasFlag(count) });
  }
  return spans;
}
