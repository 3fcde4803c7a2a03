/** `Elements` for a command that only reads a folded map. */
import { ANY_BYTES, ANY_STRING } from '../../../base/bytes.js';
import { prefixedSpan, type Span, spanOf } from '../../../base/span.js';
import type { LazyValue } from '../../../base/value.js';
import { nameIn } from '../../../crdt/row/names.js';
import type { RowReader } from '../../../crdt/row/row-reader.js';
import { checkName, Elements } from './elements.js';

export function isRow({ container, replica }: Elements): boolean {
  return replica.rows.isFolded(container);
}

export function forReading(elements: Elements): Elements {
  return isRow(elements) ? new RowElements(elements) : elements;
}

class RowElements extends Elements {
  #index = -1;

  constructor({ access, tag, key, container }: Elements) {
    super(access, tag, key, container);
  }

  /** Opened anew each time, because making room for a reply can move the bytes. */
  get #row(): RowReader {
    return this.replica.rows.read(this.container) as RowReader;
  }

  override find(name: Span): boolean {
    checkName(name);
    const text = nameIn(name.bytes, name.start, name.end)?.text;
    this.#index = text === undefined ? -1 : this.#row.indexOf(text);
    return this.#index >= 0;
  }

  override selectAll(): number {
    this.#index = -1;
    return this.size;
  }

  override next(): this {
    this.#index++;
    return this;
  }

  override get name(): Span {
    return spanOf(this.#row.nameAt(this.#index).bytes);
  }

  override get encoded(): Span {
    const { bytes, start, end } = this.#row.seek(this.#index);
    return { bytes, start, end, view: undefined };
  }

  override get text(): Span | undefined {
    const { bytes, start } = this.#row.seek(this.#index);
    return bytes[start] === ANY_STRING || bytes[start] === ANY_BYTES
      ? prefixedSpan(bytes, start + 1, undefined)
      : undefined;
  }

  override get value(): LazyValue {
    return this.#row.seek(this.#index).value;
  }
}
