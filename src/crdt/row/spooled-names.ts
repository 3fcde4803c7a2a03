/**
 * The names of a spooled chunk (row-codec.ts), which must stay in memory until its last row is merged. Names can be
 * data, so beyond those that all chunks of a spool share, only their bytes are kept, outside the heap.
 */
import { Writer } from '../../base/bytes.js';
import { type FieldName, MAX_CODES, type MessageNames, nameIn } from './names.js';

export class SpooledNames implements MessageNames {
  readonly #shared: Map<string, FieldName>;
  /** A shared name, or a position in `#bytes`. */
  readonly #entries: (FieldName | number)[] = [];
  #bytes: Writer | undefined;

  constructor(shared: Map<string, FieldName>) {
    this.#shared = shared;
  }

  get length(): number {
    return this.#entries.length;
  }

  at(index: number): FieldName | undefined {
    const entry = this.#entries[index];
    if (typeof entry !== 'number') return entry;
    const { buffer } = this.#bytes as Writer;
    return nameIn(buffer, entry + 1, entry + 1 + (buffer[entry] as number));
  }

  push(name: FieldName): void {
    if (this.#shared.size < MAX_CODES && !this.#shared.has(name.text)) this.#shared.set(name.text, name);
    const shared = this.#shared.get(name.text);
    this.#entries.push(shared ?? (this.#bytes ??= new Writer()).length);
    if (shared === undefined) this.#bytes?.bytes(name.bytes);
  }
}
