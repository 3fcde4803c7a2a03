/**
 * Generates the table of the built-in types (src/crdt/schema.ts) for web pages, in a form that compresses better. It
 * leaves out the fields that only nodes read, and each tag and code that is one more than the previous one.
 */
import { SCHEMA } from '../src/crdt/schema.js';

/** The fields of methods that only nodes read. */
const NODE_FIELDS: readonly string[] = ['effect', 'handleMethod', 'noExpiry'];

/** The source of a module with the same exports as schema.ts. */
export function packedSchema(): string {
  const previous: Record<string, unknown> = { tag: 0, code: 0 };
  const table = JSON.stringify(SCHEMA, (field, value: unknown) => {
    if (NODE_FIELDS.includes(field)) return undefined;
    if (!Object.hasOwn(previous, field)) return value;
    const isNext = value === Number(previous[field]) + 1;
    previous[field] = value;
    return isNext ? undefined : value;
  });
  return `
    export const SCHEMA = ${table};
    export const TYPE_NAMES = Object.keys(SCHEMA);
    let tag = 0, code = 0;
    for (const type of Object.values(SCHEMA)) {
      tag = type.tag ??= tag + 1;
      for (const method of Object.values({ ...type.writes, ...type.reads })) code = method.code ??= code + 1;
    }`;
}
