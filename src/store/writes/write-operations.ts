/**
 * The *operations* of a write, by which its id is told from the same id on another write (ids/duplicates/naming.ts).
 * Each interface lists them in the terms of the SDK.
 */
import { SCHEMA, TYPE_NAMES } from '../../crdt/schema.js';

export interface WriteOperation {
  /** That of the SDK's method. A write without such a method has a name instead, such as that of its Redis command. */
  readonly code: number | string;
  readonly key: string;
  /** The operands that are a field, a member or an element. */
  readonly name?: string | undefined;
  readonly element?: string | undefined;
  /** Those that an `update` or `assign` changes. Each counts as an operation. */
  readonly fields?: readonly string[] | undefined;
  /** What it adds, in the units that are stored. */
  readonly amount?: number | undefined;
}

/** The codes of the methods for keys of any type, and for documents (protocol/methods.ts). */
export const KEY_CODES = { delete: 12, expire: 17, set: 18, update: 19 } as const;

const SYNONYMS: Readonly<Record<string, string>> = { clear: 'delete', assign: 'set' };
/** A key has one type, so a method needs none. Redis does not know it either. */
const METHODS = new Map<number | string, string>(
  [
    ...Object.entries(KEY_CODES),
    ...TYPE_NAMES.flatMap((type) =>
      Object.entries<{ readonly code: number }>(SCHEMA[type].writes).map(([name, { code }]) => [name, code] as const),
    ),
  ].map(([name, code]) => [code, SYNONYMS[name] ?? name]),
);

/** Returns each different operation as a text, with the sum of its amounts. The texts enter stored hashes. */
export function amountsByOperation(operations: readonly WriteOperation[]): Map<string, number> {
  const amounts = new Map<string, number>();
  const add = (text: string, n: number): unknown => amounts.set(text, (amounts.get(text) ?? 0) + n);
  for (const { code, key, fields, name, element, amount = 0 } of operations) {
    const method = METHODS.get(code) ?? code;
    const adding = method === 'decrement' ? 'increment' : method;
    const n = method === 'decrement' ? -amount : amount;
    if (fields === undefined || fields.length === 0)
      add(JSON.stringify([adding, n < 0, key, name ?? element, name === undefined ? undefined : element]), n);
    else for (const field of fields) add(JSON.stringify([adding, false, key, field, undefined]), 0);
  }
  return amounts;
}

/** Collects the keys and the operations of a function that writes through handles. */
export class OperationRecorder {
  /** Those that were read or written. */
  readonly keys: Set<string> = new Set();
  readonly operations: WriteOperation[] = [];
  #isMuted = false;

  note(operation: WriteOperation): void {
    if (!this.#isMuted) this.operations.push(operation);
  }

  /** Notes the operation, and none of those by which `write` executes it, because these depend on the data. */
  run<T>(operation: WriteOperation, write: () => T): T {
    if (this.#isMuted) return write();
    this.note(operation);
    this.#isMuted = true;
    try {
      return write();
    } finally {
      this.#isMuted = false;
    }
  }

  /** Gives an operation to each changed key that has none, such as one whose handle was opened earlier. */
  complete(changedKeys: Iterable<string>): void {
    const covered = new Set(this.operations.map(({ key }) => key));
    for (const key of changedKeys) if (this.keys.has(key) && !covered.has(key)) this.note({ code: 'write', key });
  }
}

/** Which of the first operands of a method name a place. @param takes the layout of its operands (crdt/schema.ts) */
export function placeIn(takes: string, first: unknown, second: unknown): Pick<WriteOperation, 'name' | 'element'> {
  const isNamed = takes.startsWith('named');
  const element = isNamed ? second : first;
  return {
    name: isNamed ? (first as string) : undefined,
    element: takes.endsWith('element') ? (element as string) : undefined,
  };
}
