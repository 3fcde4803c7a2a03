/** Names the keys in which two replicas differ, for the log and for `status`. */
import { quoted } from '../../base/printable.js';
import type { ReadableName } from '../../store/replica/cells/cell-path.js';

/** Number of cell names in a message for people. */
const NAMES_IN_MESSAGE = 10;

/** Formats the first names as "a, b and 3 more". `count` is the total, which may exceed `differing.length`. */
export function listNames(differing: readonly ReadableName[], count: number): string {
  const names = differing.slice(0, NAMES_IN_MESSAGE).map(({ type, key, element }) => {
    return `${type} ${quoted(key)}${element === undefined ? '' : ` element ${quoted(element)}`}`;
  });
  return names.join(', ') + (count > names.length ? ` and ${count - names.length} more` : '');
}
