/**
 * Generates the table of the built-in types (src/crdt/schema.ts) for web pages, in a form that compresses better. It
 * leaves out the fields that only nodes read, and each tag and code that is one more than the previous one.
 */
import { SCHEMA } from '../src/crdt/schema.js';
import { entryOf, isWrite, Op } from '../src/protocol/methods.js';

/** The fields of methods that only nodes read. */
const NODE_FIELDS: readonly string[] = ['effect', 'handleMethod', 'noExpiry'];

/** The methods of the store itself. They need no names, because the client calls them by their codes. */
function storeMethods(): object {
  const methods = Object.values(Op.store).map((code) => entryOf(code).method);
  return { writes: methods.filter(({ code }) => isWrite(code)), reads: methods.filter(({ code }) => !isWrite(code)) };
}

/** The source of a module with the exports of schema.ts, and with the table `STORE` of protocol/methods.ts. */
export function packedSchema(): string {
  const previous: Record<string, unknown> = { tag: 0, code: 0 };
  const tables = JSON.stringify({ ...SCHEMA, store: storeMethods() }, (field, value: unknown) => {
    if (NODE_FIELDS.includes(field)) return undefined;
    if (!Object.hasOwn(previous, field)) return value;
    const isNext = value === Number(previous[field]) + 1;
    previous[field] = value;
    return isNext ? undefined : value;
  });
  return `
    const tables = ${tables};
    export const { store: STORE, ...SCHEMA } = tables;
    export const TYPE_NAMES = Object.keys(SCHEMA);
    let tag = 0, code = 0;
    for (const type of Object.values(tables)) {
      tag = type.tag ??= tag + 1;
      for (const method of [...Object.values(type.writes), ...Object.values(type.reads)]) code = method.code ??= code + 1;
    }`;
}
