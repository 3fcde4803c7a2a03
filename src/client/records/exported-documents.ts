/** Reads documents from the lines of an export. */
import type { PlainKey } from '../../store/data-types/formats/key-format.js';

/** Joins the lines of each map, and drops the types of its fields. The values keep their JSON form. */
export async function* exportedDocuments(
  lines: AsyncIterable<string>,
): AsyncGenerator<[key: string, fields: Map<string, unknown>]> {
  let fields = new Map<string, unknown>();
  for await (const line of lines) {
    const { key, type, value, more } = JSON.parse(line) as PlainKey;
    if (type !== 'map') continue;
    for (const [name, typed] of Object.entries(value as Record<string, object>)) {
      const [earlier, [part]] = [fields.get(name), Object.values(typed) as unknown[]];
      fields.set(name, Array.isArray(earlier) ? earlier.concat(part) : part);
    }
    if (more === true) continue;
    yield [key, fields];
    fields = new Map();
  }
}
