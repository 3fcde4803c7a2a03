/** The order of the columns in the files from which a collection was imported. It is a nicety, so failures are ignored. */
import { request } from '../request.js';

export async function readColumnOrder(collection: string): Promise<readonly string[]> {
  return request(pathOf(collection)).then(
    (answer) => answer.json() as Promise<string[]>,
    () => [],
  );
}

export async function noteColumnOrder(collection: string, names: readonly string[]): Promise<void> {
  await request(pathOf(collection), names).catch(() => undefined);
}

function pathOf(collection: string): string {
  return `./console/columns?collection=${encodeURIComponent(collection)}`;
}
