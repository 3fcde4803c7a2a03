/**
 * The fields that one write sets or removes. A program passes them as an object. Those of a client stay in its message,
 * from which their bytes are copied into the store. They are decoded only if something asks for `object` or `values`,
 * such as the check of a unique index.
 */
import { ANY_OBJECT, Reader, type Writer } from '../../../base/bytes.js';
import { endOfValue, openValue } from '../../../base/encoded-items.js';
import { EncodedValue } from '../../../base/encoded-value.js';
import { MAX_DOCUMENT_FIELDS } from '../../../base/limits.js';
import { toStorable } from '../../../base/value.js';
import { areDistinct, type FieldName, nameIn } from '../../../crdt/row/names.js';

type Plain = Readonly<Record<string, unknown>>;
const NONE: readonly string[] = [];

export class WrittenFields {
  /** The fields that get a value. */
  readonly names: readonly string[];
  /** The fields that are undefined in the object. */
  readonly removed: readonly string[];
  #source: Plain | EncodedValue;
  #values: unknown[] | undefined;
  /** For a client's fields: the bytes, and where each value begins and ends in them. */
  readonly #encoded: { readonly bytes: Uint8Array; readonly bounds: readonly number[] } | undefined;

  private constructor(
    source: Plain | EncodedValue,
    names: readonly string[],
    removed: readonly string[],
    bounds: readonly number[] | undefined,
  ) {
    this.#source = source;
    this.names = names;
    this.removed = removed;
    this.#encoded = bounds && { bytes: (source as EncodedValue).encoded, bounds };
  }

  static of(object: Plain): WrittenFields {
    const [all, values] = [Object.keys(object), Object.values(object)];
    // The lengths differ if a getter has deleted a later field. Retry with a copy, which has no getters.
    if (all.length !== values.length) return WrittenFields.of({ ...object });
    const isWhole = !values.includes(undefined);
    const names = isWhole ? all : all.filter((_, i) => values[i] !== undefined);
    const fields = new WrittenFields(
      object,
      names,
      isWhole ? NONE : all.filter((_, i) => values[i] === undefined),
      undefined,
    );
    fields.#values = isWhole ? values : values.filter((value) => value !== undefined);
    return fields;
  }

  /** Undefined unless the operand is an encoded object with a usual number of short and distinct names. */
  static inOperand(operand: unknown): WrittenFields | undefined {
    if (!EncodedValue.is(operand)) return undefined;
    const bytes = operand.encoded;
    const r = new Reader(bytes);
    const count = r.byte() === ANY_OBJECT ? r.uint() : Number.POSITIVE_INFINITY;
    if (count > MAX_DOCUMENT_FIELDS) return undefined;
    const names: FieldName[] = [];
    const bounds: number[] = [];
    for (let i = 0; i < count; i++) {
      const name = nameIn(bytes, r.skipBytes(r.left), r.position);
      if (name === undefined) return undefined;
      names.push(name);
      // An `EncodedValue` is valid, so each value has an end.
      bounds.push(r.position, (r.position = endOfValue(bytes, r.position, bytes.length, 0)));
    }
    return areDistinct(names) ? new WrittenFields(operand, names.map(textOf), NONE, bounds) : undefined;
  }

  /** With the removed fields as undefined. Nested and long values of a client stay encoded. */
  get object(): Plain {
    return (this.#source = openValue(this.#source) as Plain);
  }

  /** By the index of their names. */
  get values(): readonly unknown[] {
    return (this.#values ??= this.names.map((name) => this.object[name]));
  }

  get isEncoded(): boolean {
    return this.#encoded !== undefined;
  }

  /**
   * Encodes the values that are objects. They can have getters that write to the store, so call it before looking
   * anything up. Errors: BAD_VALUE, VALUE_TOO_LARGE.
   */
  encodeObjects(): void {
    const values = this.#values ?? [];
    for (let i = 0; i < values.length; i++)
      if (typeof values[i] === 'object') values[i] = toStorable(values[i], this.names[i]);
  }

  /** Appends a value of fields that are encoded, unless it has more than `maxBytes`. Returns whether it has. */
  copyValue(index: number, w: Writer, maxBytes: number): boolean {
    const { bytes, bounds } = this.#encoded as { bytes: Uint8Array; bounds: readonly number[] };
    const start = bounds[2 * index] as number;
    const end = bounds[2 * index + 1] as number;
    if (end - start > maxBytes) return false;
    w.append(bytes, start, end);
    return true;
  }
}

function textOf({ text }: FieldName): string {
  return text;
}
